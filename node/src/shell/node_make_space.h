/* make_space: an operation that found no space waits here while cached data is evicted, and then tries again.
 *
 * Writes, puts, commits and copies for a descriptor all use it. They hold no lock and no thread while they wait. Loop
 * only. */
#ifndef NODE_MAKE_SPACE_H
#define NODE_MAKE_SPACE_H

#include "shell/node.h"

/* Starts zeroed. An operation keeps one waiter for all its attempts, which bounds their number. */
struct node_space_waiter {
    /* The caller's; borrowed until done. */
    uint64_t disk_bytes;     /* that the operation needs above the floor; may be 0 */
    uint64_t capacity_bytes; /* that it needs of --capacity or --cache-size; may be 0 */
    uint32_t timeout_ms;     /* without progress; 0: NODE_SPACE_TIMEOUT_MS */
    /* Called once, and never from within node_make_space. 0: try again. Errors: NOSPACE (nothing more can be evicted),
     * CANCELLED (the node is stopping, or is_abandoned returned true). */
    void (*done)(struct node_space_waiter *waiter, int code);
    bool (*is_abandoned)(struct node_space_waiter *waiter); /* polled; may be NULL */
    void *context;

    /* private */
    struct node_space_waiter *next, **at;
    struct node_space_wait wait;
    unsigned attempts;
    bool must_evict, is_asked, has_freed, is_refused;
};

#define NODE_SPACE_TIMEOUT_MS 30000

/* Returns false if eviction cannot help: the operation fails with NOSPACE, and done is not called. */
bool node_make_space(struct node *node, struct node_space_waiter *waiter);
/* done is not called any more. It has no effect on a waiter that is not waiting. */
void node_make_space_cancel(struct node_space_waiter *waiter);

#endif
