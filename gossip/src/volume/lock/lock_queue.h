/* An arbiter's locks and requests, and the order in which it grants them. It knows nothing of leases or records.
 *
 * Invariant: no request is granted while it conflicts with a lock. */
#ifndef GOSSIP_SRC_LOCK_QUEUE_H
#define GOSSIP_SRC_LOCK_QUEUE_H

#include "replica/table.h"
#include "volume/lock/lock_wire.h"

#define LOCK_QUEUE_MAX (256 * 1024) /* claims in one volume, about 120 MiB */
/* The claims of one node's sessions, so that it cannot fill the queue. */
#define LOCK_QUEUE_STORE_MAX (LOCK_QUEUE_MAX / 8)

/* One session's part of the queue. It starts zeroed. */
struct lock_party {
    struct replica_list entries; /* by ascending number */
    uint64_t heard_ms;           /* set by the arbiter */
    bool is_read_only;           /* likewise; its exclusive requests are refused */
    uint64_t probe, probed;      /* the queue's latest probe, and lock_claims.probed */
    /* The queue sets these two, and the arbiter clears them. */
    bool has_news;    /* One of its requests has been decided, or it has a new probe. */
    bool is_blocking; /* One of its locks was in the way of a request. */
};

/* It starts zeroed, except for the seed. */
struct lock_queue {
    uint64_t seed;
    struct replica_table files;
    struct replica_list changed; /* files whose requests have to be examined */
    size_t n;
    uint64_t clock; /* orders requests, grants and probes */
};

/* All parties must have given up their claims. */
void lock_queue_close(struct lock_queue *queue);
/* Replaces the party's claims; those that stay keep their places and verdicts. Errors: LIMIT (nothing has changed), NOMEM. */
int lock_queue_set(struct lock_queue *queue, struct lock_party *party, const struct lock_claim *claims,
                   size_t n, uint64_t now_ms);
/* The party's claims answer that probe. */
void lock_queue_set_probed(struct lock_queue *queue, struct lock_party *party, uint64_t probed);
/* Makes the next lock_queue_decide examine the requests for all files, because some rules depend on the time. */
void lock_queue_touch_all(struct lock_queue *queue);
/* Does a bounded amount of work. If requests are left, `changed` is not empty, and the next call continues. */
void lock_queue_decide(struct lock_queue *queue, uint64_t now_ms);
/* The verdicts that the party has not acknowledged: at most GOSSIP_LOCK_HELD_MAX. */
size_t lock_queue_decisions(const struct lock_party *party, struct lock_decision *ret_decisions);
void lock_queue_check_invariants(const struct lock_queue *queue);

#endif
