/* Warns of split directories (replica/view_unseen.h). Nobody reads the answer of a background commit, and the other writer's
 * commit may come later, so each one is logged here. The view keeps the directories until an explicit commit reports them. */
#include "daemon/shell/node_internal.h"

#include "replica/view_unseen.h"

#define LOGGED_MAX 10   /* directories of one check that get a log line */
#define READS_MAX  2000 /* of one check: a few milliseconds */

struct logging {
    struct node *node;
    size_t n;
};

static const struct replica_volume *find_volume(void *context, const struct replica_id *volume)
{
    const struct logging *logging = context;
    return gossip_peer_volume(logging->node->peer, volume);
}

static void log_directory(void *context, const struct replica_id *id, struct replica_path directory)
{
    struct logging *logging = context;
    const struct gossip_volume *volume = gossip_control_volume(gossip_peer_control(logging->node->peer), id);
    if (volume != NULL && logging->n++ < LOGGED_MAX)
        node_log(NODE_LOG_WARNING, "unseen_files",
                 "volume=%s path=\"%.*s\" text=\"a writer renamed or removed this directory without seeing "
                 "the files of another writer in it, and those stay there; use shared mounts, or rename or "
                 "remove a directory only after its writers have committed and the view has been reloaded\"",
                 volume->name, (int)directory.size, directory.text);
}

/* The commits have succeeded, whatever happens to the warnings. */
void node_unseen_check(struct node *node, const struct replica_id *view_id)
{
    struct replica_unseen_check check = {.views = gossip_peer_views(node->peer),
                                         .now_ms = node_now_ms(),
                                         .reads = READS_MAX,
                                         .find_volume = find_volume,
                                         .visit = log_directory,
                                         .context = &(struct logging){.node = node}};
    struct replica_view *view = view_id == NULL ? NULL : replica_view_find(check.views, view_id);
    if (view != NULL)
        (void)replica_view_unseen_take(&node->unseen, view, &check);
    else if (view_id == NULL)
        (void)replica_view_unseen_check(&node->unseen, &check);
}
