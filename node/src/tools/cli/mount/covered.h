/* covered: the local directory that a mount hides, or would hide. All paths are absolute and resolved. No function
 * calls into a volume, whose files are not local, and whose node may hang. */
#ifndef CLI_MOUNT_COVERED_H
#define CLI_MOUNT_COVERED_H

#include "platform/process/mount_table.h"
#include "tools/cli/cli.h"

/* Returns a descriptor of the directory, or -1 if it is unreadable, or a volume is mounted at or above it. */
int cli_covered_open_plain(const char *path);
/* The same for a caller that has read its own mount table. */
int cli_covered_open_plain_in(const struct mount_table *table, const char *path);
/* Whether that directory has a file at any depth. Empty directories hide nothing. */
bool cli_covered_has_files(const char *path);
/* Whether it has no entries at all. */
bool cli_covered_is_empty(const char *path);

/* Returns a descriptor of the directory beneath a mounted volume, or -1. Root can open it, and so can the user of
 * a node that has mounted with fusermount3. `cli` is connected to the mount's node, and `table` is the caller's. */
int cli_covered_open(struct cli *cli, const struct mount_table *table, const char *path);

#endif
