/* served: the file SERVED in the data directory, which lists the mounts that the node has made and serves. Once the node
 * has ended, these are the mounts that it has left in place.
 *
 * The file begins with a name for the kernel's mount table, which changes with a reboot or a new container. That name and
 * each path end with a zero byte. A missing or partial file is harmless. Any thread; libfuse3 is not needed. */
#ifndef NODE_MOUNT_SERVED_H
#define NODE_MOUNT_SERVED_H

#include "replica/buffer.h"

#include <stdbool.h>

/* data: the data directory. paths: each with its zero byte. */
void mount_served_write(const char *data, const struct replica_buffer *paths);
/* Whether the last node has left a mount at `path` in the caller's mount table. If none is there now, a user has removed it. */
bool mount_served_was_left(const char *data, const char *path);
/* Calls `found` for each listed path at which something is still mounted. */
void mount_served_each(const char *data, void (*found)(void *context, const char *path), void *context);

#endif
