#include "replica/append.h"

#include "replica/merkle.h"

#include <assert.h>

#define BYTES_PER_READ 4096 /* Hashing so much twice takes as long as a read of the map. */

struct reader {
    struct replica_contents *contents;
    const struct replica_content_id *id;
    size_t *reads;
};

static bool read_piece(const struct reader *reader, struct replica_piece piece,
                       struct replica_buffer *ret_data)
{
    struct replica_contents *contents = reader->contents;
    int rv;

    replica_buffer_clear(ret_data);
    if (piece.kind == REPLICA_PIECE_PAGE)
        rv = replica_contents_read_ids(contents, reader->id, piece.index, ret_data);
    else if (replica_contents_is_derived(contents, reader->id))
        rv = contents->ops->derived_piece(contents, reader->id, piece, ret_data);
    else
        rv = replica_contents_read_piece(contents, reader->id, piece, ret_data);
    *reader->reads += 1 + ret_data->size / BYTES_PER_READ;
    return rv == 0;
}

/* The root over the first n ids of a list, of which the last one is replaced. */
static struct replica_hash fold_prefix(struct replica_buffer *list, size_t n, struct replica_hash last)
{
    struct replica_hash *ids = (struct replica_hash *)list->data, root;
    assert(n >= 1);
    assert(n <= list->size / sizeof *ids);

    ids[n - 1] = last;
    replica_merkle_fold(ids, n, &root);
    return root;
}

/* Finds the root that the content would have if it ended at that length. Only the chunk and the page at that end would have other ids. */
static bool find_prefix_root(const struct reader *reader, uint64_t length, struct replica_buffer *ids,
                             struct replica_buffer *chunk, struct replica_hash *ret_root)
{
    const uint32_t last = replica_merkle_chunks(length) - 1, page = last / REPLICA_PAGE_CHUNKS;
    const size_t at = last % REPLICA_PAGE_CHUNKS, size = replica_merkle_chunk_size(length, last);

    if (!read_piece(reader, (struct replica_piece){REPLICA_PIECE_PAGE, page}, ids))
        return false;

    struct replica_hash hash = ((const struct replica_hash *)ids->data)[at];
    if (size < REPLICA_CHUNK_SIZE) {
        if (!read_piece(reader, (struct replica_piece){REPLICA_PIECE_CHUNK, last}, chunk))
            return false;
        replica_merkle_chunk(chunk->data, size, &hash);
    }
    hash = fold_prefix(ids, at + 1, hash);

    if (page > 0) {
        if (!read_piece(reader, (struct replica_piece){REPLICA_PIECE_ROOT, 0}, ids))
            return false;
        hash = fold_prefix(ids, page + 1, hash);
    }

    *ret_root = hash;
    return true;
}

/* Most files that were rewritten differ from the start. If the store has the ids of both, that shows without reading any data. */
static bool begin_differently(const struct reader *longer, const struct replica_content_id *shorter)
{
    const struct reader other = {.contents = longer->contents, .id = shorter, .reads = longer->reads};
    const struct replica_piece first_page = {REPLICA_PIECE_PAGE, 0};
    struct replica_buffer ids = {0}, other_ids = {0};

    const bool differ = shorter->length >= REPLICA_CHUNK_SIZE && read_piece(&other, first_page, &other_ids) &&
                        read_piece(longer, first_page, &ids) &&
                        memcmp(ids.data, other_ids.data, REPLICA_HASH_SIZE) != 0;
    replica_buffer_close(&ids);
    replica_buffer_close(&other_ids);
    return differ;
}

bool replica_append_extends(struct replica_contents *contents, const struct replica_content_id *longer,
                            const struct replica_content_id *shorter, size_t *reads)
{
    const struct reader reader = {.contents = contents, .id = longer, .reads = reads};
    struct replica_buffer ids = {0}, chunk = {0};
    struct replica_hash root;

    if (shorter->length == 0 || shorter->length >= longer->length ||
        longer->length > REPLICA_CONTENT_SIZE_MAX)
        return false;

    if (begin_differently(&reader, shorter))
        return false;

    const bool is_found = find_prefix_root(&reader, shorter->length, &ids, &chunk, &root);
    replica_buffer_close(&ids);
    replica_buffer_close(&chunk);
    return is_found && memcmp(root.bytes, shorter->root, sizeof root.bytes) == 0;
}

bool replica_append_read_chunk(struct replica_contents *contents, const struct replica_content_id *id,
                               uint32_t index, struct replica_buffer *ret_data)
{
    size_t reads = 0;
    const struct reader reader = {.contents = contents, .id = id, .reads = &reads};

    return read_piece(&reader, (struct replica_piece){REPLICA_PIECE_CHUNK, index}, ret_data);
}
