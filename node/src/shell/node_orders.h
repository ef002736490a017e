/* node_orders: passes the peer's orders to buckets on to bucket/orders.h, and their events back. Loop only. */
#ifndef NODE_NODE_ORDERS_H
#define NODE_NODE_ORDERS_H

struct node;

/* Takes the orders of the current step. If the store has failed, it cancels all orders. */
void node_orders_take(struct node *node);
/* The node is ending, and its movers are still there. */
void node_orders_close(struct node *node);

#endif
