/* Debian 12 has neither libfuse's functions for this nor the kernel's declarations: the few that are needed are here. */
#include "mount/passthrough.h"

#include <sys/ioctl.h>
#include <unistd.h>

#define PASSTHROUGH      (1u << 5) /* FUSE_PASSTHROUGH, in flags2 */
#define OPEN_PASSTHROUGH (1u << 7) /* FOPEN_PASSTHROUGH */
#define MINOR            40        /* of the protocol that has it */
#define STACK_DEPTH      1         /* the copies lie on a plain file system, not on overlayfs */

struct backing_map {
    int32_t fd;
    uint32_t flags;
    uint64_t padding;
};
#define BACKING_OPEN  _IOW(FUSE_DEV_IOC_MAGIC, 1, struct backing_map)
#define BACKING_CLOSE _IOW(FUSE_DEV_IOC_MAGIC, 2, uint32_t)

/* max_stack_depth follows flags2 */
_Static_assert(sizeof(struct fuse_init_out) == 64 && sizeof(((struct fuse_init_out *)0)->unused) == 28,
               "the answer to INIT has room for it");
_Static_assert(sizeof(struct fuse_open_out) == 16, "… and that to OPEN for the copy");

/* The kernel cannot exchange the backing file of an open inode, so such a file could never grow (grow.h). */
void passthrough_offered(struct node_mount *mount, const struct fuse_init_in *request)
{
    const bool offered = request->flags & FUSE_INIT_EXT && request->flags2 & PASSTHROUGH;
    atomic_store(&mount->passes,
                 offered && mount->options.read_only && mount->options.follow == NODE_MOUNT_FOLLOW_OFF);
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

/* What it refuses once, because the node is not root or its data lies on overlayfs, it always will. */
int32_t passthrough_open(struct node_mount *mount, struct node_file *file)
{
    struct backing_map map = {.fd = -1};
    int copy;
    if (!atomic_load(&mount->passes) || node_file_read_fd(file, &map.fd) != 0)
        return 0;
    copy = ioctl(fuse_session_fd(mount->session), BACKING_OPEN, &map);
    close(map.fd);
    if (copy <= 0)
        atomic_store(&mount->passes, false);
    return copy > 0 ? copy : 0;
}

void passthrough_close(const struct node_mount *mount, int32_t copy)
{
    const uint32_t number = (uint32_t)copy;
    if (copy > 0)
        (void)ioctl(fuse_session_fd(mount->session), BACKING_CLOSE, &number);
}

int passthrough_reply(fuse_req_t req, const struct fuse_file_info *info, int32_t copy)
{
    const struct fuse_open_out answer = {
        .fh = info->fh, .open_flags = OPEN_PASSTHROUGH | FOPEN_NOFLUSH, .padding = (uint32_t)copy};
    return copy == 0 ? fuse_reply_open(req, info) : fuse_reply_buf(req, (const char *)&answer, sizeof answer);
}
