#include "tools/cli/put/source.h"

#include "tools/cli/output/format.h"

#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <linux/limits.h>

#define XATTR_VALUE_MAX XATTR_SIZE_MAX
#define XATTR_AROUND    16  /* bytes around a name and its value in a record */
#define XATTRS_MAX      128 /* of one file; a node takes 64 and refuses more by name */

int cli_source_failed(const char *path)
{
    int error = errno;
    int code = error == ENOENT ? CLI_BUSY : CLI_FAILED; /* it was there a moment ago */
    if (error == EINTR && cli_interrupted())
        return cli_fail(CLI_INTERRUPTED, "interrupted");
    return cli_fail(code, "%s: %s%s", path, strerror(error),
                    error == ENOENT ? " (it changed while it was being read)" : "");
}

static enum remora_kind kind_of(mode_t mode)
{
    switch (mode & S_IFMT) {
    case S_IFDIR:
        return REMORA_DIRECTORY;
    case S_IFLNK:
        return REMORA_SYMLINK;
    case S_IFIFO:
        return REMORA_FIFO;
    case S_IFSOCK:
        return REMORA_SOCKET;
    case S_IFCHR:
        return REMORA_CHAR;
    case S_IFBLK:
        return REMORA_BLOCK;
    default:
        return REMORA_FILE;
    }
}

void cli_source_describe(const struct stat *info, struct remora_entry *ret_entry)
{
    ret_entry->kind = kind_of(info->st_mode);
    ret_entry->mode = info->st_mode & 07777;
    ret_entry->uid = info->st_uid;
    ret_entry->gid = info->st_gid;
    ret_entry->mtime_ns = cli_nanoseconds(&info->st_mtim);
    ret_entry->size = ret_entry->kind == REMORA_FILE ? (uint64_t)info->st_size : 0;
    if (ret_entry->kind == REMORA_CHAR || ret_entry->kind == REMORA_BLOCK) {
        ret_entry->major = major(info->st_rdev);
        ret_entry->minor = minor(info->st_rdev);
    }
}

/* What belongs to the file and means the same elsewhere: not the labels of this host's security policy, not
 * overlayfs's notes. */
static bool is_carried(const char *name)
{
    return strncmp(name, "user.", 5) == 0 || strcmp(name, "security.capability") == 0 ||
           strncmp(name, "system.posix_acl_", 17) == 0 ||
           (strncmp(name, "trusted.", 8) == 0 && strncmp(name, "trusted.overlay.", 16) != 0);
}

static int add_xattr(struct remora_entry *entry, const char *path, const char *name)
{
    struct remora_xattr *xattr = &entry->xattrs[entry->xattrs_n];
    uint8_t *value = malloc(XATTR_VALUE_MAX);
    ssize_t size = value == NULL ? -1 : lgetxattr(path, name, value, XATTR_VALUE_MAX);
    if (size < 0) {
        free(value);
        return errno == ENODATA ? 0 : -1; /* removed meanwhile */
    }
    xattr->name = strdup(name);
    xattr->value = size > 0 ? realloc(value, (size_t)size) : value;
    xattr->size = (size_t)size;
    if (xattr->value == NULL)
        xattr->value = value;
    entry->xattrs_n++; /* freed with the entry from here on */
    return xattr->name == NULL ? -1 : 0;
}

static int read_xattrs(const char *path, struct remora_entry *entry)
{
    char list[XATTR_LIST_MAX];
    ssize_t size = llistxattr(path, list, sizeof list);
    if (size <= 0)
        return size == 0 || errno == ENOTSUP ? 0 : -1;
    for (const char *name = list; name < list + size; name += strlen(name) + 1) {
        if (!is_carried(name))
            continue;
        if (entry->xattrs == NULL && (entry->xattrs = calloc(XATTRS_MAX, sizeof entry->xattrs[0])) == NULL)
            return -1;
        errno = E2BIG;
        if (entry->xattrs_n == XATTRS_MAX || add_xattr(entry, path, name) != 0)
            return -1;
    }
    return 0;
}

uint64_t cli_source_entry_xattrs_size(const struct cli_source *source, const struct cli_source_item *item)
{
    char path[PATH_MAX], list[XATTR_LIST_MAX];
    uint64_t bytes = 0;
    ssize_t size = -1;
    if (cli_source_path(source, item, path, sizeof path) == 0)
        size = llistxattr(path, list, sizeof list);
    for (const char *name = list; size > 0 && name < list + size; name += strlen(name) + 1) {
        ssize_t value = is_carried(name) ? lgetxattr(path, name, NULL, 0) : -1;
        bytes += value < 0 ? 0 : strlen(name) + (uint64_t)value + XATTR_AROUND;
    }
    return bytes;
}

static int read_target(const char *path, struct remora_entry *entry)
{
    char target[PATH_MAX + 1];
    ssize_t n = readlink(path, target, sizeof target - 1);
    if (n < 0)
        return -1;
    entry->target = strndup(target, (size_t)n);
    return entry->target == NULL ? -1 : 0;
}

int cli_source_entry(const struct cli_source *source, const struct cli_source_item *item, char *remote,
                     struct remora_entry *ret_entry, struct stat *ret_info)
{
    char path[PATH_MAX];
    int code = cli_source_path(source, item, path, sizeof path);
    *ret_entry = (struct remora_entry){.path = remote, .fd = -1};
    if (code != 0)
        return code;
    if (lstat(path, ret_info) != 0)
        return cli_source_failed(path);
    if ((ret_info->st_mode & S_IFMT) != (item->mode & S_IFMT))
        return cli_fail(CLI_BUSY, "%s: it changed while it was being read", path);
    cli_source_describe(ret_info, ret_entry);
    if ((ret_entry->kind == REMORA_SYMLINK && read_target(path, ret_entry) != 0) ||
        read_xattrs(path, ret_entry) != 0)
        return cli_source_failed(path);
    return 0;
}

void cli_source_entry_free(struct remora_entry *entry)
{
    entry->path = NULL; /* borrowed */
    remora_entry_free(entry);
}

bool cli_source_changed(const struct stat *before, const struct stat *after)
{
    return before->st_ino != after->st_ino || before->st_dev != after->st_dev ||
           before->st_size != after->st_size || before->st_mtim.tv_sec != after->st_mtim.tv_sec ||
           before->st_mtim.tv_nsec != after->st_mtim.tv_nsec ||
           before->st_ctim.tv_sec != after->st_ctim.tv_sec ||
           before->st_ctim.tv_nsec != after->st_ctim.tv_nsec;
}
