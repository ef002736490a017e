/* tracker: keeps a new draft with its file. The draft is named wherever the inode is at that step, and the inode takes
 * the draft's bytes in the same instant, so a concurrent rename or lookup cannot separate the two. Loop only. */
#ifndef NODE_MOUNT_TRACKER_H
#define NODE_MOUNT_TRACKER_H

#include "fs/mount/inside.h"

struct mount_tracker {
    struct node_file_tracker base; /* for node_file_beginning */
    struct node_mount *mount;
    struct mount_inode *inode;
};

/* mount and inode are borrowed for as long as the tracker is in use. */
void mount_tracker_init(struct mount_tracker *tracker, struct node_mount *mount, struct mount_inode *inode);

#endif
