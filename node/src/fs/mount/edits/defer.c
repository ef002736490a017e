/* Decides whether the background commit of a mount waits for open writers.
 *
 * Other nodes should not see half of a checkpoint, so the commit waits while a program is writing a file. A log is
 * never finished, and waiting for it would only delay all other files. Two kinds of file therefore delay nothing and
 * are published as far as they are written: a file that is written with O_APPEND, and a file that a background
 * commit has already published while it was open. */
#include "fs/mount/calls/opened.h"

#include <fcntl.h>

#define QUIET_MS        5000  /* a writer that has paused for this long is not waited for */
#define DEFERRED_MAX_MS 60000 /* a writer that never pauses is waited for this long, once */

/* A new writer may rewrite the file, so it is waited for even if an earlier writer was not. */
void mount_defer_on_open(struct mount_inode *inode, const struct fuse_file_info *info)
{
    if (mount_file_may_write(info) && !(info->flags & O_APPEND))
        atomic_store(&inode->is_published, false);
}

/* The kernel sends the descriptor's current flags with each write. */
void mount_defer_on_write(struct mount_inode *inode, const struct fuse_file_info *info)
{
    if (!(info->flags & O_APPEND))
        atomic_store(&inode->written_ms, node_now_ms());
}

static bool has_active_writer(const struct mount_inodes *inodes, uint64_t now_ms)
{
    REPLICA_LIST_EACH (const struct mount_inode, inode, &inodes->writable, among_writable) {
        const uint64_t written_ms = atomic_load(&inode->written_ms);
        if (written_ms != 0 && written_ms + QUIET_MS > now_ms && !atomic_load(&inode->is_published))
            return true;
    }
    return false;
}

/* A file that is open but unchanged is not part of the commit, so its writer is still waited for later. */
static void mark_published(struct mount_inodes *inodes)
{
    REPLICA_LIST_EACH (struct mount_inode, inode, &inodes->writable, among_writable)
        if (inode->found.draft)
            atomic_store(&inode->is_published, true);
}

bool node_mounts_defer(struct node_mounts *mounts, const struct replica_id *view)
{
    struct node_mount *mount = mounts_find_view(mounts, view);
    const uint64_t now_ms = node_now_ms();
    bool defers;
    if (mount == NULL)
        return false;
    if (mount->options.shared) /* Closed files are committed already, and the others must stay out. */
        return true;
    if (mount->is_restored && mount->resumed_ms == 0) /* The kernel cannot send its dirty pages yet. */
        return mount->inodes.writable.n > 0;
    if (mount->deferred_ms == 0)
        mount->deferred_ms = now_ms;
    pthread_mutex_lock(&mount->inodes.lock);
    defers = now_ms - mount->deferred_ms < DEFERRED_MAX_MS && has_active_writer(&mount->inodes, now_ms);
    if (!defers) {
        mark_published(&mount->inodes);
        mount->deferred_ms = 0;
    }
    pthread_mutex_unlock(&mount->inodes.lock);
    return defers;
}
