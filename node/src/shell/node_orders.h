/* node_orders: passes the peer's orders to buckets on to bucket/orders.h, and their events back. Loop only. */
#ifndef NODE_NODE_ORDERS_H
#define NODE_NODE_ORDERS_H

#include "bucket/counters.h"

struct node;

/* Takes the orders of the current step. If the store has failed, it cancels all orders. */
void node_orders_take(struct node *node);
/* The node is ending, and its movers are still there. */
void node_orders_close(struct node *node);

/* The counters of a volume, or of the whole node if volume is NULL. They are all zero before the first request, and
 * borrowed until the loop continues. */
const struct node_bucket_counters *node_orders_counters(const struct node *node,
                                                        const struct replica_id *volume);

#endif
