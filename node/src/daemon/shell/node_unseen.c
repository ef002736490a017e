/* Warns of directories that a commit of this node has renamed or removed although other writers have committed files in
 * them (replica/view_unseen.h). Nobody reads the answer of a background commit, so every commit is checked here and
 * logged. The view keeps the directories until an explicit commit reports them. */
#include "daemon/shell/node_internal.h"

#include "replica/view_unseen.h"

#define LOGGED_MAX 10 /* directories of one commit that get a log line */

struct logging {
    const char *volume;
    size_t n;
};

static void log_directory(void *context, struct replica_path directory)
{
    struct logging *logging = context;
    if (logging->n++ < LOGGED_MAX)
        node_log(
            NODE_LOG_WARNING, "unseen_files",
            "volume=%s path=\"%.*s\" text=\"a commit renamed or removed this directory, but other writers "
            "have committed files in it that the view had not seen, and those stay there; rename or remove "
            "a shared directory only after its writers have committed and the view has been reloaded\"",
            logging->volume, (int)directory.size, directory.text);
}

void node_unseen_check(struct node *node, const struct replica_id *view_id)
{
    struct replica_view *view = replica_view_find(gossip_peer_views(node->peer), view_id);
    const struct replica_volume *replica;
    const struct gossip_volume *volume;
    if (view == NULL)
        return;
    replica = gossip_peer_volume(node->peer, &replica_view_info(view)->options.volume);
    volume = gossip_control_volume(gossip_peer_control(node->peer), &replica_view_info(view)->options.volume);
    if (replica != NULL && volume != NULL) /* The commit has succeeded, whatever happens to the warning. */
        (void)replica_view_unseen_check(view, replica, log_directory,
                                        &(struct logging){.volume = volume->name});
}
