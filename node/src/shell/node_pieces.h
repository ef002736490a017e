/* Pieces of contents, in (node_arrivals.c) and out (node_uploads.c). Their bytes never pass through the peer, which
 * orders uploads and is told the results.
 *
 * A piece's head is the content id (40), the kind u8 and the index u32 big-endian. A frame of the data channel is a
 * head followed by the bytes; see docs/protocol.md. */
#ifndef NODE_NODE_PIECES_H
#define NODE_NODE_PIECES_H

#include "shell/node_internal.h"

#include "replica/error.h"
#include "replica/merkle.h"

_Static_assert(NODE_PIECE_HEAD_SIZE + REPLICA_CHUNK_SIZE <= NODE_DATA_MESSAGE_MAX,
               "a chunk and its head fit in one message");
_Static_assert(NODE_PIECE_HEAD_SIZE == REPLICA_CONTENT_ID_SIZE + 1 + 4, "content id, kind, index");
_Static_assert(REPLICA_CHUNK_SIZE == NODE_PIECE_SIZE_MAX, "no piece is larger than a chunk");

/* Errors: MALFORMED. */
static inline int node_pieces_read_head(const uint8_t head[NODE_PIECE_HEAD_SIZE],
                                        struct replica_content_id *ret_content,
                                        struct replica_piece *ret_piece)
{
    const uint8_t *piece = head + REPLICA_CONTENT_ID_SIZE;
    if (piece[0] > REPLICA_PIECE_CHUNK)
        return REPLICA_E_MALFORMED;
    replica_content_id_decode(head, ret_content);
    ret_piece->kind = (enum replica_piece_kind)piece[0];
    ret_piece->index =
        (uint32_t)piece[1] << 24 | (uint32_t)piece[2] << 16 | (uint32_t)piece[3] << 8 | piece[4];
    return 0;
}

static inline void node_pieces_write_head(const struct replica_content_id *content,
                                          struct replica_piece piece, uint8_t ret_head[NODE_PIECE_HEAD_SIZE])
{
    uint8_t *at = ret_head + REPLICA_CONTENT_ID_SIZE;
    replica_content_id_encode(content, ret_head);
    at[0] = (uint8_t)piece.kind;
    for (int i = 0; i < 4; i++)
        at[1 + i] = (uint8_t)(piece.index >> (24 - 8 * i));
}

#endif
