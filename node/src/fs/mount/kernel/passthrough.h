/* passthrough: files of read-only mounts that the kernel reads directly from the node's copy on the disk. They are as fast as a
 * local file, are cached once, and stay readable after the node has died.
 *
 * This needs Linux 6.9, and root or remora-mountd. The file must be complete, because holes would read as zeros, and must not
 * share its data file with others.
 *
 * The kernel refuses passthrough for one of its inodes while a descriptor uses that inode's page cache, and the reverse
 * (fs/fuse/iomode.c). A large file therefore has a second node id, its *alias*, for which the kernel makes a second inode with
 * the same st_ino. Lookups return the alias while the file is complete and its first id is open without passthrough, so the
 * kernel may not cache the names of large files. In the node both ids are one inode, with the same names, locks and lease.
 *
 * Invariant: all opens of one id get the same mode, until the inode's last descriptor is closed. Any thread. */
#ifndef NODE_MOUNT_PASSTHROUGH_H
#define NODE_MOUNT_PASSTHROUGH_H

#include "fs/mount/inside.h"

/* While the session begins: the kernel's first request, and its answer. */
void passthrough_offered(struct node_mount *mount, const struct wire_init_request *request);
void passthrough_accept(struct node_mount *mount, struct wire_init_reply *answer);

/* The lock of inodes is held. Whether the kernel may know the inode by its alias. */
bool passthrough_has_alias(const struct node_mount *mount, const struct mount_inode *inode);
/* The node id that a lookup of the inode returns. */
uint64_t passthrough_choose_id(struct node_mount *mount, struct mount_inode *inode);

/* Chooses the mode of a new handle of that node id. Returns its backing id, which the inode owns, or 0 if the handle reads
 * through the node. This may wait for the mount helper. */
int32_t passthrough_open(struct node_mount *mount, struct mount_inode *inode, uint64_t id);
void passthrough_close(struct node_mount *mount, int32_t copy); /* 0: nothing */

/* As fuse_reply_open. */
int passthrough_reply(fuse_req_t req, const struct fuse_file_info *info, int32_t copy);

#endif
