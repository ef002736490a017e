#include "tools/csi/target.h"

#include "fs/mountd/kernel.h"
#include "fs/mountd/message.h"
#include "replica/path.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <mntent.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#define TABLE_LINE_MAX (3 * PATH_MAX) /* getmntent_r cuts a longer line, which is not that of a target */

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

enum csi_status csi_target_lock(struct csi_call *call, struct csi_target *target, const char *path)
{
    bool is_taken = false;
    if (!is_canonical(path))
        return csi_call_fail(call, CSI_INVALID_ARGUMENT,
                             "the target path must be absolute and canonical, not \"%.300s\"", path);
    *target = (struct csi_target){.path = path};
    pthread_mutex_lock(&lock);
    REPLICA_LIST_EACH (const struct csi_target, other, &locked, link)
        is_taken |= strcmp(other->path, path) == 0;
    if (!is_taken)
        replica_list_append(&locked, &target->link);
    pthread_mutex_unlock(&lock);
    return is_taken ? csi_call_fail(call, CSI_ABORTED,
                                    "an earlier call for this volume of the pod is still in progress")
                    : CSI_OK;
}

void csi_target_unlock(struct csi_target *target)
{
    pthread_mutex_lock(&lock);
    replica_list_remove(&locked, &target->link);
    pthread_mutex_unlock(&lock);
}

enum csi_status csi_target_inspect(struct csi_call *call, const struct csi_target *target,
                                   enum csi_target_state *ret_state)
{
    FILE *table = setmntent("/proc/self/mounts", "re");
    char line[TABLE_LINE_MAX];
    struct mntent entry;
    *ret_state = CSI_TARGET_UNMOUNTED;
    if (table == NULL)
        return csi_call_fail(call, CSI_INTERNAL, "cannot read the mount table: %s", strerror(errno));
    while (getmntent_r(table, &entry, line, sizeof line) != NULL)
        if (strcmp(entry.mnt_dir, target->path) == 0 && strcmp(entry.mnt_type, MOUNTD_KERNEL_TYPE) == 0)
            *ret_state = hasmntopt(&entry, "ro") != NULL ? CSI_TARGET_READ_ONLY : CSI_TARGET_WRITABLE;
    endmntent(table);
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

/* The descriptors of the reply are returned to the caller. */
static enum csi_status ask_about_target(struct csi_call *call, const struct csi_target *target,
                                        struct mountd_message *request, struct mountd_message *ret_reply)
{
    char parent[PATH_MAX];
    int error;
    snprintf(parent, sizeof parent, "%.*s", (int)(strrchr(target->path, '/') + 1 - target->path),
             target->path);
    snprintf(request->packet.text, sizeof request->packet.text, "%s", target->path);
    request->fds[0] = open(parent, O_PATH | O_DIRECTORY | O_CLOEXEC);
    if (request->fds[0] < 0)
        return csi_call_fail(call, CSI_FAILED_PRECONDITION, "%s: %s", parent, strerror(errno));
    request->fds_n = 1;
    error = exchange_with_helper(call->options->mountd, request, ret_reply);
    mountd_message_close(request);
    if (error != 0)
        return csi_call_fail(
            call, CSI_UNAVAILABLE,
            "remora-mountd does not answer at %s (%s); check that its pod runs on %s, with --user=0",
            call->options->mountd, strerror(error), call->options->machine);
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
    status = ask_about_target(call, target, &request, &reply);
    if (status == CSI_OK && reply.fds_n == 1) {
        *ret_fuse = reply.fds[0];
        return CSI_OK;
    }
    mountd_message_close(&reply);
    return status != CSI_OK
               ? status
               : csi_call_fail(call, CSI_INTERNAL, "remora-mountd has returned no FUSE descriptor");
}

static enum csi_status change_target(struct csi_call *call, const struct csi_target *target,
                                     enum mountd_kind kind, int32_t value)
{
    struct mountd_message request = {.packet = {.kind = kind, .value = value}}, reply = {.fds_n = 0};
    const enum csi_status status = ask_about_target(call, target, &request, &reply);
    mountd_message_close(&reply);
    return status;
}

enum csi_status csi_target_tune(struct csi_call *call, const struct csi_target *target)
{
    return change_target(call, target, MOUNTD_TUNE, 0);
}

enum csi_status csi_target_unmount(struct csi_call *call, const struct csi_target *target)
{
    enum csi_target_state state;
    const enum csi_status status = csi_target_inspect(call, target, &state);
    return status != CSI_OK || state == CSI_TARGET_UNMOUNTED ? status
                                                             : change_target(call, target, MOUNTD_UNMOUNT, 1);
}
