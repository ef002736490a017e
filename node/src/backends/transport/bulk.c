/* The listening end: one thread that takes connections, and lets in whoever shows a ticket.
 *
 * Until then a connection is a *greeting*. One that says nothing, or too little, is closed after some
 * seconds, or earlier if many others come. So whoever floods the port keeps out none of those that know what
 * to say, as these say it at once. */
#include "backends/transport/bulk.h"

#include "platform/process/descriptors.h"
#include "platform/process/loop.h"
#include "platform/process/resources.h"
#include "platform/process/thread.h"
#include "replica/array.h"

#include <assert.h>
#include <errno.h>
#include <poll.h>
#include <sodium.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <unistd.h>

#define GREETINGS_MAX 64   /* connections that have not shown a ticket; the oldest is closed for a new one */
#define GREETING_MS   5000 /* for the 100 bytes that its opener sends at once */
#define ACCEPTS       32   /* per turn */
#define SHORT_MS      1000 /* without descriptors or memory, nobody is taken for so long */

struct greeting {
    int fd;
    uint64_t until_ms;
    size_t n;
    uint8_t bytes[NODE_BULK_OPENING_SIZE];
};

/* The thread's own. */
struct listener {
    struct node_bulk *bulk;
    struct greeting greetings[GREETINGS_MAX]; /* the oldest comes first */
    size_t n;
    uint64_t short_ms; /* when connections are taken again */
};

static void forget(struct listener *listener, size_t i, bool closes)
{
    assert(i < listener->n);
    if (closes)
        close(listener->greetings[i].fd);
    replica_array_remove(listener->greetings, &listener->n, sizeof listener->greetings[0], i);
}

static void add(struct listener *listener, int fd)
{
    if (listener->n == GREETINGS_MAX)
        forget(listener, 0, true);
    listener->greetings[listener->n++] = (struct greeting){.fd = fd, .until_ms = node_now_ms() + GREETING_MS};
}

static void take_connections(struct listener *listener)
{
    for (int i = 0; i < ACCEPTS; i++) {
        int fd = accept4(listener->bulk->listen_fd, NULL, NULL, SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (fd >= 0 && node_descriptors_for_peers(fd)) {
            add(listener, fd);
            continue;
        }
        if (fd >= 0)
            close(fd);
        if (fd >= 0 || (errno != EAGAIN && errno != EINTR && errno != ECONNABORTED))
            listener->short_ms = node_now_ms() + SHORT_MS;
        return;
    }
}

/* Reads what has come. False: it is no greeting any more, since it has become a stream or was closed. */
static bool hear(struct listener *listener, struct greeting *greeting)
{
    const size_t left = sizeof greeting->bytes - greeting->n;
    const ssize_t got = recv(greeting->fd, greeting->bytes + greeting->n, left, MSG_DONTWAIT);
    int code;
    assert(left > 0); /* a whole one is no greeting any more */
    if (got < 0 && (errno == EAGAIN || errno == EINTR))
        return true;
    if (got > 0)
        greeting->n += (size_t)got;
    if (got > 0 && greeting->n < sizeof greeting->bytes)
        return true;
    if (got <= 0) {
        close(greeting->fd);
        return false;
    }
    code = node_bulk_receive(listener->bulk, greeting->fd, greeting->bytes);
    if (code != 0 && code != REPLICA_E_LIMIT) /* A busy node declines additional connections routinely. */
        atomic_fetch_add(&listener->bulk->transport->refused, 1);
    return false;
}

/* How long nothing has to be done, if nobody says anything. */
static int patience(const struct listener *listener, uint64_t now_ms)
{
    uint64_t at_ms = UINT64_MAX;
    if (listener->n > 0)
        at_ms = listener->greetings[0].until_ms;
    if (listener->short_ms > now_ms && listener->short_ms < at_ms)
        at_ms = listener->short_ms;
    return at_ms == UINT64_MAX ? -1 : at_ms <= now_ms ? 0 : (int)(at_ms - now_ms);
}

static void turn(struct listener *listener)
{
    struct node_bulk *bulk = listener->bulk;
    struct pollfd polled[3 + GREETINGS_MAX] = {{.fd = bulk->wake_fd, .events = POLLIN}};
    uint64_t now_ms = node_now_ms(), count;
    polled[1] = (struct pollfd){.fd = listener->short_ms > now_ms ? -1 : bulk->listen_fd, .events = POLLIN};
    polled[2] = (struct pollfd){.fd = listener->short_ms > now_ms ? -1 : bulk->wanted_fd, .events = POLLIN};
    for (size_t i = 0; i < listener->n; i++)
        polled[3 + i] = (struct pollfd){.fd = listener->greetings[i].fd, .events = POLLIN};
    if (poll(polled, 3 + listener->n, patience(listener, now_ms)) < 0)
        return;
    now_ms = node_now_ms();
    for (size_t i = listener->n; i-- > 0;) {
        struct greeting *greeting = &listener->greetings[i];
        if (polled[3 + i].revents != 0 && !hear(listener, greeting))
            forget(listener, i, false);
        else if (now_ms >= greeting->until_ms)
            forget(listener, i, true);
    }
    if (polled[1].revents != 0)
        take_connections(listener);
    if (polled[2].revents != 0 && node_bulk_port_answer(bulk) != 0)
        listener->short_ms = now_ms + SHORT_MS;
    if (polled[0].revents != 0 && read(bulk->wake_fd, &count, sizeof count) > 0)
        node_bulk_stream_reap(bulk, false);
}

static void *run(void *context)
{
    struct listener *listener = context;
    while (!atomic_load(&listener->bulk->stopping))
        turn(listener);
    while (listener->n > 0)
        forget(listener, 0, true);
    free(listener);
    return NULL;
}

static int start(struct node_bulk *bulk)
{
    struct listener *listener = calloc(1, sizeof *listener);
    if (listener == NULL)
        return REPLICA_E_NOMEM;
    listener->bulk = bulk;
    bulk->started = node_thread_start("bulk", run, listener, &bulk->thread) == 0;
    if (bulk->started)
        return 0;
    free(listener);
    return REPLICA_E_IO;
}

int node_bulk_new(struct node_transport *transport, struct node_bulk **ret_bulk)
{
    const unsigned cpus = node_resources_cpus();
    struct node_bulk *bulk = calloc(1, sizeof *bulk);
    int code;
    if (bulk == NULL)
        return REPLICA_E_NOMEM;
    bulk->transport = transport;
    bulk->peer_max =
        (unsigned)node_resources_clamp(cpus, NODE_BULK_PEER_STREAMS_MIN, NODE_BULK_PEER_STREAMS_MAX);
    bulk->shared_max = node_resources_budget(cpus, node_resources_memory()).connections;
    bulk->listen_fd = bulk->wanted_fd = -1;
    pthread_mutex_init(&bulk->lock, NULL);
    bulk->tickets = calloc(NODE_BULK_TICKETS_MAX, sizeof *bulk->tickets);
    bulk->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    code = bulk->tickets == NULL || bulk->wake_fd < 0 ? REPLICA_E_NOMEM : 0;
    if (code == 0) {
        node_bulk_port_open(bulk);
        code = start(bulk);
    }
    if (code != 0)
        node_bulk_destroy(&bulk);
    else
        *ret_bulk = bulk;
    return code;
}

static void end_streams(struct node_bulk *bulk)
{
    pthread_mutex_lock(&bulk->lock);
    REPLICA_LIST_EACH (const struct node_bulk_stream, stream, &bulk->streams, link) {
        if (stream->fd >= 0)
            shutdown(stream->fd, SHUT_RDWR);
        if (stream->turn != NULL)
            sem_post(&stream->turn->free);
    }
    pthread_mutex_unlock(&bulk->lock);
    node_bulk_peer_stop_all(bulk);
    node_bulk_stream_reap(bulk, true);
}

void node_bulk_destroy(struct node_bulk **bulk)
{
    struct node_bulk *closed = *bulk;
    const uint64_t one = 1;
    if (closed == NULL)
        return;
    atomic_store(&closed->stopping, true);
    if (closed->started) {
        while (write(closed->wake_fd, &one, sizeof one) < 0 && errno == EINTR)
            ;
        pthread_join(closed->thread, NULL); /* from now on there are no new streams */
    }
    end_streams(closed);
    assert(closed->streams.n == 0 && closed->inbound_n + closed->outbound_n == 0);
    node_bulk_peer_close_all(closed);
    node_bulk_port_close(closed);
    if (closed->wake_fd >= 0)
        close(closed->wake_fd);
    if (closed->tickets != NULL)
        sodium_memzero(closed->tickets, NODE_BULK_TICKETS_MAX * sizeof *closed->tickets);
    free(closed->tickets);
    pthread_mutex_destroy(&closed->lock);
    free(closed);
    *bulk = NULL;
}
