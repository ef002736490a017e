#include "backends/bucket/body.h"

#include "replica/contents_derived.h"
#include "replica/contents_reader.h"
#include "replica/contents_store.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/number.h"
#include "replica/stream.h"
#include "replica/stream_pieces.h"

#include <assert.h>
#include <stdlib.h>

void node_bucket_body_init(struct node_bucket_body *body, struct replica_contents *contents,
                           const struct gossip_bucket_order *order)
{
    *body = (struct node_bucket_body){
        .contents = contents, .order = order, .size = order->bytes.size, .piece_at = order->bytes.size};
    for (size_t i = 0; i < order->extents_n; i++) {
        assert(replica_extent_is_sound(&order->extents[i]));
        body->size += replica_extent_size(&order->extents[i]);
    }
}

/* Any hold also keeps the content's ids. */
static struct replica_range chunks_of(const struct replica_extent *extent)
{
    const uint64_t length = extent->content.length;
    const struct replica_piece first = replica_extent_piece(length, extent->first),
                               last = replica_extent_piece(length, extent->first + extent->count - 1);
    const uint32_t from = first.kind == REPLICA_PIECE_CHUNK ? first.index : 0;
    return (struct replica_range){from, last.kind == REPLICA_PIECE_CHUNK ? last.index + 1 - from : 0};
}

int node_bucket_body_hold(struct node_bucket_body *body)
{
    const struct gossip_bucket_order *order = body->order;
    int rv = 0;
    body->holds = calloc(order->extents_n + 1, sizeof(struct replica_contents_hold *));
    if (body->holds == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; rv == 0 && i < order->extents_n; i++)
        if (!order->extents[i].is_hole)
            rv = replica_contents_hold(body->contents, &order->extents[i].content,
                                       chunks_of(&order->extents[i]), &body->holds[i]);
    return rv;
}

static void close_reader(struct node_bucket_body *body)
{
    if (body->reader != NULL)
        replica_contents_reader_close(&body->reader);
}

void node_bucket_body_rest(struct node_bucket_body *body)
{
    close_reader(body);
    replica_buffer_close(&body->piece);
}

void node_bucket_body_close(struct node_bucket_body *body)
{
    node_bucket_body_rest(body);
    for (size_t i = 0; body->holds != NULL && i < body->order->extents_n; i++)
        replica_contents_unhold(&body->holds[i]);
    free(body->holds);
    body->holds = NULL;
}

/* Moves the cursor to the piece that contains the position, and returns that piece's size. */
static size_t seek_piece(struct node_bucket_body *body, uint64_t at)
{
    if (at < body->piece_at) {
        node_bucket_body_rest(body);
        body->extent = body->slot = 0;
        body->piece_at = body->order->bytes.size;
    }
    for (;;) {
        const struct replica_extent *extent = &body->order->extents[body->extent];
        const struct replica_extent part = replica_extent_part(extent, extent->first + body->slot, 1);
        const size_t size = (size_t)replica_extent_size(&part);
        if (at < body->piece_at + size)
            return size;
        body->piece_at += size;
        body->piece.size = 0;
        if (extent->is_hole || ++body->slot == extent->count) {
            close_reader(body);
            body->extent++;
            body->slot = 0;
        }
    }
}

static bool read_without_hashing(struct node_bucket_body *body, const struct replica_content_id *content,
                                 uint64_t offset, void *data, size_t size)
{
    size_t n;
    if (replica_span_is(content))
        return replica_stream_pieces_read_unverified(body->contents, content, offset, data, size);
    if (body->reader == NULL && replica_contents_reader_open(body->contents, content, &body->reader) != 0)
        return false;
    return replica_contents_reader_read(body->reader, data, size, offset, &n) == 0 && n == size;
}

static uint64_t *checksum_at_cursor(struct node_bucket_body *body)
{
    const size_t i = body->piece_at / REPLICA_CHUNK_SIZE;

    assert(i < sizeof body->checksums / sizeof *body->checksums);
    return &body->checksums[i];
}

void node_bucket_body_note_verified(struct node_bucket_body *body)
{
    const struct replica_extent *extent = &body->order->extents[body->extent];
    const uint32_t chunk = replica_extent_piece(extent->content.length, extent->first + body->slot).index;

    assert(body->piece.size > 0);

    if (body->piece.size == REPLICA_CHUNK_SIZE)
        *checksum_at_cursor(body) = replica_chunk_checksum(chunk, body->piece.data, body->piece.size);
}

/* 0: the whole chunk at the cursor has not been hashed lately. */
static uint64_t recall_checksum(struct node_bucket_body *body, const struct replica_content_id *content,
                                uint32_t chunk)
{
    const uint64_t noted = *checksum_at_cursor(body);

    return noted != 0 ? noted : replica_stream_checksum(body->contents, content, chunk);
}

/* A chunk that was hashed a moment ago is verified by its checksum, which is ten times as fast. */
static bool read_quickly(struct node_bucket_body *body, const struct replica_content_id *content,
                         uint32_t chunk, size_t size, bool verifies)
{
    const uint64_t checksum =
        verifies && size == REPLICA_CHUNK_SIZE ? recall_checksum(body, content, chunk) : 0;
    if (replica_span_is(content) || (verifies && checksum == 0) ||
        !read_without_hashing(body, content, chunk * REPLICA_CHUNK_SIZE, body->piece.data, size))
        return false;
    return !verifies || replica_chunk_checksum(chunk, body->piece.data, size) == checksum;
}

static int load_piece(struct node_bucket_body *body, size_t size, bool verifies)
{
    const struct replica_extent *extent = &body->order->extents[body->extent];
    const struct replica_content_id *content = &extent->content;
    const struct replica_piece piece = replica_extent_piece(content->length, extent->first + body->slot);
    size_t n = size;
    int rv = 0;
    if (replica_buffer_reserve(&body->piece, REPLICA_CHUNK_SIZE) == NULL)
        return REPLICA_E_NOMEM;
    if (piece.kind != REPLICA_PIECE_CHUNK || !read_quickly(body, content, piece.index, size, verifies))
        rv = replica_contents_read_piece(body->contents, content, piece, &body->piece);
    if (rv == REPLICA_E_ABSENT)
        rv = replica_derived_read(body->contents, content, piece, body->piece.data, &n);
    assert(rv != 0 || n == size);
    body->piece.size = rv == 0 ? size : 0;
    body->missing = (struct gossip_upload){.content = *content, .piece = piece};
    return rv;
}

size_t node_bucket_body_read_into(struct node_bucket_body *body, uint64_t at, void *data, size_t n)
{
    if (at < body->order->bytes.size)
        return 0;
    const size_t size = seek_piece(body, at), skip = (size_t)(at - body->piece_at);
    const struct replica_extent *extent = &body->order->extents[body->extent];
    if (size != REPLICA_CHUNK_SIZE || body->piece.size > 0)
        return 0;
    const uint32_t chunk = replica_extent_piece(extent->content.length, extent->first + body->slot).index;
    n = (size_t)replica_min(n, size - skip);
    return read_without_hashing(body, &extent->content, chunk * REPLICA_CHUNK_SIZE + skip, data, n) ? n : 0;
}

uint32_t node_bucket_body_recall_crc(struct node_bucket_body *body, uint64_t at)
{
    assert(at < body->size);
    if (at < body->order->bytes.size || seek_piece(body, at) != REPLICA_CHUNK_SIZE || at != body->piece_at)
        return 0;

    const struct replica_extent *extent = &body->order->extents[body->extent];
    const uint32_t chunk = replica_extent_piece(extent->content.length, extent->first + body->slot).index;
    return replica_stream_crc(body->contents, &extent->content, chunk);
}

int node_bucket_body_read(struct node_bucket_body *body, uint64_t at, bool verifies,
                          const uint8_t **ret_bytes, size_t *ret_n)
{
    const struct replica_buffer *bytes = &body->order->bytes;
    assert(at < body->size);
    if (at >= bytes->size) {
        const size_t size = seek_piece(body, at);
        const size_t skipped = (size_t)replica_extent_prefix_size(&body->order->extents[body->extent].prefix);
        const int rv = body->piece.size == 0 ? load_piece(body, skipped + size, verifies) : 0;
        if (rv != 0)
            return rv;
        bytes = &body->piece;
        at = skipped + (at - body->piece_at);
    }
    *ret_bytes = bytes->data + at;
    *ret_n = bytes->size - (size_t)at;
    return 0;
}
