/* Change times in the mount of a tag (inodes_ctime.c). */
#ifndef NODE_MOUNT_INODES_CTIME_H
#define NODE_MOUNT_INODES_CTIME_H

#include "fs/mount/inodes/inodes.h"

/* Like MOUNT_SEQ_OF_TAG, for a version that a deploy has brought below @current. Its inode may be older than that deploy. */
#define MOUNT_SEQ_OF_DEPLOY (MOUNT_SEQ_OF_TAG - 1)

#endif
