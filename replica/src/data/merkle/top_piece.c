#include "replica/top_piece.h"

#include "replica/merkle.h"

#include <string.h>

struct replica_piece replica_top_piece_of(const struct replica_content_id *content)
{
    if (content->length <= REPLICA_CHUNK_SIZE)
        return (struct replica_piece){REPLICA_PIECE_CHUNK, 0};
    return (struct replica_piece){content->length <= (uint64_t)REPLICA_PAGE_CHUNKS * REPLICA_CHUNK_SIZE
                                      ? REPLICA_PIECE_PAGE
                                      : REPLICA_PIECE_ROOT,
                                  0};
}

bool replica_top_piece_is(const struct replica_content_id *content, struct replica_piece piece)
{
    return piece.index == 0 && piece.kind == replica_top_piece_of(content).kind;
}

bool replica_top_piece_verify(const struct replica_content_id *content, const void *data, size_t n)
{
    struct replica_hash root;
    if (content->length <= REPLICA_CHUNK_SIZE)
        replica_merkle_chunk(data, n, &root);
    else
        replica_merkle_fold(data, n / REPLICA_HASH_SIZE, &root);
    return memcmp(root.bytes, content->root, sizeof root.bytes) == 0;
}
