/* A connection of our own, from the ticket to the other end's seal. The lock is only held where it is
 * taken. */
#include "backends/transport/bulk.h"

#include "platform/process/loop.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <sodium.h>
#include <sys/socket.h>

#define SLICE_MS 50    /* between two looks at the time */
#define LATE_MS  3000  /* parcels do not wait longer: a firewall may swallow what is sent to that port */
#define OPEN_MS  10000 /* … and after so long it has failed */
#define AGAIN_MS                                                                                             \
    1000 /* until a ticket is asked for again: the question is lost if the link was greeting just then */

struct opening {
    struct node_bulk_stream *stream;
    uint64_t began_ms;
    char endpoint[GOSSIP_ENDPOINT_MAX + 1];
    uint16_t port;
    uint8_t key[NODE_CURVE_KEY_SIZE], ticket[NODE_BULK_TICKET_SIZE];
    unsigned tries;
};

/* 0: it may take longer. Errors: UNAVAILABLE, CANCELLED. */
static int may_wait(const struct opening *opening)
{
    struct node_bulk *bulk = opening->stream->bulk;
    uint64_t took_ms = node_now_ms() - opening->began_ms;
    struct replica_list late = {0};
    if (took_ms > LATE_MS) {
        pthread_mutex_lock(&bulk->lock);
        if (opening->stream->peer->streams_n == 1) { /* else the others carry them */
            opening->stream->peer->late = true;
            late = node_bulk_peer_take_all(opening->stream->peer);
        }
        pthread_mutex_unlock(&bulk->lock);
        node_bulk_peer_give_back(late);
    }
    if (atomic_load(&bulk->stopping))
        return REPLICA_E_CANCELLED;
    return took_ms < OPEN_MS ? 0 : REPLICA_E_UNAVAILABLE;
}

static int get_ticket(struct opening *opening)
{
    struct node_bulk *bulk = opening->stream->bulk;
    struct node_bulk_peer *peer = opening->stream->peer;
    uint64_t ask_ms = 0;
    bool has_ticket = false;
    int code = 0;
    while (!has_ticket && code == 0) {
        if (node_now_ms() >= ask_ms) {
            node_link_table_ask_ticket(&bulk->transport->channels[NODE_CHANNEL_CONTROL], opening->endpoint);
            ask_ms = node_now_ms() + AGAIN_MS;
        }
        pthread_mutex_lock(&bulk->lock);
        if (!peer->has_ticket)
            node_bulk_peer_wait(bulk, peer, SLICE_MS);
        has_ticket = peer->has_ticket;
        if (has_ticket) {
            memcpy(opening->ticket, peer->ticket, sizeof opening->ticket);
            opening->port = peer->listener.port; /* it may have moved just now */
        }
        pthread_mutex_unlock(&bulk->lock);
        if (!has_ticket)
            code = may_wait(opening);
    }
    return code;
}

static int find_address(const struct opening *opening, struct sockaddr_storage *ret_address, socklen_t *ret_n)
{
    struct gossip_endpoint endpoint;
    struct node_lookup *lookup;
    int code = gossip_endpoint_parse(opening->endpoint, &endpoint);
    if (code == 0 && !node_resolve_is_numeric(&endpoint)) {
        lookup = node_resolve_start(endpoint.host, opening->tries);
        if (lookup == NULL)
            return REPLICA_E_UNAVAILABLE;
        while ((code = node_resolve_result(lookup, endpoint.host)) == REPLICA_E_AGAIN &&
               (code = may_wait(opening)) == 0)
            node_bulk_stream_sleep(opening->stream->bulk, 1000);
        node_resolve_release(&lookup);
    }
    return code == 0 ? node_endpoint_address(&endpoint, opening->port, ret_address, ret_n) : code;
}

static int wait_for(const struct opening *opening, short events)
{
    struct pollfd polled = {.fd = opening->stream->fd, .events = events};
    int code = 0;
    while (code == 0 && poll(&polled, 1, SLICE_MS) <= 0)
        code = may_wait(opening);
    return code;
}

static int connect_to(struct opening *opening, const struct sockaddr_storage *address, socklen_t n)
{
    struct node_bulk_stream *stream = opening->stream;
    int fd = socket(address->ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), error = 0, code;
    socklen_t size = sizeof error;
    if (fd < 0)
        return REPLICA_E_UNAVAILABLE;
    pthread_mutex_lock(&stream->bulk->lock); /* whoever stops us shuts it down from now on */
    stream->fd = fd;
    pthread_mutex_unlock(&stream->bulk->lock);
    if (connect(fd, (const struct sockaddr *)address, n) != 0 && errno != EINPROGRESS)
        return REPLICA_E_UNAVAILABLE;
    code = wait_for(opening, POLLOUT);
    if (code == 0 && (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0 || error != 0))
        code = REPLICA_E_UNAVAILABLE;
    fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) & ~O_NONBLOCK);
    return code;
}

/* Says whose ticket it is, and hears that it was let in by whom it meant. */
static int greet(const struct opening *opening)
{
    struct node_bulk_stream *stream = opening->stream;
    struct node_bulk_wire wire = node_bulk_stream_wire(stream);
    uint8_t keys[2][NODE_BULK_KEY_SIZE], words[NODE_BULK_OPENING_SIZE], seal[NODE_BULK_TAG_SIZE], nothing[1];
    uint8_t *name = words + NODE_BULK_MARK_SIZE, *salt = name + NODE_BULK_NAME_SIZE;
    int code;
    memcpy(words, NODE_BULK_MARK, NODE_BULK_MARK_SIZE);
    memcpy(name, opening->ticket, NODE_BULK_NAME_SIZE);
    randombytes_buf(salt, NODE_BULK_SALT_SIZE);
    code = node_bulk_record_keys(stream->bulk->transport->curve_secret, opening->key, opening->ticket, salt,
                                 keys);
    if (code == 0)
        code = node_bulk_record_cipher_new(keys[0], true, &stream->out);
    if (code == 0)
        code = node_bulk_record_cipher_new(keys[1], false, &stream->in);
    sodium_memzero(keys, sizeof keys);
    if (code == 0)
        code = node_bulk_record_seal(stream->out, NULL, 0, salt + NODE_BULK_SALT_SIZE);
    if (code == 0)
        code = wire.write(wire.context, words, sizeof words, false);
    if (code == 0)
        code = wait_for(opening, POLLIN);
    if (code == 0)
        code = wire.read(wire.context, seal, sizeof seal);
    return code == 0 ? node_bulk_record_open(stream->in, seal, 0, nothing) : code;
}

int node_bulk_connect(struct node_bulk_stream *stream)
{
    struct node_bulk *bulk = stream->bulk;
    struct opening opening = {.stream = stream, .began_ms = node_now_ms()};
    struct sockaddr_storage address;
    socklen_t n;
    int code;
    pthread_mutex_lock(&bulk->lock);
    assert(stream->peer->opening && stream->fd < 0);
    memcpy(opening.endpoint, stream->peer->endpoint, sizeof opening.endpoint);
    memcpy(opening.key, stream->peer->listener.key, sizeof opening.key);
    memcpy(stream->key, opening.key, sizeof stream->key);
    opening.tries = stream->peer->failures;
    pthread_mutex_unlock(&bulk->lock);
    code = get_ticket(&opening);
    if (code == 0)
        code = find_address(&opening, &address, &n);
    if (code == 0)
        code = connect_to(&opening, &address, n);
    if (code == 0)
        code = node_bulk_stream_ready(stream);
    if (code == 0)
        code = greet(&opening);
    sodium_memzero(&opening, sizeof opening);
    pthread_mutex_lock(&bulk->lock);
    stream->peer->opening = stream->peer->late = stream->peer->has_ticket = false;
    pthread_mutex_unlock(&bulk->lock);
    return code;
}
