#include "replica/append.h"

#include "replica/merkle.h"

#define BYTES_PER_READ 4096 /* Hashing so much twice takes as long as a read of the map. */

struct comparison {
    struct replica_contents *contents;
    const struct replica_content_id *longer, *shorter;
    struct replica_buffer of_longer, of_shorter;
    size_t *reads;
};

static bool read_piece(const struct comparison *c, const struct replica_content_id *id,
                       struct replica_piece piece, struct replica_buffer *ret_data)
{
    int rv;
    replica_buffer_clear(ret_data);
    if (piece.kind == REPLICA_PIECE_PAGE)
        rv = replica_contents_read_ids(c->contents, id, piece.index, ret_data);
    else if (replica_contents_is_derived(c->contents, id))
        rv = c->contents->ops->derived_piece(c->contents, id, piece, ret_data);
    else
        rv = replica_contents_read_piece(c->contents, id, piece, ret_data);
    *c->reads += 1 + ret_data->size / BYTES_PER_READ;
    return rv == 0;
}

static bool begin_with_same_ids(struct comparison *c, struct replica_piece piece, size_t n)
{
    return read_piece(c, c->shorter, piece, &c->of_shorter) &&
           read_piece(c, c->longer, piece, &c->of_longer) &&
           memcmp(c->of_longer.data, c->of_shorter.data, n * REPLICA_HASH_SIZE) == 0;
}

static bool compare(struct comparison *c)
{
    const uint32_t last = replica_merkle_chunks(c->shorter->length) - 1, page = last / REPLICA_PAGE_CHUNKS;
    const size_t at = last % REPLICA_PAGE_CHUNKS, size = replica_merkle_chunk_size(c->shorter->length, last);
    const bool is_full = size == REPLICA_CHUNK_SIZE;
    struct replica_hash hash;
    if (page > 0 && !begin_with_same_ids(c, (struct replica_piece){REPLICA_PIECE_ROOT, 0}, page))
        return false;
    if (!begin_with_same_ids(c, (struct replica_piece){REPLICA_PIECE_PAGE, page}, at + is_full))
        return false;
    if (is_full)
        return true;
    if (!read_piece(c, c->longer, (struct replica_piece){REPLICA_PIECE_CHUNK, last}, &c->of_longer))
        return false;
    replica_merkle_chunk(c->of_longer.data, size, &hash);
    return memcmp(&hash, c->of_shorter.data + at * sizeof hash, sizeof hash) == 0;
}

bool replica_append_extends(struct replica_contents *contents, const struct replica_content_id *longer,
                            const struct replica_content_id *shorter, size_t *reads)
{
    struct comparison c = {.contents = contents, .longer = longer, .shorter = shorter, .reads = reads};
    const bool extends = shorter->length > 0 && shorter->length < longer->length &&
                         longer->length <= REPLICA_CONTENT_SIZE_MAX && compare(&c);
    replica_buffer_close(&c.of_longer);
    replica_buffer_close(&c.of_shorter);
    return extends;
}

bool replica_append_read_chunk(struct replica_contents *contents, const struct replica_content_id *id,
                               uint32_t index, struct replica_buffer *ret_data)
{
    size_t reads = 0;
    const struct comparison c = {.contents = contents, .reads = &reads};

    return read_piece(&c, id, (struct replica_piece){REPLICA_PIECE_CHUNK, index}, ret_data);
}
