/* table: the mounts that a process sees, from /proc/PID/mountinfo. Reading it calls into no file system, so it
 * never waits for a node. */
#ifndef CLI_MOUNT_TABLE_H
#define CLI_MOUNT_TABLE_H

#include "replica/buffer.h"

#include <stdbool.h>
#include <sys/types.h>

/* The strings are borrowed from the table. */
struct cli_table_mount {
    unsigned long id, parent;
    dev_t device;     /* All bind mounts of a file system have the same one, in every namespace. */
    const char *root; /* the directory of the file system that the mount shows */
    const char *path, *type, *source;
    const char *options; /* of the file system */
};

struct cli_table {
    struct replica_buffer text;
    struct cli_table_mount *mounts;
    size_t n;
};

#define CLI_TABLE_EACH(mount, table)                                                                         \
    for (const struct cli_table_mount *mount = (table)->mounts;                                              \
         mount != NULL && mount < (table)->mounts + (table)->n; mount++)

/* process: 0 for the caller. The table is empty if it cannot be read, and must be closed in any case. */
void cli_table_read(pid_t process, struct cli_table *ret_table);
void cli_table_close(struct cli_table *table);

bool cli_table_is_volume(const struct cli_table_mount *mount);
/* Returns the topmost mount of a volume at the path, or NULL. */
const struct cli_table_mount *cli_table_find_volume(const struct cli_table *table, const char *path);
/* The device of that mount in the caller's table, or 0. */
dev_t cli_table_find_device(const char *path);

#endif
