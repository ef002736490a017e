#include "tools/csi/target.h"

#include "fs/mountd/kernel.h"
#include "fs/mountd/message.h"
#include "platform/process/mount_table.h"
#include "replica/path.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#define LINK_SUFFIX ".origin"
#define LINK_SIZE   (NODE_MOUNT_PATH_MAX + sizeof LINK_SUFFIX)

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct replica_list locked;

/* The node, the mount table and the lock must all know the target by the same text. */
static bool is_canonical(const char *path)
{
    char canonical[REPLICA_PATH_MAX + 1];
    size_t n;
    return path[0] == '/' && replica_path_canonicalize(path, strlen(path), canonical, &n) == 0 && n > 0 &&
           strcmp(canonical, path + 1) == 0;
}

static const char *name_link(const struct csi_target *target, char ret_link[LINK_SIZE])
{
    snprintf(ret_link, LINK_SIZE, "%s" LINK_SUFFIX, target->path);
    return ret_link;
}

static int open_parent(const struct csi_target *target)
{
    char parent[sizeof target->path];
    strcpy(parent, target->path);
    strrchr(parent, '/')[1] = '\0';
    return open(parent, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

enum csi_status csi_target_init(struct csi_call *call, struct csi_target *target, const char *path)
{
    char link[LINK_SIZE];
    *target = (struct csi_target){.path = ""};
    if (strlen(path) > NODE_MOUNT_PATH_MAX || !is_canonical(path))
        return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                             "the target path must be absolute and canonical, not \"%.300s\"", path);
    strcpy(target->path, path);
    if (readlink(name_link(target, link), target->origin, NODE_MOUNT_PATH_MAX) <= 0)
        strcpy(target->origin, path);
    return CSI_OK;
}

static enum csi_status record_origin(struct csi_call *call, const struct csi_target *target,
                                     const char *origin)
{
    char link[LINK_SIZE];
    const int parent = open_parent(target);
    enum csi_status status = CSI_OK;
    (void)unlink(name_link(target, link));
    if (parent < 0 || symlink(origin, link) != 0 || fsync(parent) != 0)
        status = csi_call_fail(call, CSI_INTERNAL, "cannot create %s: %s", link, strerror(errno));
    if (parent >= 0)
        close(parent);
    return status;
}

enum csi_status csi_target_remove(struct csi_call *call, const struct csi_target *target)
{
    char link[LINK_SIZE];
    if ((unlink(name_link(target, link)) != 0 && errno != ENOENT) ||
        (rmdir(target->path) != 0 && errno != ENOENT))
        return csi_call_fail(call, CSI_INTERNAL, "cannot remove %s: %s", target->path, strerror(errno));
    return CSI_OK;
}

enum csi_status csi_target_lock(struct csi_call *call, struct csi_target *target, const char *path)
{
    pthread_mutex_lock(&lock); /* The call that has the path may be changing its link. */
    enum csi_status status = csi_target_init(call, target, path);
    REPLICA_LIST_EACH (const struct csi_target, other, &locked, link)
        if (strcmp(other->path, path) == 0)
            status = csi_call_fail(call, CSI_ABORTED,
                                   "an earlier call for this volume of the pod is still in progress");
    if (status == CSI_OK)
        replica_list_append(&locked, &target->link);
    pthread_mutex_unlock(&lock);
    return status;
}

void csi_target_unlock(struct csi_target *target)
{
    pthread_mutex_lock(&lock);
    replica_list_remove(&locked, &target->link);
    pthread_mutex_unlock(&lock);
}

/* The table must be closed only after a success. */
static enum csi_status read_table(struct csi_call *call, struct mount_table *ret_table)
{
    if (mount_table_read(0, ret_table))
        return CSI_OK;

    const int error = errno;
    mount_table_close(ret_table);
    return csi_call_fail(call, CSI_INTERNAL, "cannot read the mount table: %s", strerror(error));
}

enum csi_status csi_target_inspect(struct csi_call *call, const struct csi_target *target,
                                   enum csi_target_state *ret_state)
{
    struct mount_table table;

    *ret_state = CSI_TARGET_UNMOUNTED;
    const enum csi_status status = read_table(call, &table);
    if (status != CSI_OK)
        return status;

    const struct mount_table_entry *mount = mount_table_find_volume(&table, target->path);
    if (mount != NULL) {
        const bool is_read_only =
            mount_table_lists(mount->flags, "ro") || mount_table_lists(mount->options, "ro");
        *ret_state = is_read_only ? CSI_TARGET_READ_ONLY : CSI_TARGET_WRITABLE;
    }

    mount_table_close(&table);
    return CSI_OK;
}

/* The table also has the mounts of sidecars, beside which a pod can create links. Those belong to other users. */
static bool is_other_target(const struct mount_table_entry *mount, const struct csi_target *target)
{
    return mount_table_is_volume_of(mount, geteuid()) &&
           strcmp(basename(mount->path), basename(target->path)) == 0 &&
           strcmp(mount->path, target->path) != 0;
}

enum csi_status csi_target_find_other(struct csi_call *call, const struct csi_target *target,
                                      const char *origin, struct csi_target *ret_other)
{
    struct mount_table table;
    bool is_found = false;

    ret_other->path[0] = '\0';
    const enum csi_status status = read_table(call, &table);
    if (status != CSI_OK)
        return status;

    MOUNT_TABLE_EACH (mount, &table) {
        is_found = is_other_target(mount, target) &&
                   csi_target_init(call, ret_other, mount->path) == CSI_OK &&
                   strcmp(ret_other->origin, origin) == 0;
        if (is_found)
            break;
    }

    mount_table_close(&table);
    if (!is_found)
        ret_other->path[0] = '\0';
    return CSI_OK;
}

/* Returns 0 or an errno. A helper that refuses the user replies without reading the request. */
static int exchange_with_helper(const char *path, struct mountd_message *request,
                                struct mountd_message *ret_reply)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    const int fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0);
    int error = 0;
    if (fd < 0)
        return errno;
    snprintf(address.sun_path, sizeof address.sun_path, "%s", path);
    mountd_message_limit_wait(fd);
    if (connect(fd, (struct sockaddr *)&address, sizeof address) != 0) {
        error = errno;
    } else {
        (void)mountd_message_send(fd, request);
        error = mountd_message_receive(fd, ret_reply) ? 0 : ECONNRESET;
    }
    close(fd);
    return error;
}

/* source: only for a bind. The descriptors of the reply are returned to the caller. */
static enum csi_status ask_about_target(struct csi_call *call, const struct csi_target *target,
                                        const struct csi_target *source, struct mountd_message *request,
                                        struct mountd_message *ret_reply)
{
    const struct csi_target *named[] = {target, source, NULL};
    char *text = request->packet.text;
    int error;
    for (size_t i = 0; named[i] != NULL; i++) {
        text = stpcpy(text, named[i]->path) + 1;
        request->fds[i] = open_parent(named[i]);
        if (request->fds[i] < 0) {
            error = errno;
            mountd_message_close(request);
            return csi_call_fail(call, CSI_FAILED_PRECONDITION, "%s: %s", named[i]->path, strerror(error));
        }
        request->fds_n++;
    }
    error = exchange_with_helper(call->options->mountd, request, ret_reply);
    mountd_message_close(request);
    if (error != 0)
        return csi_call_fail(
            call, CSI_UNAVAILABLE,
            "remora-mountd does not answer at %s (%s); check that its pod runs on %s, with --user=0",
            call->options->mountd, strerror(error), call->options->machine);
    if (ret_reply->packet.value == -EPROTO)
        return csi_call_fail(call, CSI_FAILED_PRECONDITION,
                             "remora-mountd on %s is too old for this driver; delete its pod to upgrade it",
                             call->options->machine);
    if (ret_reply->packet.value < 0)
        return csi_call_fail(call, CSI_FAILED_PRECONDITION,
                             "remora-mountd refuses the driver's request: %.300s", ret_reply->packet.text);
    return CSI_OK;
}

enum csi_status csi_target_mount(struct csi_call *call, const struct csi_target *target, const char *volume,
                                 bool read_only, int *ret_fuse)
{
    struct mountd_message request = {.packet = {.kind = MOUNTD_MOUNT, .value = read_only}},
                          reply = {.fds_n = 0};
    enum csi_status status;
    snprintf(request.packet.volume, sizeof request.packet.volume, "%s", volume);
    status = ask_about_target(call, target, NULL, &request, &reply);
    if (status == CSI_OK && reply.fds_n == 1) {
        *ret_fuse = reply.fds[0];
        return CSI_OK;
    }
    mountd_message_close(&reply);
    return status != CSI_OK
               ? status
               : csi_call_fail(call, CSI_INTERNAL, "remora-mountd has returned no FUSE descriptor");
}

enum csi_status csi_target_bind(struct csi_call *call, const struct csi_target *target,
                                const struct csi_target *source)
{
    struct mountd_message request = {.packet.kind = MOUNTD_BIND}, reply = {.fds_n = 0};
    enum csi_status status = record_origin(call, target, source->origin);
    if (status == CSI_OK)
        status = ask_about_target(call, target, source, &request, &reply);
    mountd_message_close(&reply);
    /* Without a reply, the target may be bound. */
    if (reply.packet.value < 0 && record_origin(call, target, target->origin) != CSI_OK)
        return CSI_INTERNAL;
    return status;
}

static enum csi_status change_target(struct csi_call *call, const struct csi_target *target,
                                     enum mountd_kind kind, int32_t value)
{
    struct mountd_message request = {.packet = {.kind = kind, .value = value}}, reply = {.fds_n = 0};
    const enum csi_status status = ask_about_target(call, target, NULL, &request, &reply);
    mountd_message_close(&reply);
    return status;
}

enum csi_status csi_target_tune(struct csi_call *call, const struct csi_target *target)
{
    return change_target(call, target, MOUNTD_TUNE, 0);
}

enum csi_status csi_target_unmount(struct csi_call *call, const struct csi_target *target)
{
    struct csi_target current, other;
    enum csi_target_state state;
    enum csi_status status = csi_target_inspect(call, target, &state);
    if (status != CSI_OK || state == CSI_TARGET_UNMOUNTED)
        return status;
    (void)csi_target_init(call, &current, target->path); /* This call may have bound it. */
    status = csi_target_find_other(call, target, current.origin, &other);
    return status == CSI_OK ? change_target(call, target, MOUNTD_UNMOUNT, other.path[0] == '\0') : status;
}
