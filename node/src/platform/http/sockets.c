#include "platform/http/sockets.h"

#include "platform/process/tcp.h"
#include "replica/array.h"

#include <assert.h>
#include <netinet/in.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#define CHECK_MS  250
#define BROKEN_MS 4000 /* leaves time for another attempt before a reader turns to the voters */
#define NO_MARK   1    /* the default of SO_RCVLOWAT */

static void forget_socket(struct http_sockets *sockets, int fd)
{
    for (size_t i = 0; i < sockets->n; i++)
        if (sockets->all[i].fd == fd) {
            replica_array_remove(sockets->all, &sockets->n, sizeof *sockets->all, i);
            return;
        }
}

void http_sockets_add(struct http_sockets *sockets, int fd)
{
    const struct http_socket added = {.fd = fd, .mark = NO_MARK, .next_mark = NO_MARK};
    assert(fd >= 0);

    node_tcp_keep_alive(fd);
    (void)replica_array_insert(&sockets->all, &sockets->n, &sockets->capacity, sizeof added, sockets->n,
                               &added);
}

int http_sockets_on_close(void *context, int fd)
{
    forget_socket(context, fd);
    return close(fd);
}

void http_sockets_end_broken(struct http_sockets *sockets, uint64_t now_ms)
{
    if (now_ms < sockets->check_ms)
        return;

    sockets->check_ms = now_ms + CHECK_MS;
    for (size_t i = 0; i < sockets->n; i++)
        if (node_tcp_is_broken(sockets->all[i].fd, BROKEN_MS))
            shutdown(sockets->all[i].fd, SHUT_RDWR);
}

/* Returns 0 if the socket has not begun to connect. */
static uint16_t find_local_port(int fd)
{
    union {
        struct sockaddr any;
        struct sockaddr_in v4;
        struct sockaddr_in6 v6;
    } address = {0};
    socklen_t size = sizeof address;

    if (getsockname(fd, &address.any, &size) != 0)
        return 0;
    return ntohs(address.any.sa_family == AF_INET6 ? address.v6.sin6_port : address.v4.sin_port);
}

void http_sockets_await(struct http_sockets *sockets, uint16_t port, int n)
{
    struct http_socket *found = NULL;
    assert(port != 0);
    assert(n > 0);

    for (struct http_socket *each = sockets->all; each < sockets->all + sockets->n; each++) {
        if (each->port == 0)
            each->port = find_local_port(each->fd);
        if (each->port != port)
            continue;

        /* Connections to different servers can share a port. A mark on the wrong one would hide its bytes. */
        if (found != NULL)
            return;
        found = each;
    }

    if (found != NULL)
        found->next_mark = n;
}

void http_sockets_set_marks(struct http_sockets *sockets)
{
    for (size_t i = 0; i < sockets->n; i++) {
        struct http_socket *each = &sockets->all[i];

        if (each->next_mark != each->mark)
            node_tcp_set_low_water(each->fd, each->next_mark);
        each->mark = each->next_mark;
        each->next_mark = NO_MARK;
    }
}

void http_sockets_close(struct http_sockets *sockets)
{
    free(sockets->all);
    *sockets = (struct http_sockets){.n = 0};
}
