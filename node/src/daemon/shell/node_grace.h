/* grace: the grace period of a background node whose machine shuts down.
 *
 * A shutdown sends SIGTERM to all processes at once, and jobs save a checkpoint on that signal. The node
 * therefore serves as usual while a service is in use, for at most the shutdown timeout, and only then calls
 * node_shutdown. The machine may die at any moment, so the node commits at once, and then every second.
 *
 * Loop only. */
#ifndef NODE_NODE_GRACE_H
#define NODE_NODE_GRACE_H

#include <stdbool.h>

struct node;

/* Has no effect if the period has begun already, or if the node is stopping. */
void node_grace_begin(struct node *node);
bool node_grace_has_begun(void);
/* Once a second. */
void node_grace_tick(struct node *node);

#endif
