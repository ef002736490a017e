#include "gossip/cache.h"

#include "peer/peer.h"
#include "transfer/swarm_series.h"
#include "volume/quorum/quorum_writer.h"

void gossip_cache_set_limit(struct gossip_peer *peer, uint64_t limit, uint64_t size)
{
    peer->retention.evict.size = size;
    retention_evict_within(&peer->retention, limit);
}

bool gossip_cache_is_committing(const struct gossip_peer *peer, const struct replica_id *view)
{
    return quorum_writer_find(&peer->quorum, view) != NULL;
}

struct gossip_cache_status gossip_cache_status(const struct gossip_peer *peer)
{
    return (struct gossip_cache_status){peer->retention.evict.evictions, peer->retention.evict.evicted_bytes,
                                        peer->retention.evict.progress};
}

void gossip_cache_note_read(struct gossip_peer *peer, const struct gossip_cache_read *read, uint64_t now_ms)
{
    retention_usage_read(&peer->retention, read, now_ms);
    swarm_series_note_read(peer->swarm, &read->content, read->is_open ? 0 : read->n, now_ms);
}

bool gossip_cache_is_left_to_bucket(const struct gossip_peer *peer, const struct replica_content_id *content)
{
    return retention_heal_is_left_to_bucket(&peer->retention, content);
}
