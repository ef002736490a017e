/* A join first hashes the chunks that are new, and then stores them. The full chunks of the head keep their ids, so the store shares
 * them, and the cost is that of the tail. */
#include "replica/lines.h"

#include "replica/append.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/number.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define CHUNKS_MAX 2 /* that one call hashes or stores: a few milliseconds */

struct joining {
    struct replica_lines_join *join;
    struct replica_contents *contents;
    const struct replica_lines_parts *parts;
    uint64_t head_size;
    struct replica_buffer chunk, source;
};

static uint64_t size_of(const struct replica_blob *blob)
{
    return blob->kind == REPLICA_BLOB_INLINE ? blob->size : blob->content.length;
}

/* Appends the bytes [from, end) of a blob to the chunk. Returns false if the store lacks them. */
static bool add_bytes(struct joining *j, const struct replica_blob *blob, uint64_t from, uint64_t end)
{
    if (from < end && blob->kind == REPLICA_BLOB_INLINE) {
        replica_buffer_append(&j->chunk, blob->data + from, (size_t)(end - from));
        return true;
    }

    while (from < end) {
        const uint64_t at = from % REPLICA_CHUNK_SIZE, n = replica_min(end - from, REPLICA_CHUNK_SIZE - at);

        if (!replica_append_read_chunk(j->contents, &blob->content, (uint32_t)(from / REPLICA_CHUNK_SIZE),
                                       &j->source))
            return false;
        replica_buffer_append(&j->chunk, j->source.data + at, (size_t)n);
        from += n;
    }
    return true;
}

/* Errors: ABSENT (the head), REFUSED (the tail is missing, and no other node has it), NOMEM. */
static int make_chunk(struct joining *j, uint32_t index)
{
    const uint64_t from = index * REPLICA_CHUNK_SIZE;
    const uint64_t end = from + replica_merkle_chunk_size(j->join->size, index);
    const uint64_t skipped = j->parts->tail_offset;

    replica_buffer_clear(&j->chunk);
    if (!add_bytes(j, &j->parts->head, from, replica_min(end, j->head_size)))
        return REPLICA_E_ABSENT;

    if (end > j->head_size &&
        !add_bytes(j, &j->parts->tail, skipped + replica_max(from, j->head_size) - j->head_size,
                   skipped + end - j->head_size))
        return REPLICA_E_REFUSED;
    return j->chunk.failed ? REPLICA_E_NOMEM : 0;
}

/* Text after binary data would only damage that. */
static int make_text_chunk(struct joining *j, uint32_t index)
{
    const int rv = make_chunk(j, index);
    return rv != 0 || replica_lines_is_text(j->chunk.data, j->chunk.size) ? rv : REPLICA_E_REFUSED;
}

static int join_inline(struct joining *j)
{
    struct replica_lines_join *join = j->join;

    const int rv = join->size > 0 ? make_text_chunk(j, 0) : 0;
    if (rv != 0)
        return rv;

    if (join->size > 0)
        memcpy(join->bytes, j->chunk.data, j->chunk.size);
    join->blob =
        (struct replica_blob){.kind = REPLICA_BLOB_INLINE, .data = join->bytes, .size = (size_t)join->size};
    return 0;
}

/* The head's last chunk is hashed again even if it is full, because it shows whether the head is text. */
static int take_head_ids(struct joining *j)
{
    struct replica_lines_join *join = j->join;
    const uint32_t kept = j->head_size > 0 ? replica_merkle_chunks(j->head_size) - 1 : 0;

    if (kept > 0 && replica_contents_read_ids(j->contents, &j->parts->head.content, 0, &j->source) != 0)
        return REPLICA_E_ABSENT;

    join->ids = calloc(replica_merkle_chunks(join->size), sizeof *join->ids);
    if (join->ids == NULL)
        return REPLICA_E_NOMEM;

    if (kept > 0)
        memcpy(join->ids, j->source.data, kept * sizeof *join->ids);
    join->hashed = kept;
    return 0;
}

static int hash_some(struct joining *j)
{
    struct replica_lines_join *join = j->join;
    const uint32_t chunks = replica_merkle_chunks(join->size);
    struct replica_hash root;

    for (size_t i = 0; i < CHUNKS_MAX && join->hashed < chunks; i++, join->hashed++) {
        const int rv = make_text_chunk(j, join->hashed);
        if (rv != 0)
            return rv;
        replica_merkle_chunk(j->chunk.data, j->chunk.size, &join->ids[join->hashed]);
    }
    if (join->hashed < chunks)
        return REPLICA_E_AGAIN;

    replica_merkle_fold(join->ids, chunks, &root);
    join->blob = (struct replica_blob){.kind = REPLICA_BLOB_CONTENT, .content.length = join->size};
    memcpy(join->blob.content.root, root.bytes, sizeof root.bytes);
    return 0;
}

static int store_missing(struct joining *j)
{
    const struct replica_content_id *id = &j->join->blob.content;
    const uint32_t chunks = replica_merkle_chunks(id->length);
    size_t stored = 0;
    int rv = 0;

    if (chunks > 1)
        rv = replica_contents_write(j->contents, id, (struct replica_piece){REPLICA_PIECE_PAGE, 0},
                                    j->join->ids, chunks * sizeof *j->join->ids);

    for (uint32_t index = 0; index < chunks && rv == 0; index++) {
        const struct replica_piece piece = {REPLICA_PIECE_CHUNK, index};
        if (replica_contents_has(j->contents, id, piece))
            continue;
        if (stored++ == CHUNKS_MAX)
            return REPLICA_E_AGAIN;

        rv = make_chunk(j, index);
        if (rv == 0)
            rv = replica_contents_write(j->contents, id, piece, j->chunk.data, j->chunk.size);
    }
    return rv;
}

/* The content is open only during a call, so a join that is given up leaves nothing to end. */
static int store_some(struct joining *j)
{
    const struct replica_content_id *id = &j->join->blob.content;

    if (replica_contents_state(j->contents, id) >= REPLICA_CONTENTS_FILLED)
        return 0;

    int rv = replica_contents_begin(j->contents, id);
    if (rv == 0)
        rv = store_missing(j);
    if (rv != 0)
        replica_contents_end(j->contents, id);
    return rv;
}

static int join_content(struct joining *j)
{
    int rv = j->join->ids == NULL ? take_head_ids(j) : 0;
    if (rv == 0 && j->join->blob.content.length == 0)
        rv = hash_some(j);
    return rv != 0 ? rv : store_some(j);
}

int replica_lines_join(struct replica_lines_join *join, struct replica_contents *contents,
                       const struct replica_lines_parts *parts)
{
    struct joining j = {
        .join = join, .contents = contents, .parts = parts, .head_size = size_of(&parts->head)};
    assert(parts->tail_offset <= size_of(&parts->tail));

    join->size = j.head_size + size_of(&parts->tail) - parts->tail_offset;
    if (join->size > REPLICA_LINES_JOIN_SIZE_MAX)
        return REPLICA_E_REFUSED;

    const int rv = join->size <= REPLICA_INLINE_MAX ? join_inline(&j) : join_content(&j);
    replica_buffer_close(&j.chunk);
    replica_buffer_close(&j.source);
    return rv;
}

void replica_lines_join_close(struct replica_lines_join *join)
{
    free(join->ids);
    join->ids = NULL;
    join->hashed = 0;
    join->blob = (struct replica_blob){.kind = REPLICA_BLOB_INLINE};
}
