/* The kernel reopens a registered file with the flags of each program that opens it in the mount, and checks no permissions.
 * A read-only descriptor therefore does not prevent writes. A read-only bind mount does, so files are opened through one. */
#include "fs/mountd/kernel.h"
#include "fs/mountd/server.h"
#include "platform/process/syscalls.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

struct cloning {
    int store, namespace, tree;
};

/* A mount can only be cloned within its namespace. This thread enters it, resolves no path there, and ends. */
static void *clone_tree(void *context)
{
    struct cloning *cloning = context;
    if (unshare(CLONE_FS) == 0 && setns(cloning->namespace, CLONE_NEWNS) == 0)
        cloning->tree = syscalls_clone_tree(cloning->store, "", AT_EMPTY_PATH);
    return NULL;
}

int mountd_backing_open_tree(int store, int namespace)
{
    const uint64_t attributes =
        SYSCALLS_MOUNT_ATTR_RDONLY | SYSCALLS_MOUNT_ATTR_NODEV | SYSCALLS_MOUNT_ATTR_NOSUID;
    struct cloning cloning = {.store = store, .namespace = namespace, .tree = -1};
    pthread_t thread;
    if (pthread_create(&thread, NULL, clone_tree, &cloning) == 0)
        pthread_join(thread, NULL);
    if (cloning.tree < 0 || syscalls_restrict_tree(cloning.tree, attributes, MS_PRIVATE) == 0)
        return cloning.tree;
    close(cloning.tree);
    return -1;
}

/* The node's own descriptor proves that its user may read the file. */
static bool is_own_readable_file(int file, uid_t user)
{
    struct stat status;
    return (fcntl(file, F_GETFL) & (O_ACCMODE | O_PATH)) == O_RDONLY && fstat(file, &status) == 0 &&
           S_ISREG(status.st_mode) && status.st_uid == user;
}

static void reply_with_result(int socket, int32_t result)
{
    if (result < 0)
        mountd_message_refuse(socket, errno, strerror(errno));
    else
        mountd_message_reply(socket, result);
}

/* Opening has side effects on FIFOs and leases, so the file is compared with the node's first. Returns -1 if they differ. */
static int open_in_tree(int tree, const char *path, int expected)
{
    const int found =
        mountd_kernel_open(tree, path, O_PATH, SYSCALLS_RESOLVE_BENEATH | SYSCALLS_RESOLVE_NO_XDEV);
    char link[32];
    int file;
    if (found < 0)
        return -1;
    snprintf(link, sizeof link, "/proc/self/fd/%d", found);
    file = mountd_kernel_is_same_file(found, expected) ? open(link, O_RDONLY | O_CLOEXEC) : -1;
    close(found);
    return file;
}

static void register_file(int tree, int socket, const struct mountd_message *request)
{
    const int file = open_in_tree(tree, request->packet.text, request->fds[1]);
    if (file >= 0)
        reply_with_result(socket, mountd_kernel_register(request->fds[0], file));
    else
        mountd_message_refuse(socket, EACCES, "the file is not in the node's data directory");
    if (file >= 0)
        close(file);
}

void mountd_backing_serve(int tree, int socket, const struct mountd_message *request)
{
    if (tree < 0)
        mountd_message_refuse(socket, EOPNOTSUPP,
                              "it cannot make a read-only bind mount of the data directory");
    else if (!mountd_kernel_is_fuse(request->fds[0]))
        mountd_message_refuse(socket, EBADF, "the descriptor does not refer to /dev/fuse");
    else if (request->packet.kind == MOUNTD_UNREGISTER)
        reply_with_result(socket, mountd_kernel_unregister(request->fds[0], request->packet.value));
    else if (!is_own_readable_file(request->fds[1], mountd_message_peer(socket)))
        mountd_message_refuse(socket, EACCES,
                              "the file must belong to the node's user and be open for reading only");
    else
        register_file(tree, socket, request);
}
