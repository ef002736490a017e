#include "tools/cli/mount/covered.h"

#include "client/client.h"
#include "client/socket_path.h"
#include "fs/mount/life/hidden.h"
#include "fs/mount/life/point.h"
#include "platform/process/syscalls.h"

#include <dirent.h>
#include <string.h>

int cli_covered_open_plain_in(const struct mount_table *table, const char *path)
{
    if (mount_table_has_in_volume(table, path) || mount_table_has_idle_automount(table, path))
        return -1;
    return open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

int cli_covered_open_plain(const char *path)
{
    struct mount_table table;

    (void)mount_table_read(0, &table);
    const int directory = cli_covered_open_plain_in(&table, path);

    mount_table_close(&table);
    return directory;
}

bool cli_covered_has_files(const char *path)
{
    char text[MOUNT_HIDDEN_TEXT];

    const int directory = cli_covered_open_plain(path);
    if (directory < 0)
        return false;

    const bool has_files = mount_hidden_find(path, directory, MOUNT_HIDDEN_ALL, text);
    close(directory);
    return has_files;
}

bool cli_covered_is_empty(const char *path)
{
    DIR *listing = mount_point_is_in_volume(path) ? NULL : opendir(path);
    if (listing == NULL)
        return false;

    bool is_empty = true;
    for (const struct dirent *entry = readdir(listing); is_empty && entry != NULL; entry = readdir(listing))
        is_empty = strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0;

    closedir(listing);
    return is_empty;
}

/* Whether the volume lies on a plain directory, and not on the root of another mount. */
static bool is_only_mount(const struct mount_table *table, const char *path)
{
    size_t n = 0;

    MOUNT_TABLE_EACH (mount, table)
        if (strcmp(mount->path, path) == 0)
            n++;
    return n == 1 && mount_table_find_volume(table, path) != NULL;
}

/* A copy of the parent's mount lacks the mounts below it, unless it is recursive (open_tree(2)). */
static int open_in_copy(const struct mount_table *table, const char *path)
{
    const char *name = strrchr(path, '/') + 1;
    char parent[PATH_MAX];

    snprintf(parent, sizeof parent, "%.*s", (int)(name - path), path);
    if (mount_table_has_in_volume(table, parent))
        return -1;

    const int copy = syscalls_clone_tree(AT_FDCWD, parent, 0);
    if (copy < 0)
        return -1;

    const int directory = openat(copy, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    close(copy);
    return directory;
}

static int open_through_node(struct cli *cli, const char *path)
{
    struct client_result result;
    int directory = -1;

    (void)client_result_of_call_with(cli->remora, "mount.open_covered", FIELDS(field_text("path", path)), -1,
                                     &result, &directory);
    client_result_close(&result);
    return directory;
}

int cli_covered_open(struct cli *cli, const struct mount_table *table, const char *path)
{
    if (geteuid() == 0)
        return is_only_mount(table, path) ? open_in_copy(table, path) : -1;

    /* The machine's node would refuse, and record that in its audit log. */
    return socket_path_is_shared(cli->remora->path) ? -1 : open_through_node(cli, path);
}
