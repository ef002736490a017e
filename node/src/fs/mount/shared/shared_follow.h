/* shared_follow: the inodes follow other nodes' renames and removals. The core says where each object is
 * (replica/identity.h), and has already moved or discarded its writes. A path from the inode table therefore leads to the
 * inode's own object in the picture that was read with it. Loop only. */
#ifndef NODE_MOUNT_SHARED_FOLLOW_H
#define NODE_MOUNT_SHARED_FOLLOW_H

#include "fs/mount/shared/shared.h"

/* With mount->lock held, while a picture is published, and after the inodes have followed the mount's own changes. */
void mount_shared_follow(struct node_mount *mount);

/* shared_walk.c: the kernel follows a renamed directory. The functions without a waiter or a mount are for
 * any thread. */
struct mount_walks *mount_shared_walk_new(void); /* For free(3). NULL: no memory. */
/* The directory is about to lose the name under which the kernel may know it. */
void mount_shared_walk_misplace(struct node_mount *mount, struct mount_inode *directory);
/* `req` is a lookup in that directory, whatever its result. */
void mount_shared_walk_note_parent(fuse_req_t req, uint64_t parent);
/* `req` is a lookup that has found the inode. */
void mount_shared_walk_note_lookup(fuse_req_t req, struct mount_inode *inode);
/* Whether a GETATTR of the inode needs the next function. */
bool mount_shared_walk_is_due(fuse_req_t req, struct mount_inode *inode);
/* Returns true if the GETATTR has to wait. The waiter is then called, perhaps at once, and asks again
 * unless its code is STALE. */
bool mount_shared_walk_await(fuse_req_t req, struct mount_inode *inode, struct mount_shared_waiter *waiter);

/* shared_follow_commit.c: whether the file's writes have been discarded. */
bool mount_shared_files_is_lost(struct node_mount *mount, const struct mount_inode *inode);

#endif
