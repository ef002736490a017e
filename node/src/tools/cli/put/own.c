#include "tools/cli/put/own.h"

#include "fs/mount/mount.h"
#include "tools/cli/paths/path.h"

#include <limits.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

/* A node of an earlier version tells the path of its store only, and the numbers are looked up here: they are right unless
 * that path leads elsewhere, as for a node in a container. */
static void look_at_path(const struct cli_value *info, struct cli_own *ret_own)
{
    struct stat found;
    const char *path = cli_value_text(info, "data");
    if (path[0] == '/' && stat(path, &found) == 0)
        *ret_own = (struct cli_own){.device = found.st_dev, .inode = found.st_ino};
}

int cli_own_find(struct cli *cli, struct cli_own *ret_own)
{
    struct cli_value *info = NULL;
    const int code = cli_call_method(cli, "node.info", NULL, &info);
    *ret_own = (struct cli_own){.device = cli_value_number(info, "data_device"),
                                .inode = cli_value_number(info, "data_inode")};
    if (ret_own->inode == 0)
        look_at_path(info, ret_own);
    cli_value_destroy(&info);
    return code;
}

static bool is_store(const struct cli_own *own, const struct stat *info)
{
    return own->inode != 0 && info->st_ino == own->inode && info->st_dev == own->device;
}

bool cli_own_is_in_store(const struct cli_own *own, const char *path)
{
    char above[PATH_MAX];
    struct stat info;
    snprintf(above, sizeof above, "%s", path);
    for (char *slash; above[0] != '\0'; *slash = '\0') {
        if (stat(above, &info) == 0 && is_store(own, &info))
            return true;
        slash = strrchr(above, '/');
        if (slash == NULL)
            break;
    }
    return false;
}

/* NAME -> .NAME.remora/gen-12, as generations.h says. */
static bool is_link(const char *path)
{
    char target[PATH_MAX], beginning[NAME_MAX + sizeof "..remora/gen-"];
    ssize_t size = readlink(path, target, sizeof target - 1);
    int n = snprintf(beginning, sizeof beginning, ".%s.remora/gen-", cli_path_last(path));
    return size > n && n > 0 && memcmp(target, beginning, (size_t)n) == 0 && access(path, F_OK) == 0;
}

/* `lock` is in each of them, and hardly in another directory of such a name. */
static bool is_home(const char *path)
{
    const char *name = cli_path_last(path);
    size_t n = strlen(name), suffix = strlen(".remora");
    char lock[PATH_MAX];
    return name[0] == '.' && n > 1 + suffix && strcmp(name + n - suffix, ".remora") == 0 &&
           cli_path_join(path, "lock", lock, sizeof lock) == 0 && access(lock, F_OK) == 0;
}

/* The root of a mounted volume, not what lies in it. */
static bool is_mount(const char *path, const struct stat *info)
{
    char above[PATH_MAX];
    struct stat parent;
    return getxattr(path, NODE_MOUNT_VIEW_XATTR, NULL, 0) > 0 &&
           cli_path_join(path, "..", above, sizeof above) == 0 && stat(above, &parent) == 0 &&
           parent.st_dev != info->st_dev;
}

/* .remora-0123456789abcdef, as replace.h names them. */
static bool is_temporary(const char *path)
{
    const char *name = cli_path_last(path);
    size_t n = strlen(".remora-");
    return strncmp(name, ".remora-", n) == 0 && strlen(name) == n + 16 &&
           strspn(name + n, "0123456789abcdef") == 16;
}

const char *cli_own_what(const struct cli_own *own, const char *path, const struct stat *info)
{
    if (S_ISDIR(info->st_mode) && is_store(own, info))
        return "this node's own store";
    if (S_ISLNK(info->st_mode) ? is_link(path) : S_ISDIR(info->st_mode) && is_home(path))
        return "a checkout of a volume";
    if (S_ISDIR(info->st_mode) && is_mount(path, info))
        return "a mounted volume";
    return is_temporary(path) ? "a temporary file of an unfinished get" : NULL;
}
