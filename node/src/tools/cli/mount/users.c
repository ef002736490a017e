#include "tools/cli/mount/users.h"

#include "fs/mount/life/point.h"
#include "platform/process/mount_table.h"
#include "tools/cli/mount/dead.h"

#include <dirent.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#define PROC_PATH_SIZE (64 + NAME_MAX)

struct search {
    struct cli_users_mount *mounts;
    size_t n;
    size_t unused_n;        /* The search ends when each mount has a user. */
    struct mount_table own; /* the caller's mounts */
    ino_t own_namespace, node_namespace;
};

static FILE *open_file(pid_t pid, const char *name)
{
    char path[PROC_PATH_SIZE];

    snprintf(path, sizeof path, "/proc/%d/%s", (int)pid, name);
    return fopen(path, "re");
}

static void name_process(pid_t pid, const char *place, char ret_user[CLI_USER_SIZE])
{
    char name[32] = "a program";

    FILE *comm = open_file(pid, "comm");
    if (comm != NULL) {
        (void)!fgets(name, sizeof name, comm);
        fclose(comm);
    }
    snprintf(ret_user, CLI_USER_SIZE, "%.*s (process %d)%s", (int)strcspn(name, "\n"), name, (int)pid, place);
}

static bool is_sought(const struct cli_users_mount *mount)
{
    return mount->device != 0 && mount->user[0] == '\0';
}

/* A container sees a mount under another path, but with the same device. */
static void note_use(struct search *search, dev_t device, pid_t pid, const char *place)
{
    for (size_t i = 0; i < search->n; i++) {
        if (search->mounts[i].device == device && is_sought(&search->mounts[i])) {
            name_process(pid, place, search->mounts[i].user);
            search->unused_n--;
        }
    }
}

/* Open files */

static void search_link(struct search *search, pid_t pid, const char *directory, const char *link)
{
    char path[PROC_PATH_SIZE];

    snprintf(path, sizeof path, "/proc/%d/%s/%s", (int)pid, directory, link);
    note_use(search, mount_point_find_device(path), pid, "");
}

static void search_descriptors(struct search *search, pid_t pid)
{
    char path[PROC_PATH_SIZE];

    snprintf(path, sizeof path, "/proc/%d/fd", (int)pid);
    DIR *descriptors = opendir(path);
    if (descriptors == NULL)
        return;

    search_link(search, pid, ".", "cwd");
    for (const struct dirent *entry; (entry = readdir(descriptors)) != NULL;)
        search_link(search, pid, "fd", entry->d_name);
    closedir(descriptors);
}

/* Model servers map their weights, and then close the files. */
static void search_mappings(struct search *search, pid_t pid)
{
    char *line = NULL;
    size_t size = 0;

    FILE *maps = open_file(pid, "maps");
    if (maps == NULL)
        return;

    while (getline(&line, &size, maps) > 0) {
        unsigned major_number, minor_number;
        /* NOLINTNEXTLINE(cert-err34-c): the kernel writes these numbers. */
        if (sscanf(line, "%*s %*s %*s %x:%x", &major_number, &minor_number) == 2)
            note_use(search, makedev(major_number, minor_number), pid, "");
    }

    free(line);
    fclose(maps);
}

/* Other namespaces */

/* Returns 0 if the caller may not inspect the process. */
static ino_t find_namespace(pid_t pid)
{
    char path[PROC_PATH_SIZE];
    struct stat status;

    snprintf(path, sizeof path, "/proc/%d/ns/mnt", (int)pid);
    return stat(path, &status) == 0 ? status.st_ino : 0;
}

/* The directory that a mount covers, named in the same way in every namespace. */
struct location {
    const struct mount_table_entry *parent; /* NULL: it lies outside of the process's root */
    char path[2 * PATH_MAX];                /* in the parent's file system */
};

static struct location find_location(const struct mount_table *table, const struct mount_table_entry *mount)
{
    struct location location = {.parent = NULL};

    const struct mount_table_entry *parent = mount_table_find_id(table, mount->parent);
    if (parent == NULL)
        return location;

    const size_t n = strcmp(parent->path, "/") == 0 ? 0 : strlen(parent->path);
    const char *root = strcmp(parent->root, "/") == 0 ? "" : parent->root;
    if (strncmp(parent->path, mount->path, n) == 0) {
        location.parent = parent;
        snprintf(location.path, sizeof location.path, "%s%s", root, mount->path + n);
    }
    return location;
}

static bool is_same_location(const struct location *a, const struct location *b)
{
    if (a->parent == NULL || b->parent == NULL)
        return a->parent == b->parent;
    return a->parent->device == b->parent->device && strcmp(a->path, b->path) == 0;
}

/* Whether a later mount at the original's place also appears at the copy's. A slave may follow through a third
 * namespace, which is then judged by its own table. */
static bool follows(const struct location *copy, const struct location *original)
{
    if (copy->parent == NULL || copy->parent->master_group != 0)
        return true;

    /* The caller may itself be in a slave of the other namespace. */
    const unsigned long group = copy->parent->peer_group;
    return group != 0 && (group == original->parent->peer_group || group == original->parent->master_group);
}

/* How another namespace has the mount. Only a copy that follows its original returns with the next node. */
enum hold { HOLD_NONE, HOLD_PRIVATE_COPY, HOLD_BIND };

/* Every new namespace copies all mounts, and so does a container that binds a directory above the mount. Such a
 * copy covers the same directory as its original. */
static enum hold classify(const struct search *search, const struct mount_table *table,
                          const struct mount_table_entry *mount)
{
    const struct location covered = find_location(table, mount);

    MOUNT_TABLE_EACH (original, &search->own) {
        if (original->device != mount->device)
            continue;

        const struct location own = find_location(&search->own, original);
        if (!is_same_location(&covered, &own))
            continue;

        /* No program can reach a copy that another mount hides. */
        const bool is_hidden = mount_table_find_path(table, mount->path) != mount;
        return is_hidden || follows(&covered, &own) ? HOLD_NONE : HOLD_PRIVATE_COPY;
    }
    return HOLD_BIND;
}

static enum hold find_hold(const struct search *search, const struct mount_table *table, ino_t namespace,
                           dev_t device)
{
    enum hold hold = HOLD_NONE;

    MOUNT_TABLE_EACH (mount, table) {
        const enum hold found = mount->device == device ? classify(search, table, mount) : HOLD_NONE;
        if (found > hold)
            hold = found;
    }

    /* The caller may itself be in a job, to which the host's mount looks like a copy. */
    if (hold == HOLD_PRIVATE_COPY && namespace == find_namespace(1))
        return HOLD_NONE;
    return hold;
}

static const char *const PLACES[] = {
    [HOLD_PRIVATE_COPY] = ", which has a private copy of it", [HOLD_BIND] = " in a container"};

/* A job that cannot recover from the end of the mount counts even while it has no file open there. */
static void search_namespace(struct search *search, pid_t pid)
{
    const ino_t namespace = find_namespace(pid);
    struct mount_table table;

    if (namespace == 0 || namespace == search->own_namespace || namespace == search->node_namespace)
        return;

    (void)mount_table_read(pid, &table);
    for (size_t i = 0; i < search->n; i++) {
        const struct cli_users_mount *mount = &search->mounts[i];

        /* The namespace of a run is no container, so only its open files count. */
        if (!is_sought(mount) || mount->is_lent)
            continue;

        const enum hold hold = find_hold(search, &table, namespace, mount->device);
        if (hold != HOLD_NONE)
            note_use(search, mount->device, pid, PLACES[hold]);
    }
    mount_table_close(&table);
}

/* The search */

/* Returns 0 after the last one. */
static pid_t next_process(DIR *processes)
{
    for (const struct dirent *entry; (entry = readdir(processes)) != NULL;) {
        const pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        if (pid > 0 && pid != getpid())
            return pid;
    }
    return 0;
}

struct cli_users_mount cli_users_describe(const struct cli_value *mount)
{
    return (struct cli_users_mount){.device = (dev_t)cli_value_number(mount, "device"),
                                    .is_lent = cli_value_bool(mount, "lent")};
}

void cli_users_find_all(struct cli_users_mount *mounts, size_t n, pid_t node)
{
    struct search search = {.mounts = mounts,
                            .n = n,
                            .own_namespace = find_namespace(getpid()),
                            .node_namespace = find_namespace(node)};

    DIR *processes = opendir("/proc");
    if (processes == NULL)
        return;

    for (size_t i = 0; i < n; i++)
        search.unused_n += is_sought(&mounts[i]);

    (void)mount_table_read(0, &search.own);
    for (pid_t pid; search.unused_n > 0 && (pid = next_process(processes)) != 0;) {
        if (pid == node)
            continue;

        search_namespace(&search, pid);
        search_descriptors(&search, pid);
        search_mappings(&search, pid);
    }

    mount_table_close(&search.own);
    closedir(processes);
}

bool cli_users_find(const struct cli_value *mount, pid_t node, char ret_user[CLI_USER_SIZE])
{
    struct cli_users_mount sought = cli_users_describe(mount);

    cli_users_find_all(&sought, 1, node);
    if (sought.user[0] == '\0')
        return false;

    memcpy(ret_user, sought.user, CLI_USER_SIZE);
    return true;
}

/* After a stop */

/* device: of a mount that needs no probe. */
static bool has_dead_mount(pid_t pid, const char *source, dev_t device)
{
    char path[PROC_PATH_SIZE + PATH_MAX];
    struct mount_table table;
    bool is_found = false;

    (void)mount_table_read(pid, &table);
    MOUNT_TABLE_EACH (mount, &table) {
        if (is_found || !mount_table_is_volume(mount) || mount->device == device ||
            strcmp(mount->source, source) != 0)
            continue;

        struct mount_table_entry from_outside = *mount;
        snprintf(path, sizeof path, "/proc/%d/root%s", (int)pid, mount->path);
        from_outside.path = path;
        is_found = cli_dead_probe(&from_outside) == MOUNT_POINT_DEAD;
    }

    mount_table_close(&table);
    return is_found;
}

/* Returns false if the list has it already. */
static bool add_namespace(struct replica_buffer *list, ino_t namespace)
{
    for (size_t at = 0; at < list->size; at += sizeof namespace)
        if (memcmp(list->data + at, &namespace, sizeof namespace) == 0)
            return false;

    (void)replica_buffer_append(list, &namespace, sizeof namespace);
    return true;
}

bool cli_users_find_stranded(const char *source, dev_t device, char ret_user[CLI_USER_SIZE])
{
    struct replica_buffer examined = {0};
    bool is_found = false;

    DIR *processes = opendir("/proc");
    if (processes == NULL)
        return false;

    (void)add_namespace(&examined, find_namespace(getpid()));
    for (pid_t pid; !is_found && (pid = next_process(processes)) != 0;) {
        is_found = add_namespace(&examined, find_namespace(pid)) && has_dead_mount(pid, source, device);
        if (is_found)
            name_process(pid, "", ret_user);
    }

    replica_buffer_close(&examined);
    closedir(processes);
    return is_found;
}
