/* node_orders: passes the peer's orders to buckets on to bucket/orders.h, and their events back. Loop only. */
#ifndef NODE_NODE_ORDERS_H
#define NODE_NODE_ORDERS_H

#include <stdint.h>

struct node;

/* Reads the file of --bucket-key, if there is one, once the store and the movers exist. After an error, the former keys
 * stay. Errors: those of node_key_file_read, with its ret_message. */
int node_orders_load_keys(struct node *node, char **ret_message);
/* The same after SIGHUP. It logs the outcome. */
void node_orders_reload_keys(struct node *node);
/* Takes the orders of the current step. If the store has failed, it cancels all orders. */
void node_orders_take(struct node *node);
/* The node is ending, and its movers are still there. */
void node_orders_close(struct node *node);
/* The limit of the window of uploads, and of that of downloads. */
uint32_t node_orders_requests_max(const struct node *node);

#endif
