/* A small file system in memory is mounted over the directory, and each entry of it bound to its old place. The root
 * directory cannot be covered in this way: there a new root is made elsewhere, and takes the old one's place. */
#include "tools/cli/run/shadow.h"

#include "platform/process/syscalls.h"
#include "tools/cli/cli.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* Each is a mount, which the kernel looks through at every start of a program inside; / and /opt have 30. */
#define ENTRIES_MAX 4096
/* Where a new root is put together. Any directory will do; this one exists everywhere. */
#define STAGE "/tmp"

struct shadow {
    const char *shown; /* the directory */
    const char *at;    /* where its shadow is put together: the same, or STAGE */
    int from;          /* the directory as it was */
    int stage;         /* a copy of STAGE's mount from before it was covered, or -1 */
};

static int fail(const struct shadow *shadow, const char *name)
{
    int error = errno;
    return cli_fail(cli_exit_of_errno(error),
                    "%s%s%s cannot be made visible to the program: %s; create the missing mount point first",
                    strcmp(shadow->shown, "/") == 0 ? "" : shadow->shown, name[0] != '\0' ? "/" : "", name,
                    strerror(error));
}

/* Unlike stat(2), this asks no file system, whose server may be gone. */
static bool is_directory(const char *link)
{
    const int directory = open(link, O_PATH | O_DIRECTORY | O_CLOEXEC);

    close(directory);
    return directory >= 0;
}

/* A mount's path would trigger an automount there, whereas the link of an open descriptor does not. */
static int bind_entry(const struct shadow *shadow, const char *name, int entry, const char *copy)
{
    char link[32];

    snprintf(link, sizeof link, "/proc/self/fd/%d", entry);
    if (is_directory(link) ? mkdir(copy, 0755) != 0 : mknod(copy, S_IFREG | 0644, 0) != 0)
        return -1;

    /* Binding STAGE would bind what covers it by now as well. */
    if (shadow->stage >= 0 && strcmp(name, &STAGE[1]) == 0)
        return syscalls_attach_tree(shadow->stage, copy);
    return mount(link, copy, NULL, MS_BIND | MS_REC, NULL);
}

/* 0, or -1 with errno. */
static int show_entry(const struct shadow *shadow, const char *name)
{
    char copy[PATH_MAX], target[PATH_MAX] = "";

    const int entry = openat(shadow->from, name, O_PATH | O_NOFOLLOW | O_CLOEXEC);
    if (entry < 0)
        return errno == ENOENT ? 0 : -1; /* it went meanwhile */

    snprintf(copy, sizeof copy, "%s/%s", shadow->at, name);
    const bool is_link = readlinkat(entry, "", target, sizeof target - 1) > 0;
    const int rv = is_link ? symlink(target, copy) : bind_entry(shadow, name, entry, copy);

    const int error = errno;
    close(entry);
    errno = error;
    return rv;
}

static int show_entries(const struct shadow *shadow)
{
    int fd = openat(shadow->from, ".", O_RDONLY | O_DIRECTORY | O_CLOEXEC), code = 0;
    DIR *directory = fd < 0 ? NULL : fdopendir(fd);
    struct dirent *entry;
    size_t n = 0;
    if (directory == NULL) {
        code = fail(shadow, "");
        if (fd >= 0)
            close(fd);
        return code;
    }
    while (code == 0 && (entry = readdir(directory)) != NULL) {
        if (strcmp(entry->d_name, ".") == 0 || strcmp(entry->d_name, "..") == 0)
            continue;
        if (++n > ENTRIES_MAX)
            code = cli_fail(
                CLI_REFUSED,
                "%s has more than %d entries and is not writable; create the missing mount point first",
                shadow->shown, ENTRIES_MAX);
        else if (show_entry(shadow, entry->d_name) != 0)
            code = fail(shadow, entry->d_name);
    }
    closedir(directory);
    return code;
}

/* What stands at STAGE becomes the root, and the old root, which then lies over it, goes. */
static int become_root(const struct shadow *shadow)
{
    if (chdir(STAGE) != 0 || syscall(SYS_pivot_root, ".", ".") != 0 || umount2(".", MNT_DETACH) != 0 ||
        chdir("/") != 0)
        return fail(shadow, "");
    return 0;
}

int shadow_directory(const char *path)
{
    bool is_root = strcmp(path, "/") == 0;
    struct shadow shadow = {.shown = path, .at = is_root ? STAGE : path, .stage = -1};
    int code = 0;
    shadow.from = open(path, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (is_root)
        shadow.stage = syscalls_clone_tree(AT_FDCWD, STAGE, SYSCALLS_AT_RECURSIVE);
    if (shadow.from < 0 || (is_root && shadow.stage < 0) ||
        mount("remora", shadow.at, "tmpfs", MS_NOSUID | MS_NODEV, "mode=0555,size=1m") != 0)
        code = fail(&shadow, "");
    if (code == 0)
        code = show_entries(&shadow);
    if (code == 0 && is_root)
        code = become_root(&shadow);
    if (shadow.stage >= 0)
        close(shadow.stage);
    if (shadow.from >= 0)
        close(shadow.from);
    return code;
}
