#include "replica/object_head.h"

#include "metadata/catalog/catalog.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/span.h"

#include <assert.h>
#include <stdlib.h>

/* What an index grows by if it names the size of its head: a MessagePack number of up to 32 bits. */
#define HEAD_SIZE_BYTES 5

bool replica_object_head_is_large(const struct replica_content_id *content)
{
    /* A span is a part of a file that is still being written, and will probably be large. */
    return content->length > REPLICA_LEAF_IDS_SMALL_MAX || replica_span_is(content);
}

bool replica_object_head_covers(const struct replica_extent *extent)
{
    /* A chunk with a prefix lies in several objects, and changes with each append. */
    return !extent->is_hole && extent->prefix.n == 0 && replica_object_head_is_large(&extent->content);
}

bool replica_object_head_next(const struct replica_extent *extents, size_t n,
                              struct replica_head_cursor *cursor, struct replica_extent *ret_chunk)
{
    while (cursor->extent < n) {
        const struct replica_extent *extent = &extents[cursor->extent];

        if (cursor->slot == extent->count || !replica_object_head_covers(extent)) {
            *cursor = (struct replica_head_cursor){.extent = cursor->extent + 1};
            continue;
        }

        const uint32_t slot = extent->first + cursor->slot++;
        if (replica_extent_piece(extent->content.length, slot).kind == REPLICA_PIECE_CHUNK) {
            *ret_chunk = replica_extent_part(extent, slot, 1);
            return true;
        }
    }
    return false;
}

static size_t count_chunks(const struct replica_extent *extents, size_t n)
{
    struct replica_head_cursor cursor = {0};
    struct replica_extent chunk;
    size_t count = 0;

    while (replica_object_head_next(extents, n, &cursor, &chunk))
        count++;
    return count;
}

struct replica_head_sizes replica_object_head_pack(struct replica_extent *extents, size_t n,
                                                   enum replica_head_layout layout,
                                                   struct replica_buffer *out)
{
    const uint64_t plain_size = replica_extent_index_pack(extents, n, out);
    const struct replica_head_sizes plain = {.head = out->size, .object = plain_size};
    struct replica_extent first;

    if (layout == REPLICA_HEAD_INDEX_ONLY ||
        !replica_object_head_next(extents, n, &(struct replica_head_cursor){0}, &first))
        return plain;

    const uint64_t leaf_ids = count_chunks(extents, n) * sizeof(struct replica_leaf_ids);
    uint64_t added = HEAD_SIZE_BYTES + leaf_ids;
    if (layout == REPLICA_HEAD_ALIGNED)
        added += (REPLICA_LEAF_SIZE - (first.offset + added) % REPLICA_LEAF_SIZE) % REPLICA_LEAF_SIZE;

    /* It takes the short last chunks of hundreds of large files in one object to exceed the limit. */
    const uint64_t head = plain.head + added;
    if (head > REPLICA_OBJECT_INDEX_MAX || out->failed)
        return plain;

    replica_buffer_clear(out);
    const uint64_t object = extent_index_pack_with_head(extents, n, head, out);
    assert(out->size + leaf_ids <= head);

    return (struct replica_head_sizes){.leaf_ids = leaf_ids, .head = head, .object = object};
}

/* The leaf ids are the end of the head. */
static int copy_leaf_ids(const uint8_t *head, size_t size, const struct extent_index *index,
                         struct replica_head_chunk **ret_chunks, size_t *ret_n)
{
    const size_t n = count_chunks(index->extents, index->n);
    struct replica_head_cursor cursor = {0};
    struct replica_extent chunk;

    if (index->head_size == index->size || n == 0)
        return REPLICA_E_ABSENT;
    if (index->head_size > size || index->size + n * sizeof(struct replica_leaf_ids) > index->head_size)
        return REPLICA_E_MALFORMED;

    struct replica_head_chunk *chunks = malloc(n * sizeof *chunks);
    if (chunks == NULL)
        return REPLICA_E_NOMEM;

    const uint8_t *ids = head + index->head_size - n * sizeof chunks->leaves;
    for (size_t i = 0; replica_object_head_next(index->extents, index->n, &cursor, &chunk); i++) {
        chunks[i].offset = (uint32_t)chunk.offset;
        chunks[i].size = (uint32_t)replica_extent_size(&chunk);
        memcpy(&chunks[i].leaves, ids + i * sizeof chunks->leaves, sizeof chunks->leaves);
    }

    *ret_chunks = chunks;
    *ret_n = n;
    return 0;
}

int replica_object_head_read(const uint8_t *data, size_t size, struct replica_head_chunk **ret_chunks,
                             size_t *ret_n)
{
    struct extent_index index;

    int rv = extent_index_read(data, size, &index);
    if (rv != 0)
        return rv;

    rv = copy_leaf_ids(data, size, &index, ret_chunks, ret_n);
    free(index.extents);
    return rv;
}

int replica_object_head_prove(const struct replica_head_chunk *chunks, size_t n,
                              const struct replica_extent *chunk, const struct replica_hash *chunk_id,
                              const struct replica_leaf_ids **ret_leaves)
{
    const uint64_t size = replica_extent_size(chunk);
    size_t i = 0;

    assert(chunk->count == 1);
    assert(replica_object_head_covers(chunk));

    /* An edited file inherits the chunks of other contents, so only the place identifies a chunk. */
    while (i < n && (chunks[i].offset != chunk->offset || chunks[i].size != size))
        i++;

    /* The last chunk of a growing file may be located at the beginning of a later version's chunk. */
    if (i == n)
        return size < REPLICA_CHUNK_SIZE ? REPLICA_E_NOTFOUND : REPLICA_E_MISMATCH;

    const size_t leaves_n = (size + REPLICA_LEAF_SIZE - 1) / REPLICA_LEAF_SIZE;
    if (!replica_merkle_verify_page(chunk_id, chunks[i].leaves.ids, leaves_n) &&
        !REPLICA_MUTANT(LEAVES_TRUST_LEAF_IDS))
        return REPLICA_E_MISMATCH;

    *ret_leaves = &chunks[i].leaves;
    return 0;
}
