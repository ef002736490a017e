/* Leases let the nodes of a zone read each range of a bucket once. Before a node downloads a range, it asks the range's
 * *tracker*, a voter that is chosen by rendezvous hashing. The first node gets the lease, and later ones are referred to
 * that node. A lease is only a hint: it is kept in memory, and a node that cannot reach the tracker downloads anyway. */
#ifndef GOSSIP_SRC_BUCKET_LEASE_H
#define GOSSIP_SRC_BUCKET_LEASE_H

#include "bucket/bucket.h"
#include "transfer/swarm_bucket.h"

/* Asks the tracker, but not the voter `skipped` if another one is responsive. If none is, the call
 * fails at once. Errors: NOMEM. */
int bucket_lease_ask(struct gossip_bucket *bucket, const struct gossip_volume *entry,
                     const struct bucket_lease_request *request, const struct replica_id *skipped,
                     uint32_t silence_ms, bucket_done_fn *done, void *context);
/* Decodes the answer to a request for n units. A failed call or a malformed answer grants the first `most` units. */
void bucket_lease_read_answer(const struct bucket_answer *answer, size_t n, uint32_t most,
                              struct bucket_lease_answer *ret_answer);

/* What a tracker knows when it decides on a request. */
struct bucket_tracker {
    struct bucket_lease *leases;
    const struct gossip_member *member; /* NULL: all nodes are alive */
    uint64_t zone;                      /* of the asker */
    uint64_t now_ms;
};
/* An empty table, which the caller frees. NULL: there is no memory. */
struct bucket_lease *bucket_lease_new_table(void);
/* Appends the verdicts to an empty answer. */
void bucket_lease_decide(const struct bucket_tracker *tracker, const struct bucket_lease_request *request,
                         const struct replica_id *asker, struct bucket_lease_answer *answer);

/* [content, object, [unit, …], most, interest, [[store, age], …], age] → [verdicts, [store, …], pause]. For an origin, volume is NULL. */
bucket_method_fn bucket_lease_serve;

#endif
