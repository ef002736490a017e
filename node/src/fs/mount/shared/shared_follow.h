/* shared_follow: the inodes follow other nodes' renames and removals. The core says where each object is
 * (replica/identity.h), and has already moved or discarded its writes. A path from the inode table therefore leads to the
 * inode's own object in the picture that was read with it. Loop only. */
#ifndef NODE_MOUNT_SHARED_FOLLOW_H
#define NODE_MOUNT_SHARED_FOLLOW_H

#include "fs/mount/shared/shared.h"

/* With mount->lock held, while a picture is published, and after the inodes have followed the mount's own changes. */
void mount_shared_follow(struct node_mount *mount);

/* shared_follow_commit.c: whether the file's writes have been discarded. */
bool mount_shared_files_is_lost(struct node_mount *mount, const struct mount_inode *inode);

#endif
