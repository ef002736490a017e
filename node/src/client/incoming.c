#include "client/incoming.h"

#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

/* A buffer that grew beyond it for a large message is not kept for the next. */
#define KEPT_CAPACITY (128u << 10)

void incoming_init(struct incoming *incoming)
{
    replica_buffer_init(&incoming->bytes);
    frame_init(&incoming->frame);
    incoming->whole = incoming->lost_fds = false;
    incoming->fds_n = incoming->latest_n = incoming->latest_end = 0;
}

size_t incoming_take_fds(struct incoming *incoming, size_t n, int *ret_fds)
{
    if (n > incoming->fds_n)
        n = incoming->fds_n;
    memcpy(ret_fds, incoming->fds, n * sizeof ret_fds[0]);
    incoming->fds_n -= n;
    memmove(incoming->fds, incoming->fds + n, incoming->fds_n * sizeof incoming->fds[0]);
    if (incoming->latest_n > incoming->fds_n)
        incoming->latest_n = incoming->fds_n;
    return n;
}

size_t incoming_unshared_fds(const struct incoming *incoming)
{
    assert(incoming->whole);
    return incoming->fds_n - (incoming->latest_end > incoming->bytes.size ? incoming->latest_n : 0);
}

void incoming_next(struct incoming *incoming)
{
    assert(incoming_unshared_fds(incoming) == 0);
    incoming->latest_end -= incoming->fds_n > 0 ? incoming->bytes.size : incoming->latest_end;
    if (incoming->bytes.capacity > KEPT_CAPACITY)
        replica_buffer_close(&incoming->bytes);
    else
        replica_buffer_clear(&incoming->bytes);
    frame_init(&incoming->frame);
    incoming->whole = incoming->lost_fds = false;
}

void incoming_drop_fds(struct incoming *incoming)
{
    for (size_t i = 0; i < incoming->fds_n; i++)
        close(incoming->fds[i]);
    incoming->fds_n = incoming->latest_n = 0;
}

void incoming_close(struct incoming *incoming)
{
    incoming_drop_fds(incoming);
    replica_buffer_close(&incoming->bytes);
    incoming_init(incoming);
}

static int code_of(ssize_t n)
{
    if (n == 0)
        return REPLICA_E_ABSENT;
    return errno == EAGAIN || errno == EWOULDBLOCK || errno == EINTR ? REPLICA_E_AGAIN : REPLICA_E_IO;
}

/* What is in the socket, as far as one look (MSG_PEEK) shows it: the kernel never shows more than the first
 * write that carries descriptors. */
struct outlook {
    size_t end;  /* of the bytes that were seen, counted from the beginning of the message */
    size_t take; /* how many of them to take: none from behind the message */
};

/* room: for INCOMING_READ_SIZE bytes behind those that are here. */
static int look_ahead(struct incoming *incoming, int socket, uint8_t *room, struct outlook *ret_outlook)
{
    const size_t here = incoming->bytes.size;

    /* Deep inside a long value, such as a file's data, no write can reach the next message. A look would only copy the
     * bytes twice. */
    if (incoming->frame.at >= here + 2 * INCOMING_READ_SIZE) {
        *ret_outlook = (struct outlook){.end = here + INCOMING_READ_SIZE, .take = INCOMING_READ_SIZE};
        return 0;
    }

    struct iovec piece = {room, INCOMING_READ_SIZE};
    /* Without a buffer for descriptors: MSG_CTRUNC in the flags tells that there are some. */
    struct msghdr message = {.msg_iov = &piece, .msg_iovlen = 1};
    ssize_t seen = recvmsg(socket, &message, MSG_PEEK | MSG_DONTWAIT);
    size_t end, take;
    int code;
    if (seen <= 0)
        return code_of(seen);
    code = frame_scan(&incoming->frame, incoming->bytes.data, here + (size_t)seen, &end);
    if (code != 0 && code != REPLICA_E_AGAIN)
        return code;
    take = code == 0 ? end - here : (size_t)seen;
    /* A write that carries descriptors was seen only in part. Some of the bytes before it are taken, so that
     * the next look sees it whole: the kernel keeps a write in pieces of at most 36 KiB, so it begins behind
     * the first quarter. */
    if (message.msg_flags & MSG_CTRUNC && seen == INCOMING_READ_SIZE && take > INCOMING_READ_SIZE / 4)
        take = INCOMING_READ_SIZE / 4;
    *ret_outlook = (struct outlook){.end = here + (size_t)seen, .take = take};
    return 0;
}

/* Returns how many came. */
static size_t keep_fds(struct incoming *incoming, struct msghdr *message)
{
    const size_t before = incoming->fds_n;
    if (message->msg_flags & MSG_CTRUNC)
        incoming->lost_fds = true;
    for (struct cmsghdr *header = CMSG_FIRSTHDR(message); header != NULL;
         header = CMSG_NXTHDR(message, header)) {
        size_t size = header->cmsg_len - CMSG_LEN(0);
        if (header->cmsg_level != SOL_SOCKET || header->cmsg_type != SCM_RIGHTS)
            continue;
        memcpy(incoming->fds + incoming->fds_n, CMSG_DATA(header), size);
        incoming->fds_n += size / sizeof(int);
    }
    return incoming->fds_n - before;
}

/* The bytes of the outlook, and the descriptors that come with them. */
static ssize_t take(struct incoming *incoming, int socket, uint8_t *room, const struct outlook *outlook)
{
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(sizeof(int) * INCOMING_FDS_WAITING)];
    } control;
    struct iovec piece = {room, outlook->take};
    struct msghdr message = {
        .msg_iov = &piece, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = sizeof control};
    ssize_t got = recvmsg(socket, &message, MSG_CMSG_CLOEXEC | MSG_DONTWAIT);
    size_t fds_n = got > 0 ? keep_fds(incoming, &message) : 0;
    if (fds_n > 0) {
        incoming->latest_n = fds_n;
        incoming->latest_end = outlook->end;
    }
    return got;
}

int incoming_receive(struct incoming *incoming, int socket)
{
    uint8_t *room = replica_buffer_reserve(&incoming->bytes, INCOMING_READ_SIZE);
    struct outlook outlook;
    ssize_t got;
    int code;
    assert(!incoming->whole);
    assert(incoming->fds_n <= INCOMING_FDS_WAITING);
    if (room == NULL)
        return REPLICA_E_NOMEM;
    code = look_ahead(incoming, socket, room, &outlook);
    if (code != 0)
        return code;
    got = take(incoming, socket, room, &outlook);
    if (got <= 0)
        return code_of(got);
    incoming->bytes.size += (size_t)got;
    incoming->whole = incoming->frame.depth == 0 && incoming->frame.at == incoming->bytes.size;
    return incoming->fds_n > INCOMING_FDS_WAITING ? REPLICA_E_INVALID : 0;
}
