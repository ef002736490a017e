/* wire: the kernel's FUSE protocol, whatever the age of the installed kernel headers. Include this instead of linux/fuse.h.
 *
 * Each kernel release gives names to reserved fields or adds flags, so the messages that have changed since Linux 5.4 are
 * declared here. The flags of INIT tell what the running kernel supports. */
#ifndef NODE_MOUNTD_WIRE_H
#define NODE_MOUNTD_WIRE_H

#include <linux/fuse.h>
#include <stdbool.h>
#include <stdint.h>
#include <sys/ioctl.h>

/* In the flags of INIT */
#define WIRE_HANDLE_KILLPRIV_V2 (1u << 28)
#define WIRE_INIT_EXT           (1u << 30) /* flags2 is valid */
/* In its flags2 */
#define WIRE_HAS_EXPIRE_ONLY      (1u << 3)
#define WIRE_DIRECT_IO_ALLOW_MMAP (1u << 4)
#define WIRE_PASSTHROUGH          (1u << 5)
#define WIRE_HAS_RESEND           (1u << 7)
#define WIRE_ALLOW_IDMAP          (1u << 8)

/* With WIRE_ALLOW_IDMAP, this is the caller's uid and gid in each request that creates no inode. */
#define WIRE_UNKNOWN_ID UINT32_MAX

#define WIRE_WRITE_KILL_SUIDGID   (1u << 2)
#define WIRE_SETATTR_KILL_SUIDGID (1u << 11)
#define WIRE_OPEN_NOFLUSH         (1u << 5)
#define WIRE_OPEN_PASSTHROUGH     (1u << 7)
#define WIRE_NOTIFY_RESEND        7
#define WIRE_SETXATTR_SIZE        8 /* before the name; no mount asks for FUSE_SETXATTR_EXT */

/* A mount's journal stores this request, so its size must not depend on the build. */
struct wire_init_request {
    uint32_t major, minor, max_readahead, flags, flags2, unused[11];
};
_Static_assert(sizeof(struct wire_init_request) == 64, "fuse_init_in of protocol 7.36");

struct wire_init_reply {
    uint32_t major, minor, max_readahead, flags;
    uint16_t max_background, congestion_threshold;
    uint32_t max_write, time_gran;
    uint16_t max_pages, map_alignment;
    uint32_t flags2, max_stack_depth, unused[6];
};
_Static_assert(sizeof(struct wire_init_reply) == sizeof(struct fuse_init_out), "protocol 7.40");

struct wire_open_reply {
    uint64_t fh;
    uint32_t open_flags;
    int32_t backing_id;
};
_Static_assert(sizeof(struct wire_open_reply) == sizeof(struct fuse_open_out), "protocol 7.40");

struct wire_backing_map {
    int32_t fd;
    uint32_t flags;
    uint64_t padding;
};
#define WIRE_IOCTL_MAGIC   229
#define WIRE_BACKING_OPEN  _IOW(WIRE_IOCTL_MAGIC, 1, struct wire_backing_map)
#define WIRE_BACKING_CLOSE _IOW(WIRE_IOCTL_MAGIC, 2, uint32_t)

static inline bool wire_offers(const struct wire_init_request *request, uint32_t flag2)
{
    return (request->flags & WIRE_INIT_EXT) != 0 && (request->flags2 & flag2) != 0;
}

#endif
