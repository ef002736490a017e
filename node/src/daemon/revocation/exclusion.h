/* Whether the cluster excludes this node. A node sees the expiry of its credential by itself, but of a revocation it only gets
 * the refusals. Loop thread only. */
#ifndef NODE_REVOCATION_EXCLUSION_H
#define NODE_REVOCATION_EXCLUSION_H

#include "daemon/shell/node.h"

#define NODE_EXCLUSION_ADVICE                                                                                \
    "run `remora up --join` with a new token, or give this node a new key file and send it SIGHUP; it "      \
    "keeps its data"

/* Returns a static sentence that says why, or NULL if the node is not excluded. Refusals are not signed, so the result may only
 * explain a failure, and must never cause one. */
const char *node_exclusion_reason(struct node *node);

#endif
