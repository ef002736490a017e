/* node_losses: the uncommitted files that this node has found destroyed when it started, as after a power failure
 * (replica/recovery.h). The log names each of them. This list is for `remora status`, and ends with the node. Loop only. */
#ifndef NODE_LOSSES_H
#define NODE_LOSSES_H

#include "replica/list.h"
#include "replica/path_set.h"
#include "replica/view.h"

#define NODE_LOSSES_PATHS_MAX 1000 /* of one volume; further files are only counted */

struct node;

/* What one volume has lost. */
struct node_loss {
    struct replica_link link;
    struct replica_id volume;
    uint64_t files_n;
    uint64_t undone_n; /* removed or renamed paths that are back */
    struct replica_path_set paths;
};

/* path: whole, or empty for a file with several names. Without memory, the loss is only in the log. */
void node_losses_note_file(struct node *node, const struct replica_view *view, struct replica_path path);
void node_losses_note_undone(struct node *node, const struct replica_view *view, uint64_t paths_n);
/* Returns the list of struct node_loss, which is borrowed. */
const struct replica_list *node_losses_list(const struct node *node);
void node_losses_close(struct node *node);

#endif
