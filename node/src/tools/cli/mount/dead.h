/* dead: mounts whose node has gone. A node cannot unmount what root or another user has mounted for it, so its
 * stop leaves those behind, and every call in them fails. */
#ifndef CLI_MOUNT_DEAD_H
#define CLI_MOUNT_DEAD_H

#include "fs/mount/life/point.h"
#include "platform/process/mount_table.h"

/* Returns MOUNT_POINT_DEAD, MOUNT_POINT_SILENT after two seconds, or MOUNT_POINT_ANSWERS. It changes nothing. A
 * mount that the caller may not enter answers. */
enum mount_point_state cli_dead_probe(const struct mount_table_entry *mount);
/* Returns whether it has unmounted a dead mount at the path. Root can do so with those of all users. */
bool cli_dead_remove(const char *path);

#endif
