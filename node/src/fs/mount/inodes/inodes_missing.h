/* inodes_missing: the names that the kernel may have cached as missing (negative dentries).
 *
 * Invariant: each such name has a record here, so that a change which brings the name can invalidate it (kernel/cache.h).
 *
 * The kernel does not report that it has evicted a missing name. A record therefore ends when the kernel creates the name,
 * when the kernel has been told to drop it, or long after the kernel's own time for it has run out.
 *
 * A record has a number, by which mount_inodes_cached_path and mount_inodes_cached_all list it among the inodes.
 *
 * Any thread. The functions take the lock of inodes, unless a comment says otherwise. */
#ifndef NODE_MOUNT_INODES_MISSING_H
#define NODE_MOUNT_INODES_MISSING_H

#include "fs/mount/inodes/inodes.h"

/* How long the kernel keeps a missing name. Programs can make up any number of names, so the records must expire. */
#define MOUNT_MISSING_VALID_S 60

struct mount_missing_entry {
    uint64_t number;
    int64_t granted_ns; /* when the kernel was last allowed to cache it, by the monotonic clock */
    struct mount_cached_name name;
};

/* Lock held. Returns false if there is no space for the record, and the kernel must not cache the name. */
bool mount_inodes_missing_add(struct mount_inodes *inodes, const struct mount_inode *parent,
                              const char *name);
/* Returns false if no record has that number. */
bool mount_inodes_missing_find(struct mount_inodes *inodes, uint64_t number,
                               struct mount_missing_entry *ret_name);
/* The kernel has dropped the name. The record stays if the kernel has asked again since mount_inodes_missing_find. */
void mount_inodes_missing_note_drop(struct mount_inodes *inodes, const struct mount_missing_entry *name);
/* A program has created the name through the kernel. */
void mount_inodes_missing_note_creation(struct mount_inodes *inodes, const struct mount_inode *parent,
                                        const char *name);

#endif
