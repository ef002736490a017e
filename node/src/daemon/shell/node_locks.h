/* What operators see of the file locks among shared mounts. */
#ifndef NODE_SHELL_LOCKS_H
#define NODE_SHELL_LOCKS_H

#include "daemon/shell/node.h"

/* Logs the sessions that this node has revoked. */
void node_locks_check(struct node *node);
void node_locks_write_metrics(const struct node *node, struct replica_buffer *page);

#endif
