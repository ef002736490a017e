#include "fs/mount/life/leftover.h"

#include "daemon/shell/node_conflicts.h"
#include "fs/mount/calls/opened.h"
#include "platform/process/log.h"

/* The view of `remora run` cannot be told from another one of the API, so all are marked. */
void mount_leftover_mark_all(struct node_mounts *mounts)
{
    struct replica_views *views = mounts_views(mounts);
    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        struct replica_view *view = replica_view_table_at(views, i);
        if (mounts_find_view(mounts, &replica_view_info(view)->options.id) == NULL)
            replica_view_leftover_mark(view, false);
    }
}

/* Other mounts have requested their last commit by now. The job of a lent view commits before its mount ends if
 * it has succeeded, so what it leaves may be older than the work of its retry. A restored mount without a
 * picture was never resumed. */
static bool awaits_last_commit(const struct node_mount *mount)
{
    if (mount->picture == NULL)
        return false;
    return mount->mounts->leaving || (mount->options.manual && !mount->is_lent);
}

/* The request is queued, and the mount may leave the list before the peer has taken it. */
void mount_leftover_note_last_commit(const struct node_mount *mount)
{
    struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    if (!mount->options.shared && replica_view_leftover_exists(view))
        replica_view_leftover_mark(view, true);
}

/* A new mount that takes the view over directly continues the changes, but it cannot merge them. */
void mount_leftover_mark(const struct node_mount *mount)
{
    struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    if (view != NULL && mount->state != MOUNT_OPENING &&
        (mount->options.shared || mounts_find_view(mount->mounts, &mount->origin.view) == NULL))
        replica_view_leftover_mark(view, awaits_last_commit(mount));
}

static int inherit(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    replica_view_leftover_inherit(view, log);
    return 0;
}

/* Otherwise the new programs might see files that a later conflict takes away. In a shared view, their calls wait for the commit. */
bool mount_leftover_inherit(const struct node_mount *mount)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    const struct gossip_peer_request save = {
        .kind = GOSSIP_PEER_VIEW_EDIT, .view = mount->origin.view, .edit = inherit};
    if (!replica_view_leftover_exists(view))
        return false;
    node_request(mount->node, &save, mounts_ignore_answer, NULL);
    const struct replica_view_info *info = replica_view_info(view);
    return node_publishes(mount->node, info) &&
           !(info->options.flags & (REPLICA_VIEW_HELD | REPLICA_VIEW_SHARED)) &&
           gossip_peer_behind(node_get_peer(mount->node), &mount->origin.volume) == 0;
}

static void log_aside(const struct node_mounts *mounts, const struct replica_view *view)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    const struct replica_view_leftover *leftover = replica_view_leftover_state(view);
    const struct gossip_volume *volume =
        gossip_control_volume(gossip_peer_control(node_get_peer(mounts->node)), &options->volume);
    const char *volume_name = volume == NULL ? "-" : volume->name;
    const char *advice = "";

    if (leftover->has_only_logs) {
        node_log(
            NODE_LOG_WARNING, "leftovers_set_aside",
            "volume=%s view=\"%s\" files=%zu directory=\"%.*s%s%s\" text=\"a mount that has ended had "
            "appended "
            "to logs that another writer has changed, so its versions of them are kept in that directory; "
            "that does not affect its other changes\"",
            volume_name, options->label, leftover->files_n, (int)leftover->parent_size, options->sub.text,
            leftover->parent_size > 0 ? "/" : "", leftover->directory.text);
        return;
    }

    if (leftover->dropped_n > 0)
        node_log(NODE_LOG_ERROR, "leftovers_dropped",
                 "volume=%s view=\"%s\" files=%llu file=\"%s\" text=\"a mount that has ended had changed a "
                 "part of these files, and no node has the rest any more, so the changes were "
                 "discarded\"",
                 volume_name, options->label, (unsigned long long)leftover->dropped_n,
                 leftover->dropped_name);

    if (leftover->files_n > 0)
        advice =
            "; its files are kept in that directory: compare them with the originals, and then delete it";
    node_log(NODE_LOG_WARNING, "leftovers_set_aside",
             "volume=%s view=\"%s\" files=%zu directory=\"%.*s%s%s\" text=\"the changes of a writer that has "
             "ended "
             "were incomplete or could have replaced newer work, so they were undone%s\"",
             volume_name, options->label, leftover->files_n, (int)leftover->parent_size, options->sub.text,
             leftover->parent_size > 0 ? "/" : "", leftover->directory.text, advice);
}

void mount_leftover_report(struct node_mounts *mounts)
{
    struct replica_views *views = mounts_views(mounts);
    const struct replica_view *view;
    while (views != NULL && (view = replica_view_leftover_next_report(views)) != NULL) {
        struct node_mount *mount = mounts_find_view(mounts, &replica_view_info(view)->options.id);
        mounts->asides++;
        log_aside(mounts, view);
        node_conflicts_note_leftovers(mounts->node, view);
        if (mount != NULL && mount->state == MOUNT_LIVE && !mount->options.shared)
            mount_refused_note_aside(mount, replica_view_leftover_state(view)->directory.text);
    }
}
