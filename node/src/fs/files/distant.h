/* distant: connects to a volume's voters ahead of a read, if all of them are far away. Loop only.
 *
 * A new or idle TCP connection needs about eight round trips for its first chunk. Opened on demand, the
 * connections to the voters would pass that slow start one after the other. */
#ifndef NODE_DISTANT_H
#define NODE_DISTANT_H

#include "replica/ids.h"

struct node;

/* Returns whether the content comes from distant voters. Connections to all of them are then being opened. */
bool node_distant_connect(struct node *node, const struct replica_id *volume,
                          const struct replica_content_id *content);

#endif
