/* A view is a holder while it has a shared mount. If the mount ends while the view is marked as locked, an orphan takes its place
 * until the view has recovered, is closed, or is mounted again. */
#include "fs/mount/locks/shared_locks.h"

#include "replica/view_aside.h"

#include <stdlib.h>
#include <string.h>

static struct gossip_locks *core_of(const struct node_mounts *mounts)
{
    return gossip_peer_locks(node_get_peer(mounts->node));
}

/* mount NULL: an orphan. Returns NULL if the view has a holder already, or if there is no memory. */
static struct mount_shared_locks *open_holder(struct node_mounts *mounts, const struct replica_view *view,
                                              struct node_mount *mount)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    const bool is_lost = options->flags & REPLICA_VIEW_LOCKED || (mount != NULL && mount->locks.n > 0);
    struct mount_shared_locks *locks = malloc(sizeof *locks);
    if (locks == NULL)
        return NULL;
    *locks = (struct mount_shared_locks){.recovery.serve = mount_shared_locks_recovery_serve,
                                         .mounts = mounts,
                                         .view = options->id,
                                         .mount = mount,
                                         .is_lost = is_lost,
                                         .began_lost = is_lost};
    if (gossip_lock_open(core_of(mounts), &locks->view, is_lost, &locks->recovery) == 0)
        return locks;
    free(locks);
    return NULL;
}

static void close_holder(struct mount_shared_locks *locks)
{
    gossip_lock_close(core_of(locks->mounts), &locks->view);
    replica_list_remove(&locks->mounts->orphans, &locks->link);
    locks->is_closed = true;
    if (!locks->is_serving)
        free(locks);
}

static void report_restored(struct node_mount *mount)
{
    struct replica_buffer keys = {0};
    pthread_mutex_lock(&mount->locks.mutex);
    REPLICA_SET_EACH (struct mount_locked_file, file, &mount->locks.files)
        (void)replica_buffer_append(&keys, &file->key, sizeof file->key);
    pthread_mutex_unlock(&mount->locks.mutex);
    for (size_t at = 0; at < keys.size; at += sizeof(uint64_t)) {
        struct gossip_lock_call call = {0}; /* It gives nothing up, so it does not run. */
        memcpy(&call.lock.key, keys.data + at, sizeof call.lock.key);
        (void)mount_shared_locks_report(mount, &call);
    }
    replica_buffer_close(&keys);
}

void mount_shared_locks_holder_open(struct node_mount *mount)
{
    const struct replica_view *view = replica_view_find(mounts_views(mount->mounts), &mount->origin.view);
    if (!mount->options.shared || view == NULL)
        return;
    REPLICA_LIST_EACH (struct mount_shared_locks, orphan, &mount->mounts->orphans, link)
        if (replica_id_equal(&orphan->view, &mount->origin.view))
            close_holder(orphan);
    mount->shared_locks = open_holder(mount->mounts, view, mount);
    if (mount->shared_locks != NULL)
        report_restored(mount);
}

void mount_shared_locks_holder_close(struct node_mount *mount)
{
    if (mount->shared_locks == NULL)
        return;
    mount_shared_locks_abandon(mount);
    close_holder(mount->shared_locks);
    mount->shared_locks = NULL;
}

void mount_shared_locks_holder_tick(struct node_mounts *mounts)
{
    struct replica_views *views = mounts->is_stopped ? NULL : mounts_views(mounts);
    REPLICA_LIST_EACH (struct mount_shared_locks, orphan, &mounts->orphans, link)
        if (views == NULL || !orphan->is_lost || replica_view_find(views, &orphan->view) == NULL)
            close_holder(orphan);
    for (size_t i = 0; views != NULL && !mounts->leaving && i < replica_view_table_count(views); i++) {
        const struct replica_view *view = replica_view_table_at(views, i);
        const struct replica_view_options *options = &replica_view_info(view)->options;
        if (!(options->flags & REPLICA_VIEW_LOCKED) || mounts_find_view(mounts, &options->id) != NULL)
            continue;
        struct mount_shared_locks *orphan = open_holder(mounts, view, NULL);
        if (orphan != NULL)
            replica_list_append(&mounts->orphans, &orphan->link);
    }
}
