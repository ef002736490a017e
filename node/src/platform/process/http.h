/* http: a small HTTP/1.1 server on the loop. It knows connections, their limits, and requests without a body;
 * what is served is the caller's. Loop thread only.
 *
 * Whoever reaches the port is untrusted. A connection has node_http_limits.life_ms to say what it wants, however
 * busy it looks, and as long again to take the answer. There are so many of them and no more; others wait for one of
 * these to go. Nothing here waits for a browser: what does not fit its socket is sent once there is room.
 *
 * A request is answered at once, from within the handler, or later; or by a stream, which is asked for more whenever
 * there is room, and rests while it has nothing. */
#ifndef NODE_HTTP_H
#define NODE_HTTP_H

#include "platform/process/loop.h"
#include "replica/buffer.h"

#include <stddef.h>
#include <sys/types.h>

struct node_http;
struct node_http_request; /* until its end */

struct node_http_limits {
    unsigned connections;
    size_t memory;    /* of a connection: its request's headers must fit */
    uint32_t life_ms; /* see above; a stream lives as long as it is read */
    bool keeps;       /* a connection may serve several requests, one after the other */
};

/* Called once for each request, whatever its method and path. */
typedef void (*node_http_handler)(void *context, struct node_http_request *request);

/* ADDRESS:PORT, both numbers; an IPv6 address in brackets. Or localhost:PORT. */
bool node_http_address_is_valid(const char *text);
/* Returns a non-blocking listening socket to the caller. Errors: as of node_http_new. */
int node_http_listen(const char *address, int *ret_fd, char **ret_message);
/* Reads a Range header: "bytes=FROM-", "bytes=FROM-TO" or "bytes=-LAST". Any other form leaves the outputs unchanged, which
 * RFC 9110 allows. False: the range has no byte of the file. Any thread. */
bool node_http_range_parse(const char *range, uint64_t size, uint64_t *ret_from, uint64_t *ret_size);

/* Errors: BUSY (the address is in use), INVALID, IO, NOMEM; ret_message is malloc'ed, returned to the caller. */
int node_http_new(struct node_loop *loop, const char *address, const struct node_http_limits *limits,
                  node_http_handler handle, void *context, struct node_http **ret_http, char **ret_message);
/* Ends all requests, too. */
void node_http_destroy(struct node_http **http);

/* What is asked for. All text is borrowed, until the request's end. */
const char *node_http_request_method(const struct node_http_request *request);
const char *node_http_request_path(const struct node_http_request *request); /* decoded, without arguments */
const char *node_http_request_header(const struct node_http_request *request, const char *name);
const char *node_http_request_cookie(const struct node_http_request *request, const char *name);
/* ?name=value, decoded; it may contain any byte. False: it was not given. */
bool node_http_request_argument(const struct node_http_request *request, const char *name,
                                const char **ret_value, size_t *ret_n);
/* Each in turn, until visit returns false. */
void node_http_request_each_argument(const struct node_http_request *request,
                                     bool (*visit)(void *context, const char *name), void *context);

/* over(context) is called once at the end of the request, however that comes; then the request is gone. */
void node_http_request_on_over(struct node_http_request *request, void (*over)(void *context), void *context);

/* A header of the answer; both are copied. What is no legal value makes the answer a failure (500). */
void node_http_request_set(struct node_http_request *request, const char *name, const char *value);

/* The answer; one of these, once. body is emptied. */
void node_http_request_reply(struct node_http_request *request, unsigned status, struct replica_buffer *body);
/* The same with bytes that stay as they are for good. */
void node_http_request_reply_static(struct node_http_request *request, unsigned status, const void *body,
                                    size_t n);

/* read fills in at most n bytes from position `at` of the body, and returns how many; 0: there are none now, and it
 * is called again after node_http_request_wake; -1: the body cannot go on. */
typedef ssize_t (*node_http_read)(void *context, uint64_t at, char *buffer, size_t n);
void node_http_request_stream(struct node_http_request *request, unsigned status, uint64_t size,
                              node_http_read read, void *context);
void node_http_request_wake(struct node_http_request *request);

#endif
