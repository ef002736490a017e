/* open_drafts: the limit on open files that are writable or uncommitted.
 *
 * Such a file can need descriptors of the node at any write, so it takes a *place* (process/descriptors.h) from its open
 * until its last close. Other files need none. An open is refused before it changes anything, if its program or its
 * mount has used up its share of the places (replica/fair_share.h), or if other work has taken the descriptors.
 *
 * Any thread. */
#ifndef NODE_MOUNT_OPEN_DRAFTS_H
#define NODE_MOUNT_OPEN_DRAFTS_H

#include "fs/mount/inside.h"

/* Whether a thread may open the inode, or create a file (NULL). Errors: EMFILE, which is an errno. */
int mount_open_drafts_admit(struct node_mount *mount, const struct mount_inode *inode, bool is_writer,
                            pid_t thread);
/* The inode was opened. It takes a place if it needs one, even beyond the limit. */
void mount_open_drafts_add(struct node_mount *mount, struct mount_inode *inode, bool is_writer, pid_t thread);
/* The last open of the inode has ended. The lock of inodes is held. */
void mount_open_drafts_remove(struct node_mount *mount, struct mount_inode *inode);
void mount_open_drafts_close(struct node_mount *mount);

#endif
