/* connection: one client's socket. Hands over what comes in message by message, each with its own descriptors
 * (client/incoming.h), and queues what goes out.
 *
 * Bounds: a message is at most FRAME_SIZE_MAX; nothing is read while API_QUEUE_MAX bytes wait to go out, or
 * API_BUSY_MAX calls are in course. So a client that never reads is paused, and costs no more than that; and
 * all together no more than memory.h says. Loop thread only. */
#ifndef NODE_API_CONNECTION_H
#define NODE_API_CONNECTION_H

#include "client/incoming.h"
#include "platform/process/loop.h"
#include "replica/buffer.h"
#include "services/api/memory.h"

#include <sys/types.h>

#define API_QUEUE_MAX      FRAME_SIZE_MAX
#define API_BUSY_MAX       32         /* calls of one connection at once */
#define API_BUSY_BYTES_MAX (8u << 20) /* and the bytes of their messages */
#define API_FDS_MAX        INCOMING_FDS_MAX

struct api_connection;

struct api_connection_handler {
    /* One whole message, well-formed MessagePack; borrowed. */
    void (*on_message)(void *context, struct api_connection *connection, const uint8_t *bytes, size_t n);
    /* The client has gone, or was refused and told so: called once, the connection is freed right after. */
    void (*on_close)(void *context, struct api_connection *connection);
    /* Closes descriptors that the client sent: that may take as long as he likes. */
    void (*close_fds)(void *context, const int *fds, size_t n);
};

/* fd: a connected stream socket, taken. memory: of all clients, borrowed. Errors: NOMEM, IO; then fd is still
 * the caller's. */
int api_connection_new(struct node_loop *loop, int fd, const struct api_connection_handler *handler,
                       void *context, struct api_memory *memory, struct api_connection **ret_connection);
void api_connection_destroy(struct api_connection **connection); /* without on_close */

/* The caller's, kept here. */
void api_connection_set_user(struct api_connection *connection, void *user);
void *api_connection_user(const struct api_connection *connection);

/* Queues a message and the descriptors (taken, closed once sent) that go with its first byte; message is
 * emptied. Without memory, or to a client that has gone, both are dropped. */
void api_connection_send(struct api_connection *connection, struct replica_buffer *message, int *fds,
                         size_t fds_n);
size_t api_connection_queued(const struct api_connection *connection);
/* Whether a reply may bring this descriptor. The node keeps it open until the client has made room for the reply. */
bool api_connection_takes_fd(const struct api_connection *connection, int fd);
/* It has booked memory for a large message, of which nothing has come for a while. */
bool api_connection_is_stalled(const struct api_connection *connection);
void api_connection_hang_up(struct api_connection *connection); /* it ends in its own turn, with on_close */

/* A call of n bytes begins or ends: reading pauses at the limits. */
void api_connection_begin(struct api_connection *connection, size_t n);
void api_connection_end(struct api_connection *connection, size_t n);

/* From within on_message only: the first n of the descriptors that came with that message, or as many as
 * there are, returned to the caller; how many. Those that no message claims are closed. */
size_t api_connection_claim(struct api_connection *connection, size_t n, int *ret_fds);

/* Sends the notification "refused" with symbol and text, then closes. */
void api_connection_refuse(struct api_connection *connection, const char *symbol, const char *text);

#endif
