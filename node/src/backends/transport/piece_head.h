/* piece_head: the layout of a piece's head, which is the content id (40), the kind u8 and the index u32 big-endian. Pure. */
#ifndef NODE_TRANSPORT_PIECE_HEAD_H
#define NODE_TRANSPORT_PIECE_HEAD_H

#include "backends/transport/transport.h"

#include "replica/contents.h"

#define NODE_PIECE_KIND_AT  REPLICA_CONTENT_ID_SIZE
#define NODE_PIECE_INDEX_AT (NODE_PIECE_KIND_AT + 1)

_Static_assert(NODE_PIECE_HEAD_SIZE == NODE_PIECE_INDEX_AT + 4, "content id, kind, index");

static inline uint32_t node_piece_head_index(const uint8_t head[NODE_PIECE_HEAD_SIZE])
{
    const uint8_t *index = head + NODE_PIECE_INDEX_AT;
    return (uint32_t)index[0] << 24 | (uint32_t)index[1] << 16 | (uint32_t)index[2] << 8 | index[3];
}

static inline void node_piece_head_set_index(uint8_t head[NODE_PIECE_HEAD_SIZE], uint32_t index)
{
    for (int i = 0; i < 4; i++)
        head[NODE_PIECE_INDEX_AT + i] = (uint8_t)(index >> (24 - 8 * i));
}

#endif
