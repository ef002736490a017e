/* The shell's part in working without an open port (gossip/member.h). For the loop's thread. */
#ifndef NODE_SHELL_NODE_REACH_H
#define NODE_SHELL_NODE_REACH_H

#include "gossip/step.h"

#include <stddef.h>

struct node;

struct node_reach {
    bool lacks_address; /* The machine had none when the node started. */

    /* What the log has said last. */
    bool only_dials;
};

/* The endpoint that peers should try for a node that is bound to `bound`. A wildcard is replaced by the
 * address of this machine from which it reaches the endpoints in `join`, or without any, by that of its
 * default route. It may ask the name server. Returns false if the machine has no address yet, and
 * loopback stands in. */
bool node_reach_choose_endpoint(const char *bound, char *const *join, size_t join_n,
                                char ret_endpoint[GOSSIP_ENDPOINT_MAX + 1]);

/* Logs when the node finds that it cannot be dialled, or can again, and which node must be upgraded for
 * it. Restarts a node that lacks an address when the machine gets one. */
void node_reach_look(struct node *node);

#endif
