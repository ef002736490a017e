/* libmicrohttpd without threads of its own: its epoll descriptor is watched by the loop. Its timeout is
 * renewed by every byte, so the time that a connection may live is kept here. */
#include "platform/process/http_internal.h"

#include "platform/process/port.h"
#include "platform/process/wildcard.h"

#include "replica/error.h"

#include <assert.h>
#include <errno.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#define LOOK_MS     1000 /* between looks at who has been here too long */
#define IDLE_S      30   /* a stream that is not read for so long has lost its reader */
#define ADDRESS_MAX 64   /* bytes of the longest numeric address and port */
#define BACKLOG     16   /* a few scrapers, and the connections that a browser opens at once */

/* Addresses */

static int resolve(const char *text, struct addrinfo **ret_address)
{
    const struct addrinfo hints = {.ai_flags = AI_NUMERICHOST | AI_NUMERICSERV | AI_PASSIVE,
                                   .ai_socktype = SOCK_STREAM};
    char host[ADDRESS_MAX];
    const char *colon = strrchr(text, ':');
    size_t n = colon == NULL ? 0 : (size_t)(colon - text);
    char *end;
    unsigned long port = colon == NULL ? 0 : strtoul(colon + 1, &end, 10);
    if (n == 0 || n >= sizeof host || port == 0 || port > 65535 || *end != '\0')
        return REPLICA_E_INVALID;
    if (text[0] == '[' && text[n - 1] == ']')
        snprintf(host, sizeof host, "%.*s", (int)n - 2, text + 1);
    else if (memchr(text, ':', n) == NULL)
        snprintf(host, sizeof host, "%.*s", (int)n, text);
    else
        return REPLICA_E_INVALID;
    if (strcmp(host, "localhost") == 0) /* the one name that needs no name server */
        strcpy(host, "127.0.0.1");
    if (strcmp(host, "*") == 0)
        strcpy(host, node_wildcard_is_ipv6() ? "::" : "0.0.0.0");
    return getaddrinfo(host, colon + 1, &hints, ret_address) == 0 ? 0 : REPLICA_E_INVALID;
}

bool node_http_address_is_valid(const char *text)
{
    struct addrinfo *address;
    if (resolve(text, &address) != 0)
        return false;
    freeaddrinfo(address);
    return true;
}

static int try_listen(const struct addrinfo *address, int *ret_fd)
{
    int on = 1, rv = 0, fd = socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        bind(fd, address->ai_addr, address->ai_addrlen) != 0 || listen(fd, BACKLOG) != 0) {
        rv = errno == EADDRINUSE ? REPLICA_E_BUSY : errno == EADDRNOTAVAIL ? REPLICA_E_INVALID : REPLICA_E_IO;
        if (fd >= 0)
            close(fd);
    } else {
        *ret_fd = fd;
    }
    return rv;
}

static int listen_at(const char *text, int *ret_fd)
{
    struct addrinfo *address;
    int rv = resolve(text, &address);
    uint16_t port;
    if (rv != 0)
        return rv;
    port = (uint16_t)strtoul(strrchr(text, ':') + 1, NULL, 10);
    rv = try_listen(address, ret_fd);
    for (unsigned i = 0; i < NODE_PORT_BORROWERS_MAX && rv == REPLICA_E_BUSY && node_port_claim(port); i++)
        rv = try_listen(address, ret_fd);
    freeaddrinfo(address);
    return rv;
}

static void explain_listen(int rv, const char *address, char **ret_message)
{
    if (asprintf(ret_message, "cannot listen at %s: %s", address,
                 rv == REPLICA_E_BUSY      ? "the port is in use"
                 : rv == REPLICA_E_INVALID ? "not an address of this machine"
                                           : replica_error_text(rv)) < 0)
        *ret_message = NULL;
}

int node_http_listen(const char *address, int *ret_fd, char **ret_message)
{
    const int rv = listen_at(address, ret_fd);
    if (rv != 0)
        explain_listen(rv, address, ret_message);
    return rv;
}

/* Connections */

static void on_connection(void *context, struct MHD_Connection *connection, void **guest_at,
                          enum MHD_ConnectionNotificationCode what)
{
    struct node_http *http = context;
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
    if (what == MHD_CONNECTION_NOTIFY_CLOSED && *guest_at != NULL)
        ((struct http_guest *)*guest_at)->fd = -1;
    if (what == MHD_CONNECTION_NOTIFY_CLOSED || info == NULL)
        return;
    for (size_t i = 0; i < http->limits.connections; i++)
        if (http->guests[i].fd < 0) {
            http->guests[i] =
                (struct http_guest){.fd = info->connect_fd, .until_ms = node_now_ms() + http->limits.life_ms};
            *guest_at = &http->guests[i];
            return;
        }
}

static void show_out(struct node_http *http)
{
    uint64_t now_ms = node_now_ms();
    for (size_t i = 0; i < http->limits.connections; i++)
        if (http->guests[i].fd >= 0 && http->guests[i].until_ms <= now_ms)
            shutdown(http->guests[i].fd, SHUT_RDWR);
}

static size_t count(const struct node_http *http)
{
    size_t n = 0;
    for (size_t i = 0; i < http->limits.connections; i++)
        n += http->guests[i].fd >= 0;
    return n;
}

/* The timer is set while there are connections: libmicrohttpd may have work left that no event announces, and
 * only gives the place of a closed connection to others when it runs. */
static void serve(struct node_http *http)
{
    unsigned long long wait_ms = LOOK_MS;
    size_t before = count(http);
    assert(!http->serving); /* the daemon is not made for calls from within its own callbacks */
    http->serving = true;
    http->woken = false;
    show_out(http);
    MHD_run(http->daemon);
    if (count(http) < before)
        MHD_run(http->daemon);
    http->serving = false;
    if (MHD_get_timeout(http->daemon, &wait_ms) != MHD_YES || wait_ms > LOOK_MS)
        wait_ms = LOOK_MS;
    if (http->woken)
        wait_ms = 0;
    node_loop_timer_set(http->timer, count(http) > 0 ? node_now_ms() + wait_ms : UINT64_MAX);
}

void http_run_soon(struct node_http *http)
{
    http->woken = true;
    if (!http->serving)
        node_loop_timer_set(http->timer, node_now_ms());
}

static void on_ready(void *context, uint32_t events)
{
    (void)events;
    serve(context);
}

static void on_timer(void *context)
{
    serve(context);
}

/* Beginning and end */

static int start(struct node_http *http, struct node_loop *loop, int fd)
{
    const union MHD_DaemonInfo *info;
    int rv;
    http->daemon = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME, 0, NULL, NULL, http_request_on_data, http,
        MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_CONNECTION_LIMIT, http->limits.connections,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, http->limits.memory, MHD_OPTION_CONNECTION_TIMEOUT,
        (unsigned)IDLE_S, MHD_OPTION_NOTIFY_CONNECTION, on_connection, http, MHD_OPTION_NOTIFY_COMPLETED,
        http_request_on_completed, http, MHD_OPTION_END);
    if (http->daemon == NULL) /* it has closed fd */
        return REPLICA_E_IO;
    info = MHD_get_daemon_info(http->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    if (info == NULL)
        return REPLICA_E_IO;
    rv = node_loop_watch(loop, info->epoll_fd, EPOLLIN, on_ready, http, &http->watch);
    return rv == 0 ? node_loop_timer_new(loop, on_timer, http, &http->timer) : rv;
}

static int make(struct node_http *http, struct node_loop *loop, const char *address)
{
    int fd = -1, rv;
    http->guests = calloc(http->limits.connections, sizeof *http->guests);
    if (http->guests == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < http->limits.connections; i++)
        http->guests[i].fd = -1;
    rv = listen_at(address, &fd);
    return rv == 0 ? start(http, loop, fd) : rv;
}

int node_http_new(struct node_loop *loop, const char *address, const struct node_http_limits *limits,
                  node_http_handler handle, void *context, struct node_http **ret_http, char **ret_message)
{
    struct node_http *http = calloc(1, sizeof *http);
    int rv = REPLICA_E_NOMEM;
    assert(limits->connections > 0);
    if (http != NULL) {
        http->limits = *limits;
        http->handle = handle;
        http->context = context;
        rv = make(http, loop, address);
    }
    if (rv == 0) {
        *ret_http = http;
        return 0;
    }
    explain_listen(rv, address, ret_message);
    node_http_destroy(&http);
    return rv;
}

void node_http_destroy(struct node_http **http)
{
    if (*http == NULL)
        return;
    (*http)->serving = true; /* no timer is set any more */
    REPLICA_LIST_EACH (struct node_http_request, request, &(*http)->requests, link)
        http_request_resume(request); /* the daemon cannot end while it has laid some aside */
    node_loop_watch_destroy(&(*http)->watch);
    node_loop_timer_destroy(&(*http)->timer);
    if ((*http)->daemon != NULL)
        MHD_stop_daemon((*http)->daemon);
    free((*http)->guests);
    free(*http);
    *http = NULL;
}
