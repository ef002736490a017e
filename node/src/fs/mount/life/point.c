/* Mounting as root; unmounting as root, or else by remora-mountd or fusermount3. */
#include "fs/mount/life/point.h"

#include "fs/mountd/client.h"
#include "fs/mountd/kernel.h"
#include "platform/process/mount_table.h"
#include "platform/process/syscalls.h"
#include "replica/error.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <unistd.h>

#define LAYERS_MAX 100 /* mounts that lie dead over one another: more than restarts leave */

extern char **environ;

/* Quietly: what it would say is told by whoever asked. */
static int run_fusermount(const char *path, bool lazy)
{
    char program[] = "fusermount3", unmount[] = "-u", quiet[] = "-q", detach[] = "-z", end[] = "--";
    char target[PATH_MAX];
    char *arguments[] = {program, unmount, quiet, lazy ? detach : end, lazy ? end : target, target, NULL};
    posix_spawn_file_actions_t actions;
    int status;
    pid_t pid;
    snprintf(target, sizeof target, "%s", path);
    if (!lazy)
        arguments[5] = NULL;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "/dev/null", O_WRONLY, 0);
    status = posix_spawnp(&pid, program, &actions, NULL, arguments, environ);
    posix_spawn_file_actions_destroy(&actions);
    if (status != 0)
        return REPLICA_E_DENIED;
    while (waitpid(pid, &status, 0) < 0)
        if (errno != EINTR)
            return REPLICA_E_IO;
    return WIFEXITED(status) && WEXITSTATUS(status) == 0 ? 0 : REPLICA_E_BUSY;
}

int mount_point_attach(const char *path, const char *volume, bool read_only, int *ret_fd)
{
    const int fd = mountd_kernel_mount(path, volume, read_only, 0);
    if (fd < 0)
        return REPLICA_E_DENIED;
    *ret_fd = fd;
    return 0;
}

/* umount2(2) takes the topmost mount at a path. */
static bool is_covered(const char *path)
{
    struct mount_table table;

    (void)mount_table_read(0, &table);
    const struct mount_table_entry *volume = mount_table_find_volume(&table, path);
    const bool is_below = volume != NULL && volume != mount_table_find_path(&table, path);

    mount_table_close(&table);
    return is_below;
}

int mount_point_detach(const char *path, bool lazy)
{
    int rv;
    if (is_covered(path))
        return REPLICA_E_DENIED;
    if (umount2(path, UMOUNT_NOFOLLOW | (lazy ? MNT_DETACH : 0)) == 0 || errno == EINVAL || errno == ENOENT)
        return 0; /* or somebody else has unmounted it */
    if (errno == EBUSY)
        return REPLICA_E_BUSY;
    if (errno != EPERM)
        return REPLICA_E_IO;
    if (!mountd_client_has_helper())
        return run_fusermount(path, lazy);
    if (!lazy) /* The helper cannot tell whether files are open. */
        return REPLICA_E_BUSY;
    rv = mountd_client_unmount(path);
    return rv == 0 || !mount_point_is_listed(path) ? 0 : rv;
}

/* The files of a connection in fusectl belong to the user for whom it was mounted. */
static int abort_as_owner(const char *path)
{
    const uint64_t device = mount_point_find_device(path);
    char control[64];
    if (device == 0 || major(device) != 0)
        return REPLICA_E_DENIED;

    snprintf(control, sizeof control, "/sys/fs/fuse/connections/%u/abort", minor(device));
    const int fd = open(control, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return REPLICA_E_DENIED;

    const bool is_aborted = write(fd, "1", 1) == 1;
    close(fd);
    return is_aborted ? 0 : REPLICA_E_DENIED;
}

int mount_point_abort(const char *path)
{
    if (is_covered(path))
        return REPLICA_E_DENIED;
    if (umount2(path, UMOUNT_NOFOLLOW | MNT_FORCE | MNT_DETACH) == 0)
        return 0;

    /* Once the mount has gone, its path leads to the connection of another file system. */
    if (!mount_point_is_listed(path))
        return 0;

    const int rv = abort_as_owner(path);
    if (rv != 0)
        return rv;
    return mount_point_detach(path, true) == 0 ? 0 : REPLICA_E_BUSY;
}

bool mount_point_is_dead(const char *path)
{
    struct statfs status; /* stat(2) may be answered by what the kernel remembers */
    return statfs(path, &status) != 0 && (errno == ENOTCONN || errno == ECONNABORTED);
}

bool mount_point_is_listed(const char *path)
{
    struct mount_table table;

    (void)mount_table_read(0, &table);
    const bool is_found = mount_table_find_path(&table, path) != NULL;

    mount_table_close(&table);
    return is_found;
}

bool mount_point_is_idle_automount(const char *path)
{
    struct mount_table table;

    (void)mount_table_read(0, &table);
    const bool is_idle = mount_table_has_idle_automount(&table, path);

    mount_table_close(&table);
    return is_idle;
}

bool mount_point_is_in_volume(const char *path)
{
    struct mount_table table;

    (void)mount_table_read(0, &table);
    const bool is_found = mount_table_has_in_volume(&table, path);

    mount_table_close(&table);
    return is_found;
}

/* FUSE answers an empty mask without a request, and even to a caller that it does not allow into the
 * mount. */
static uint64_t find_device_at(int directory, const char *path, int flags)
{
    struct statx status;
    if (statx(directory, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT | flags, 0, &status) != 0)
        return 0;
    return makedev(status.stx_dev_major, status.stx_dev_minor);
}

uint64_t mount_point_find_device(const char *path)
{
    return find_device_at(AT_FDCWD, path, 0);
}

/* A FUSE mount that does not admit the caller tells no type, but the root of a volume is a directory. */
static bool is_directory(int fd)
{
    struct statx status;

    if (statx(fd, "", AT_STATX_DONT_SYNC | AT_EMPTY_PATH, 0, &status) != 0 || !(status.stx_mask & STATX_TYPE))
        return true;
    return S_ISDIR(status.stx_mode);
}

/* O_PATH only looks the name up, whereas realpath(3) may ask for the attributes of the mount's root, and
 * O_DIRECTORY would trigger an automount.
 * Returns EAGAIN if the directory's device has changed meanwhile, because the kernel names the root of a
 * detached mount "/". */
static int try_resolve(const char *directory, char ret_path[PATH_MAX])
{
    char link[32];

    const int fd = open(directory, O_PATH | O_CLOEXEC);
    if (fd < 0)
        return errno;

    snprintf(link, sizeof link, "/proc/self/fd/%d", fd);
    const ssize_t n = readlink(link, ret_path, PATH_MAX - 1);
    int error = n < 0 ? errno : 0;
    if (error == 0 && !is_directory(fd))
        error = ENOTDIR;

    /* While the descriptor is open, no other mount can get its device number. */
    if (error == 0 && find_device_at(fd, "", AT_EMPTY_PATH) != mount_point_find_device(directory))
        error = EAGAIN;
    close(fd);

    if (error == 0)
        ret_path[n] = '\0';
    return error;
}

int mount_point_resolve(const char *directory, char ret_path[PATH_MAX])
{
    int error = EAGAIN;

    /* mount_point_clear_dead may remove one layer during each attempt. */
    for (int i = 0; i <= LAYERS_MAX && error == EAGAIN; i++)
        error = try_resolve(directory, ret_path);
    return error;
}

bool mount_point_covers(const char *path, const char *directory)
{
    const size_t n = strlen(path);
    char real[PATH_MAX];

    return mount_point_resolve(directory, real) == 0 && strncmp(real, path, n) == 0 &&
           (real[n] == '/' || real[n] == '\0');
}

void mount_point_clear_dead(const char *path)
{
    /* Limited: of a mount that is locked into a container umount2(2) says EINVAL, as if it were gone. */
    for (int i = 0; i < LAYERS_MAX && mount_point_is_dead(path) && mount_point_detach(path, true) == 0; i++) {
    }
}

static enum mount_point_state settle(const char *path)
{
    if (!mount_point_is_dead(path))
        return MOUNT_POINT_ANSWERS;
    mount_point_clear_dead(path);
    return mount_point_is_dead(path) ? MOUNT_POINT_DEAD : MOUNT_POINT_CLEARED;
}

/* A call into a silent mount cannot always be interrupted, so a child makes it, and is left behind. */
enum mount_point_state mount_point_settle(const char *path, uint32_t timeout_ms)
{
    struct pollfd answer = {.events = POLLIN};
    uint8_t state = MOUNT_POINT_ANSWERS;
    int ends[2], rv;
    pid_t child;
    if (pipe2(ends, O_CLOEXEC) != 0)
        return settle(path);
    child = fork();
    if (child == 0) {
        /* Only the pipe stays open, or a reader of this program's output would wait for the child. */
        (void)dup2(ends[1], STDIN_FILENO);
        syscalls_close_from(STDOUT_FILENO);
        state = (uint8_t)settle(path);
        _exit(write(STDIN_FILENO, &state, sizeof state) < 0);
    }
    close(ends[1]);
    answer.fd = ends[0];
    do
        rv = poll(&answer, 1, timeout_ms > INT_MAX ? INT_MAX : (int)timeout_ms);
    while (rv < 0 && errno == EINTR);
    if (child < 0)
        state = (uint8_t)settle(path);
    else if (rv == 1 && read(ends[0], &state, sizeof state) >= 0)
        waitpid(child, NULL, 0);
    else
        kill(child, SIGKILL);
    close(ends[0]);
    return rv == 0 ? MOUNT_POINT_SILENT : (enum mount_point_state)state;
}
