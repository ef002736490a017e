/* After a purge, the archiver *wipes* the bucket: it deletes all bytes that the volume no longer references, without a grace
 * period. docs/internals/protocol-buckets.md, "Wiping", is the specification.
 *
 *   POLLING     every voter has erased the purged versions, so none will write them to the bucket again
 *   REBASING    a new base replaces all earlier recovery points and metadata
 *   RETIRING    a round of garbage collection repacks and retires every object that has an unreferenced byte
 *   EVACUATING  each voter uploads what else it needs of these objects, because voters keep different histories
 *   DELETING    another round deletes the retired objects. After a failure, the voters evacuate again
 *
 * Each stage is repeated until it succeeds. Only the end is recorded, so a restart, a new archiver or another purge starts
 * over. A wipe relies on the collector's audit, and thus cannot lose data.
 *
 * Every voter keeps its own note that the bucket is clean (replica/purge_bucket.h), and asks the archiver while that note is
 * out of date. If the voter has erased more since it was polled, the question starts another wipe. */
#ifndef GOSSIP_SRC_BUCKET_WIPE_H
#define GOSSIP_SRC_BUCKET_WIPE_H

#include "bucket/bucket.h"

/* BUCKET_METHOD_PURGED: the wipe's id, the caller's applied vector → nothing, or BUSY.
 * BUCKET_METHOD_WIPED: the digest of the caller's purges, the id of a wipe since whose poll it has erased nothing (or zero),
 * whether no wipe has ever polled it → nothing, or BUSY. */
bucket_method_fn bucket_wipe_purged, bucket_wipe_wiped;
extern const struct bucket_part bucket_wipe_part;
/* As gossip_peer_bucket_is_wiped. */
bool bucket_wipe_is_complete(const struct gossip_bucket *bucket, const struct replica_id *volume,
                             const char **ret_reason);

#endif
