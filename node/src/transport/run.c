/* Runs of chunks, expressed as piece heads: content id, kind u8, index u32 big-endian. */
#include "transport/transport.h"

#include "gossip/step.h"
#include "replica/contents.h"

#include <string.h>

#define INDEX_AT (NODE_PIECE_HEAD_SIZE - 4)
#define KIND_AT  (INDEX_AT - 1)

static uint32_t read_index(const uint8_t head[NODE_PIECE_HEAD_SIZE])
{
    const uint8_t *index = head + INDEX_AT;
    return (uint32_t)index[0] << 24 | (uint32_t)index[1] << 16 | (uint32_t)index[2] << 8 | index[3];
}

bool node_run_extend(struct node_run *run, const uint8_t head[NODE_PIECE_HEAD_SIZE])
{
    if (head[KIND_AT] != REPLICA_PIECE_CHUNK || run->following + 1 >= GOSSIP_RUN_MAX ||
        memcmp(run->head, head, INDEX_AT) != 0 ||
        read_index(head) != (uint64_t)read_index(run->head) + run->following + 1)
        return false;
    run->following++;
    return true;
}

bool node_run_advance(struct node_run *run)
{
    const uint32_t index = read_index(run->head) + 1;
    if (run->following == 0)
        return false;
    run->following--;
    for (int i = 0; i < 4; i++)
        run->head[INDEX_AT + i] = (uint8_t)(index >> (24 - 8 * i));
    return true;
}
