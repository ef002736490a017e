/* space_queue: the operations that wait for space (replica/space.h). They hold no lock and no thread meanwhile. Pure.
 *
 * All waiters are served together, in rounds. A round ends the waiters whose claims fit, and orders one step for the rest:
 *
 *   IDLE ──add──▸ round ──EVICT──▸ replica_space_queue_evicted ──▸ round …
 *                   └─────SYNC───▸ round …
 *
 * The ledger decides, not the result of the eviction: an evicted file keeps its blocks while a program has it open, and
 * other programs use the disk too. */
#ifndef REPLICA_SPACE_QUEUE_H
#define REPLICA_SPACE_QUEUE_H

#include "replica/list.h"
#include "replica/space.h"

#define REPLICA_SPACE_TIMEOUT_MS 30000
#define REPLICA_SPACE_AGAIN_MS   50 /* after a refusal, before the next attempt */

/* What an operation has seen since its first refusal. It starts zeroed. */
struct replica_space_wait {
    uint64_t progress, freeing_steps, held, progress_ms;
    unsigned refusals;
};

/* After a request for space has ended with `code`: whether it is worth repeating. BUSY means that readers have the space,
 * and is repeated until the ledger has shown no progress or freeing for timeout_ms. NOSPACE is final once the ledger is the same at two
 * refusals in a row; otherwise another operation may have taken what was freed for this one. */
bool replica_space_queue_may_retry(struct replica_space_wait *wait, const struct replica_space *space,
                                   int code, uint64_t now_ms, uint32_t timeout_ms);

/* Starts zeroed. An operation keeps one waiter for all its attempts, which bounds their number. */
struct replica_space_waiter {
    /* The caller's; borrowed until done. */
    uint64_t disk_bytes, capacity_bytes; /* Either may be 0. */
    uint32_t timeout_ms;                 /* without progress; 0: REPLICA_SPACE_TIMEOUT_MS */
    bool is_read;                        /* Its class is CACHE, and a voter frees no history for it. */
    /* Called once, in a round. 0: try again. Errors: NOSPACE (nothing more can be evicted), CANCELLED. */
    void (*done)(struct replica_space_waiter *waiter, int code);
    bool (*is_abandoned)(struct replica_space_waiter *waiter); /* polled; may be NULL */
    void *context;

    /* private */
    struct replica_link link;
    struct replica_list *list;
    struct replica_space_wait wait;
    uint64_t least_lacking, least_lacking_ms; /* The fewest bytes that were lacking so far, and when. */
    unsigned attempts;
    bool is_stalled; /* Others take the space as fast as it is freed. */
    bool must_evict, is_asked, has_freed, is_refused;
};

/* Starts zeroed. */
struct replica_space_queue {
    struct replica_list waiters; /* the newest first */
    uint64_t refused_writes;     /* waiters that were no reads, and have got no space */
};

struct replica_space_order {
    enum { REPLICA_SPACE_IDLE, REPLICA_SPACE_EVICT, REPLICA_SPACE_SYNC } kind;
    uint64_t bytes; /* to evict */
    bool is_write;  /* A voter may free history for them. */
};

/* Returns false if the waiter has used up its attempts. If the queue was idle, the caller starts a round soon. */
bool replica_space_queue_add(struct replica_space_queue *queue, struct replica_space_waiter *waiter);
/* done is not called any more. It has no effect on a waiter that is not waiting. */
void replica_space_queue_cancel(struct replica_space_waiter *waiter);
/* The callbacks may add and cancel waiters. */
struct replica_space_order replica_space_queue_round(struct replica_space_queue *queue,
                                                     const struct replica_space *space, uint64_t now_ms);
void replica_space_queue_evicted(struct replica_space_queue *queue, const struct replica_space *space,
                                 int code, uint64_t now_ms);
void replica_space_queue_end(struct replica_space_queue *queue); /* ends all waiters with CANCELLED */

#endif
