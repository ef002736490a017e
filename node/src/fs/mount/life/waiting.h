/* waiting: the mount of a --mount setting for all users, from the node's start until its volume can be served.
 *
 * Nobody reads its FUSE descriptor yet, so the kernel holds all calls, as in a mount of /etc/fstab. That includes
 * the node's own calls, so nothing but a lookup may touch its path. For a thread that may block. */
#ifndef NODE_MOUNT_WAITING_H
#define NODE_MOUNT_WAITING_H

#include "platform/config/mount_words.h"

/* Returns the FUSE descriptor of a new mount to the caller, or -1. The attempt to serve the volume then fails for
 * the same reason, and reports it. data: the data directory. */
int mount_waiting_begin(const char *data, const char *path, const struct mount_words *words);
/* Closes *fuse and sets it to -1 if somebody has unmounted or aborted its mount. */
void mount_waiting_check(int *fuse);

#endif
