/* The route of a finished file in a volume with a bucket. A file with a good base goes to the voters as differences, and they
 * upload it afterwards. Its writer would have to upload it whole. */
#ifndef NODE_NODE_ROUTE_H
#define NODE_NODE_ROUTE_H

#include "daemon/shell/node.h"

struct node_route;

/* Loop thread. The newest version at that path of the volume; length 0: none. */
struct replica_content_id node_route_previous(struct node *node, const struct replica_id *volume,
                                              struct replica_path path);
/* Loop thread. Both find the candidates for the base of a file. The result is returned to the caller, who frees it. NULL: the
 * file takes the usual route. path is relative to the view. */
struct node_route *node_route_of_path(struct node *node, struct replica_view *view, struct replica_path path,
                                      uint64_t length);
struct node_route *node_route_of_draft(struct node *node, struct replica_view *view, uint64_t draft,
                                       uint64_t length);
/* Any thread; it reads from the disk. route may be NULL. */
bool node_route_has_base(const struct node_route *route, const struct replica_content_id *content);

#endif
