/* Streams of our own: parcels wait by peer, and each of the peer's streams takes the next one.
 *
 *   no stream ──parcel──▶ opening ──seal──▶ carrying ──nothing to carry for a while──▶ no stream
 *
 * A failure ends a stream in either state, and no other is opened for some time. Parcels use the data channel until the
 * next stream is established: if they waited for each retry, the receiver's requests would expire, and the swarm would
 * measure the wait as a slow link. While more parcels wait for a fast peer than it has idle streams, one more stream is opened.
 *
 * A run can occupy its stream for a second, so the stream sends waiting single pieces before each chunk of a run.
 * Their amount is limited, and streams take parcels in order otherwise, so single pieces cannot starve a run.
 *
 * A firewall may begin to block the port at any time. So when an established connection fails, the peer's
 * other connections are ended too, and pieces that TCP had not delivered are reported to the handler. */
#include "backends/transport/bulk.h"

#include "backends/transport/link.h"
#include "platform/process/lock.h"
#include "platform/process/loop.h"
#include "platform/process/tcp.h"

#include <assert.h>
#include <errno.h>
#include <linux/sockios.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#define PARCELS_MAX     256   /* that wait for one peer: all uploads of the swarm, and as many resends */
#define IDLE_MS         15000 /* without a parcel */
#define HEAR_MS         250   /* between looks for complaints while there is none */
#define BACKOFF_MS      1000  /* after a failure, doubled … */
#define BACKOFF_DOUBLES 9     /* … up to some minutes: a port that is shut will hardly open soon */
#define FAST            64    /* bytes in a microsecond: only then does one more connection make it faster */
/* From this round-trip time on, Linux's default TCP window of about 3 MiB carries less than one core can process. */
#define DISTANT_US 2000
/* From this round-trip time on, a new connection's slow start takes as long as a warm one needs for FAR_PIECES
 * chunks. It would only delay the end of a shorter transfer. */
#define FAR_US     20000
#define FAR_PIECES 32
/* Single pieces before one chunk of a run. They also end at a chunk's size in bytes. */
#define OVERTAKING_MAX 16

/* One complaint at most for each piece that is sent, so that a peer who complains of all of them costs no
 * more than reading them twice. Errors: the connection's. */
static int hear_complaint(struct node_bulk_stream *stream)
{
    const struct node_transport_handler *handler = &stream->bulk->transport->handler;
    uint8_t sealed[NODE_BULK_COMPLAINT_SIZE], head[NODE_PIECE_HEAD_SIZE];
    ssize_t n = recv(stream->fd, sealed, sizeof sealed, MSG_DONTWAIT | MSG_PEEK);
    int code;
    /* Closed: the kernel would still take a piece, which nobody would get */
    if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR))
        return REPLICA_E_UNAVAILABLE;
    if (n != sizeof sealed)
        return 0;
    recv(stream->fd, sealed, sizeof sealed, MSG_DONTWAIT);
    code = node_bulk_record_open(stream->in, sealed, sizeof head, head);
    if (code == 0 && handler->on_complaint != NULL)
        handler->on_complaint(handler->context, head);
    return code;
}

static void start_stream(struct node_bulk *bulk, struct node_bulk_peer *peer);

static unsigned streams_max(const struct node_bulk *bulk, const struct node_bulk_peer *peer)
{
    return peer->is_distant ? NODE_BULK_PEER_STREAMS_MAX : bulk->peer_max;
}

/* Opens one more stream if that helps. A waiting run counts as a sign of speed, because the swarm forms runs only
 * on fast links. The lock is held. */
static void grow(struct node_bulk *bulk, struct node_bulk_peer *peer)
{
    assert(node_lock_is_held(&bulk->lock));
    if (peer->opening || peer->queue.n <= peer->idle_n || node_now_ms() < peer->retry_ms ||
        atomic_load(&bulk->stopping) || peer->streams_n >= streams_max(bulk, peer))
        return;
    if (peer->streams_n > 0 && peer->access.round_trip_us >= FAR_US && peer->taken_n < FAR_PIECES)
        return;
    if (peer->streams_n == 0 || peer->fast ||
        REPLICA_ITEM(peer->queue.first, struct node_parcel, link)->run.following > 0)
        start_stream(bulk, peer);
}

/* NULL: there was none for HEAR_MS. */
static struct node_parcel *take_parcel(struct node_bulk_stream *stream)
{
    struct node_bulk *bulk = stream->bulk;
    struct node_bulk_peer *peer = stream->peer;
    struct node_parcel *parcel = NULL;
    bool in_time = true;
    pthread_mutex_lock(&bulk->lock);
    while (peer->queue.n == 0 && in_time && !atomic_load(&bulk->stopping)) {
        peer->idle_n++;
        in_time = node_bulk_peer_wait(bulk, peer, HEAR_MS);
        peer->idle_n--;
    }
    if (peer->queue.n > 0 && !atomic_load(&bulk->stopping)) {
        parcel = node_bulk_peer_take(peer, REPLICA_ITEM(peer->queue.first, struct node_parcel, link));
        grow(bulk, peer);
    }
    pthread_mutex_unlock(&bulk->lock);
    return parcel;
}

/* Returns the oldest single piece, or NULL if there is none or idle streams are about to empty the queue. */
static struct node_parcel *take_single(struct node_bulk_stream *stream)
{
    struct node_bulk_peer *peer = stream->peer;
    struct node_parcel *parcel = NULL;
    if (atomic_load(&peer->singles_n) == 0)
        return NULL;
    pthread_mutex_lock(&stream->bulk->lock);
    REPLICA_LIST_EACH (struct node_parcel, queued, &peer->queue, link)
        if (queued->run.following == 0 && peer->queue.n > peer->idle_n) {
            parcel = node_bulk_peer_take(peer, queued);
            break;
        }
    pthread_mutex_unlock(&stream->bulk->lock);
    return parcel;
}

/* NULL: there was none for long. Errors: the connection's. */
static int next_parcel(struct node_bulk_stream *stream, struct node_parcel **ret_parcel)
{
    struct node_parcel *parcel = take_parcel(stream);
    int code = 0;
    for (int i = 1; code == 0 && parcel == NULL && i < IDLE_MS / HEAR_MS; i++) {
        if (atomic_load(&stream->bulk->stopping))
            break;
        if (node_tcp_is_broken(stream->fd, NODE_BULK_BROKEN_MS))
            return REPLICA_E_UNAVAILABLE;
        code = hear_complaint(stream);
        if (code == 0)
            parcel = take_parcel(stream);
    }
    *ret_parcel = parcel;
    return code;
}

/* A connection is fast if it is near one core's speed, or moves a piece per round trip and so nears the TCP window. */
static void note_speed(struct node_bulk_stream *stream, size_t n, uint64_t took_us)
{
    struct node_bulk *bulk = stream->bulk;
    const uint64_t rtt_us = node_tcp_round_trip_us(stream->fd);
    pthread_mutex_lock(&bulk->lock);
    stream->peer->failures = 0;
    stream->peer->is_distant = rtt_us >= DISTANT_US;
    stream->peer->fast = n > NODE_BULK_RECORD_MAX && (n / (took_us + 1) >= FAST || took_us < rtt_us);
    grow(bulk, stream->peer);
    pthread_mutex_unlock(&bulk->lock);
}

/* Errors: the connection's; INVALID: it is not in a file, and nothing was sent. */
static int carry_file(struct node_bulk_stream *stream, struct node_parcel *parcel,
                      struct node_bulk_head *head)
{
    struct node_bulk_wire wire = node_bulk_stream_wire(stream);
    uint8_t packed[NODE_BULK_HEAD_SIZE];
    uint64_t offset;
    int fd, code;
    assert(stream->bulk->transport->channels[NODE_CHANNEL_DATA].plain); /* the kernel encrypts nothing */
    if (parcel->open == NULL || parcel->open(parcel, &fd, &offset, &head->size) != 0)
        return REPLICA_E_INVALID;
    node_bulk_record_pack_head(head, packed);
    code = wire.write(wire.context, packed, sizeof packed, true);
    if (code == 0)
        code = node_bulk_stream_send_file(stream, fd, offset, head->size);
    close(fd);
    return code;
}

/* Errors: the connection's; *ret_failed: why the parcel has no bytes, if so. */
static int carry_bytes(struct node_bulk_stream *stream, struct node_parcel *parcel, bool plain,
                       struct node_bulk_head *head, int *ret_failed)
{
    struct node_bulk_wire wire = node_bulk_stream_collecting_wire(stream);
    int code;
    *ret_failed =
        parcel->encode == NULL ? REPLICA_E_REFUSED : parcel->encode(parcel, stream->bytes, &head->size);
    if (*ret_failed == REPLICA_E_REFUSED && plain &&
        (code = carry_file(stream, parcel, head)) != REPLICA_E_INVALID) {
        *ret_failed = 0;
        return code;
    }
    if (*ret_failed == REPLICA_E_REFUSED)
        *ret_failed = parcel->load(parcel, stream->bytes, &head->size);
    return *ret_failed != 0 ? 0
                            : node_bulk_record_write_piece(&wire, plain ? NULL : stream->out, head,
                                                           stream->bytes, stream->scratch);
}

static void note_sent(struct node_bulk_stream *stream, struct node_parcel *parcel, size_t n)
{
    struct node_bulk_recent *recent = &stream->recent[stream->pieces++ % NODE_BULK_RECENT_MAX];
    parcel->sent_bytes += n;
    recent->to = parcel->to;
    recent->end = stream->written;
    memcpy(recent->head, parcel->run.head, sizeof recent->head);
}

/* Writes the first piece of the parcel's run, perhaps only into the stream's collected bytes. Errors: as for
 * carry_bytes. */
static int write_piece(struct node_bulk_stream *stream, struct node_parcel *parcel, size_t *ret_n,
                       int *ret_failed)
{
    const bool plain = stream->bulk->transport->channels[NODE_CHANNEL_DATA].plain;
    struct node_bulk_head head = {.continues = parcel->run.following > 0};
    int code;
    if (atomic_load(&parcel->is_recalled)) {
        *ret_failed = REPLICA_E_BUSY;
        return 0;
    }
    memcpy(head.piece, parcel->run.head, sizeof head.piece);
    code = carry_bytes(stream, parcel, plain, &head, ret_failed);
    if (code == 0 && *ret_failed == 0)
        *ret_n = head.size;
    return code;
}

/* Sends the next chunk of a run. Complaints come first, because this may be the very piece, requested again. Only the
 * first and the last piece of a run take the lock. Errors: as for carry_bytes. */
static int carry_piece(struct node_bulk_stream *stream, struct node_parcel *parcel, bool is_first,
                       int *ret_failed)
{
    int code = hear_complaint(stream);
    const uint64_t began_us = node_now_us();
    size_t n = 0;
    if (code == 0)
        code = write_piece(stream, parcel, &n, ret_failed);
    if (code == 0)
        code = node_bulk_stream_flush(stream);
    if (code != 0 || *ret_failed != 0)
        return code;
    note_sent(stream, parcel, n);
    if (is_first || parcel->run.following == 0)
        note_speed(stream, n, node_now_us() - began_us);
    return 0;
}

struct batched {
    struct node_parcel *parcel;
    size_t n;
    int failed;
};

/* Sends a single piece, and those that wait behind it, up to max pieces or about max_bytes. */
static int carry_singles(struct node_bulk_stream *stream, struct node_parcel *parcel, size_t max,
                         size_t max_bytes)
{
    struct batched batch[NODE_BULK_BATCH_MAX];
    const uint64_t began_us = node_now_us();
    size_t n = 0, bytes = 0;
    int code;
    assert(max <= NODE_BULK_BATCH_MAX);
    do {
        struct batched *item = &batch[n++];
        *item = (struct batched){.parcel = parcel};
        code = stream->collected_n == 0 ? hear_complaint(stream) : 0;
        if (code == 0)
            code = write_piece(stream, parcel, &item->n, &item->failed);
        bytes += item->n;
    } while (code == 0 && n < max && bytes <= max_bytes && (parcel = take_single(stream)) != NULL);
    if (code == 0)
        code = node_bulk_stream_flush(stream);
    if (code == 0 && bytes > 0)
        note_speed(stream, bytes, node_now_us() - began_us);
    for (const struct batched *item = batch; item < batch + n; item++) {
        if (code == 0 && item->failed == 0)
            note_sent(stream, item->parcel, item->n);
        item->parcel->sent(item->parcel, code == 0 ? item->failed : REPLICA_E_UNAVAILABLE);
    }
    return code;
}

static int carry_overtaking(struct node_bulk_stream *stream)
{
    struct node_parcel *parcel = take_single(stream);
    return parcel == NULL ? 0 : carry_singles(stream, parcel, OVERTAKING_MAX, NODE_PIECE_SIZE_MAX - 1);
}

static int carry_run(struct node_bulk_stream *stream, struct node_parcel *parcel)
{
    bool is_first = true;
    int failed = 0, code;
    do {
        code = carry_overtaking(stream);
        if (code == 0)
            code = carry_piece(stream, parcel, is_first, &failed);
        is_first = false;
    } while (code == 0 && failed == 0 && node_run_advance(&parcel->run));
    parcel->sent(parcel, code == 0 ? failed : REPLICA_E_UNAVAILABLE);
    return code;
}

/* SIOCOUTQ counts the written bytes that the receiver has not acknowledged, even after a reset or a timeout. */
static void report_undelivered(const struct node_bulk_stream *stream)
{
    const struct node_transport_handler *handler = &stream->bulk->transport->handler;
    uint64_t i = stream->pieces > NODE_BULK_RECENT_MAX ? stream->pieces - NODE_BULK_RECENT_MAX : 0;
    int unacknowledged;
    if (handler->on_undelivered == NULL || atomic_load(&stream->bulk->stopping) ||
        ioctl(stream->fd, SIOCOUTQ, &unacknowledged) != 0)
        return;
    while (i < stream->pieces) {
        const struct node_bulk_recent *first = &stream->recent[i++ % NODE_BULK_RECENT_MAX];
        struct node_run run = {.following = 0};
        if (first->end + (uint64_t)unacknowledged <= stream->written)
            continue;
        memcpy(run.head, first->head, sizeof run.head);
        while (i < stream->pieces && node_run_extend(&run, stream->recent[i % NODE_BULK_RECENT_MAX].head))
            i++;
        handler->on_undelivered(handler->context, &first->to, &run);
    }
}

/* Otherwise each of the peer's other streams would take a parcel and wait for a timeout of its own. */
static void end_sibling_streams(const struct node_bulk_stream *failed)
{
    struct node_bulk *bulk = failed->bulk;
    pthread_mutex_lock(&bulk->lock);
    REPLICA_LIST_EACH (const struct node_bulk_stream, stream, &bulk->streams, link)
        if (stream != failed && stream->peer == failed->peer && stream->fd >= 0)
            shutdown(stream->fd, SHUT_RDWR);
    pthread_mutex_unlock(&bulk->lock);
}

static void leave(struct node_bulk_stream *stream, int code)
{
    struct node_bulk *bulk = stream->bulk;
    struct node_bulk_peer *peer = stream->peer;
    struct replica_list left = {0};
    pthread_mutex_lock(&bulk->lock);
    assert(peer->streams_n > 0);
    if (code != 0) {
        peer->retry_ms =
            node_now_ms() +
            ((uint64_t)BACKOFF_MS << (peer->failures < BACKOFF_DOUBLES ? peer->failures : BACKOFF_DOUBLES));
        peer->failures++;
    }
    if (--peer->streams_n == 0) {
        left = node_bulk_peer_take_all(peer);
        peer->taken_n = 0;
    }
    pthread_mutex_unlock(&bulk->lock);
    node_bulk_peer_give_back(left);
}

static void *run(void *context)
{
    struct node_bulk_stream *stream = context;
    struct node_parcel *parcel;
    int code = node_bulk_connect(stream);
    const bool connected = code == 0;
    while (code == 0 && (code = next_parcel(stream, &parcel)) == 0 && parcel != NULL)
        code = parcel->run.following == 0
                   ? carry_singles(stream, parcel, NODE_BULK_BATCH_MAX, NODE_BULK_BATCH_BYTES)
                   : carry_run(stream, parcel);
    if (connected && code != 0) {
        end_sibling_streams(stream);
        report_undelivered(stream);
    }
    leave(stream, code);
    node_bulk_stream_end(stream);
    return NULL;
}

/* Or not, for want of memory or of a place among all streams. */
static void start_stream(struct node_bulk *bulk, struct node_bulk_peer *peer)
{
    struct node_bulk_stream *stream = calloc(1, sizeof *stream);
    if (stream == NULL)
        return;
    stream->fd = -1;
    stream->peer = peer;
    peer->opening = true;
    peer->has_ticket = false;
    peer->streams_n++;
    if (node_bulk_stream_start(bulk, stream, peer->streams_n - 1, run) == 0)
        return;
    peer->opening = false;
    peer->streams_n--;
    free(stream);
}

void node_bulk_send_prepare(struct node_bulk *bulk, const struct node_access *access, const char *endpoint,
                            const uint8_t ticket[NODE_BULK_TICKET_SIZE])
{
    pthread_mutex_lock(&bulk->lock);
    const bool has_room = bulk->outbound_n < bulk->shared_max / 2;
    struct node_bulk_peer *peer = has_room ? node_bulk_peer_obtain(bulk, access, endpoint) : NULL;
    if (peer != NULL && peer->streams_n == 0 && peer->failures == 0) {
        peer->used_ms = node_now_ms();
        start_stream(bulk, peer);
        peer->has_ticket = peer->opening;
        memcpy(peer->ticket, ticket, sizeof peer->ticket);
    }
    pthread_mutex_unlock(&bulk->lock);
}

/* The lock is held. Errors: UNAVAILABLE. */
static int push(struct node_bulk *bulk, struct node_bulk_peer *peer, struct node_parcel *parcel)
{
    peer->used_ms = node_now_ms();
    if (atomic_load(&bulk->stopping) || peer->late || peer->queue.n >= PARCELS_MAX ||
        (peer->streams_n == 0 && peer->used_ms < peer->retry_ms))
        return REPLICA_E_UNAVAILABLE;
    if (peer->streams_n == 0 && peer->failures > 0) {
        start_stream(bulk, peer);
        peer->late = peer->opening;
        return REPLICA_E_UNAVAILABLE;
    }
    node_bulk_peer_append(peer, parcel);
    grow(bulk, peer);
    if (peer->streams_n == 0) { /* nobody would carry it. It is the only one: see node_bulk_peer */
        node_bulk_peer_take_all(peer);
        return REPLICA_E_UNAVAILABLE;
    }
    /* To all: a signal might wake only the stream that waits for its ticket, and the idle ones would sleep
     * on. */
    pthread_cond_broadcast(&peer->changed);
    return 0;
}

int node_transport_post(struct node_transport *transport, const struct replica_id *to, const char *endpoint,
                        struct node_parcel *parcel)
{
    struct node_bulk *bulk = transport == NULL ? NULL : transport->bulk;
    struct node_access access;
    int code = REPLICA_E_UNAVAILABLE;

    if (bulk == NULL ||
        node_link_table_access(&transport->channels[NODE_CHANNEL_CONTROL], to, endpoint, &access) != 0)
        return REPLICA_E_UNAVAILABLE;
    if (access.host[0] != '\0' && access.bulk_port == 0) /* Its hello says that it has no bulk channel. */
        return REPLICA_E_UNAVAILABLE;

    pthread_mutex_lock(&bulk->lock);
    struct node_bulk_peer *peer = node_bulk_peer_obtain(bulk, &access, endpoint);
    if (peer != NULL) {
        parcel->to = *to;
        code = push(bulk, peer, parcel);
    }
    pthread_mutex_unlock(&bulk->lock);
    return code;
}
