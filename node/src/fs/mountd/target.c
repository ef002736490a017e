/* A user may mount on a directory that the user owns, and bind or unmount what was mounted for the user.
 *
 * The node may run in another mount namespace, so it sends a descriptor of the parent directory with the path. The target is
 * opened once, and both the checks and the system call use that descriptor: a rename or a symbolic link cannot redirect them. */
#include "fs/mountd/kernel.h"
#include "fs/mountd/server.h"
#include "platform/process/mount_table.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

struct target {
    int fd;
    char path[32]; /* leads to fd */
    struct statx status;
    uid_t user;
};

/* Opens a directory in this process's mount namespace, or returns -1. */
static int open_target(const struct mountd_options *options, uid_t user, const char *path, int sent_parent)
{
    const char *name = basename(path);
    char above[PATH_MAX];
    int parent, fd = -1;
    if (path[0] != '/' || strcmp(name, ".") == 0 || strcmp(name, "..") == 0)
        return -1;
    snprintf(above, sizeof above, "%.*s", (int)(name - path), path);
    if (options->pods == NULL)
        parent = mountd_kernel_open(AT_FDCWD, above, O_PATH | O_DIRECTORY, 0);
    else if (user != 0 || (parent = mountd_pods_open_csi(options->pods, path)) < 0)
        parent = mountd_pods_open(options->pods, sent_parent);
    if (parent < 0)
        return -1;
    if (mountd_kernel_is_same_file(parent, sent_parent))
        fd = mountd_kernel_open(parent, name, O_PATH | O_DIRECTORY, 0);
    close(parent);
    return fd;
}

/* Returns why the user may not mount there, or NULL. */
static const char *check_mount_point(const struct target *target)
{
    struct statfs system;
    if (target->status.stx_attributes & STATX_ATTR_MOUNT_ROOT)
        return "something is mounted there already";
    if (!(target->status.stx_mask & STATX_UID) || target->status.stx_uid != target->user)
        return "the directory must belong to the node's user";
    /* Users own directories in /proc and /sys/fs/cgroup, whose files privileged programs trust. */
    if (fstatfs(target->fd, &system) != 0 || system.f_blocks == 0)
        return "the directory is on a virtual file system";
    return NULL;
}

static void mount_target(int socket, const struct target *target, const struct mountd_packet *request)
{
    struct mountd_message reply = {.packet.kind = MOUNTD_REPLY, .fds_n = 1};
    const char *problem = check_mount_point(target);
    if (problem != NULL) {
        mountd_message_refuse(socket, EACCES, problem);
        return;
    }
    reply.fds[0] = mountd_kernel_mount(target->path, request->volume, request->value != 0, target->user);
    if (reply.fds[0] < 0) {
        mountd_message_refuse(socket, errno, errno == ENOENT ? "it has no /dev/fuse" : strerror(errno));
        return;
    }
    (void)mountd_message_send(socket, &reply);
    mountd_message_close(&reply);
}

/* The kernel's table says whose mount it is, so the answer survives a restart of this process. */
static bool is_own_mount(const struct target *target)
{
    struct mount_table table;

    (void)mount_table_read(0, &table);
    const struct mount_table_entry *mount = mount_table_find_id(&table, target->status.stx_mnt_id);
    const bool is_own = mount != NULL && mount_table_is_volume_of(mount, target->user);

    mount_table_close(&table);
    return is_own && target->status.stx_attributes & STATX_ATTR_MOUNT_ROOT;
}

static void change_mount(int socket, const struct target *target, const struct mountd_packet *request)
{
    const int flags = MNT_DETACH | (request->value == 1 ? MNT_FORCE : 0);
    const dev_t device = makedev(target->status.stx_dev_major, target->status.stx_dev_minor);
    if (!is_own_mount(target))
        mountd_message_refuse(socket, EACCES, "no volume is mounted there for the node's user");
    else if ((request->kind == MOUNTD_TUNE ? mountd_kernel_tune(device) : umount2(target->path, flags)) != 0)
        mountd_message_refuse(socket, errno, strerror(errno));
    else
        mountd_message_reply(socket, 0);
}

static const char *describe_targets(const struct mountd_options *options, uid_t user)
{
    if (options->pods == NULL)
        return "the path must lead to the same directory for the node and the helper, without symbolic links";
    if (user == 0)
        return "the directory must be a pod's CSI target, POD/volumes/kubernetes.io~csi/NAME/mount";
    return "the directory must be directly in the pod's emptyDir remora-volumes, and the pod must have an "
           "emptyDir remora-socket";
}

/* Returns false after a refusal. Otherwise the caller closes target->fd. */
static bool resolve_target(const struct mountd_options *options, int socket, const char *path, int parent,
                           struct target *target)
{
    const uid_t user = mountd_message_peer(socket);
    *target = (struct target){.fd = open_target(options, user, path, parent), .user = user};
    if (target->fd < 0) {
        mountd_message_refuse(socket, ENOENT, describe_targets(options, user));
        return false;
    }
    snprintf(target->path, sizeof target->path, "/proc/self/fd/%d", target->fd);
    if (statx(target->fd, "", AT_EMPTY_PATH | AT_STATX_DONT_SYNC, STATX_UID | STATX_MNT_ID,
              &target->status) != 0)
        mountd_message_refuse(socket, errno, strerror(errno));
    else if (!(target->status.stx_mask & STATX_MNT_ID))
        mountd_message_refuse(socket, ENOSYS, "it needs Linux 5.8 or later");
    else
        return true;
    close(target->fd);
    return false;
}

/* A bind mount inherits nosuid, nodev and the read-only flag. */
static void bind_target(const struct mountd_options *options, int socket, const struct target *target,
                        const struct mountd_message *request)
{
    const size_t offset = strlen(request->packet.text) + 1;
    const char *path = offset < sizeof request->packet.text ? request->packet.text + offset : "";
    const char *problem = target->user == 0 ? check_mount_point(target) : "only root may bind a mount";
    struct target source;
    if (problem != NULL) {
        mountd_message_refuse(socket, EACCES, problem);
        return;
    }
    if (!resolve_target(options, socket, path, request->fds[1], &source))
        return;
    if (!is_own_mount(&source))
        mountd_message_refuse(socket, EACCES, "no volume is mounted at the source for this user");
    else if (mount(source.path, target->path, NULL, MS_BIND, NULL) != 0)
        mountd_message_refuse(socket, errno, strerror(errno));
    else
        mountd_message_reply(socket, 0);
    close(source.fd);
}

void mountd_target_serve(const struct mountd_options *options, int socket,
                         const struct mountd_message *request)
{
    struct target target;
    if (!resolve_target(options, socket, request->packet.text, request->fds[0], &target))
        return;
    if (request->packet.kind == MOUNTD_MOUNT)
        mount_target(socket, &target, &request->packet);
    else if (request->packet.kind == MOUNTD_BIND)
        bind_target(options, socket, &target, request);
    else
        change_mount(socket, &target, &request->packet);
    close(target.fd);
}
