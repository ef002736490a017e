/* Bytes in and out of one client's socket.
 *
 * In: bytes become messages, one at a time, and each is handed to on_message. Reading pauses while the client
 * has too much under way, does not read its answers, or would send a large message for which there is no
 * memory now (memory.h): then what it sends waits in its socket. Out: answers wait in a queue until the
 * socket takes them.
 *
 * A connection ends in its own turn only (on_ready), never from within whatever answers: `gone` and `refused`
 * say that it is about to. */
#include "services/api/connection.h"

#include "platform/process/descriptors.h"
#include "replica/error.h"
#include "replica/list.h"
#include "replica/pack.h"

#include <assert.h>
#include <errno.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#define READS_PER_TURN 16   /* at most 1 MiB, then other connections have their turn */
#define STALLED_MS     3000 /* a program on the same machine has the rest of its message at hand */

struct outgoing {
    struct replica_link link;
    struct replica_buffer bytes;
    size_t sent;
    size_t fds_n;
    int fds[];
};

struct api_connection {
    struct node_loop *loop;
    struct node_watch *watch;
    int fd;
    const struct api_connection_handler *handler;
    void *context;
    void *user;
    struct incoming input;
    struct replica_list queue;
    size_t queued; /* bytes */
    size_t queued_fds;
    struct api_memory *memory;
    struct api_booking booking; /* for the message that is on its way in */
    uint64_t received_ms;       /* when something came last */
    size_t busy, busy_bytes;
    uint32_t events;
    bool eof;      /* the client sends no more */
    bool refused;  /* close once the queue is out */
    bool gone;     /* nothing can be sent any more */
    bool turn;     /* inside its own callback: it ends by looking at what changed */
    bool resuming; /* a post is under way that will look at the input again */
    struct node_post resume;
};

static void on_ready(void *context, uint32_t events);
static void on_booked(struct api_booking *booking);

int api_connection_new(struct node_loop *loop, int fd, const struct api_connection_handler *handler,
                       void *context, struct api_memory *memory, struct api_connection **ret_connection)
{
    struct api_connection *connection = calloc(1, sizeof *connection);
    int code;
    if (connection == NULL)
        return REPLICA_E_NOMEM;
    connection->loop = loop;
    connection->fd = fd;
    connection->handler = handler;
    connection->context = context;
    connection->memory = memory;
    connection->booking.on_made = on_booked;
    connection->events = EPOLLIN;
    incoming_init(&connection->input);
    code = node_loop_watch(loop, fd, connection->events, on_ready, connection, &connection->watch);
    if (code != 0) {
        free(connection);
        return code;
    }
    *ret_connection = connection;
    return 0;
}

static void close_all(const int *fds, size_t n)
{
    for (size_t i = 0; i < n; i++)
        close(fds[i]);
}

static void count_queued(struct api_connection *connection, size_t more, size_t less)
{
    assert(connection->queued + more >= less);
    assert(connection->memory->queued + more >= less);
    connection->queued += more - less;
    connection->memory->queued += more - less;
}

static void drop_first(struct api_connection *connection)
{
    struct outgoing *first = REPLICA_ITEM(replica_list_pop(&connection->queue), struct outgoing, link);
    count_queued(connection, 0, first->bytes.size - first->sent);
    close_all(first->fds, first->fds_n);
    connection->queued_fds -= first->fds_n;
    replica_buffer_close(&first->bytes);
    free(first);
}

static void drop_queue(struct api_connection *connection)
{
    while (connection->queue.n > 0)
        drop_first(connection);
}

/* The first n of those that nobody claimed. */
static void drop_descriptors(struct api_connection *connection, size_t n)
{
    int fds[2 * INCOMING_FDS_WAITING];
    n = incoming_take_fds(&connection->input, n, fds);
    connection->handler->close_fds(connection->context, fds, n);
}

static void free_connection(struct api_connection *connection)
{
    assert(connection->fd < 0 && !connection->resuming);
    drop_queue(connection);
    incoming_close(&connection->input);
    free(connection);
}

static void run_resume(void *context);

void api_connection_destroy(struct api_connection **connection)
{
    struct api_connection *gone = *connection;
    if (gone == NULL)
        return;
    assert(!gone->turn); /* its callback still needs it */
    *connection = NULL;
    node_loop_watch_destroy(&gone->watch);
    api_memory_end_booking(gone->memory, &gone->booking);
    drop_descriptors(gone, gone->input.fds_n);
    close(gone->fd);
    gone->fd = -1;
    gone->handler = NULL;
    if (!gone->resuming) /* else the post frees it */
        free_connection(gone);
}

void api_connection_set_user(struct api_connection *connection, void *user)
{
    connection->user = user;
}

void *api_connection_user(const struct api_connection *connection)
{
    return connection->user;
}

static bool is_paused(const struct api_connection *connection)
{
    return connection->queued >= API_QUEUE_MAX || connection->busy >= API_BUSY_MAX ||
           connection->busy_bytes >= API_BUSY_BYTES_MAX || connection->booking.state == API_BOOKING_AWAITED;
}

static void update_events(struct api_connection *connection)
{
    uint32_t events = 0;
    assert(!connection->turn); /* whose end does this once, for all that happened in it */
    if (!connection->eof && !connection->refused && !is_paused(connection))
        events |= EPOLLIN;
    if (connection->queue.n > 0 && !connection->gone)
        events |= EPOLLOUT;
    if (events != connection->events && node_loop_watch_change(connection->watch, events) == 0)
        connection->events = events;
}

/* Nothing can go out any more. The watch will report it (a shut down socket hangs up), and the connection
 * ends there and not inside of whatever is sending. */
void api_connection_hang_up(struct api_connection *connection)
{
    connection->gone = true;
    drop_queue(connection);
    shutdown(connection->fd, SHUT_RDWR);
}

bool api_connection_is_stalled(const struct api_connection *connection)
{
    return connection->booking.state == API_BOOKING_MADE && connection->busy == 0 &&
           node_now_ms() - connection->received_ms > STALLED_MS;
}

static ssize_t send_some(const struct api_connection *connection, const struct outgoing *first)
{
    union {
        struct cmsghdr header;
        char space[CMSG_SPACE(sizeof(int) * API_FDS_MAX)];
    } control;
    struct iovec piece = {first->bytes.data + first->sent, first->bytes.size - first->sent};
    struct msghdr message = {.msg_iov = &piece, .msg_iovlen = 1};
    if (first->sent == 0 && first->fds_n > 0) {
        struct cmsghdr *header;
        memset(&control, 0, sizeof control);
        message.msg_control = &control;
        message.msg_controllen = CMSG_SPACE(sizeof(int) * first->fds_n);
        header = CMSG_FIRSTHDR(&message);
        header->cmsg_level = SOL_SOCKET;
        header->cmsg_type = SCM_RIGHTS;
        header->cmsg_len = CMSG_LEN(sizeof(int) * first->fds_n);
        memcpy(CMSG_DATA(header), first->fds, sizeof(int) * first->fds_n);
    }
    return sendmsg(connection->fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
}

static void flush(struct api_connection *connection)
{
    while (connection->queue.n > 0 && !connection->gone) {
        struct outgoing *first = REPLICA_ITEM(connection->queue.first, struct outgoing, link);
        ssize_t n = send_some(connection, first);
        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0 && (errno == EAGAIN || errno == EWOULDBLOCK))
            return;
        if (n < 0) {
            api_connection_hang_up(connection);
            return;
        }
        first->sent += (size_t)n;
        count_queued(connection, 0, (size_t)n);
        if (first->sent == first->bytes.size)
            drop_first(connection);
    }
}

/* A post, so that no message is handled from within the handling of another, or of an answer. */
static void resume_later(struct api_connection *connection)
{
    if (connection->resuming || connection->turn || connection->fd < 0)
        return;
    connection->resuming = true;
    connection->resume = (struct node_post){.call = run_resume, .context = connection};
    node_loop_post(connection->loop, &connection->resume);
}

static void on_booked(struct api_booking *booking)
{
    struct api_connection *connection =
        (struct api_connection *)((char *)booking - offsetof(struct api_connection, booking));
    assert(booking->state == API_BOOKING_MADE);
    connection->received_ms = node_now_ms(); /* until now nothing was read: that is not the client's fault */
    resume_later(connection);
}

void api_connection_send(struct api_connection *connection, struct replica_buffer *message, int *fds,
                         size_t fds_n)
{
    struct outgoing *item = NULL;
    assert(connection->fd >= 0);
    assert(fds_n <= API_FDS_MAX);
    if (!connection->gone && !connection->refused && !message->failed)
        item = calloc(1, sizeof *item + fds_n * sizeof fds[0]);
    if (item == NULL) {
        close_all(fds, fds_n);
        replica_buffer_close(message);
        if (!connection->gone &&
            !connection->refused) /* an answer that is never sent would be waited for: better hang up */
            api_connection_hang_up(connection);
        return;
    }
    item->bytes = *message;
    replica_buffer_init(message);
    item->fds_n = fds_n;
    connection->queued_fds += fds_n;
    if (fds_n > 0)
        memcpy(item->fds, fds, fds_n * sizeof fds[0]);
    replica_list_append(&connection->queue, &item->link);
    count_queued(connection, item->bytes.size, 0);
    flush(connection);
    if (!connection->turn)
        update_events(connection);
}

size_t api_connection_queued(const struct api_connection *connection)
{
    return connection->queued;
}

bool api_connection_takes_fd(const struct api_connection *connection, int fd)
{
    return connection->queued_fds < node_descriptors_unread_max() && node_descriptors_for_apps(fd);
}

void api_connection_begin(struct api_connection *connection, size_t n)
{
    connection->busy++;
    connection->busy_bytes += n;
}

void api_connection_end(struct api_connection *connection, size_t n)
{
    bool was_paused = is_paused(connection);
    assert(connection->busy > 0 && connection->busy_bytes >= n);
    connection->busy--;
    connection->busy_bytes -= n;
    if (was_paused || connection->eof)
        resume_later(connection); /* it reads again, or ends */
}

size_t api_connection_claim(struct api_connection *connection, size_t n, int *ret_fds)
{
    assert(connection->input.whole);
    return incoming_take_fds(&connection->input, n, ret_fds);
}

void api_connection_refuse(struct api_connection *connection, const char *symbol, const char *text)
{
    struct replica_buffer message;
    replica_buffer_init(&message);
    replica_pack_array(&message, 3);
    replica_pack_uint(&message, 2);
    replica_pack_cstr(&message, "refused");
    replica_pack_array(&message, 2);
    replica_pack_cstr(&message, symbol);
    replica_pack_cstr(&message, text);
    api_connection_send(connection, &message, NULL, 0);
    connection->refused = true;
    resume_later(connection);
}

/* Whether an array of 3 or 4 items begins there, in any of its forms. Errors: AGAIN: that is not all here. */
static int check_head(const uint8_t *bytes, size_t n)
{
    const size_t size = bytes[0] == 0xdd ? 5 : bytes[0] == 0xdc ? 3 : 1;
    uint32_t items = 0;
    if (size == 1)
        return bytes[0] == 0x93 || bytes[0] == 0x94 ? 0 : REPLICA_E_MALFORMED;
    if (n < size)
        return REPLICA_E_AGAIN;
    for (size_t i = 1; i < size; i++)
        items = items << 8 | bytes[i];
    return items == 3 || items == 4 ? 0 : REPLICA_E_MALFORMED;
}

/* Reads once. Errors: as incoming_receive, and BUSY: there are too few descriptors for those of apps. */
static int receive(struct api_connection *connection)
{
    struct incoming *input = &connection->input;
    size_t before = input->fds_n;
    int code;
    if (connection->booking.state == API_BOOKING_MADE && input->bytes.size < FRAME_SIZE_MAX)
        (void)replica_buffer_reserve(&input->bytes, /* all that a large message may need, at once */
                                     FRAME_SIZE_MAX + INCOMING_READ_SIZE - input->bytes.size);
    code = incoming_receive(input, connection->fd);
    if (code != 0)
        return code;
    connection->received_ms = node_now_ms();
    if (input->lost_fds ||
        (input->fds_n > before && !node_descriptors_for_apps(input->fds[input->fds_n - 1])))
        return REPLICA_E_BUSY;
    code = check_head(input->bytes.data, input->bytes.size);
    return code == REPLICA_E_AGAIN ? 0 : code;
}

/* Hands over the message if it is whole. */
static void handle_input(struct api_connection *connection)
{
    struct incoming *input = &connection->input;
    assert(connection->turn); /* no message is handled from within the handling of another */
    if (input->whole) {
        connection->handler->on_message(connection->context, connection, input->bytes.data,
                                        input->bytes.size);
        api_memory_end_booking(connection->memory, &connection->booking);
        drop_descriptors(connection, incoming_unshared_fds(input));
        incoming_next(input);
    } else if (input->bytes.size > API_SMALL_MAX) {
        api_memory_book(connection->memory, &connection->booking);
    }
}

static bool is_over(const struct api_connection *connection)
{
    if (connection->gone)
        return true;
    return (connection->refused || (connection->eof && connection->busy == 0 && !is_paused(connection))) &&
           connection->queue.n == 0;
}

static void end_connection(struct api_connection *connection)
{
    connection->handler->on_close(connection->context, connection);
    api_connection_destroy(&connection);
}

/* What came in is of no use any more, or there is no memory for it. */
static void fail_input(struct api_connection *connection, int code)
{
    const char *text =
        code == REPLICA_E_TOOBIG ? "a message is larger than 4 MiB; send bytes as descriptors, or in pieces"
        : code == REPLICA_E_INVALID ? "too many descriptors arrived at once; send at most 64 with a message"
        : code == REPLICA_E_BUSY    ? "the node is close to its limit of open files; try again later"
        : code == REPLICA_E_MALFORMED
            ? "the message is not MessagePack-RPC: expected an array of 4 items (3 for a notification)"
            : NULL;
    if (code == REPLICA_E_INVALID)
        code = REPLICA_E_MALFORMED;
    if (text == NULL)
        api_connection_hang_up(connection);
    else
        api_connection_refuse(connection, replica_error_symbol(code), text);
}

static void read_input(struct api_connection *connection)
{
    int code = 0;
    for (int i = 0; i < READS_PER_TURN && code == 0 && !connection->eof && !connection->refused &&
                    !connection->gone && !is_paused(connection);
         i++) {
        code = receive(connection);
        if (code == 0)
            handle_input(connection);
    }
    if (code == REPLICA_E_ABSENT)
        connection->eof = true;
    else if (code != 0 && code != REPLICA_E_AGAIN)
        fail_input(connection, code);
}

static void on_ready(void *context, uint32_t events)
{
    struct api_connection *connection = context;
    connection->turn = true;
    if (events & EPOLLOUT)
        flush(connection);
    if (events & (EPOLLIN | EPOLLHUP))
        read_input(connection);
    if (events & (EPOLLERR | EPOLLHUP) && (connection->eof || is_paused(connection)))
        connection->gone = true; /* nobody will read the answers */
    connection->turn = false;
    if (is_over(connection))
        end_connection(connection);
    else
        update_events(connection);
}

static void run_resume(void *context)
{
    struct api_connection *connection = context;
    assert(connection->resuming);
    connection->resuming = false;
    if (connection->fd < 0)
        free_connection(connection);
    else
        on_ready(connection, 0);
}
