/* A view is a holder while it has a shared mount. If the mount ends while the view is marked as locked, an orphan takes its place
 * until the view has recovered, is closed, or is mounted again. */
#include "fs/mount/locks/shared_locks.h"

#include "replica/view_aside.h"

#include <stdlib.h>

static struct gossip_locks *core_of(const struct node_mounts *mounts)
{
    return gossip_peer_locks(node_get_peer(mounts->node));
}

static int open_in_core(struct mount_shared_locks *locks)
{
    struct node_mount *mount = locks->mount;
    struct gossip_lock_session saved = {0};
    struct replica_buffer held = {0};
    if (mount != NULL) {
        pthread_mutex_lock(&mount->locks.mutex);
        saved = mount->locks.session;
        saved.is_releasing |= mount->locks.releases > 0;
        REPLICA_SET_EACH (struct mount_locked_file, file, &mount->locks.files)
            mount_shared_locks_table_list(mount, file->key, &held);
        pthread_mutex_unlock(&mount->locks.mutex);
    }
    const int rv =
        held.failed ? REPLICA_E_NOMEM
                    : gossip_lock_open(core_of(locks->mounts), &locks->view, &saved, (const void *)held.data,
                                       held.size / sizeof(struct gossip_lock), &locks->recovery);
    replica_buffer_close(&held);
    return rv;
}

/* mount NULL: an orphan. Returns NULL if the view has a holder already, or if there is no memory. */
static struct mount_shared_locks *open_holder(struct node_mounts *mounts, const struct replica_view *view,
                                              struct node_mount *mount)
{
    const struct replica_view_options *options = &replica_view_info(view)->options;
    struct mount_shared_locks *locks = malloc(sizeof *locks);
    if (locks == NULL)
        return NULL;
    *locks = (struct mount_shared_locks){.recovery.serve = mount_shared_locks_recovery_serve,
                                         .mounts = mounts,
                                         .view = options->id,
                                         .mount = mount,
                                         .is_lost =
                                             options->flags & REPLICA_VIEW_LOCKED &&
                                             (mount == NULL || replica_id_is_zero(&mount->locks.session.id))};
    if (open_in_core(locks) == 0)
        return locks;
    free(locks);
    return NULL;
}

static void close_holder(struct mount_shared_locks *locks)
{
    gossip_lock_close(core_of(locks->mounts), &locks->view);
    if (locks->mount != NULL)
        mount_shared_locks_abandon(locks->mount);

    replica_list_remove(&locks->mounts->orphans, &locks->link);
    locks->is_closed = true;
    if (!locks->is_serving)
        free(locks);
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
        mount_shared_locks_table_save(mount, 0);
}

void mount_shared_locks_holder_close(struct node_mount *mount)
{
    if (mount->shared_locks == NULL)
        return;
    node_loop_timer_destroy(&mount->shared_locks->unmount.timer);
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
