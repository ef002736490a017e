/* Debian 12 has neither libfuse's functions for this nor the kernel's declarations: the few that are needed are here. */
#include "fs/mount/passthrough.h"

#include "fs/mountd/client.h"
#include "fs/mountd/kernel.h"
#include "replica/error.h"

#include <string.h>
#include <unistd.h>

#define PASSTHROUGH      (1u << 5) /* FUSE_PASSTHROUGH, in flags2 */
#define OPEN_PASSTHROUGH (1u << 7) /* FOPEN_PASSTHROUGH */
#define MINOR            40        /* of the protocol that has it */
#define STACK_DEPTH      1         /* the copies lie on a plain file system, not on overlayfs */

/* max_stack_depth follows flags2 */
_Static_assert(sizeof(struct fuse_init_out) == 64 && sizeof(((struct fuse_init_out *)0)->unused) == 28,
               "the answer to INIT has room for it");
_Static_assert(sizeof(struct fuse_open_out) == 16, "… and that to OPEN for the copy");

/* The kernel cannot exchange the backing file of an open inode, so such a file could never grow (grow.h). */
void passthrough_offered(struct node_mount *mount, const struct fuse_init_in *request)
{
    const bool offered = request->flags & FUSE_INIT_EXT && request->flags2 & PASSTHROUGH;
    atomic_store(&mount->passes, offered && mount->options.read_only && !mount->options.verifies &&
                                     !mount->options.shared &&
                                     mount->options.follow == NODE_MOUNT_FOLLOW_OFF);
}

void passthrough_accept(struct node_mount *mount, struct fuse_init_out *answer)
{
    if (!atomic_load(&mount->passes))
        return;
    answer->minor = MINOR;
    answer->flags |= FUSE_INIT_EXT;
    answer->flags2 |= PASSTHROUGH;
    answer->unused[0] = STACK_DEPTH;
}

/* Errors: those of mountd_client_register. What the kernel refuses once, because the node is not root or its data is on
 * overlayfs, it always will. */
static int32_t register_copy(int fuse, int fd)
{
    int32_t copy;
    if (mountd_client_has_helper())
        return mountd_client_register(fuse, fd);
    copy = mountd_kernel_register(fuse, fd);
    return copy > 0 ? copy : REPLICA_E_REFUSED;
}

int32_t passthrough_open(struct node_mount *mount, struct node_file *file)
{
    int32_t copy;
    int fd;
    if (!atomic_load(&mount->passes) || node_file_read_fd(file, &fd) != 0)
        return 0;
    copy = register_copy(fuse_session_fd(mount->session), fd);
    close(fd);
    if (copy == REPLICA_E_REFUSED)
        atomic_store(&mount->passes, false);
    return copy > 0 ? copy : 0;
}

/* 0: there is none. */
static int32_t take_unclosed(struct node_mount *mount)
{
    int32_t copy = 0;
    pthread_mutex_lock(&mount->lock);
    if (mount->unclosed.size > 0) {
        mount->unclosed.size -= sizeof copy;
        memcpy(&copy, mount->unclosed.data + mount->unclosed.size, sizeof copy);
    }
    pthread_mutex_unlock(&mount->lock);
    return copy;
}

/* A registered file keeps its disk space, so an id that cannot be closed while the helper restarts is closed with the next one.
 * Their number is bounded by the files that were open, because nothing is registered meanwhile. */
void passthrough_close(struct node_mount *mount, int32_t copy)
{
    if (copy > 0 && !mountd_client_has_helper()) {
        (void)mountd_kernel_unregister(fuse_session_fd(mount->session), copy);
        return;
    }
    while (copy > 0 &&
           mountd_client_unregister(fuse_session_fd(mount->session), copy) != REPLICA_E_UNAVAILABLE)
        copy = take_unclosed(mount);
    if (copy > 0) {
        pthread_mutex_lock(&mount->lock);
        (void)replica_buffer_append(&mount->unclosed, &copy, sizeof copy);
        pthread_mutex_unlock(&mount->lock);
    }
}

int passthrough_reply(fuse_req_t req, const struct fuse_file_info *info, int32_t copy)
{
    const struct fuse_open_out answer = {
        .fh = info->fh, .open_flags = OPEN_PASSTHROUGH | FOPEN_NOFLUSH, .padding = (uint32_t)copy};
    return copy == 0 ? fuse_reply_open(req, info) : fuse_reply_buf(req, (const char *)&answer, sizeof answer);
}
