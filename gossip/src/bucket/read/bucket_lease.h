/* Leases let the nodes of a zone read each range of a bucket once. Before a node downloads a range, it asks the range's
 * *tracker*, a voter that is chosen by rendezvous hashing. The first node gets the lease, and later ones are referred to
 * that node. A lease is only a hint: it is kept in memory, and a node that cannot reach the tracker downloads anyway. */
#ifndef GOSSIP_SRC_BUCKET_LEASE_H
#define GOSSIP_SRC_BUCKET_LEASE_H

#include "bucket/bucket.h"
#include "transfer/swarm_bucket.h"

/* Asks the tracker, but not the voter `skipped` if another one is alive. Errors: NOMEM. */
int bucket_lease_ask(struct gossip_bucket *bucket, const struct gossip_volume *entry,
                     const struct bucket_lease_request *request, const struct replica_id *skipped,
                     uint32_t silence_ms, bucket_done_fn *done, void *context);
/* Decodes the answer to a request for n units. A failed call or a malformed answer grants the first `most` units. */
void bucket_lease_read_answer(const struct bucket_answer *answer, size_t n, uint32_t most,
                              struct bucket_lease_answer *ret_answer);

/* [content, object, [unit, …], most, interest, [[store, age], …], age] → [verdicts, [store, …]] */
bucket_method_fn bucket_lease_serve;

#endif
