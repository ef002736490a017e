#include "tools/cli/get/metadata.h"
#include "replica/plural.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/xattr.h>
#include <unistd.h>

#define PROC_TEXT 64
#define WHAT_TEXT 320 /* "the attribute …", whose name has at most 255 bytes */
#define TOLD_MAX  10  /* more warnings than this would hide everything else */

static const char ACCESS_ACL[] = "system.posix_acl_access", DEFAULT_ACL[] = "system.posix_acl_default";

/* An ACL as the kernel gives it: a version, then entries of a tag, rights and an id, little-endian. */
#define ACL_HEADER    4
#define ACL_ENTRY     8
#define ACL_GROUP_OBJ 4

static int failed(const char *shown)
{
    int error = errno;
    return cli_fail(cli_exit_of_errno(error), "%s: %s", shown, strerror(error));
}

void cli_metadata_leave_out(struct cli_restore *restore, const char *shown, const char *what,
                            const char *reason)
{
    if (restore->left_out < TOLD_MAX)
        cli_warn("%s: %s was skipped: %s", shown, what, reason);
    else if (restore->left_out == TOLD_MAX)
        cli_warn("%s: %s was skipped too; further omissions are only counted", shown, what);
    restore->left_out++;
}

struct timespec cli_metadata_time(const struct remora_entry *entry)
{
    struct timespec time = {.tv_sec = entry->mtime_ns / 1000000000, .tv_nsec = entry->mtime_ns % 1000000000};
    if (time.tv_nsec < 0) {
        time.tv_sec--;
        time.tv_nsec += 1000000000;
    }
    return time;
}

/* What a file system says that has no such thing. EINVAL: an owner that has no number in this container; EPERM: of modes
 * and owners on FAT, or in a directory of somebody else's. */
static bool cannot_hold(int error)
{
    return error == ENOTSUP || error == EPERM || error == EINVAL || error == EOVERFLOW || error == ENOSYS;
}

/* 0 if the call succeeded, or what it was for can be done without. */
static int settle(struct cli_restore *restore, int result, const char *shown, const char *what)
{
    if (result == 0)
        return 0;
    if (!cannot_hold(errno))
        return failed(shown);
    cli_metadata_leave_out(restore, shown, what, strerror(errno));
    return 0;
}

/* Attributes */

static bool is_full(const struct cli_restore *restore, const char *path)
{
    struct statvfs room;
    return statvfs(path, &room) == 0 && (restore->as_root ? room.f_bfree : room.f_bavail) == 0;
}

/* Why an attribute that could not be set may be left out; NULL: it may not. ENOSPC is also what ext4 says of one that is
 * larger than it holds. */
static const char *reason_without(const struct cli_restore *restore, const char *directory, int error)
{
    if (error == E2BIG || error == ERANGE || (error == ENOSPC && !is_full(restore, directory)))
        return "it is too large for this file system";
    return error == ENOTSUP || error == EINVAL ? strerror(error) : NULL;
}

/* With an ACL the mode's bits of the group are the most that anybody named in it has; without it they would be what the
 * group has, which may be less. */
static mode_t mode_without_acl(mode_t mode, const struct remora_xattr *acl)
{
    const uint8_t *bytes = acl->value;
    for (size_t at = ACL_HEADER; at + ACL_ENTRY <= acl->size; at += ACL_ENTRY)
        if (bytes[at] == ACL_GROUP_OBJ && bytes[at + 1] == 0)
            return mode & ~(mode_t)(070 & ~(bytes[at + 2] << 3));
    return mode & ~(mode_t)070;
}

/* directory: where it lies, to ask for room. What a user without rights cannot keep is said once, and not counted: he
 * cannot keep owners either. *mode loses what only an ACL would have kept within bounds. */
static int set_xattrs(struct cli_restore *restore, const char *path, const char *directory,
                      const struct remora_entry *entry, const char *shown, mode_t *mode)
{
    for (size_t i = 0; i < entry->xattrs_n; i++) {
        const struct remora_xattr *xattr = &entry->xattrs[i];
        char what[WHAT_TEXT];
        const char *reason;
        int error;
        if (lsetxattr(path, xattr->name, xattr->value, xattr->size, 0) == 0)
            continue;
        error = errno;
        if (strcmp(xattr->name, ACCESS_ACL) == 0)
            *mode = mode_without_acl(*mode, xattr);
        if (error == EPERM || error == EACCES) {
            if (!restore->warned)
                cli_warn("%s: the attribute %s was not preserved: %s (reported only once)", shown,
                         xattr->name, strerror(error));
            restore->warned = true;
            continue;
        }
        reason = reason_without(restore, directory, error);
        errno = error;
        if (reason == NULL)
            return failed(shown);
        snprintf(what, sizeof what, "the attribute %s (%zu %s)", xattr->name, xattr->size,
                 replica_plural(xattr->size, "byte", "bytes"));
        cli_metadata_leave_out(restore, shown, what, reason);
    }
    return 0;
}

static bool has_xattr(const struct remora_entry *entry, const char *name)
{
    for (size_t i = 0; i < entry->xattrs_n; i++)
        if (strcmp(entry->xattrs[i].name, name) == 0)
            return true;
    return false;
}

/* A directory with a default ACL gives it to all that is made in it: rights that the volume does not name. They must be
 * gone before the mode is set, which would bring them into force. ENOENT: there is no /proc. */
static int drop_acl(const char *path, const struct remora_entry *entry, const char *name)
{
    if (has_xattr(entry, name) || lremovexattr(path, name) == 0)
        return 0;
    return errno == ENODATA || errno == ENOTSUP || errno == EPERM || errno == ENOENT ? 0 : -1;
}

bool cli_metadata_has_acl(int fd)
{
    return fgetxattr(fd, ACCESS_ACL, NULL, 0) > 0;
}

/* Without the owner, a set-id bit would lend somebody else's rights. */
static mode_t mode_to_set(const struct remora_entry *entry, const struct stat *there)
{
    mode_t mode = entry->mode & 07777;
    return entry->uid == there->st_uid ? mode : mode & ~(mode_t)06000;
}

/* Owner first, because it clears set-id bits and capabilities; then attributes, which need the right to write; then the
 * mode; times last, because everything else sets them. */
int cli_metadata_set(struct cli_restore *restore, int dir, const char *name, const struct remora_entry *entry,
                     const char *shown)
{
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, cli_metadata_time(entry)};
    char directory[PROC_TEXT], path[PROC_TEXT + REPLICA_NAME_MAX + 2];
    bool link = entry->kind == REMORA_SYMLINK; /* has neither a mode nor an ACL */
    struct stat there;
    mode_t mode;
    int code = 0;
    snprintf(directory, sizeof directory, "/proc/self/fd/%d", dir);
    snprintf(path, sizeof path, "%s/%s", directory, name);
    if (restore->as_root)
        code = settle(restore, fchownat(dir, name, entry->uid, entry->gid, AT_SYMLINK_NOFOLLOW), shown,
                      "its owner");
    if (code != 0)
        return code;
    if (fstatat(dir, name, &there, AT_SYMLINK_NOFOLLOW) != 0 ||
        (!link && drop_acl(path, entry, ACCESS_ACL) != 0))
        return failed(shown);
    mode = mode_to_set(entry, &there);
    code = set_xattrs(restore, path, directory, entry, shown, &mode);
    if (code == 0 &&
        !link) /* the name is ours and fresh, so it is no link here, which fchmodat would follow */
        code = settle(restore, fchmodat(dir, name, mode, 0), shown, "its mode");
    return code != 0 ? code
                     : settle(restore, utimensat(dir, name, times, AT_SYMLINK_NOFOLLOW), shown, "its time");
}

/* The root of a volume is there without anybody having made it: it has no stamp. */
static bool is_unwritten(const struct remora_entry *entry)
{
    return strspn(entry->stamp, "0") == strlen(entry->stamp);
}

int cli_metadata_set_directory(struct cli_restore *restore, int dir, const struct remora_entry *entry,
                               const char *shown)
{
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, cli_metadata_time(entry)};
    char path[PROC_TEXT];
    struct stat there;
    mode_t mode;
    int code = 0;
    if (is_unwritten(entry)) /* the time at which it was made here says more than 1970 */
        times[1].tv_nsec = UTIME_OMIT;
    snprintf(path, sizeof path, "/proc/self/fd/%d/.", dir);
    if (restore->as_root)
        code = settle(restore, fchown(dir, entry->uid, entry->gid), shown, "its owner");
    if (code != 0)
        return code;
    if (fstat(dir, &there) != 0 || drop_acl(path, entry, ACCESS_ACL) != 0 ||
        drop_acl(path, entry, DEFAULT_ACL) != 0)
        return failed(shown);
    mode = mode_to_set(entry, &there);
    code = set_xattrs(restore, path, path, entry, shown, &mode);
    if (code == 0)
        code = settle(restore, fchmod(dir, mode), shown, "its mode");
    if (code == 0)
        code = settle(restore, futimens(dir, times), shown, "its time");
    if (code == 0 && cli_durable_add(&restore->durable, dir) != 0)
        code = failed(shown);
    return code;
}
