#include "data/contents/contents_tree.h"

#include <assert.h>
#include <string.h>

bool contents_tree_shape(const struct replica_content_id *id, struct replica_piece piece, size_t *ret_n)
{
    uint32_t pages, chunks;
    if (id->length > REPLICA_CONTENT_SIZE_MAX) /* a peer may claim any length */
        return false;
    pages = replica_merkle_pages(id->length);
    chunks = replica_merkle_chunks(id->length);
    switch (piece.kind) {
    case REPLICA_PIECE_ROOT:
        *ret_n = pages * REPLICA_HASH_SIZE;
        return piece.index == 0 && pages > 1;
    case REPLICA_PIECE_PAGE:
        if (piece.index >= pages || chunks < 2)
            return false;
        *ret_n = replica_merkle_page_chunks(id->length, piece.index) * REPLICA_HASH_SIZE;
        return true;
    case REPLICA_PIECE_CHUNK:
        if (piece.index >= chunks)
            return false;
        *ret_n = replica_merkle_chunk_size(id->length, piece.index);
        return true;
    }
    return false;
}

uint64_t contents_tree_page_size(const struct replica_content_id *id, uint32_t page)
{
    uint64_t from = (uint64_t)page * REPLICA_PAGE_SIZE, left = id->length - from;
    assert(from < id->length);
    return left < REPLICA_PAGE_SIZE ? left : REPLICA_PAGE_SIZE;
}

bool contents_tree_is_hole(const struct replica_content_id *id, uint32_t chunk,
                           const struct replica_hash *hash)
{
    struct replica_hash zero;
    replica_merkle_zero_chunk(replica_merkle_chunk_size(id->length, chunk), &zero);
    return memcmp(hash->bytes, zero.bytes, REPLICA_HASH_SIZE) == 0;
}

uint64_t contents_tree_data_pages(const struct replica_content_id *id, const struct replica_hash *page_ids)
{
    struct replica_hash zeros[REPLICA_PAGE_CHUNKS], zero_page;
    uint64_t bytes = 0;
    for (size_t i = 0; i < REPLICA_PAGE_CHUNKS; i++)
        replica_merkle_zero_chunk(REPLICA_CHUNK_SIZE, &zeros[i]);
    replica_merkle_fold(zeros, REPLICA_PAGE_CHUNKS, &zero_page);
    for (uint32_t page = 0; page < replica_merkle_pages(id->length); page++)
        if (memcmp(&page_ids[page], &zero_page, sizeof zero_page) != 0)
            bytes += contents_tree_page_size(id, page);
    return bytes;
}

void contents_tree_root(const struct replica_hash *ids, uint32_t n, uint64_t length,
                        struct replica_content_id *ret_id)
{
    struct replica_hash root;
    replica_merkle_fold(ids, n, &root);
    memcpy(ret_id->root, root.bytes, sizeof ret_id->root);
    ret_id->length = length;
}
