/* Pieces of contents, in and out. Their bytes never pass through the peer, which says what is to be sent and
 * hears what came of it.
 *
 *   out  the peer's order ──▸ bulk channel: a thread of the connection reads the piece and sends it ──▸ UPLOADED
 *              └─that cannot reach the receiver─▸ a mover reads it ─▸ the limit ─▸ data channel ─────────┘
 *   in   bulk channel: a thread of the connection verifies and writes the piece ──▸ PIECE
 *        data channel: a mover does so ─▸ the limit ──────────────────────────────────┘
 *
 * Writing a page of ids may have the disk searched for the chunks that it names, and take as long as reading
 * a GiB. The searcher does that, so that the pieces behind it are not held up.
 *
 * A data frame is the content id (40), the piece's kind u8 and index u32 big-endian, and the bytes;
 * docs/protocol.md. */
#include "shell/node_internal.h"

#include "replica/contents_derived.h"
#include "replica/contents_files.h"
#include "replica/contents_reader.h"
#include "replica/error.h"
#include "replica/merkle.h"

#include <assert.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#define DATA_HEADER_SIZE NODE_PIECE_HEAD_SIZE
/* Bytes that may wait to be written: half as much again as the credit that the swarm grants. What a sender
 * sends beyond is thrown away. */
#define ARRIVING_BYTES_MAX ((size_t)96 << 20)
#define UPLOADS_MAX        64 /* pieces read ahead for peers: six times the swarm's slots */
_Static_assert(DATA_HEADER_SIZE + REPLICA_CHUNK_SIZE <= NODE_DATA_MESSAGE_MAX,
               "a chunk and its header fit in one message");
_Static_assert(DATA_HEADER_SIZE == REPLICA_CONTENT_ID_SIZE + 1 + 4, "content id, kind, index");
_Static_assert(REPLICA_CHUNK_SIZE == NODE_PIECE_SIZE_MAX, "no piece is larger than a chunk");
_Static_assert(REPLICA_CONTENTS_PACKED_MAX == REPLICA_LEAF_SIZE,
               "only larger contents go out unverified: swarm_source.c counts on it");

/* Arrivals */

struct arrival {
    struct node_job job;
    struct node_post came; /* of one that takes long to write: the peer hears at once that it came */
    struct node *node;
    struct replica_id source;
    struct replica_content_id content;
    struct replica_piece piece;
    int code;
    bool filled;                 /* all of the content is here: it can be synced */
    struct node_turn *turn;      /* over the bulk channel */
    struct node_limited limited; /* over the data channel */
    const uint8_t *data;
    size_t size;
    uint8_t bytes[];
};

static void write_arrival(struct node_job *job)
{
    struct arrival *arrival = (struct arrival *)job;
    struct replica_contents *contents = arrival->node->store->contents;
    arrival->code =
        replica_contents_write(contents, &arrival->content, arrival->piece, arrival->data, arrival->size);
    arrival->filled =
        arrival->code == 0 && replica_contents_state(contents, &arrival->content) == REPLICA_CONTENTS_FILLED;
}

static void tell_arrival(void *context)
{
    struct arrival *arrival = context;
    struct node *node = arrival->node;
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_PIECE,
                                      .source = arrival->source,
                                      .content = arrival->content,
                                      .piece = arrival->piece,
                                      .bytes = arrival->size,
                                      .code = arrival->code};
    assert(arrival->turn != NULL || atomic_load(&node->arriving_bytes) >= arrival->size);
    if (arrival->filled) /* a sync for each piece would make the disk flush all the way */
        node->contents_dirty = true;
    if (arrival->turn == NULL)
        atomic_fetch_sub(&node->arriving_bytes, arrival->size);
    node_step(node, &event);
    if (arrival->turn != NULL)
        node_turn_done(arrival->turn);
    free(arrival);
}

static void arrived(struct node_job *job)
{
    struct arrival *arrival = (struct arrival *)job;
    assert(arrival->turn == NULL); /* the bulk channel keeps to the limit by itself */
    arrival->limited = (struct node_limited){.call = tell_arrival, .context = arrival};
    node_limit_pass(&arrival->node->download_limit, arrival->size, &arrival->limited);
}

/* Errors: MALFORMED. */
static int read_header(const uint8_t *header, struct replica_content_id *ret_content,
                       struct replica_piece *ret_piece)
{
    const uint8_t *piece = header + REPLICA_CONTENT_ID_SIZE;
    if (piece[0] > REPLICA_PIECE_CHUNK)
        return REPLICA_E_MALFORMED;
    replica_content_id_decode(header, ret_content);
    ret_piece->kind = (enum replica_piece_kind)piece[0];
    ret_piece->index =
        (uint32_t)piece[1] << 24 | (uint32_t)piece[2] << 16 | (uint32_t)piece[3] << 8 | piece[4];
    return 0;
}

/* Writing it takes long, and without this word the peer would take the piece for lost on its way, and its
 * sender for dead. */
static void tell_that_it_came(void *context)
{
    const struct arrival *arrival = context;
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_PIECE,
                                      .source = arrival->source,
                                      .content = arrival->content,
                                      .piece = arrival->piece,
                                      .code = REPLICA_E_AGAIN};
    node_step(arrival->node, &event);
}

static bool takes_long(const struct arrival *arrival, const uint8_t *bytes)
{
    return replica_contents_files_arrive_slowly(arrival->node->store->contents, &arrival->content,
                                                arrival->piece, bytes, arrival->size);
}

static void submit(struct arrival *arrival)
{
    struct node *node = arrival->node;
    if (!takes_long(arrival, arrival->data)) {
        node_workers_submit(node->movers, &arrival->job);
        return;
    }
    arrival->came = (struct node_post){.call = tell_that_it_came, .context = arrival};
    node_loop_post(node->loop, &arrival->came);
    node_workers_submit(node->searcher, &arrival->job);
}

/* Copies the piece, for a mover or the searcher to write. */
static void keep(struct node *node, const struct gossip_principal *from,
                 const uint8_t header[NODE_PIECE_HEAD_SIZE], const uint8_t *bytes, size_t size)
{
    struct arrival *arrival;
    if (atomic_fetch_add(&node->arriving_bytes, size) + size > ARRIVING_BYTES_MAX ||
        (arrival = malloc(sizeof *arrival + size)) == NULL) {
        atomic_fetch_sub(&node->arriving_bytes, size);
        atomic_fetch_add(&node->arrivals_dropped, 1);
        return;
    }
    memset(arrival, 0, sizeof *arrival);
    arrival->job = (struct node_job){.run = write_arrival, .done = arrived};
    arrival->node = node;
    arrival->source = from->store;
    arrival->size = size;
    if (read_header(header, &arrival->content, &arrival->piece) != 0) {
        atomic_fetch_sub(&node->arriving_bytes, size);
        free(arrival);
        return;
    }
    memcpy(arrival->bytes, bytes, size);
    arrival->data = arrival->bytes;
    submit(arrival);
}

/* The thread of the connection writes the piece itself, so a sender is slowed down to what the disk takes.
 * Only what takes long is handed on: the sender's next pieces need not wait for a search of the disk. */
int node_pieces_receive(void *context, const struct gossip_principal *from, struct node_turn *turn,
                        const uint8_t header[NODE_PIECE_HEAD_SIZE], const uint8_t *bytes, size_t n)
{
    struct node *node = context;
    struct arrival *arrival = calloc(1, sizeof *arrival);
    int code;
    assert(turn != NULL);
    if (arrival == NULL || read_header(header, &arrival->content, &arrival->piece) != 0) {
        free(arrival);
        node_turn_done(turn);
        return REPLICA_E_MALFORMED;
    }
    arrival->node = node;
    arrival->source = from->store;
    arrival->turn = turn;
    arrival->data = bytes;
    arrival->size = n;
    if (takes_long(arrival, bytes)) {
        free(arrival);
        keep(node, from, header, bytes, n);
        node_turn_done(turn);
        return 0;
    }
    write_arrival(&arrival->job);
    code = arrival->code;
    arrival->job.post = (struct node_post){.call = tell_arrival, .context = arrival};
    node_loop_post(node->loop, &arrival->job.post);
    return code;
}

/* From the transport's thread, as bytes that anybody may have made up. */
void node_pieces_arrive(struct node *node, const struct gossip_principal *from, const uint8_t *bytes,
                        size_t n)
{
    if (n >= DATA_HEADER_SIZE && n <= NODE_DATA_MESSAGE_MAX)
        keep(node, from, bytes, bytes + DATA_HEADER_SIZE, n - DATA_HEADER_SIZE);
}

/* Uploads */

struct upload {
    struct node_job job;
    struct node_parcel parcel;   /* over the bulk channel */
    struct node_limited limited; /* over the data channel */
    struct node *node;
    struct gossip_upload order;
    uint8_t *frame; /* read, not sent yet */
    uint64_t size;
    int code;
    bool is_relayed; /* The chunk has been fetched for this upload (node_derived.c). */
    bool resent;     /* The swarm has already been told that this upload ended. */
};

static void write_header(const struct gossip_upload *order, uint8_t header[DATA_HEADER_SIZE])
{
    uint8_t *piece = header + REPLICA_CONTENT_ID_SIZE;
    replica_content_id_encode(&order->content, header);
    piece[0] = (uint8_t)order->piece.kind;
    for (int i = 0; i < 4; i++)
        piece[1 + i] = (uint8_t)(order->piece.index >> (24 - 8 * i));
}

static int read_ids(struct upload *upload, uint8_t *bytes)
{
    struct replica_buffer ids;
    int rv;
    replica_buffer_init(&ids);
    rv = replica_contents_read_piece(upload->node->store->contents, &upload->order.content,
                                     upload->order.piece, &ids);
    if (rv == 0) {
        upload->size = ids.size;
        memcpy(bytes, ids.data, ids.size);
    }
    replica_buffer_close(&ids);
    return rv;
}

/* bytes: as many as the largest chunk has. */
static int read_stored(struct upload *upload, uint8_t *bytes)
{
    const struct gossip_upload *order = &upload->order;
    size_t n = 0;
    if (order->piece.kind != REPLICA_PIECE_CHUNK)
        return read_ids(upload, bytes);
    if (order->piece.index >= replica_merkle_chunks(order->content.length))
        return REPLICA_E_INVALID;
    upload->size = replica_merkle_chunk_size(order->content.length, order->piece.index);
    return replica_contents_read(upload->node->store->contents, &order->content,
                                 (uint64_t)order->piece.index * REPLICA_CHUNK_SIZE, bytes,
                                 (size_t)upload->size, &n);
}

static int read_piece(struct upload *upload, uint8_t *bytes)
{
    size_t n = 0;
    int rv = read_stored(upload, bytes);
    if (rv != REPLICA_E_ABSENT)
        return rv;
    rv = replica_derived_read(upload->node->store->contents, &upload->order.content, upload->order.piece,
                              bytes, &n);
    upload->size = n;
    return rv;
}

static void read_upload(struct node_job *job)
{
    struct upload *upload = (struct upload *)job;
    upload->frame = malloc(DATA_HEADER_SIZE + REPLICA_CHUNK_SIZE);
    upload->code =
        upload->frame == NULL ? REPLICA_E_NOMEM : read_piece(upload, upload->frame + DATA_HEADER_SIZE);
    if (upload->code == 0)
        write_header(&upload->order, upload->frame);
}

/* A node reads a derived content by requesting its pieces from itself. */
static bool is_local(const struct upload *upload)
{
    return replica_id_equal(&upload->order.to, &upload->node->store->id);
}

/* On the loop, so that the transport may end before the workers do. */
static int hand_over(struct upload *upload)
{
    struct node *node = upload->node;
    const char *endpoint = node_wire_endpoint(node, &upload->order.to);
    uint8_t *frame = upload->frame;
    assert(frame != NULL);
    if (is_local(upload)) {
        node_pieces_arrive(node, &node->principal, frame, DATA_HEADER_SIZE + (size_t)upload->size);
        return 0;
    }
    if (endpoint == NULL)
        return REPLICA_E_NOTFOUND;
    upload->frame = NULL;
    return node_transport_send(node->transport, NODE_CHANNEL_DATA, &upload->order.to, endpoint, frame,
                               DATA_HEADER_SIZE + (size_t)upload->size);
}

static void relay(void *context, int code);

/* The piece has left, or will not. */
static void end_upload(void *context)
{
    struct upload *upload = context;
    struct node *node = upload->node;
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_UPLOADED,
                                      .source = upload->order.to,
                                      .content = upload->order.content,
                                      .piece = upload->order.piece,
                                      .bytes = upload->size};
    assert(node->uploading > 0);
    if (upload->code == REPLICA_E_ABSENT && !upload->is_relayed &&
        node_derived_fetch(node, &upload->order, relay, upload))
        return;
    event.code = upload->code;
    if (upload->code == REPLICA_E_IO) /* what is damaged is said by whom it is set aside */
        node_log(NODE_LOG_ERROR, "read_failed",
                 "length=%llu error=%s text=\"a content in %s/contents cannot be read\"",
                 (unsigned long long)upload->order.content.length, replica_error_symbol(upload->code),
                 node->config->data);
    node->uploading--;
    if (!upload->resent)
        node_step(node, &event);
    free(upload->frame);
    free(upload);
}

static void leave(void *context)
{
    struct upload *upload = context;
    if (upload->code == 0 && !upload->node->ending)
        upload->code = hand_over(upload);
    end_upload(upload);
}

static void uploaded(struct node_job *job)
{
    struct upload *upload = (struct upload *)job;
    upload->limited = (struct node_limited){.call = leave, .context = upload};
    node_limit_pass(&upload->node->upload_limit, (size_t)upload->size, &upload->limited);
}

/* Over the bulk channel */

/* Reads without hashing, which would be a fifth of what a transfer costs: the bytes were verified when they
 * came here, and the receiver does so again. If the disk has damaged them since, he complains
 * (node_pieces_recheck). After any error read_piece, which hashes, tells what is wrong. */
static int read_quickly(struct upload *upload, uint8_t *bytes)
{
    const struct gossip_upload *order = &upload->order;
    struct replica_contents_reader *reader;
    size_t n = 0;
    int rv;
    if (order->piece.kind != REPLICA_PIECE_CHUNK ||
        order->piece.index >= replica_merkle_chunks(order->content.length))
        return REPLICA_E_INVALID;
    upload->size = replica_merkle_chunk_size(order->content.length, order->piece.index);
    rv = replica_contents_reader_open(upload->node->store->contents, &order->content, &reader);
    if (rv != 0)
        return rv;
    rv = replica_contents_reader_read(reader, bytes, (size_t)upload->size,
                                      (uint64_t)order->piece.index * REPLICA_CHUNK_SIZE, &n);
    replica_contents_reader_close(&reader);
    return rv == 0 && n != upload->size ? REPLICA_E_IO : rv;
}

/* A receiver says that a piece of ours was damaged. Reading it with care sets it aside if that is so. */
void node_pieces_recheck(void *context, const uint8_t header[NODE_PIECE_HEAD_SIZE])
{
    struct node *node = context;
    struct replica_content_id content;
    struct replica_piece piece;
    struct replica_buffer bytes;
    replica_buffer_init(&bytes);
    if (read_header(header, &content, &piece) == 0)
        (void)replica_contents_read_piece(node->store->contents, &content, piece, &bytes);
    replica_buffer_close(&bytes);
}

static int load_parcel(struct node_parcel *parcel, uint8_t *bytes, size_t *ret_n)
{
    struct upload *upload = (struct upload *)((char *)parcel - offsetof(struct upload, parcel));
    int rv = read_quickly(upload, bytes);
    if (rv != 0)
        rv = read_piece(upload, bytes);
    *ret_n = (size_t)upload->size;
    return rv;
}

static int open_parcel(struct node_parcel *parcel, int *ret_fd, uint64_t *ret_offset, size_t *ret_n)
{
    struct upload *upload = (struct upload *)((char *)parcel - offsetof(struct upload, parcel));
    const struct gossip_upload *order = &upload->order;
    if (order->piece.kind != REPLICA_PIECE_CHUNK ||
        order->piece.index >= replica_merkle_chunks(order->content.length))
        return REPLICA_E_INVALID;
    upload->size = replica_merkle_chunk_size(order->content.length, order->piece.index);
    *ret_offset = (uint64_t)order->piece.index * REPLICA_CHUNK_SIZE;
    *ret_n = (size_t)upload->size;
    return replica_contents_files_fd(upload->node->store->contents, &order->content, ret_fd);
}

static void parcel_ended(void *context)
{
    struct upload *upload = context;
    if (upload->code == REPLICA_E_UNAVAILABLE && !upload->node->ending)
        node_workers_submit(upload->node->movers, &upload->job);
    else
        end_upload(upload);
}

static void parcel_sent(struct node_parcel *parcel, int code)
{
    struct upload *upload = (struct upload *)((char *)parcel - offsetof(struct upload, parcel));
    upload->code = code;
    upload->job.post = (struct node_post){.call = parcel_ended, .context = upload};
    node_loop_post(upload->node->loop, &upload->job.post);
}

static void begin_resend(void *context)
{
    struct upload *upload = context;
    upload->code = upload->node->uploading++ < UPLOADS_MAX ? REPLICA_E_UNAVAILABLE : REPLICA_E_BUSY;
    parcel_ended(upload);
}

/* The receiver would request the piece again, but its timeout can be longer than a commit waits. */
void node_pieces_resend(void *context, const struct replica_id *to,
                        const uint8_t header[NODE_PIECE_HEAD_SIZE])
{
    struct node *node = context;
    struct gossip_upload order = {.to = *to};
    struct upload *upload;
    if (read_header(header, &order.content, &order.piece) != 0 || (upload = malloc(sizeof *upload)) == NULL)
        return;
    *upload = (struct upload){
        .job = {.run = read_upload, .done = uploaded}, .node = node, .order = order, .resent = true};
    upload->job.post = (struct node_post){.call = begin_resend, .context = upload};
    node_loop_post(node->loop, &upload->job.post);
}

static bool post_parcel(struct upload *upload)
{
    struct node *node = upload->node;
    const char *endpoint = node_wire_endpoint(node, &upload->order.to);
    upload->parcel.load = load_parcel;
    upload->parcel.open = open_parcel;
    upload->parcel.sent = parcel_sent;
    write_header(&upload->order, upload->parcel.head);
    return endpoint != NULL &&
           node_transport_post(node->transport, &upload->order.to, endpoint, &upload->parcel) == 0;
}

static void start_upload(struct upload *upload)
{
    if (is_local(upload) || !post_parcel(upload))
        node_workers_submit(upload->node->movers, &upload->job);
}

static void relay(void *context, int code)
{
    struct upload *upload = context;
    upload->is_relayed = true;
    free(upload->frame);
    upload->frame = NULL;
    if (code == 0 && !upload->node->ending)
        start_upload(upload);
    else
        end_upload(upload);
}

void node_pieces_upload(struct node *node, const struct gossip_upload *order)
{
    struct upload *upload = calloc(1, sizeof *upload);
    if (upload == NULL) { /* the peer would wait for its end for ever, and keep one of its few slots for it */
        node_step_stop(node, REPLICA_E_NOMEM);
        return;
    }
    *upload = (struct upload){.job = {.run = read_upload, .done = uploaded}, .node = node, .order = *order};
    if (node->uploading++ < UPLOADS_MAX) {
        start_upload(upload);
        return;
    }
    upload->code = REPLICA_E_BUSY;
    upload->job.post = (struct node_post){.call = end_upload, .context = upload};
    node_loop_post(node->loop, &upload->job.post);
}
