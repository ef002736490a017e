/* Leases let the nodes of a zone read each range of a bucket once. Before a node downloads a range, it asks the range's
 * *tracker*, a voter that is chosen by rendezvous hashing. The first node gets the lease, and later ones are referred to
 * that node. A lease is only a hint: it is kept in memory, and a node that cannot reach the tracker downloads anyway. */
#ifndef GOSSIP_SRC_BUCKET_LEASE_H
#define GOSSIP_SRC_BUCKET_LEASE_H

#include "bucket/bucket.h"

#define BUCKET_LEASE_UNITS_MAX  256
#define BUCKET_LEASE_STORES_MAX 16
#define BUCKET_LEASE_NEVER      UINT32_MAX
#define BUCKET_LEASE_DEMANDED   UINT64_MAX

struct bucket_lease_request {
    /* A unit is a slot of the content or, if `object` is not zero, a block of that object. */
    struct replica_content_id content;
    struct replica_id object;
    uint32_t units[BUCKET_LEASE_UNITS_MAX];
    size_t units_n;
    uint32_t most; /* The tracker stops after so many grants. */
    /* A bit for the hash of each file that the asker wants of the block. A block is granted once several different files
     * were wanted within a short time. BUCKET_LEASE_DEMANDED grants it at once. */
    uint64_t interest;
    /* The asker takes over a lease of these stores, or of any other one, that is at least so old. */
    struct {
        struct replica_id store;
        uint32_t age_ms;
    } known[BUCKET_LEASE_STORES_MAX];
    size_t known_n;
    uint32_t age_ms;
};

enum bucket_lease_verdict {
    BUCKET_LEASE_GRANTED,
    BUCKET_LEASE_COLD,    /* There is too little interest in the block. */
    BUCKET_LEASE_REFERRED /* Verdict BUCKET_LEASE_REFERRED + i refers to stores[i]. */
};

struct bucket_lease_answer {
    uint8_t verdicts[BUCKET_LEASE_UNITS_MAX]; /* for the first n units; at least one */
    size_t n;
    struct replica_id stores[BUCKET_LEASE_STORES_MAX];
    size_t stores_n;
};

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
