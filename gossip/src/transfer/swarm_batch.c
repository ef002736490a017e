/* While several large contents travel at once, all that one step says to a peer leaves as one message (BATCH). The cost
 * of a message is mostly that of waking threads, so many files then cost about as much as one.
 *
 * Invariant: messages to a peer leave in the order in which they were sent here. */
#include "transfer/swarm_wire.h"

#include <assert.h>

static void flush(struct gossip_swarm *swarm, struct swarm_peer *peer)
{
    assert(peer->batch.n > 0);
    gossip_update_send(swarm->update, &peer->store, GOSSIP_MODULE_SWARM, SWARM_BATCH, &peer->batch.parts,
                       false);
    replica_buffer_close(&peer->batch.parts);
    peer->batch.n = 0;
    replica_list_remove(&swarm->batches, &peer->batch.link);
    swarm_peer_drop(swarm, peer);
}

static bool fits(const struct swarm_peer *peer, size_t size)
{
    return peer->batch.n < SWARM_BATCH_PARTS_MAX &&
           peer->batch.parts.size + size + SWARM_PART_OVERHEAD <= SWARM_BATCH_SIZE_MAX;
}

static void add_part(struct gossip_swarm *swarm, struct swarm_peer *peer, enum swarm_message type)
{
    const struct swarm_part part = {type, swarm->payload.data, swarm->payload.size};
    REPLICA_ENCODE(&peer->batch.parts, swarm_wire_part, &part);
    if (peer->batch.n++ == 0) {
        swarm_peer_hold(swarm, peer);
        replica_list_append(&swarm->batches, &peer->batch.link);
    }
}

void swarm_batch_send(struct gossip_swarm *swarm, const struct replica_id *to, enum swarm_message type,
                      bool may_join)
{
    const bool joins = (swarm->is_job_shared || swarm->answers_batch) && may_join && !swarm->payload.failed;
    struct swarm_peer *peer = joins ? swarm_peer_take(swarm, to) : swarm_peer_find(swarm, to);
    if (peer != NULL && peer->batch.n > 0 && !(joins && fits(peer, swarm->payload.size)))
        flush(swarm, peer);
    if (peer != NULL && joins && fits(peer, swarm->payload.size))
        add_part(swarm, peer, type);
    else
        gossip_update_send(swarm->update, to, GOSSIP_MODULE_SWARM, (uint8_t)type, &swarm->payload, false);
    if (peer != NULL && joins)
        swarm_peer_drop(swarm, peer);
}

void swarm_batch_flush_all(struct gossip_swarm *swarm)
{
    while (swarm->batches.n > 0) {
        struct swarm_peer *peer = REPLICA_ITEM(swarm->batches.first, struct swarm_peer, batch.link);
        swarm_news_tell_peer(swarm, peer);
        if (peer->batch.n > 0)
            flush(swarm, peer);
    }
    swarm->answers_batch = false;
}
