/* passthrough: files of read-only mounts that the kernel reads directly from the node's copy on the disk. They are as fast as a
 * local file, are cached once, and stay readable after the node has died.
 *
 * This needs Linux 6.9, and root or remora-mountd. The file must be complete, because holes would read as zeros, and must not
 * share its data file with others. The node does not see the reads, so all chunks must have been checked recently
 * (replica/contents_reader.h). Until then, opens read through the node, which checks each chunk at its first read.
 *
 * The kernel refuses passthrough for an inode while a descriptor uses the inode's page cache, and the reverse (fs/fuse/iomode.c).
 * A second node id for the same file would avoid that, but the kernel takes a new id for a new file: an overlay above the mount
 * then fails with ESTALE (ovl_revalidate_real), and a bind mount of the file is detached. So a file's first open chooses the mode.
 *
 * Release 0.7 did give large files such an id, their *alias*. No lookup returns one any more, but the kernel may still know it in a
 * mount that has outlived the upgrade. In the node both ids are one inode, with the same names, locks and lease.
 *
 * Invariant: until the inode's last descriptor is closed, all opens of one id get the same mode, and only one id has passthrough. Any thread. */
#ifndef NODE_MOUNT_PASSTHROUGH_H
#define NODE_MOUNT_PASSTHROUGH_H

#include "fs/mount/inside.h"

/* While the session begins: the kernel's first request, and its answer. */
void passthrough_offered(struct node_mount *mount, const struct wire_init_request *request);
void passthrough_accept(struct node_mount *mount, struct wire_init_reply *answer);

/* The lock of inodes is held. Whether the kernel may know the inode by its alias. */
bool passthrough_has_alias(const struct node_mount *mount, const struct mount_inode *inode);

/* Whether an open of that id cannot avoid passthrough, although the file's check has expired. It has to wait for a new check. */
bool passthrough_awaits_check(struct node_mount *mount, struct mount_inode *inode, uint64_t id);

/* Chooses the mode of a new handle of that node id. Returns its backing id, which the inode owns, or 0 if the handle reads
 * through the node. This may wait for the mount helper, and for a short check. Errors: STALE (the id has a backing file that is
 * damaged or unchecked, so the kernel has to look the name up again). */
int32_t passthrough_open(struct node_mount *mount, struct mount_inode *inode, uint64_t id);
void passthrough_close(struct node_mount *mount, int32_t copy); /* 0: nothing */

/* A handle of that node id is about to be closed. */
void passthrough_note_release(struct node_mount *mount, uint64_t id);

/* As fuse_reply_open. */
int passthrough_reply(fuse_req_t req, const struct fuse_file_info *info, int32_t copy);

#endif
