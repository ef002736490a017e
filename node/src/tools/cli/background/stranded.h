/* stranded: whether the stop of a node takes a quorum away from the nodes that stay online. */
#ifndef CLI_BACKGROUND_STRANDED_H
#define CLI_BACKGROUND_STRANDED_H

#include "tools/cli/cli.h"

struct background_stranded {
    size_t nodes;       /* the other nodes that are online */
    size_t volumes;     /* that have a quorum only with this node */
    bool loses_control; /* The same holds for the control log. */
};

/* Asks the node before its stop, and prints nothing. If the node does not answer, nothing is stranded. */
struct background_stranded background_stranded_find(struct cli *cli);
/* Warns after the stop, if other nodes have lost a quorum. */
void background_stranded_warn(const struct background_stranded *stranded);

#endif
