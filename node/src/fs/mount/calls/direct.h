/* direct: writes that bypass the mount's page cache, which saves a copy and a second set of pages. Any thread.
 *
 * A write-only descriptor cannot be mapped, so it gets FOPEN_DIRECT_IO. Other programs may still read or map the file, and no
 * kernel keeps their pages fully coherent with such writes (fuse_direct_io in fs/fuse/file.c). The node does that instead:
 *
 *   1. It announces the write. From then on, READs return the new bytes.
 *   2. If the kernel may have pages in that range, it has the kernel write them back and drop them.
 *   3. It writes the data. No page has the old bytes by then, so no writeback can undo the write.
 *
 * The kernel holds the inode's lock meanwhile, so a file has one such write at a time. Shared mounts and kernels
 * before Linux 6.16 do not use this. */
#ifndef NODE_MOUNT_DIRECT_H
#define NODE_MOUNT_DIRECT_H

#include "fs/mount/edits/draft.h"

/* Whether a handle that has just been counted as open gets FOPEN_DIRECT_IO. */
bool mount_direct_suits(struct node_mount *mount, const struct mount_inode *inode,
                        const struct fuse_file_info *info);
/* For every WRITE. Returns whether its `act` must be mount_direct_write. */
bool mount_direct_note_write(const struct mount_change *change, const struct fuse_file_info *info);
/* Step 2 blocks, so the first call that needs it only sets change->drops_pages, and returns AGAIN. */
int mount_direct_write(struct mount_change *change);
/* For every READ. True: the request meets a direct write, and is answered here. */
bool mount_direct_read(fuse_req_t req, struct mount_inode *inode, size_t size, uint64_t offset);
/* Before the kernel gets the attributes of an inode. */
void mount_direct_guard_size(struct node_mount *mount, struct mount_inode *inode, const struct stat *status);
/* The caller holds the lock of the inodes. The last writer has gone, or the file has changed without the kernel. */
void mount_direct_reset(struct mount_inode *inode);

#endif
