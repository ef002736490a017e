/* mount_table: the mounts that a process sees, from /proc/PID/mountinfo (proc_pid_mountinfo(5)).
 *
 * Reading it calls into no file system, so it never waits for a node, and triggers no automount. Any thread. It
 * depends on libc only, because remora-mountd uses it too. */
#ifndef NODE_MOUNT_TABLE_H
#define NODE_MOUNT_TABLE_H

#include <stdbool.h>
#include <sys/types.h>

#define MOUNT_TABLE_VOLUME_TYPE "fuse.remora"

/* The strings are borrowed from the table. */
struct mount_table_entry {
    unsigned long id, parent;
    dev_t device;     /* All bind mounts of a file system have the same one, in every namespace. */
    const char *root; /* the directory of the file system that the mount shows */
    const char *path, *type, *source;
    const char *flags;   /* of the mount, such as "ro,nosuid" */
    const char *options; /* of the file system */

    /* New mounts propagate among the peers of a group, and to its slaves (mount_namespaces(7)). 0: none. */
    unsigned long peer_group, master_group;
};

struct mount_table {
    char *text;
    struct mount_table_entry *entries;
    size_t n;
};

#define MOUNT_TABLE_EACH(entry, table)                                                                       \
    for (const struct mount_table_entry *entry = (table)->entries;                                           \
         entry != NULL && entry < (table)->entries + (table)->n; entry++)

/* process: 0 for the caller. Returns false, with errno and an empty table, if it cannot be read. The table must be
 * closed in any case. */
bool mount_table_read(pid_t process, struct mount_table *ret_table);
/* The same for a directory such as /proc/self. */
bool mount_table_read_in(const char *directory, struct mount_table *ret_table);
void mount_table_close(struct mount_table *table);

/* These return NULL if there is no such mount. Of several at one path, they return the topmost. */
const struct mount_table_entry *mount_table_find_id(const struct mount_table *table, unsigned long id);
const struct mount_table_entry *mount_table_find_path(const struct mount_table *table, const char *path);
const struct mount_table_entry *mount_table_find_volume(const struct mount_table *table, const char *path);
/* Whether the file system is mounted at any path. */
bool mount_table_has_device(const struct mount_table *table, dev_t device);
/* Whether opening the path would make an automounter mount something there. */
bool mount_table_has_idle_automount(const struct mount_table *table, const char *path);
/* Whether the path is, or lies in, the mount of a volume. */
bool mount_table_has_in_volume(const struct mount_table *table, const char *path);
/* The device of the topmost volume at the path in the caller's table, or 0. */
dev_t mount_table_find_device(const char *path);

bool mount_table_is_volume(const struct mount_table_entry *entry);
/* Whether it is a volume that was mounted for that user. */
bool mount_table_is_volume_of(const struct mount_table_entry *entry, uid_t user);
/* Whether the flags or options have these whole items, such as "ro" or "cpu,cpuacct". */
bool mount_table_lists(const char *list, const char *items);

#endif
