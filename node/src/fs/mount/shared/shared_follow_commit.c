/* The steps of a file's commit that depend on where the file is now. */
#include "fs/mount/shared/shared_files.h"
#include "fs/mount/snapshot/shown.h"

#include "gossip/answer.h"
#include "platform/process/log.h"
#include "replica/error.h"
#include "replica/view_shared.h"

#include <string.h>

/* An empty file has no data to lose, unless its creation is the loss. Lock files are truncated and removed all the time. */
static bool has_lost_writes(const struct mount_unpublished *file)
{
    struct stat status;
    mount_attributes_stat(file->mount, file->inode, &status);
    pthread_mutex_lock(&file->mount->inodes.lock);
    const bool has = file->inode->may_merge && (status.st_size > 0 || file->inode->has_lost_creation);
    pthread_mutex_unlock(&file->mount->inodes.lock);
    return has;
}

int mount_shared_follow_locate(struct mount_unpublished *file, struct replica_path *ret_path)
{
    struct node_mount *mount = file->mount;
    const int rv = mount->mounts->is_stopped
                       ? REPLICA_E_CANCELLED
                       : mount_lookup_locate(mount, file->inode, NULL, file->text, ret_path);
    if (rv != REPLICA_E_STALE || !has_lost_writes(file))
        return rv == REPLICA_E_STALE ? REPLICA_E_NOTFOUND : rv;
    struct replica_path last;
    (void)mount_inodes_path(&mount->inodes, file->inode, NULL, file->text, &last);
    node_log(NODE_LOG_WARNING, "write_stale",
             "path=\"%s\" file=\"%.*s\" text=\"another node has removed or replaced the open file, so its "
             "uncommitted writes were discarded; its close fails with ESTALE\"",
             mount->path, (int)last.size, last.text);
    mount_inodes_names_make_stale(&mount->inodes, file->inode, false);
    file->is_lost = true;
    return REPLICA_E_STALE;
}

/* The file may have left its path before the core took the request. If it was removed after its commit, the close succeeds. */
bool mount_shared_follow_must_repeat(const struct mount_unpublished *file, int code, const uint8_t *result,
                                     size_t n)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path;
    if ((code != 0 && code != REPLICA_E_CONFLICT && code != REPLICA_E_STALE) ||
        file->mount->mounts->is_stopped)
        return false;
    const int rv = mount_lookup_locate(file->mount, file->inode, NULL, text, &path);
    if (rv == REPLICA_E_STALE)
        return code != 0 || GOSSIP_ANSWER(struct gossip_committed, result, n).ops == 0;
    if (rv != 0 || replica_bytes_compare(path.text, path.size, file->path.text, file->path.size) == 0)
        return false;
    struct replica_view *view =
        replica_view_find(mounts_views(file->mount->mounts), &file->mount->origin.view);
    bool is_uncommitted = false;
    return view != NULL &&
           (replica_view_shared_is_uncommitted(view, path, &is_uncommitted) != 0 || is_uncommitted);
}

bool mount_shared_files_is_lost(struct node_mount *mount, const struct mount_inode *inode)
{
    pthread_mutex_lock(&mount->inodes.lock);
    const struct mount_unpublished *file = inode->unpublished;
    pthread_mutex_unlock(&mount->inodes.lock);
    return file != NULL && file->is_lost;
}
