/* passthrough: files of read-only mounts that the kernel reads without asking the node, from the node's own copy on the disk. They are
 * as fast as that, take memory once, and can be read on after the node has died.
 *
 * Linux 6.9 and later, where the node is root or has remora-mountd; elsewhere all files come through the node, or the kernel's cache. So
 * does a file that is still arriving, whose holes would read as zeros, and one that shares its file with others. While any
 * program has a file open, all open it in the same way: the kernel refuses a mixture. */
#ifndef NODE_MOUNT_PASSTHROUGH_H
#define NODE_MOUNT_PASSTHROUGH_H

#include "fs/mount/inside.h"

/* While the session begins: the kernel's first request, and its answer. */
void passthrough_offered(struct node_mount *mount, const struct wire_init_request *request);
void passthrough_accept(struct node_mount *mount, struct wire_init_reply *answer);

/* What the kernel knows the file's copy by. 0: it is to be read through the node. */
int32_t passthrough_open(struct node_mount *mount, struct node_file *file);
void passthrough_close(struct node_mount *mount, int32_t copy); /* 0: nothing */

/* As fuse_reply_open. */
int passthrough_reply(fuse_req_t req, const struct fuse_file_info *info, int32_t copy);

#endif
