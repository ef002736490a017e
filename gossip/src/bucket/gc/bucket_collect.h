/* Garbage collection in a bucket. docs/protocol-buckets.md, "Garbage collection", is the specification.
 *
 * The archiver runs a *round* every collect_ms, and on request. Each stage may take many steps:
 *
 *   OBJECTS ─▶ RETIREMENTS ─▶ LISTING ─▶ COUNTING   the census (bucket_census.h)
 *   ─▶ REPACKING    data in use is uploaded again from the objects that are retired, or about to be
 *   ─▶ RETIRING     commits retire the objects that should go
 *   ─▶ DELETING     for objects past their grace period: audit, recovery point, announcement, DELETE
 *   ─▶ UNLOCATING ─▶ FORGETTING   the catalog loses the entries of what was deleted
 *
 * A round keeps nothing on disk, and may stop anywhere. Retiring is always safe, because a retired object stays readable.
 * Only the audit (bucket_audit.h) permits a deletion, so a wrong census or a second collector causes no loss. */
#ifndef GOSSIP_SRC_BUCKET_COLLECT_H
#define GOSSIP_SRC_BUCKET_COLLECT_H

#include "bucket/bucket.h"

/* For a writer whose uploads no commit references yet: asks the voters not to retire the objects that were issued since
 * then. Call it in every tick for as long as that holds. It only saves work, and nothing depends on it. Errors: NOMEM. */
int bucket_collect_keep(struct gossip_bucket *bucket, struct bucket_volume *volume, uint64_t since_ms);

/* BUCKET_METHOD_COLLECT: → as GOSSIP_BUCKET_COLLECT. BUCKET_METHOD_KEEP: since_ms → nothing. */
bucket_method_fn bucket_collect_method, bucket_collect_keep_method;
extern const struct bucket_part bucket_collect_part;

#endif
