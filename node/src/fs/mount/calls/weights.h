/* weights: how a read-only mount opens a large file that is not local or not checked yet, so that its data is cached only once.
 *
 * With the option `preload`, the open waits until the file is local and checked, and can then have passthrough. So does
 * an open that cannot avoid passthrough (passthrough_awaits_check). Otherwise the reads of a
 * model file bypass the mount's page cache. All functions take an inode that has a handle for the open. */
#ifndef NODE_MOUNT_WEIGHTS_H
#define NODE_MOUNT_WEIGHTS_H

#include "fs/mount/inside.h"

/* Returns true if it calls mount_file_finish_open later. It does so after a failure or an interrupt too, because the file can
 * still be read on demand. info is copied. */
bool mount_weights_preload(fuse_req_t req, struct mount_inode *inode, uint64_t id,
                           const struct fuse_file_info *info);
/* Whether the file's name is that of a model's weights, which loaders read completely. */
bool mount_weights_is_model(struct node_mount *mount, struct mount_inode *inode);
/* Whether an open without passthrough gets FOPEN_DIRECT_IO. */
bool mount_weights_bypass_cache(fuse_req_t req, struct mount_inode *inode);

#endif
