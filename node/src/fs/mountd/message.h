/* message: the protocol between a node and the process that holds its mounts (docs/reference/mountd.md).
 *
 * The node sends a request on a SOCK_SEQPACKET unix socket and waits for the reply. Both are one mountd_packet in the host's
 * byte order, with descriptors attached. A holder outlives upgrades of the node, so a request never changes its meaning.
 * Any thread. */
#ifndef NODE_MOUNTD_MESSAGE_H
#define NODE_MOUNTD_MESSAGE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <sys/un.h>

#define MOUNTD_MAGIC         0x31444d52u /* "RMD1" */
#define MOUNTD_NOTIFIER_NAME "remora-notifier"
#define MOUNTD_ID_SIZE       16
#define MOUNTD_STATE_MAX     4 /* state descriptors of one mount */
#define MOUNTD_FDS_MAX       (1 + MOUNTD_STATE_MAX)
#define MOUNTD_HELD_MAX      1024 /* mounts of one node; a further HOLD is refused */

/* Each comment lists the fields that are used, and the descriptors in brackets. */
enum mountd_kind {
    MOUNTD_REPLY = 1, /* value: the result, or a negative errno with the reason in text */

    /* The first request of a connection. Only HELLO is followed by others. Its lifeline is a pipe, whose other end is
     * closed only when the node's process is ending. */
    MOUNTD_HELLO,   /* value: seconds to wait for the next node [data directory, mount namespace, lifeline] */
    MOUNTD_MOUNT,   /* text: path; volume; value: 1 if read-only [parent directory]. Returns [FUSE]. */
    MOUNTD_UNMOUNT, /* text: path; value: 1 also aborts the FUSE connection [parent directory] */
    MOUNTD_TUNE,    /* text: path [parent directory]. Raises the mount's read-ahead. */
    MOUNTD_NOTIFIER, /* A notifier takes over the connection, and returns the version of its protocol. */

    /* After HELLO */
    MOUNTD_HOLD,       /* id [FUSE, state...]. It also says that the node serves its mounts. */
    MOUNTD_GET,        /* value: an index. Returns id [FUSE, state...], or ENOENT after the last mount. */
    MOUNTD_DROP,       /* id */
    MOUNTD_CLEAR,      /* Drops all mounts. */
    MOUNTD_REGISTER,   /* text: path within the data directory [FUSE, file]. Returns a backing id. */
    MOUNTD_UNREGISTER, /* value: a backing id [FUSE] */

    /* Another first request */
    MOUNTD_BIND, /* text: path, a zero byte, the path of a mount [the parent directory of each] */

    /* Another first request */
    MOUNTD_LOOKUP, /* text: a path within the mount [FUSE]. The reply follows the kernel's lookup of it. */

    /* Another first request */
    MOUNTD_CLOSER, /* value: a thread that is closing a file; id: the one that has opened it (closer.h) */

    /* Another first request */
    MOUNTD_SIGNALS, /* value: a thread whose request was interrupted. Returns an enum mountd_signals. */
    MOUNTD_KINDS,
};

struct mountd_packet {
    uint32_t magic, kind;
    int32_t value;
    uint8_t id[MOUNTD_ID_SIZE];
    char volume[100], text[4096]; /* Both end with a zero byte. */
};
_Static_assert(sizeof(struct mountd_packet) == 4224, "the wire format");

struct mountd_message {
    struct mountd_packet packet;
    int fds[MOUNTD_FDS_MAX];
    size_t fds_n;
};

/* The descriptors are borrowed. Returns false if the peer has gone or does not read its messages. */
bool mountd_message_send(int socket, struct mountd_message *message);
/* Waits for a message, whose descriptors are returned to the caller. Returns false at the end of the connection, and for
 * a malformed message: wrong size, magic, kind or number of descriptors, unterminated text, or a negative argument. */
bool mountd_message_receive(int socket, struct mountd_message *ret_message);
void mountd_message_close(struct mountd_message *message);

/* Replies with a result. */
void mountd_message_reply(int socket, int32_t value);
/* Replies with a positive errno and a reason for people, and logs the reason on standard error. */
void mountd_message_refuse(int socket, int error, const char *reason);

/* Returns the user at the other end of a connection, or (uid_t)-1. */
uid_t mountd_message_peer(int socket);
/* Limits how long connecting and receiving wait. */
void mountd_message_limit_wait(int socket);

#endif
