/* What the module traces needs of the layers above it. */
#include "peer/peer.h"

#include "replica/purge.h"
#include "transfer/traces.h"

static bool count_purges(void *context, const struct replica_id *volume, uint64_t *ret_n)
{
    const struct replica_volume *replica = gossip_peer_volume(context, volume);

    if (replica == NULL || replica_purge_state(replica)->is_due)
        return false;

    *ret_n = replica_purge_state(replica)->records_n;
    return true;
}

/* The view tells a new cache in which layer to look for the content's place in the bucket. */
static int prefetch_chunk(void *context, const struct traces_start *start, const struct trace_chunk *chunk,
                          uint64_t token)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH,
                                          .token = token,
                                          .volume = start->volume,
                                          .view = start->view,
                                          .content = chunk->content,
                                          .is_exact = true,
                                          .is_prefetch = true};

    /* The requests for whole contents of one step share their messages. */
    if (chunk->content.length > REPLICA_CHUNK_SIZE) {
        request.first = chunk->index;
        request.count = 1;
    }
    return peer_request_for_module(context, &request);
}

int peer_traces_attach(struct gossip_peer *peer, uint64_t seed)
{
    return traces_attach(&(struct traces){.swarm = peer->swarm,
                                          .readers = &peer->readers,
                                          .count_purges = count_purges,
                                          .prefetch = prefetch_chunk,
                                          .seed = seed});
}
