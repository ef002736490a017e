/* The steps of a file's commit that depend on where the file is now. */
#include "fs/mount/shared/shared_files.h"
#include "fs/mount/snapshot/shown.h"

#include "platform/process/log.h"
#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

/* Two inodes can stand for one file. This prefers one that is not being committed. */
static struct mount_unpublished *find_identity(struct node_mount *mount, uint64_t identity)
{
    struct mount_unpublished *found = NULL;
    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_LIST_EACH (struct mount_unpublished, file, &mount->shared.unpublished, link)
        if (mount_shared_follow_identity(file->inode) == identity && !file->follow.is_lost &&
            (found == NULL || found->is_committing))
            found = file;
    pthread_mutex_unlock(&mount->inodes.lock);
    return found;
}

struct mount_shared_follow *mount_shared_files_find_follow(struct node_mount *mount, uint64_t identity)
{
    struct mount_unpublished *file = find_identity(mount, identity);
    return file == NULL ? NULL : &file->follow;
}

/* Waiting for the other file's commit could deadlock, so the caller tries again after a round trip. */
static bool commit_blocker(struct mount_unpublished *file)
{
    struct mount_unpublished *blocker = find_identity(file->mount, file->follow.blocker);
    if (blocker == NULL || file->merges >= MERGES_MAX)
        return false;
    file->follow.blocker = 0;
    if (!blocker->is_committing)
        mount_shared_files_begin_commit(blocker);
    return true;
}

static void on_followed(struct mount_shared_waiter *waiter, int code)
{
    struct mount_unpublished *file = waiter->context;
    if (code == 0 || code == REPLICA_E_AGAIN) {
        mount_shared_files_request_commit(file, true);
        return;
    }
    if (code == REPLICA_E_BUSY && commit_blocker(file)) {
        mount_shared_refresh(file->mount, waiter);
        return;
    }
    if (file->follow.is_lost)
        node_log(
            NODE_LOG_WARNING, "write_stale",
            "path=\"%s\" file=\"%.*s\" text=\"another node has removed or replaced the open file, so its "
            "uncommitted writes were discarded; its close fails with ESTALE\"",
            file->mount->path, (int)file->path.size, file->path.text);
    else
        mount_shared_report(file->mount, file->path, code, NULL, 0);
    mount_shared_files_end_commit(file, code);
}

bool mount_shared_follow_resolve(struct mount_unpublished *file)
{
    if (!mount_shared_follow_is_due(file->mount, file->inode, file->path))
        return false;
    file->merge = (struct mount_shared_waiter){.done = on_followed, .context = file};
    mount_shared_follow_begin(&file->follow, file->mount, file->inode, file->path, &file->merge);
    return true;
}

static bool has_version(struct mount_unpublished *file)
{
    pthread_mutex_lock(&file->mount->inodes.lock);
    const bool has = file->inode->may_merge;
    pthread_mutex_unlock(&file->mount->inodes.lock);
    return has;
}

/* If another node has removed the file or its directory, the view has the writes under the last name. If even that is
 * unknown, all files are committed. */
int mount_shared_follow_locate(struct mount_unpublished *file, struct replica_path *ret_path)
{
    struct node_mount *mount = file->mount;
    mount_shared_follow_finish_move(mount, &file->follow);
    file->follow.has_moved = false;
    int rv = mount->mounts->is_stopped ? REPLICA_E_CANCELLED
                                       : mount_lookup_locate(mount, file->inode, NULL, file->text, ret_path);
    file->is_located = rv == 0;
    if (rv == REPLICA_E_STALE && !has_version(file)) /* Its name may be another file's by now. */
        rv = REPLICA_E_NOTFOUND;
    if (rv == REPLICA_E_STALE)
        rv = mount_shared_follow_find(mount, file->inode, file->text, ret_path);
    if (rv == REPLICA_E_STALE)
        rv = mount_inodes_path(&mount->inodes, file->inode, NULL, file->text, ret_path);
    if (rv == REPLICA_E_STALE) {
        *ret_path = (struct replica_path){"", 0};
        rv = 0;
    }
    return rv;
}

void mount_shared_files_note_path(struct node_mount *mount, uint64_t identity, struct replica_path path)
{
    pthread_mutex_lock(&mount->inodes.lock);
    REPLICA_LIST_EACH (struct mount_unpublished, file, &mount->shared.unpublished, link)
        if (identity != 0 && mount_shared_follow_identity(file->inode) == identity) {
            free(file->follow.last_path);
            file->follow.last_path = strndup(path.text, path.size);
        }
    pthread_mutex_unlock(&mount->inodes.lock);
}

bool mount_shared_files_is_lost(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_unpublished *file = inode->unpublished;
    pthread_mutex_unlock(&mount->inodes.lock);
    return file != NULL && file->follow.is_lost;
}

struct replica_view_base mount_shared_files_moved_base(struct node_mount *mount,
                                                       const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_unpublished *file = inode->unpublished;
    pthread_mutex_unlock(&mount->inodes.lock);
    return file != NULL ? file->follow.base : (struct replica_view_base){0};
}
