#include "backends/bucket/leaf_ids.h"

#include "replica/error.h"
#include "replica/leaf_memo.h"

#include <assert.h>

#define HASHED_MAX 4 /* chunks in one job, because reads wait for the same threads */

/* The chunk ids of the page that was used last. */
struct page {
    const struct replica_extent *extent;
    uint32_t index;
    struct replica_buffer ids;
};

static int find_chunk_id(struct node_bucket_body *body, struct page *page,
                         const struct replica_extent *extent, uint32_t chunk, struct replica_hash *ret_id)
{
    const uint32_t index = chunk / REPLICA_PAGE_CHUNKS;

    if (page->extent != extent || page->index != index) {
        const int rv = replica_contents_read_ids(body->contents, &extent->content, index, &page->ids);
        if (rv != 0) {
            body->missing =
                (struct gossip_upload){.content = extent->content, .piece = {REPLICA_PIECE_PAGE, index}};
            return rv;
        }
        page->extent = extent;
        page->index = index;
    }

    const size_t at = chunk % REPLICA_PAGE_CHUNKS * sizeof *ret_id;
    assert(at < page->ids.size);

    memcpy(ret_id, page->ids.data + at, sizeof *ret_id);
    return 0;
}

static int hash_chunk(struct node_bucket_body *body, const struct replica_extent *chunk,
                      const struct replica_hash *id, bool verifies, struct replica_leaf_ids *ret_leaves)
{
    struct replica_hash found;
    const uint8_t *bytes;
    size_t n;

    const int rv = node_bucket_body_read(body, chunk->offset, verifies, &bytes, &n);
    if (rv != 0)
        return rv;
    assert(n == replica_extent_size(chunk));

    replica_leaf_memo_hash(replica_leaf_memo_of(body->contents), bytes, n, &found, ret_leaves);
    if (memcmp(&found, id, sizeof found) != 0)
        return REPLICA_E_CORRUPT;

    node_bucket_body_note_verified(body);
    return 0;
}

static int compute_leaf_ids(struct node_bucket_body *body, const struct replica_extent *chunk,
                            const struct replica_hash *id, struct replica_leaf_ids *ret_leaves)
{
    /* Comparing the ids verifies the chunk, so the store need not hash it too. */
    const int rv = hash_chunk(body, chunk, id, false /* verifies */, ret_leaves);
    if (rv != REPLICA_E_CORRUPT)
        return rv;

    /* The store sets damaged data aside only if it has seen the damage itself. */
    node_bucket_body_rest(body);
    return hash_chunk(body, chunk, id, true /* verifies */, ret_leaves);
}

int node_bucket_leaf_ids_fill(struct node_bucket_leaf_ids *progress, struct node_bucket_body *body,
                              struct gossip_bucket_order *order)
{
    struct replica_leaf_memo *memo = replica_leaf_memo_of(body->contents);
    struct replica_head_cursor next = progress->cursor;
    struct replica_extent chunk;
    struct page page = {0};
    unsigned hashed = 0;
    int rv = 0;

    assert(body->order == order);
    assert(order->leaf_ids_size <= order->bytes.size);

    while (progress->written < order->leaf_ids_size &&
           replica_object_head_next(order->extents, order->extents_n, &next, &chunk)) {
        const uint32_t index = replica_extent_piece(chunk.content.length, chunk.first).index;
        struct replica_leaf_ids leaves;
        struct replica_hash id;

        progress->offset = chunk.offset;
        rv = find_chunk_id(body, &page, &order->extents[next.extent], index, &id);
        if (rv == 0 && !replica_leaf_memo_find(memo, &id, &leaves))
            rv = hashed++ < HASHED_MAX ? compute_leaf_ids(body, &chunk, &id, &leaves) : REPLICA_E_AGAIN;
        if (rv != 0)
            break;

        uint8_t *table = order->bytes.data + order->bytes.size - order->leaf_ids_size;
        memcpy(table + progress->written, &leaves, sizeof leaves);
        progress->written += sizeof leaves;
        progress->cursor = next;
    }

    node_bucket_body_rest(body);
    replica_buffer_close(&page.ids);
    assert(rv != 0 || progress->written == order->leaf_ids_size);
    return rv;
}
