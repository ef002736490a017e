/* wildcard: what the host "*" means where the node listens. Any thread. */
#ifndef NODE_WILDCARD_H
#define NODE_WILDCARD_H

#include <stdbool.h>

/* Whether to listen at [::], which takes IPv4 too, instead of 0.0.0.0. The former fails in a kernel without IPv6, so it is used
 * only if other machines can reach this one over IPv6. */
bool node_wildcard_is_ipv6(void);

#endif
