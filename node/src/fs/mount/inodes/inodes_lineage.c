/* Locks follow a name across reloads. Another node's write to a lock file makes it a new inode here, and a program that opens
 * that one must still conflict with the holder of the old one. The new inode therefore takes over the old one's lock key.
 *
 * The kernel may forget the new inode at any time, and with it the name that carries the key. So while older versions are open
 * (the *elders*), their lineage holds the newest one. A local unlink or rename frees the name first, so that the next file
 * there starts with a key of its own, as POSIX has it. */
#include "fs/mount/inodes/inodes_internal.h"

#include <assert.h>

struct mount_lineage {
    size_t elders;
    struct mount_inode *newest; /* held; may be NULL */
};

static void set_newest(struct mount_inodes *inodes, struct mount_lineage *lineage, struct mount_inode *inode)
{
    struct mount_inode *before = lineage->newest;
    lineage->newest = inode;
    if (inode != NULL) {
        inode->newest_of = lineage;
        inode->users++;
        mount_inodes_saved_update(inodes, inode);
    }
    if (before != NULL) {
        before->newest_of = NULL;
        mount_inodes_saved_update(inodes, before);
        before->users--;
        inodes_free_if_unused(inodes, before);
    }
}

/* Without memory the key passes on all the same, for as long as the kernel remembers the new inode. */
void inodes_lineage_replace(struct mount_inodes *inodes, struct mount_inode *old, struct mount_inode *new)
{
    struct mount_lineage *lineage = old->newest_of != NULL ? old->newest_of : old->elder_of;
    assert(node_lock_is_held(&inodes->lock));
    if (old == new || (old->found.object != new->found.object && old->found.links > 1))
        return; /* The old file may live on under its other names. */
    if (old->found.identity != new->found.identity)
        return; /* In a shared mount, locks stay with their file. */
    if (new->opens == 0 && new->newest_of == NULL)
        new->lock_key = old->lock_key;
    if (new->lock_key == old->lock_key)
        inodes_lineage_join(inodes, lineage, old, new);
}

void inodes_lineage_follow_link(struct mount_inodes *inodes, struct mount_inode *new)
{
    if (new->found.object == 0 || new->lookups > 0)
        return;
    for (struct mount_inode *old = *inodes_tables_object_bucket(inodes, new->found.object); old != NULL;
         old = old->next_object)
        if (old != new && old->found.object == new->found.object && old->found.seen <= new->found.seen &&
            (old->opens > 0 || old->newest_of != NULL)) {
            inodes_lineage_replace(inodes, old, new);
            return;
        }
}

void inodes_lineage_join(struct mount_inodes *inodes, struct mount_lineage *lineage, struct mount_inode *old,
                         struct mount_inode *new)
{
    if (old->opens > 0 && lineage == NULL &&
        (lineage = inodes_memory_take(&inodes->memory, sizeof *lineage)) != NULL)
        *lineage = (struct mount_lineage){.elders = 0};
    if (lineage == NULL)
        return;
    if (old->opens > 0 && old->elder_of == NULL) {
        old->elder_of = lineage;
        lineage->elders++;
    }
    if (new->newest_of == NULL)
        set_newest(inodes, lineage, new);
}

void mount_inodes_lineage_leave(struct mount_inodes *inodes, struct mount_inode *inode)
{
    struct mount_lineage *lineage = inode->elder_of;
    assert(node_lock_is_held(&inodes->lock) && inodes_is_held(inode));
    inode->elder_of = NULL;
    if (lineage == NULL || --lineage->elders > 0)
        return;
    set_newest(inodes, lineage, NULL);
    inodes_memory_give(&inodes->memory, lineage);
}

void inodes_lineage_close(struct mount_inodes *inodes, const struct mount_inode *inode)
{
    if (inode->elder_of != NULL && --inode->elder_of->elders == 0)
        inodes_memory_give(&inodes->memory, inode->elder_of);
}

void mount_inodes_lineage_set_key(struct mount_inodes *inodes, struct mount_inode *inode, uint64_t key)
{
    pthread_mutex_lock(&inodes->lock);
    inode->lock_key = key;
    mount_inodes_saved_update(inodes, inode);
    pthread_mutex_unlock(&inodes->lock);
}
