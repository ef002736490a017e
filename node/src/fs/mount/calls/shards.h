/* shards: finds the shards of an opened file (file_preload.h) in the tree that the mount shows at its path. */
#ifndef NODE_MOUNT_SHARDS_H
#define NODE_MOUNT_SHARDS_H

#include "fs/files/file_preload.h"
#include "fs/mount/inside.h"

/* Any thread. Names that this node has not received yet are left out; the open of a later shard counts them. */
struct node_file_shards mount_shards_find(struct node_mount *mount, const struct mount_inode *inode);

#endif
