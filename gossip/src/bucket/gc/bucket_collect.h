/* Garbage collection in a bucket. docs/internals/protocol-buckets.md, "Garbage collection", is the specification.
 *
 * The archiver runs a *round* every collect_ms, and on request. Each stage may take many steps:
 *
 *   OBJECTS ─▶ RETIREMENTS ─▶ LISTING ─▶ COUNTING   the census (bucket_census.h)
 *   ─▶ REPACKING    data in use is uploaded again from the objects that are retired, or about to be
 *   ─▶ TRACING ─▶ LINKING   only in a wipe: versions share the uploaded chunks again (bucket_shares.h)
 *   ─▶ RETIRING     commits retire the objects that should go
 *   ─▶ DELETING     for objects past their grace period: audit, evacuation, recovery point, announcement, DELETE
 *   ─▶ UNLOCATING ─▶ FORGETTING   the catalog loses the entries of what was deleted
 *
 * A round keeps nothing on disk, and may stop anywhere. Retiring is always safe, because a retired object stays readable.
 * Only the audit (bucket_audit.h) permits a deletion, so a wrong census or a second collector causes no loss. */
#ifndef GOSSIP_SRC_BUCKET_COLLECT_H
#define GOSSIP_SRC_BUCKET_COLLECT_H

#include "bucket/bucket.h"

/* The last three are the steps of a wipe (bucket_wipe.h). */
enum bucket_collect_mode {
    BUCKET_COLLECT_USUAL,
    BUCKET_COLLECT_RETIRE_ALL, /* Retires every object with an unreferenced byte. */
    BUCKET_COLLECT_EVACUATE,   /* Only uploads what this voter needs of retired objects. */
    BUCKET_COLLECT_DELETE_ALL, /* Deletes the retired objects at once, and fails if one stays. */
};
/* On any voter: reloads, and then runs a new round. It ends with one invocation of `done`, unless bucket_job_cancel is called
 * with the context first. Errors: NOMEM. */
int bucket_collect_run(struct gossip_bucket *bucket, struct bucket_volume *volume,
                       enum bucket_collect_mode mode, bucket_done_fn *done, void *context);

/* Whether a round is running that may still upload data. */
bool bucket_collect_may_repack(const struct bucket_volume *volume);

/* BUCKET_METHOD_COLLECT: → as GOSSIP_BUCKET_COLLECT. BUCKET_METHOD_KEEP: since_ms → nothing.
 * BUCKET_METHOD_EVACUATE: ids of retired objects (bin), or nothing for all → nothing. */
bucket_method_fn bucket_collect_method, bucket_collect_keep_method, bucket_collect_evacuate_method;
extern const struct bucket_part bucket_collect_part;

#endif
