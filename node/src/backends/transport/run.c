/* Runs of chunks, expressed as piece heads. */
#include "backends/transport/piece_head.h"

#include "gossip/step.h"

#include <string.h>

bool node_run_extend(struct node_run *run, const uint8_t head[NODE_PIECE_HEAD_SIZE])
{
    if (head[NODE_PIECE_KIND_AT] != REPLICA_PIECE_CHUNK || run->following + 1 >= GOSSIP_RUN_MAX ||
        memcmp(run->head, head, NODE_PIECE_INDEX_AT) != 0 ||
        node_piece_head_index(head) != (uint64_t)node_piece_head_index(run->head) + run->following + 1)
        return false;
    run->following++;
    return true;
}

bool node_run_advance(struct node_run *run)
{
    if (run->following == 0)
        return false;
    run->following--;
    node_piece_head_set_index(run->head, node_piece_head_index(run->head) + 1);
    return true;
}
