#include "tools/cli/get/replace.h"

#include "tools/cli/get/remove.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

/* What may be replaced */

static const char *special_name(mode_t mode)
{
    switch (mode & S_IFMT) {
    case S_IFIFO:
        return "a fifo";
    case S_IFSOCK:
        return "a socket";
    case S_IFCHR:
    case S_IFBLK:
        return "a device";
    default:
        return NULL;
    }
}

static bool is_same_kind(mode_t mode, enum remora_kind kind)
{
    switch (mode & S_IFMT) {
    case S_IFIFO:
        return kind == REMORA_FIFO;
    case S_IFSOCK:
        return kind == REMORA_SOCKET;
    case S_IFCHR:
        return kind == REMORA_CHAR;
    case S_IFBLK:
        return kind == REMORA_BLOCK;
    default:
        return false;
    }
}

int cli_replace_check(const struct stat *there, enum remora_kind kind, const char *shown)
{
    const char *special = special_name(there->st_mode);
    if (S_ISDIR(there->st_mode) && kind != REMORA_DIRECTORY)
        return cli_fail(CLI_REFUSED, "%s is a local directory, and cannot be replaced by a file", shown);
    if (!S_ISDIR(there->st_mode) && kind == REMORA_DIRECTORY)
        return cli_fail(CLI_REFUSED, "%s is not a directory, and cannot be replaced by one", shown);
    if (special != NULL && !is_same_kind(there->st_mode, kind))
        return cli_fail(CLI_REFUSED, "%s is %s, which is never replaced; `-` writes to standard output",
                        shown, special);
    return 0;
}

/* Renaming */

/* What is said of flags by file systems (NFS, some in user space), kernels and sandboxes that do not know them. */
static bool lacks_flags(int error)
{
    return error == EINVAL || error == ENOSYS || error == ENOTSUP || error == EPERM;
}

/* A second name, which is refused if there is one already; then the first one goes. */
static int rename_by_link(int dir, const char *temporary, const char *target)
{
    struct stat there;
    if (linkat(dir, temporary, dir, target, 0) == 0)
        return unlinkat(dir, temporary, 0);
    if (errno == EEXIST)
        return -1;
    /* No links either: a look before must do. */
    if (fstatat(dir, target, &there, AT_SYMLINK_NOFOLLOW) == 0) {
        errno = EEXIST;
        return -1;
    }
    return renameat(dir, temporary, dir, target);
}

/* A directory takes the place of an empty one, and of nothing else. */
static int rename_over_empty(int dir, const char *temporary, const char *target)
{
    int error;
    if (mkdirat(dir, target, 0700) != 0)
        return -1;
    if (renameat(dir, temporary, dir, target) == 0)
        return 0;
    error = errno;
    unlinkat(dir, target, AT_REMOVEDIR); /* somebody may have put something into it */
    errno = error == ENOTEMPTY ? EEXIST : error;
    return -1;
}

static int rename_new(int dir, const char *temporary, const char *target)
{
    struct stat info;
    if (renameat2(dir, temporary, dir, target, RENAME_NOREPLACE) == 0)
        return 0;
    if (!lacks_flags(errno) || fstatat(dir, temporary, &info, AT_SYMLINK_NOFOLLOW) != 0)
        return -1;
    return S_ISDIR(info.st_mode) ? rename_over_empty(dir, temporary, target)
                                 : rename_by_link(dir, temporary, target);
}

int cli_replace_rename(int dir, const char *temporary, const char *target, bool replace, const char *shown)
{
    if (cli_interrupted()) /* the last moment at which nothing has changed */
        return cli_fail(CLI_INTERRUPTED, "interrupted");
    if ((replace ? renameat(dir, temporary, dir, target) : rename_new(dir, temporary, target)) == 0)
        return 0;
    if (errno == EEXIST)
        return cli_fail(CLI_REFUSED, "%s was created during the download; --force replaces it", shown);
    return cli_fail(cli_exit_of_errno(errno), "%s: %s", shown, strerror(errno));
}

/* Bytes take time to come in, so a file is written under a lock, which keeps out others who get the same target. Links and
 * special files are made by one call, and need none. */
int cli_replace_aside(struct cli_restore *restore, int dir, const char *target, const char *path,
                      const struct remora_entry *entry, const char *shown,
                      struct cli_temporary *ret_temporary)
{
    struct cli_temporary temporary = {.fd = -1};
    int code;
    restore->skipped = false;
    if (entry->kind == REMORA_FILE) {
        code = cli_temporary_file(dir, target, shown, &temporary);
        if (code == 0)
            code = cli_restore_into(restore, temporary.fd, dir, temporary.name, path, entry, shown);
    } else {
        cli_temporary_name(target, temporary.name);
        (void)cli_remove(dir, temporary.name); /* what stays makes the next line fail */
        code = cli_restore(restore, dir, temporary.name, path, entry, shown);
    }
    if (code == 0)
        *ret_temporary = temporary;
    else if (temporary.fd >= 0)
        close(temporary.fd);
    return code;
}

int cli_replace_whole(struct cli_restore *restore, int dir, const char *target, const char *path,
                      const struct remora_entry *entry, bool replace, const char *shown)
{
    struct cli_temporary temporary;
    int code = cli_replace_aside(restore, dir, target, path, entry, shown, &temporary);
    if (code != 0 || restore->skipped)
        return code;
    if (cli_durable_all(&restore->durable, dir) != 0)
        code = cli_fail(cli_exit_of_errno(errno), "%s: %s", shown, strerror(errno));
    if (code == 0)
        code = cli_replace_rename(dir, temporary.name, target, replace, shown);
    if (code != 0)
        unlinkat(dir, temporary.name, 0);
    else if (cli_durable_names(dir) != 0)
        code = cli_fail(cli_exit_of_errno(errno), "%s: %s", shown, strerror(errno));
    if (temporary.fd >= 0)
        close(temporary.fd);
    return code;
}
