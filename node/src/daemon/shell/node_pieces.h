/* Pieces of contents, in (node_arrivals.c) and out (node_uploads.c). Their bytes never pass through the peer, which
 * orders uploads and is told the results.
 *
 * A frame of the data channel is a head (transport/piece_head.h) followed by the bytes; see docs/internals/protocol.md. */
#ifndef NODE_NODE_PIECES_H
#define NODE_NODE_PIECES_H

#include "daemon/shell/node_internal.h"

#include "backends/transport/piece_head.h"
#include "replica/error.h"
#include "replica/merkle.h"
#include "replica/number.h"

_Static_assert(NODE_PIECE_HEAD_SIZE + REPLICA_CHUNK_SIZE <= NODE_DATA_MESSAGE_MAX,
               "a chunk and its head fit in one message");
_Static_assert(REPLICA_CHUNK_SIZE == NODE_PIECE_SIZE_MAX, "no piece is larger than a chunk");

/* Errors: MALFORMED. */
static inline int node_pieces_read_head(const uint8_t head[NODE_PIECE_HEAD_SIZE],
                                        struct replica_content_id *ret_content,
                                        struct replica_piece *ret_piece)
{
    if (head[NODE_PIECE_KIND_AT] > REPLICA_PIECE_CHUNK)
        return REPLICA_E_MALFORMED;
    replica_content_id_decode(head, ret_content);
    ret_piece->kind = (enum replica_piece_kind)head[NODE_PIECE_KIND_AT];
    ret_piece->index = node_piece_head_index(head);
    return 0;
}

static inline void node_pieces_write_head(const struct replica_content_id *content,
                                          struct replica_piece piece, uint8_t ret_head[NODE_PIECE_HEAD_SIZE])
{
    replica_content_id_encode(content, ret_head);
    ret_head[NODE_PIECE_KIND_AT] = (uint8_t)piece.kind;
    node_piece_head_set_index(ret_head, piece.index);
}

/* By how much the pieces of a run are larger than the bytes that have travelled for them. */
static inline uint64_t node_pieces_saved(const struct replica_content_id *content, struct replica_piece first,
                                         uint32_t following, uint64_t travelled)
{
    const uint64_t rest = replica_excess(content->length, first.index * REPLICA_CHUNK_SIZE);
    return first.kind != REPLICA_PIECE_CHUNK
               ? 0
               : replica_excess(replica_min(rest, (following + 1) * REPLICA_CHUNK_SIZE), travelled);
}

#endif
