/* Change times. A volume does not store them, but incremental backups and build tools rely on one rule: after any
 * change to a file, its ctime is later than every moment at which the old state was visible.
 *
 * A version from the snapshot therefore has the time of the reload that brought it, or the time of its commit if the
 * mount has shown it from the start. A version that the view wrote has the time of the change; if the kernel has
 * forgotten the inode since, the time of the view's latest change stands in. A ctime may thus be too late, which costs
 * a tool some needless work, but never too early.
 *
 * While the kernel knows an inode, its ctime moves only with a change, because tar fails if it moves during a read. A file
 * with hard links also changes with its names: when their number changes, or another writer's commit gives it a name.
 * A reload that cannot examine its commits notices only that a known name goes, or that a newer name is looked up. */
#include "fs/mount/inodes/inodes_ctime.h"
#include "fs/mount/inodes/inodes_internal.h"

#include <assert.h>
#include <stdatomic.h>
#include <string.h>

void inodes_ctime_add_reload(struct mount_inodes *inodes, const struct mount_reloaded *reload)
{
    struct mount_reloaded *reloads = inodes->reloads;
    if (inodes->reloads_n == MOUNT_RELOADS_MAX) { /* The oldest reload counts as part of the next one. */
        memmove(reloads + 1, reloads + 2, (MOUNT_RELOADS_MAX - 2) * sizeof *reloads);
        inodes->reloads_n--;
    }
    reloads[inodes->reloads_n++] = *reload;
    inodes_saved_reload(inodes, reload);
}

static int64_t last_reload_ns(const struct mount_inodes *inodes)
{
    return inodes->reloads_n == 0 ? 0 : inodes->reloads[inodes->reloads_n - 1].at_ns;
}

void mount_inodes_ctime_snapshot(struct mount_inodes *inodes, uint64_t apply_seq, bool is_same_tree)
{
    pthread_mutex_lock(&inodes->lock);
    inodes_ctime_add_reload(inodes, &(struct mount_reloaded){.apply_seq = apply_seq,
                                                             .at_ns = inodes->reloads_n == 0 || is_same_tree
                                                                          ? last_reload_ns(inodes)
                                                                          : mount_inodes_now_ns()});
    pthread_mutex_unlock(&inodes->lock);
}

void mount_inodes_ctime_retain(struct mount_inodes *inodes, struct mount_inode *inode)
{
    struct mount_inode *oldest = inodes->retained[inodes->retained_next];
    assert(node_lock_is_held(&inodes->lock));
    if (inode->is_retained)
        return;
    inode->is_retained = true;
    mount_inodes_saved_update(inodes, inode);
    inode->users++;
    inodes->retained[inodes->retained_next] = inode;
    inodes->retained_next = (inodes->retained_next + 1) % MOUNT_RETAINED_MAX;
    if (oldest == NULL)
        return;
    oldest->is_retained = false;
    mount_inodes_saved_update(inodes, oldest);
    oldest->users--;
    inodes_free_if_unused(inodes, oldest);
}

void mount_inodes_ctime_touch(struct mount_inodes *inodes, struct mount_inode *inode)
{
    const int64_t now_ns = mount_inodes_now_ns();
    atomic_store(&inodes->edited_ns, now_ns);
    if (inode == NULL)
        return;
    atomic_store(&inode->ctime_ns, now_ns);
    atomic_store(&inode->told, 0);
}

static void advance(struct mount_inode *inode, int64_t ctime_ns)
{
    if (atomic_load(&inode->ctime_ns) < ctime_ns)
        atomic_store(&inode->ctime_ns, ctime_ns);
}

/* When a reload made that commit visible, or later. 0: the mount has shown it from the start. */
static int64_t find_reload_ns(const struct mount_inodes *inodes, uint64_t apply_seq)
{
    int64_t reloaded_ns = 0;

    for (size_t i = inodes->reloads_n; i > 0 && inodes->reloads[i - 1].apply_seq >= apply_seq; i--)
        reloaded_ns = inodes->reloads[i - 1].at_ns;
    return reloaded_ns;
}

void mount_inodes_ctime_linked(struct mount_inodes *inodes, const struct replica_buffer *objects,
                               uint64_t apply_seq)
{
    const uint64_t *hashes = (const uint64_t *)(const void *)objects->data;

    pthread_mutex_lock(&inodes->lock);
    const int64_t reloaded_ns = find_reload_ns(inodes, apply_seq);
    for (size_t i = 0; i < objects->size / sizeof *hashes; i++)
        for (struct mount_inode *inode = *inodes_tables_object_bucket(inodes, hashes[i]); inode != NULL;
             inode = inode->next_object)
            if (inode->found.object == hashes[i]) {
                advance(inode, reloaded_ns);
                mount_inodes_saved_update(inodes, inode);
            }
    pthread_mutex_unlock(&inodes->lock);
}

/* The table keeps a name that is gone, so only its first check may count as a change. */
void inodes_ctime_check_link(const struct mount_inodes *inodes, struct mount_name *name, bool is_gone)
{
    const struct mount_found *found = &name->inode->found;

    if (is_gone != name->is_gone && found->object != 0 && found->apply_seq < MOUNT_SEQ_OF_DEPLOY)
        advance(name->inode, last_reload_ns(inodes));
    name->is_gone = is_gone;
}

/* Most names are only new to the table. They are older than the ctime, which therefore stays. */
void inodes_ctime_find_link(const struct mount_inodes *inodes, struct mount_inode *inode,
                            const struct mount_found *found)
{
    if (found->object != 0 && found->apply_seq < MOUNT_SEQ_OF_DEPLOY)
        advance(inode, find_reload_ns(inodes, found->name_seq));
}

int64_t inodes_ctime_first(const struct mount_inodes *inodes, const struct mount_found *found)
{
    const int64_t edited_ns = atomic_load(&inodes->edited_ns);
    if (found->apply_seq >= MOUNT_SEQ_OF_DEPLOY)
        return found->ctime_ns;

    /* Directories and files with hard links also change without getting a new version. */
    if (found->kind == REPLICA_KIND_DIRECTORY || found->object != 0)
        return edited_ns > last_reload_ns(inodes) ? edited_ns : last_reload_ns(inodes);
    if (found->apply_seq == 0 && edited_ns != 0)
        return edited_ns;

    const int64_t reloaded_ns = find_reload_ns(inodes, found->apply_seq);
    if (reloaded_ns != 0)
        return reloaded_ns;

    const int64_t now_ns = mount_inodes_now_ns(); /* The writer's clock may be ahead. */
    return found->commit_ms < (uint64_t)now_ns / 1000000 ? (int64_t)found->commit_ms * 1000000 : now_ns;
}

bool inodes_ctime_is_changed(const struct mount_inode *inode, const struct mount_found *found)
{
    const struct mount_found *before = &inode->found;
    return found->mode != before->mode || found->uid != before->uid || found->gid != before->gid ||
           found->links != before->links || found->xattrs != before->xattrs ||
           (found->mtime_ns != before->mtime_ns && !inode->is_mtime_moving);
}

void inodes_ctime_refresh(const struct mount_inodes *inodes, struct mount_inode *inode,
                          const struct mount_found *found)
{
    if (found->apply_seq == MOUNT_SEQ_OF_DEPLOY)
        advance(inode, found->ctime_ns);
    if (inodes_ctime_is_changed(inode, found))
        advance(inode, found->apply_seq >= MOUNT_SEQ_OF_DEPLOY ? last_reload_ns(inodes)
                                                               : inodes_ctime_first(inodes, found));
    if (found->mtime_ns != inode->found.mtime_ns)
        inode->mtime_move = inodes->move;
    inode->is_mtime_moving = found->draft;
}
