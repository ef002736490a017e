#include "daemon/shell/node_losses.h"

#include "daemon/shell/node_internal.h"

#include <stdlib.h>

/* Returns NULL if the loss is not listed. */
static struct node_loss *find_loss(struct node *node, const struct replica_view *view)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;

    /* These changes would have ended with the node anyway. */
    if ((options->flags & REPLICA_VIEW_PRIVATE) || options->mount.is_scratch)
        return NULL;

    REPLICA_LIST_EACH (struct node_loss, loss, &node->losses, link)
        if (replica_id_equal(&loss->volume, &options->volume))
            return loss;

    struct node_loss *loss = calloc(1, sizeof *loss);
    if (loss == NULL)
        return NULL;

    loss->volume = options->volume;
    replica_list_append(&node->losses, &loss->link);
    return loss;
}

void node_losses_note_file(struct node *node, const struct replica_view *view, struct replica_path path)
{
    struct node_loss *loss = find_loss(node, view);

    /* A file that was saved twice may have lost both versions. */
    if (loss == NULL || replica_path_set_covers(&loss->paths, loss->paths.n, path))
        return;

    loss->files_n++;
    if (path.size > 0 && loss->paths.n < NODE_LOSSES_PATHS_MAX)
        (void)replica_path_set_add(&loss->paths, path);
}

void node_losses_note_undone(struct node *node, const struct replica_view *view, uint64_t paths_n)
{
    struct node_loss *loss = find_loss(node, view);

    if (loss != NULL)
        loss->undone_n += paths_n;
}

const struct replica_list *node_losses_list(const struct node *node)
{
    return &node->losses;
}

void node_losses_close(struct node *node)
{
    REPLICA_LIST_EACH (struct node_loss, loss, &node->losses, link) {
        replica_list_remove(&node->losses, &loss->link);
        replica_path_set_close(&loss->paths);
        free(loss);
    }
}
