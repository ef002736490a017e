/* advice: remedies that depend on how this node was started. Any thread. */
#ifndef NODE_ADVICE_H
#define NODE_ADVICE_H

#include <stdbool.h>
#include <sys/types.h>

#define NODE_ADVICE_SIZE 320

/* For a node that `remora up` manages, and that cannot reach a storage node at the address that it knows. */
#define NODE_ADVICE_NEW_ADDRESS                                                                              \
    "if it is gone or has a new address, run `remora invite` on a storage node, and the line that it "       \
    "prints here"
#define NODE_ADVICE_SILENT_PEER "start that node, or open its ports; " NODE_ADVICE_NEW_ADDRESS
/* A cache with a wiped disk knows only the addresses of its token, which may be outdated. */
#define NODE_ADVICE_UNJOINED_CACHE "this cache needs a storage node. Start one; " NODE_ADVICE_NEW_ADDRESS

struct node_advice {
    char text[NODE_ADVICE_SIZE];
};

/* Whether `remora up` remembers this node's options, for a background node or for the service. */
bool node_advice_is_managed(void);

/* What to do so that the node has this option, such as "--http 127.0.0.1:7413". */
struct node_advice node_advice_add_option(const char *option);

/* What to do so that a user may use `volumes`, such as "*" or "weights:ro". rules: the present value of --allow. */
struct node_advice node_advice_allow(const char *rules, uid_t user, const char *volumes);

#endif
