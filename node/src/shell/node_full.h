/* A voter that has no space for commits reports it: in the log, to `remora doctor` and as a metric. The writer
 * gets an error, but is often on another machine. Call these functions on the node's loop. */
#ifndef NODE_SHELL_NODE_FULL_H
#define NODE_SHELL_NODE_FULL_H

#include "gossip/space.h"

#include <stdbool.h>

#define NODE_FULL_TEXT 160

struct node;

struct node_full {
    uint64_t puts;       /* Puts on this node whose file did not fit; the peer counts commits. */
    uint64_t seen;       /* node_full_refusals at the last check. */
    uint64_t refused_ms; /* When that number last rose; 0: never. */
    uint64_t log_at_ms;  /* No further line is logged before this time. */
};

void node_full_note_put(struct node *node);
/* Logs new refusals, at most once a minute. Called every second. */
void node_full_check(struct node *node);
/* Commits and puts that were refused for lack of space since the start; 0 on a cache. */
uint64_t node_full_refusals(const struct node *node);
/* Whether there was a refusal in the last ten minutes. */
bool node_full_refused_recently(struct node *node);
/* How much file data the node stores, its limit, and the size of its history. */
void node_full_describe(struct node *node, char ret_text[NODE_FULL_TEXT]);
/* As gossip_space_advise, for this node. */
void node_full_advise(const struct node *node, char ret_text[GOSSIP_SPACE_ADVICE_SIZE]);

#endif
