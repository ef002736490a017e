/* repair: keeps the kernel from serving the bytes of a damaged copy after the node has replaced that copy.
 *
 * A mount trusts a check of the disk's data for up to a day, so the kernel can hold damaged bytes: in its page cache, or as the backing
 * file of an inode with passthrough. The pages are dropped when the store finds the damage. Nobody can find it once that part of
 * the copy is evicted, so the next open drops them after an eviction, and after a restart, which forgets the evictions.
 * It also drops them once the check has expired.
 * The kernel cannot exchange a backing file, so the file gets a new inode, and only the descriptors and mappings
 * that exist already keep the damaged copy. */
#ifndef NODE_MOUNT_REPAIR_H
#define NODE_MOUNT_REPAIR_H

#include "fs/mount/inside.h"
#include "replica/contents_reader.h"

/* Loop only. The store has set these contents aside. */
void mount_repair_note_damage(struct node_mounts *mounts, const struct replica_content_id *contents,
                              size_t n);

/* The caller holds the lock of the inodes for the next two. */
/* At each open and close: outdates the inode's pages if they may come from a part of the copy that is gone, or whose check has expired. */
void mount_repair_check_copy(struct mount_inode *inode, const struct replica_contents_copy *copy);
/* Whether the inode must not be opened again, because the kernel would read it from a damaged copy. */
bool mount_repair_has_damaged_backing(const struct mount_inode *inode);

#endif
