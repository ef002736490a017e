#include "tools/cli/run/enclosure.h"

#include "platform/process/syscalls.h"
#include "tools/cli/cli.h"
#include "tools/cli/run/amends.h"
#include "tools/cli/run/shadow.h"
#include "tools/cli/run/user_namespace.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <sys/xattr.h>
#include <unistd.h>

#define MODE 0755

/* An attribute of the directories that were made for a program: who leaves one last removes it, whoever made it. */
#define MADE "user.remora.made"

#define LOCK_TRIES   20 /* of a place that others are about to remove */
#define LOCK_WAIT_US 1000

/* Places */

/* Appends the parts of rest to path, which ends without a slash. 0 or an exit code. */
static int append_parts(const char *written, const char *rest, char path[PATH_MAX])
{
    while (*rest != '\0') {
        size_t n = strcspn(rest, "/"), path_n = strlen(path);
        if (n == 2 && memcmp(rest, "..", n) == 0)
            return cli_fail(CLI_REFUSED, "%s: \"..\" leads out of a directory that does not exist", written);
        if (path_n + 1 + n >= PATH_MAX)
            return cli_fail(CLI_REFUSED, "%.300s...: too long", written);
        if (n > 0 && !(n == 1 && *rest == '.')) {
            path[path_n] = '/';
            memcpy(path + path_n + 1, rest, n);
            path[path_n + 1 + n] = '\0';
        }
        rest += n + (rest[n] == '/');
    }
    return 0;
}

static int check_directory(const char *written, const char *path)
{
    struct stat status;
    if (strcmp(path, "") == 0)
        return cli_fail(CLI_REFUSED, "%s: a volume cannot be mounted over the root directory", written);
    if (stat(path, &status) == 0 && !S_ISDIR(status.st_mode))
        return cli_fail(CLI_REFUSED, "%s is not a directory, so a volume cannot be mounted there", written);
    return 0;
}

int enclosure_place_find(const char *written, struct enclosure_place *ret_place)
{
    char head[PATH_MAX], *path = ret_place->path;
    size_t n = strlen(written);
    int code;
    if (n >= sizeof head)
        return cli_fail(CLI_REFUSED, "%.300s...: too long", written);
    memcpy(head, written, n + 1);
    while (realpath(n > 0 ? head : (written[0] == '/' ? "/" : "."), path) == NULL) {
        if (errno != ENOENT)
            return cli_fail(cli_exit_of_errno(errno), "%s: %s", head, strerror(errno));
        while (n > 0 && head[n - 1] == '/') /* the last part is missing: look at what is before it */
            n--;
        while (n > 0 && head[n - 1] != '/')
            n--;
        head[n] = '\0';
    }
    if (strcmp(path, "/") == 0)
        path[0] = '\0';
    ret_place->existing_n = strlen(path);
    code = append_parts(written, written + n, path);
    return code == 0 ? check_directory(written, path) : code;
}

/* Calls make for each directory of path behind its first `from` bytes, until one returns non-zero: returns that. */
static int each_missing(const char *path, size_t from, int (*make)(const char *directory))
{
    char part[PATH_MAX];
    int code = 0;
    for (size_t n = from; path[n] != '\0' && code == 0;) {
        n += 1 + strcspn(path + n + 1, "/");
        memcpy(part, path, n);
        part[n] = '\0';
        code = make(part);
    }
    return code;
}

static int make_plain(const char *directory)
{
    return mkdir(directory, MODE) == 0 || errno == EEXIST ? 0 : errno;
}

/* Where there are no such attributes, only who made a directory removes it. */
static int make_marked(const char *directory)
{
    if (mkdir(directory, MODE) != 0)
        return errno == EEXIST ? 0 : errno;
    (void)setxattr(directory, MADE, "", 0, 0);
    return 0;
}

static bool is_marked(const char *directory)
{
    return getxattr(directory, MADE, NULL, 0) >= 0;
}

/* Each program holds a shared lock on its place, and who removes one has it alone. Returns 0 if it could not be had. */
static int lock_directory(const char *path, int how)
{
    struct stat locked, there;
    int fd = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return 0;
    if (flock(fd, how | LOCK_NB) == 0 && fstat(fd, &locked) == 0 && stat(path, &there) == 0 &&
        locked.st_dev == there.st_dev && locked.st_ino == there.st_ino)
        return fd;
    close(fd);
    return 0;
}

void enclosure_place_make(struct enclosure_place *place)
{
    for (int i = 0; i < LOCK_TRIES && place->lock == 0; i++) {
        if (i > 0) /* somebody is just removing it */
            usleep(LOCK_WAIT_US);
        if (each_missing(place->path, place->existing_n, make_marked) != 0)
            return;
        place->lock = lock_directory(place->path, LOCK_SH);
    }
}

static bool remove_unused(const char *path)
{
    int lock = lock_directory(path, LOCK_EX);
    bool is_removed = lock != 0 && rmdir(path) == 0;
    if (lock != 0)
        close(lock);
    return is_removed;
}

void enclosure_place_leave(struct enclosure_place *place)
{
    char path[PATH_MAX];
    size_t n = strlen(place->path);
    if (place->lock == 0)
        return;
    close(place->lock);
    place->lock = 0;
    memcpy(path, place->path, n + 1);
    while ((n > place->existing_n || is_marked(path)) && remove_unused(path)) {
        while (n > 0 && path[--n] != '/')
            ;
        path[n] = '\0';
    }
}

/* The namespaces */

/* Returns 0 or an errno. */
static int make_namespaces(int users, bool *ret_is_alone)
{
    *ret_is_alone = unshare(CLONE_NEWNS) != 0;
    if (*ret_is_alone) {
        const int error = user_namespace_enter(users);
        if (error != 0)
            return error;
        if (unshare(CLONE_NEWNS) != 0)
            return errno;
    }

    /* What is mounted outside later on appears inside, but nothing the other way round. */
    return mount(NULL, "/", NULL, MS_REC | MS_SLAVE, NULL) == 0 ? 0 : errno;
}

int enclosure_enter(int users, bool *ret_is_alone)
{
    struct amends amends = {.files_n = 0};

    if (user_namespace_is_needed())
        amends_prepare(&amends);

    const int error = make_namespaces(users, ret_is_alone);
    if (error != 0)
        return obstacle_report(NULL, OBSTACLE_NAMESPACE, error);

    amends_apply(&amends);
    return 0;
}

static int open_namespace(pid_t process, const char *name)
{
    char path[64];
    snprintf(path, sizeof path, "/proc/%d/ns/%s", (int)process, name);
    return open(path, O_RDONLY | O_CLOEXEC);
}

int enclosure_join(pid_t other, bool *ret_is_alone)
{
    int own = open_namespace(getpid(), "user"), user = open_namespace(other, "user"),
        mounts = open_namespace(other, "mnt"), error = 0;
    struct stat mine = {0}, his = {0};
    if (own < 0 || user < 0 || mounts < 0 || fstat(own, &mine) != 0 || fstat(user, &his) != 0)
        error = errno;
    *ret_is_alone = mine.st_ino != his.st_ino;
    if (error == 0 && *ret_is_alone && setns(user, CLONE_NEWUSER) != 0)
        error = errno;
    if (error == 0 && setns(mounts, CLONE_NEWNS) != 0)
        error = errno;
    close(own);
    close(user);
    close(mounts);
    return error == 0 ? 0
                      : cli_fail(cli_exit_of_errno(error),
                                 "the program's volumes cannot be mounted again: %s", strerror(error));
}

static int refuse_again(const char *path, int error)
{
    return cli_fail(cli_exit_of_errno(error), "%s: cannot be mounted again: %s", path, strerror(error));
}

int enclosure_stage_enter(struct enclosure_stage *ret_stage)
{
    ret_stage->enclosure = open_namespace(getpid(), "mnt");
    if (ret_stage->enclosure < 0 || unshare(CLONE_NEWNS) != 0)
        return refuse_again("the program's volumes", errno);
    ret_stage->copy = open_namespace(getpid(), "mnt");
    return ret_stage->copy < 0 ? refuse_again("the program's volumes", errno) : 0;
}

int enclosure_stage_show(const struct enclosure_stage *stage, const char *path)
{
    int tree = syscalls_clone_tree(AT_FDCWD, path, SYSCALLS_AT_RECURSIVE), error = 0;
    if (tree < 0 || setns(stage->enclosure, CLONE_NEWNS) != 0 || syscalls_attach_tree(tree, path) != 0 ||
        setns(stage->copy, CLONE_NEWNS) != 0)
        error = errno;
    if (tree >= 0)
        close(tree);
    return error == 0 ? 0 : refuse_again(path, error);
}

/* Mounting */

static int make_inside(const char *directory)
{
    char parent[PATH_MAX];
    int error = make_plain(directory), code;
    if (error == 0)
        return 0;
    if (error != EACCES && error != EPERM && error != EROFS)
        return cli_fail(cli_exit_of_errno(error), "%s: %s", directory, strerror(error));
    strcpy(parent, directory);
    *strrchr(parent, '/') = '\0';
    code = shadow_directory(parent[0] == '\0' ? "/" : parent);
    if (code != 0)
        return code;
    error = make_plain(directory);
    return error == 0 ? 0 : cli_fail(cli_exit_of_errno(error), "%s: %s", directory, strerror(error));
}

/* Returns 0, or an errno and the step that failed. */
static int mount_fuse(const char *path, const char *source, bool read_only, bool is_alone, int *ret_fd,
                      enum obstacle_step *ret_step)
{
    const unsigned long flags = MS_NOSUID | MS_NODEV | (read_only ? MS_RDONLY : 0);
    const int fd = open("/dev/fuse", O_RDWR | O_CLOEXEC);
    char options[160];
    *ret_step = fd < 0 ? OBSTACLE_DEVICE : OBSTACLE_MOUNT;
    if (fd < 0)
        return errno;
    /* Root's programs may become other users; in a user namespace there are none. */
    snprintf(options, sizeof options, "fd=%d,rootmode=40000,user_id=%u,group_id=%u,default_permissions%s", fd,
             (unsigned)geteuid(), (unsigned)getegid(), is_alone ? "" : ",allow_other");
    if (mount(source, path, "fuse.remora", flags, options) != 0) {
        const int error = errno;
        close(fd);
        return error;
    }
    *ret_fd = fd;
    return 0;
}

int enclosure_mount(const char *path, const char *source, bool read_only, bool is_alone, int *ret_fd)
{
    const int code = each_missing(path, 0, make_inside);
    enum obstacle_step step;
    if (code != 0)
        return code;
    const int error = mount_fuse(path, source, read_only, is_alone, ret_fd, &step);
    return error == 0 ? 0 : obstacle_report(path, step, error);
}

/* Trying */

struct trial {
    int error;
    enum obstacle_step step;
};

/* The mount ends with the process, and nothing looks into it. */
static struct trial try_mount(void)
{
    struct trial trial = {.step = OBSTACLE_NAMESPACE};
    bool is_alone;
    int fd;
    trial.error = make_namespaces(-1, &is_alone);
    if (trial.error == 0)
        trial.error = mount_fuse("/dev", "remora", true, is_alone, &fd, &trial.step);
    return trial;
}

bool enclosure_is_possible(struct obstacle *ret_obstacle)
{
    /* A seccomp filter can kill the child before it answers. */
    struct trial trial = {.error = EPERM, .step = OBSTACLE_NAMESPACE};
    int ends[2] = {-1, -1};
    const pid_t child = pipe2(ends, O_CLOEXEC) == 0 ? fork() : -1;
    if (child == 0) {
        trial = try_mount();
        _exit(write(ends[1], &trial, sizeof trial) != sizeof trial);
    }
    if (child < 0)
        trial.error = errno;
    close(ends[1]);
    if (child > 0 && read(ends[0], &trial, sizeof trial) >= 0)
        (void)waitpid(child, NULL, 0);
    close(ends[0]);
    if (trial.error != 0)
        obstacle_explain(trial.step, trial.error, ret_obstacle);
    return trial.error == 0;
}
