/* The picture of a view that a mount's threads read: taken anew by the loop after each change. A thread that reads the old
 * one meanwhile keeps it. Readers take some time to make, so each picture has those that were used and may be used again. */
#include "fs/mount/kernel/cache.h"
#include "fs/mount/shared/shared_follow.h"
#include "fs/mount/snapshot/changes.h"
#include "fs/mount/snapshot/grow.h"
#include "fs/mount/snapshot/shown.h"
#include "fs/mount/snapshot/versions.h"

#include "fs/mount/snapshot/partial.h"
#include "gossip/peer_failed.h"
#include "replica/error.h"
#include "replica/view_shared.h"

#include <assert.h>
#include <stdlib.h>

static void let_go(struct mount_picture *picture)
{
    unsigned users;
    if (picture == NULL)
        return;
    users = atomic_fetch_sub(&picture->users, 1);
    assert(users > 0);
    if (users > 1)
        return;
    for (size_t i = 0; i < MOUNT_READERS_IDLE; i++) {
        struct replica_view *reader = atomic_load(&picture->idle[i]);
        if (reader != NULL)
            replica_view_reader_destroy(&reader);
    }
    replica_view_picture_destroy(&picture->of);
    mount_versions_release(&picture->trees);
    free(picture);
}

static void exchange(struct node_mount *mount, struct mount_picture *picture, struct mount_picture *ahead,
                     const struct replica_view_options *view)
{
    const uint64_t snapshot = picture != NULL ? view->snapshot : mount->snapshot;
    struct mount_picture *old, *old_ahead;
    pthread_mutex_lock(&mount->lock);
    old = mount->picture;
    old_ahead = mount->ahead;
    mount->picture = picture;
    mount->ahead = ahead;
    if (picture != NULL) {
        mount_inodes_published(&mount->inodes, picture->number);
        if (mount->options.version.kind == REPLICA_VIEW_TAG)
            mount_changes_show(mount, view);
        else if (mount->inodes.reloads_n == 0 || snapshot != mount->snapshot)
            mount_inodes_ctime_snapshot(&mount->inodes, snapshot, mount_partial_has_settled(mount));
        if (snapshot != mount->snapshot)
            mount_grow_show(mount, snapshot);
        mount_intent_resolve(mount, true);
        mount_shared_change_show(mount);
        if (mount->options.shared)
            mount_shared_follow(mount);
    }
    pthread_mutex_unlock(&mount->lock);
    mount->snapshot = snapshot;
    let_go(old);
    let_go(old_ahead);
}

/* NULL: no memory. */
static struct mount_picture *new_picture(struct node_mount *mount, const struct replica_view *view,
                                         uint64_t number)
{
    struct mount_picture *picture = calloc(1, sizeof *picture);
    if (picture == NULL || replica_view_picture_new(view, &picture->of) != 0) {
        free(picture);
        return NULL;
    }
    picture->taken_ms = node_now_ms();
    picture->number = number;
    atomic_init(&picture->users, 1);
    if (mount_versions_take(mount, view, &picture->trees) == 0)
        return picture;
    let_go(picture);
    return NULL;
}

int mount_picture_publish(struct node_mount *mount)
{
    const struct replica_view *view =
        replica_view_find(gossip_peer_views(node_get_peer(mount->node)), &mount->origin.view);
    struct mount_picture *picture, *ahead = NULL;
    assert(mounts_is_on_loop(mount));
    if (view == NULL)
        return REPLICA_E_NOTFOUND;
    const int rv = gossip_peer_failed_check_view(node_get_peer(mount->node), view);
    if (rv != 0) /* The last picture stays. */
        return rv;
    if (replica_view_shared_is_tentative(view) && mount->picture != NULL) /* The change may be undone. */
        return 0;
    picture = new_picture(mount, view, mount->pictures + 1);
    if (picture == NULL)
        return REPLICA_E_NOMEM;
    mount->pictures++;
    mount->undone = replica_view_reader_undone(view);
    if (mount_reload_is_prepared(mount))
        ahead = new_picture(mount, view, mount->pictures);
    if (ahead != NULL)
        mount_reload_advance(mount, ahead->of);
    exchange(mount, picture, ahead, &replica_view_info(view)->options);
    return 0;
}

void mount_picture_withdraw(struct node_mount *mount)
{
    exchange(mount, NULL, NULL, NULL);
}

int mount_picture_read_at(struct node_mount *mount, const struct mount_inode *inode, const char *name,
                          bool is_ahead, struct mount_reader *ret_reader)
{
    struct mount_picture *picture;
    struct replica_view *view = NULL;
    int rv;
    pthread_mutex_lock(&mount->lock);
    picture = is_ahead ? mount->ahead : mount->picture;
    rv = picture == NULL
             ? REPLICA_E_CANCELLED
             : mount_inodes_path(&mount->inodes, inode, name, ret_reader->text, &ret_reader->path);
    if (rv == 0)
        atomic_fetch_add(&picture->users, 1);
    pthread_mutex_unlock(&mount->lock);
    if (rv != 0)
        return rv;
    for (size_t i = 0; i < MOUNT_READERS_IDLE && view == NULL; i++)
        view = atomic_exchange(&picture->idle[i], NULL);
    if (view == NULL)
        rv = replica_view_reader_new(picture->of, &view);
    if (rv != 0) {
        let_go(picture);
        return rv;
    }
    ret_reader->picture = picture;
    ret_reader->view = view;
    return 0;
}

void mount_picture_read_end(struct mount_reader *reader)
{
    assert(reader->view != NULL);
    for (size_t i = 0; i < MOUNT_READERS_IDLE && reader->view != NULL; i++) {
        struct replica_view *none = NULL;
        if (atomic_compare_exchange_strong(&reader->picture->idle[i], &none, reader->view))
            reader->view = NULL;
    }
    if (reader->view != NULL)
        replica_view_reader_destroy(&reader->view);
    let_go(reader->picture);
}
