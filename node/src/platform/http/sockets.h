/* sockets: the connections that libcurl has open for one lane, idle ones included. A connection whose path
 * has broken is shut down, so that its request goes to another address long before it would time out.
 *
 * A connection may also have a low-water mark (SO_RCVLOWAT), so that the lane is not woken for each packet.
 * libcurl knows nothing of it, and hands the connection to other requests. So a mark lasts for only one wait.
 *
 * Private to this folder. Only the lane's thread uses it. */
#ifndef HTTP_SOCKETS_H
#define HTTP_SOCKETS_H

#include <stddef.h>
#include <stdint.h>

struct http_socket {
    int fd;
    uint16_t port;       /* the local one, or 0 until it is known */
    int mark, next_mark; /* bytes */
};

/* It starts zeroed. The size of libcurl's pool limits it. */
struct http_sockets {
    struct http_socket *all;
    size_t n, capacity;
    uint64_t check_ms;
};

/* Without memory, the socket is not watched. */
void http_sockets_add(struct http_sockets *sockets, int fd);
/* libcurl's CLOSESOCKETFUNCTION, whose context is a struct http_sockets. */
int http_sockets_on_close(void *context, int fd);
void http_sockets_end_broken(struct http_sockets *sockets, uint64_t now_ms);

/* In the lane's next wait, fewer than n bytes on the connection with this local port do not wake it. */
void http_sockets_await(struct http_sockets *sockets, uint16_t port, int n);
/* Before each wait. It sets the marks that were asked for since the last call, and removes all others. */
void http_sockets_set_marks(struct http_sockets *sockets);

/* After libcurl has closed its connections. */
void http_sockets_close(struct http_sockets *sockets);

#endif
