/* notifier: sends the kernel those FUSE notifications that wait for a lock.
 *
 * To invalidate a name, the kernel locks its directory, and the lock's holder may be waiting for a reply from the node. A
 * thread in that write(2) cannot be killed, and it keeps the connection open. If the node crashed or was killed at that
 * moment, nobody would ever reply: the node could not exit, its store would stay locked, and the program would hang.
 *
 * A small child process therefore makes these writes. It holds a mount's descriptor only while it sends a batch. If the
 * node goes away meanwhile, the next node or the mount's holder replies. If neither does, or the session has ended, the
 * child fails the kernel's requests until its write returns. If there is a mount helper, it runs that process
 * (mountd/spawn.c), and the notices then come from another user.
 *
 * Any thread. */
#ifndef NODE_MOUNT_NOTIFIER_H
#define NODE_MOUNT_NOTIFIER_H

#include "replica/buffer.h"

#include <stdbool.h>
#include <stdint.h>

/* A caller sends its notices once they have this size. A batch may have twice as many bytes, which fit into one message
 * on a unix socket. */
#define MOUNT_NOTIFIER_BATCH (32u << 10)

/* The kernel drops a name, and detaches what is mounted there. */
void mount_notifier_add_name(struct replica_buffer *notices, uint64_t parent, const char *name);
/* The kernel keeps a name, but looks it up before the next use. Only if mount_session_can_expire_names. */
void mount_notifier_add_expiry(struct replica_buffer *notices, uint64_t parent, const char *name);
/* The kernel drops the attributes of an inode; with_pages: it also writes back and drops its pages. */
void mount_notifier_add_inode(struct replica_buffer *notices, uint64_t number, bool with_pages);
/* The kernel drops the attributes of an inode, and the pages with these bytes. n = 0: up to the end. */
void mount_notifier_add_range(struct replica_buffer *notices, uint64_t number, uint64_t offset, uint64_t n);
/* The kernel raises the size of a file, unless that is larger already. It changes no page. */
void mount_notifier_add_extension(struct replica_buffer *notices, uint64_t number, uint64_t size);
/* The kernel waits for the lookups that are under way in a directory. */
void mount_notifier_add_barrier(struct replica_buffer *notices, uint64_t directory);
/* The kernel writes back the dirty pages of at most MOUNT_NOTIFIER_SYNC_MAX inodes. path: of the mount, or "" if this
 * process does not see it. */
#define MOUNT_NOTIFIER_SYNC_MAX 256
void mount_notifier_add_sync(struct replica_buffer *notices, const char *path, const uint64_t *numbers,
                             size_t n);

/* The kernel looks up a path in the mount. A notifier without privileges needs `top`, the mount's own path. */
void mount_notifier_add_lookup(struct replica_buffer *notices, const char *top, const char *path);

struct mount_notifier_header {
    uint64_t last_request; /* the id of a recent request */
    uint64_t grace_s;      /* how long the child waits for others to reply, once the node has gone */
};

enum mount_notifier_session {
    MOUNT_NOTIFIER_SERVED,
    MOUNT_NOTIFIER_PAUSED, /* Other threads will serve the connection later. */
    MOUNT_NOTIFIER_ENDED,
};

/* Returns when the kernel has processed the notices, or when `state`, which is polled, says that the connection is not
 * served any more. fd: of /dev/fuse, borrowed. If there is no child
 * process, the calling thread makes the writes. */
void mount_notifier_send(int fd, struct mount_notifier_header header, const struct replica_buffer *notices,
                         enum mount_notifier_session (*state)(void *context), void *context);

/* To be called first by a main function; only then does this program start itself as the child. In the child it does
 * not return. */
void mount_notifier_enter(int argc, char **argv);

/* Between notifier.c and notifier_child.c: a message on the child's standard input is a header and the notices,
 * with two descriptors: the mount's, and a socket on which the child writes one byte when it is done. The child refuses the
 * kernel's requests if the node writes a byte to that socket, or grace_s after the node has closed it. */
#define NOTIFIER_VERSION     1 /* of this protocol: the helper's notifier may be of another release */
#define NOTIFIER_MESSAGE_MAX (sizeof(struct mount_notifier_header) + 2 * (size_t)MOUNT_NOTIFIER_BATCH)
#define NOTIFIER_SYNC        (-1) /* the code of a notice that is not the kernel's: a notifier_sync, and the path */
#define NOTIFIER_EXTEND      (-2) /* another one: a fuse_notify_store_out without its data. */
/* With n = 0 it is a lookup, and numbers[0] says where the part of the path within the mount begins. */
struct notifier_sync {
    uint64_t n, numbers[MOUNT_NOTIFIER_SYNC_MAX];
};
void notifier_sync_files(int fd, const uint8_t *body, size_t size);
void notifier_write_all(int fd, const uint8_t *notices, size_t n);
int notifier_child_main(void);

#endif
