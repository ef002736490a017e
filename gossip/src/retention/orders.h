/* A step never deletes or evicts a content. It gives *orders*, which run after the shell has applied the step's batch. So a
 * deletion sees every reference that any module has added in that step, and its record follows the batch in the log. The
 * orders of a step whose batch is not applied are dropped. */
#ifndef GOSSIP_SRC_ORDERS_H
#define GOSSIP_SRC_ORDERS_H

#include "retention/reasons.h"

struct retention_order;

/* It may answer, wake and ask for a sync, but must not write to the batches or add notes. An error stops the node. */
typedef int retention_order_fn(struct gossip_retention *retention, const struct retention_order *order,
                               struct gossip_update *update);

struct retention_order {
    retention_order_fn *run;
    /* The rest are the arguments of `run`. */
    enum retention_caller caller;
    struct replica_content_id content;
    struct replica_id volume;
    uint64_t token, bytes;
    bool option;
    void *context; /* It must outlast the step. */
};

/* The budget of each caller bounds their number, and so does the size of a request. */
struct retention_orders {
    struct retention_order *items;
    size_t n, capacity;
    bool are_running;
};

/* Copies the order. A lack of memory fails the update. */
void retention_orders_add(struct gossip_retention *retention, const struct retention_order *order,
                          struct gossip_update *update);
/* Runs the step's orders in the order in which they were given. Errors: CORRUPT, IO, NOMEM, NOSPACE. */
int retention_orders_run(struct gossip_retention *retention, struct gossip_update *update);
void retention_orders_drop(struct gossip_retention *retention);

/* A `run` that deletes the content, unless it has a reason to stay or is in use. */
retention_order_fn retention_orders_delete;

#endif
