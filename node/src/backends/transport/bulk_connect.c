/* A stream's connection, from the ticket to the seals, whichever end dials. The lock is only held where it is
 * taken. */
#include "backends/transport/bulk.h"

#include "backends/transport/link.h"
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
#define CALL_MS  500   /* After so long without a TCP connection, the peer is asked to dial too. */
#define AGAIN_MS 1000  /* until a request for a ticket, or a call, is repeated: either can be lost */
#define NEVER    UINT64_MAX

struct opening {
    struct node_bulk_stream *stream;
    uint64_t began_ms;
    char endpoint[GOSSIP_ENDPOINT_MAX + 1];
    struct node_access access;
    uint8_t ticket[NODE_BULK_TICKET_SIZE]; /* the peer's, for this node's dial */

    uint64_t call_ms; /* when the next CALL is due */
    bool has_called;
    uint8_t call_ticket[NODE_BULK_TICKET_SIZE];
    bool is_accepted; /* The connection is the one that the peer has dialled. */
};

/* 0: it may take longer. Errors: UNAVAILABLE, CANCELLED. */
static int may_wait(const struct opening *opening)
{
    struct node_bulk *bulk = opening->stream->bulk;
    uint64_t took_ms = node_now_ms() - opening->began_ms;
    struct replica_list late = {0};
    if (took_ms > LATE_MS && opening->stream->peer != NULL) {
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

/* Waits that long at most. Returns whether the opening now has the peer's ticket. */
static bool take_ticket(struct opening *opening, uint64_t wait_ms)
{
    struct node_bulk *bulk = opening->stream->bulk;
    struct node_bulk_peer *peer = opening->stream->peer;

    pthread_mutex_lock(&bulk->lock);
    if (!peer->has_ticket && wait_ms > 0)
        node_bulk_peer_wait(bulk, peer, wait_ms);

    const bool has_ticket = peer->has_ticket;
    if (has_ticket) {
        memcpy(opening->ticket, peer->ticket, sizeof opening->ticket);
        opening->access = peer->access;
    }
    pthread_mutex_unlock(&bulk->lock);
    return has_ticket;
}

/* A peer that expects pieces has sent a ticket already. */
static int get_ticket(struct opening *opening)
{
    struct node_channel_actor *control = &opening->stream->bulk->transport->channels[NODE_CHANNEL_CONTROL];
    uint64_t ask_ms = 0;

    for (uint64_t wait_ms = 0; !take_ticket(opening, wait_ms); wait_ms = SLICE_MS) {
        const int code = may_wait(opening);
        if (code != 0)
            return code;

        if (node_now_ms() >= ask_ms) {
            node_link_table_ask_ticket(control, &opening->access.store, opening->endpoint);
            ask_ms = node_now_ms() + AGAIN_MS;
        }
    }
    return 0;
}

static int wait_for(const struct opening *opening, short events)
{
    struct pollfd polled = {.fd = opening->stream->fd, .events = events};
    int code = 0;
    while (code == 0 && poll(&polled, 1, SLICE_MS) <= 0)
        code = may_wait(opening);
    return code;
}

/* Sends a CALL if one is due. */
static void call(struct opening *opening)
{
    struct node_bulk *bulk = opening->stream->bulk;
    struct node_bulk_peer *peer = opening->stream->peer;

    if (node_now_ms() < opening->call_ms)
        return;

    if (!opening->has_called) {
        node_bulk_ticket_issue_call(bulk, opening->access.key, opening->call_ticket);
        pthread_mutex_lock(&bulk->lock);
        memcpy(peer->ticket, opening->call_ticket, sizeof peer->ticket);
        peer->is_calling = true;
        pthread_mutex_unlock(&bulk->lock);
    }

    node_call_bulk(bulk->transport, &opening->access.store, opening->endpoint, opening->call_ticket);
    opening->has_called = true;
    opening->call_ms = node_now_ms() + AGAIN_MS;
}

/* Waits that long at most. Returns whether the stream now has the connection that the peer has dialled. */
static bool take_called(struct opening *opening, uint64_t wait_ms)
{
    struct node_bulk_stream *stream = opening->stream;
    struct node_bulk *bulk = stream->bulk;
    struct node_bulk_peer *peer = stream->peer;

    pthread_mutex_lock(&bulk->lock);
    if (peer->called == NULL && wait_ms > 0)
        node_bulk_peer_wait(bulk, peer, wait_ms);

    struct node_bulk_stream *called = peer->called;
    peer->called = NULL;
    if (called != NULL) {
        if (stream->fd >= 0)
            close(stream->fd);
        stream->fd = called->fd;
        stream->in = called->in;
        stream->out = called->out;
        opening->is_accepted = true;
    }
    pthread_mutex_unlock(&bulk->lock);

    free(called);
    return opening->is_accepted;
}

/* Waits until the stream's own dial has connected, or the peer's has. The stream need not be dialling. */
static int wait_for_connection(struct opening *opening)
{
    struct pollfd polled = {.fd = opening->stream->fd, .events = POLLOUT};
    const bool is_dialling = polled.fd >= 0;
    int code = 0;

    while (code == 0) {
        if (is_dialling && poll(&polled, 1, SLICE_MS) > 0)
            return 0;

        call(opening);
        if (opening->has_called && take_called(opening, is_dialling ? 0 : SLICE_MS))
            return 0;
        code = may_wait(opening);
    }
    return code;
}

static int begin_dial(struct opening *opening)
{
    struct node_bulk_stream *stream = opening->stream;
    struct sockaddr_storage address;
    socklen_t n;

    if (node_endpoint_address(opening->access.host, opening->access.bulk_port, &address, &n) != 0)
        return REPLICA_E_UNAVAILABLE;

    const int fd = socket(address.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0)
        return REPLICA_E_UNAVAILABLE;

    pthread_mutex_lock(&stream->bulk->lock); /* From now on, a stopping transport shuts it down. */
    stream->fd = fd;
    pthread_mutex_unlock(&stream->bulk->lock);

    if (connect(fd, (const struct sockaddr *)&address, n) != 0 && errno != EINPROGRESS)
        return REPLICA_E_UNAVAILABLE;
    return 0;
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
    code = node_bulk_record_keys(stream->bulk->transport->curve_secret, opening->access.key, opening->ticket,
                                 salt, keys);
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

static int prepare_connection(struct node_bulk_stream *stream)
{
    int error = 0;
    socklen_t size = sizeof error;

    if (getsockopt(stream->fd, SOL_SOCKET, SO_ERROR, &error, &size) != 0 || error != 0)
        return REPLICA_E_UNAVAILABLE;

    fcntl(stream->fd, F_SETFL, fcntl(stream->fd, F_GETFL) & ~O_NONBLOCK);
    return node_bulk_stream_ready(stream);
}

int node_bulk_connect_accept(struct node_bulk_stream *stream)
{
    const struct node_bulk_wire wire = node_bulk_stream_wire(stream);
    uint8_t seal[NODE_BULK_TAG_SIZE];
    assert(stream->out != NULL);

    int code = prepare_connection(stream);
    if (code != 0)
        return code;

    code = node_bulk_record_seal(stream->out, NULL, 0, seal);
    return code == 0 ? wire.write(wire.context, seal, sizeof seal, false) : code;
}

static int finish_opening(struct opening *opening)
{
    int code = wait_for_connection(opening);
    if (code != 0)
        return code;
    if (opening->is_accepted)
        return node_bulk_connect_accept(opening->stream);

    code = prepare_connection(opening->stream);
    return code == 0 ? greet(opening) : code;
}

int node_bulk_connect_to_caller(struct node_bulk_stream *stream)
{
    struct opening opening = {
        .stream = stream, .began_ms = node_now_ms(), .access = stream->call->caller, .call_ms = NEVER};
    assert(stream->peer == NULL);

    memcpy(opening.ticket, stream->call->ticket, sizeof opening.ticket);
    sodium_memzero(stream->call, sizeof *stream->call);

    int code = begin_dial(&opening);
    if (code == 0)
        code = finish_opening(&opening);
    sodium_memzero(&opening, sizeof opening);
    return code;
}

static int open_for_sending(struct opening *opening, bool dials)
{
    if (!dials)
        return finish_opening(opening);

    int code = get_ticket(opening);
    if (code != 0)
        return code;

    opening->call_ms = node_now_ms() + CALL_MS;
    code = begin_dial(opening);
    return code == 0 ? finish_opening(opening) : code;
}

int node_bulk_connect(struct node_bulk_stream *stream)
{
    struct node_bulk *bulk = stream->bulk;
    struct node_bulk_peer *peer = stream->peer;
    struct opening opening = {.stream = stream, .began_ms = node_now_ms()};

    pthread_mutex_lock(&bulk->lock);
    assert(peer->opening && stream->fd < 0);
    memcpy(opening.endpoint, peer->endpoint, sizeof opening.endpoint);
    opening.access = peer->access;
    memcpy(stream->key, peer->access.key, sizeof stream->key);
    const bool dials = peer->access.host[0] != '\0' && !peer->prefers_call;
    pthread_mutex_unlock(&bulk->lock);

    const int code = open_for_sending(&opening, dials);

    pthread_mutex_lock(&bulk->lock);
    if (code == 0)
        peer->prefers_call = opening.is_accepted;
    else if (peer->streams_n == 1) /* A peer that is only busy declines additional connections. */
        peer->prefers_call = dials;
    node_bulk_stream_discard(peer->called);
    peer->called = NULL;
    peer->opening = peer->late = peer->has_ticket = peer->is_calling = false;
    pthread_mutex_unlock(&bulk->lock);

    sodium_memzero(&opening, sizeof opening);
    return code;
}
