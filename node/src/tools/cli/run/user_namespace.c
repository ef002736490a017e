/* Runs meet at an empty file in /dev/shm, which all programs that share memory have in common. Each run holds a
 * read lock on one byte, whose offset tells the number of its descriptor of the namespace. The kernel names the
 * holder of a lock and drops the lock with it, so nothing can become stale. Byte 0 is a mutex, because the ranks of
 * a job start at the same moment.
 *
 * A user's runs can inspect each other then, as that user's processes can outside of any run. */
#include "tools/cli/run/user_namespace.h"

#include <errno.h>
#include <fcntl.h>
#include <linux/capability.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#define DESCRIPTORS_MAX (1 << 20) /* the default of fs.nr_open */
#define HOLDERS_MAX     64        /* that are tried; one fails if it is just exiting */

bool user_namespace_is_needed(void)
{
    struct __user_cap_header_struct header = {.version = _LINUX_CAPABILITY_VERSION_3};
    struct __user_cap_data_struct sets[_LINUX_CAPABILITY_U32S_3] = {{0}};

    (void)syscall(SYS_capget, &header, sets);
    return !(sets[CAP_TO_INDEX(CAP_SYS_ADMIN)].effective & CAP_TO_MASK(CAP_SYS_ADMIN));
}

/* A new namespace */

static int write_text(const char *path, const char *text)
{
    const int fd = open(path, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return errno;

    const int error = write(fd, text, strlen(text)) < 0 ? errno : 0;
    close(fd);
    return error;
}

static int map_id(const char *path, unsigned id)
{
    char map[64];

    snprintf(map, sizeof map, "%u %u 1", id, id);
    return write_text(path, map);
}

/* The user keeps the same ids, and may map no others. Returns 0 or an errno. */
static int enter_new(void)
{
    const uid_t user = geteuid();
    const gid_t group = getegid();

    if (unshare(CLONE_NEWUSER) != 0)
        return errno;

    /* The kernel demands this before a group is mapped. */
    int error = write_text("/proc/self/setgroups", "deny");
    if (error != 0 && error != ENOENT)
        return error;

    error = map_id("/proc/self/uid_map", user);
    if (error != 0)
        return error;
    return map_id("/proc/self/gid_map", group);
}

int user_namespace_enter(int shared)
{
    if (shared >= 0 && setns(shared, CLONE_NEWUSER) == 0)
        return 0;
    return enter_new();
}

/* This child shares the descriptors of its parent, and puts the namespace in the place of the given one. */
static _Noreturn void create_in_child(int place)
{
    if (enter_new() != 0)
        _exit(1);

    const int namespace = open("/proc/self/ns/user", O_RDONLY | O_CLOEXEC);
    const bool is_placed = dup3(namespace, place, O_CLOEXEC) >= 0;
    close(namespace);
    _exit(!is_placed);
}

/* Returns a descriptor, or -1. The caller stays outside, because no process can leave a user namespace. */
static int create_namespace(void)
{
    int status = 1;

    const int place = open("/", O_PATH | O_CLOEXEC);
    if (place < 0)
        return -1;

    /* This is a fork without an exit signal, whose child can be awaited even if SIGCHLD is ignored. */
    const pid_t child = (pid_t)syscall(SYS_clone, (unsigned long)CLONE_FILES, NULL, NULL, NULL, NULL);
    if (child == 0)
        create_in_child(place);
    if (child > 0)
        (void)TEMP_FAILURE_RETRY(waitpid(child, &status, __WALL));
    if (status == 0)
        return place;

    close(place);
    return -1;
}

/* Sharing */

/* Returns -1 if another user has taken the name. */
static int open_meeting_place(void)
{
    char path[64];
    struct stat status;

    snprintf(path, sizeof path, "/dev/shm/remora-run.%u.%u", (unsigned)geteuid(), (unsigned)getegid());
    const int file = open(path, O_RDWR | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0600);
    if (file < 0 || (fstat(file, &status) == 0 && status.st_uid == geteuid()))
        return file;

    close(file);
    return -1;
}

/* A run can reach only those that have begun in the same user and PID namespaces, so each such pair has its own
 * range of bytes. The numbers of namespaces have 32 bits, and differ in the low ones. */
static off_t choose_range(void)
{
    struct stat users = {0}, processes = {0};

    (void)stat("/proc/self/ns/user", &users);
    (void)stat("/proc/self/ns/pid", &processes);
    const off_t pair = (off_t)(users.st_ino & 0xfffff) << 20 | (off_t)(processes.st_ino & 0xfffff);
    return 1 + pair * DESCRIPTORS_MAX;
}

static int open_namespace_of_other(int file, off_t range)
{
    char path[64];

    for (int i = 0; i < HOLDERS_MAX; i++) {
        struct flock holder = {.l_type = F_WRLCK, .l_start = range, .l_len = DESCRIPTORS_MAX};
        if (fcntl(file, F_GETLK, &holder) != 0 || holder.l_type == F_UNLCK)
            break;

        snprintf(path, sizeof path, "/proc/%d/fd/%d", (int)holder.l_pid, (int)(holder.l_start - range));
        const int namespace = open(path, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
        if (namespace >= 0)
            return namespace;
        (void)sched_yield();
    }
    return -1;
}

static bool lock_byte(int file, int command, short type, off_t offset)
{
    const struct flock byte = {.l_type = type, .l_start = offset, .l_len = 1};

    return fcntl(file, command, &byte) == 0;
}

int user_namespace_share(void)
{
    const off_t range = choose_range();
    int namespace = -1;

    const int file = open_meeting_place();
    if (file < 0)
        return -1;

    if (lock_byte(file, F_SETLKW, F_WRLCK, 0)) {
        namespace = open_namespace_of_other(file, range);
        if (namespace < 0)
        namespace = create_namespace();
    }
    if (namespace < 0) {
        close(file);
        return -1;
    }

    /* The file stays open, because closing it would release the lock. */
    (void)lock_byte(file, F_SETLK, F_RDLCK, range + namespace);
    (void)lock_byte(file, F_SETLK, F_UNLCK, 0);
    return namespace;
}
