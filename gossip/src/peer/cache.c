#include "gossip/cache.h"

#include "gossip/budget.h"
#include "peer/peer.h"
#include "transfer/planner.h"
#include "transfer/traces.h"
#include "volume/quorum/writer/quorum_writer.h"

void gossip_cache_set_limit(struct gossip_peer *peer, uint64_t limit, uint64_t size)
{
    peer->retention.evict.size = size;
    retention_evict_within(&peer->retention, limit);
}

void gossip_cache_set_quota(struct gossip_peer *peer, uint64_t bytes)
{
    peer->retention.quota.bytes = bytes;
    gossip_swarm_set_quota(peer->swarm, bytes);
    retention_evict_within(&peer->retention, peer->retention.evict.limit);
}

uint64_t gossip_cache_quota_of(const struct gossip_peer *peer, const struct replica_id *volume)
{
    if (retention_kept_is_all_of(&peer->retention, volume))
        return 0;
    return peer->retention.quota.bytes;
}

bool gossip_cache_counts_toward_quota(const struct gossip_peer *peer,
                                      const struct replica_content_id *content)
{
    return retention_usage_counts_toward_quota(&peer->retention, content);
}

bool gossip_cache_is_committing(const struct gossip_peer *peer, const struct replica_id *view)
{
    return quorum_writer_find(&peer->quorum, view) != NULL;
}

struct gossip_cache_status gossip_cache_status(const struct gossip_peer *peer)
{
    return (struct gossip_cache_status){peer->retention.evict.evictions, peer->retention.evict.evicted_bytes,
                                        peer->retention.evict.progress, peer->retention.evict.pool_yields};
}

uint64_t gossip_cache_pinned_bytes(const struct gossip_peer *peer)
{
    return peer->retention.usage.cache.table.lists[CACHE_PINNED].bytes;
}

void gossip_cache_note_read(struct gossip_peer *peer, const struct gossip_cache_read *read, uint64_t now_ms)
{
    retention_usage_read(&peer->retention, read, now_ms);
    gossip_budget_note_read(gossip_budget_of(peer->swarm), read);
    planner_series_note_read(peer->swarm->planner, read, now_ms);
    traces_note_read(peer->swarm->traces, read, now_ms);
}

bool gossip_cache_is_left_to_bucket(const struct gossip_peer *peer, const struct replica_content_id *content)
{
    return retention_heal_is_left_to_bucket(&peer->retention, content);
}

bool gossip_cache_can_shed(const struct gossip_peer *peer)
{
    bool is_caching = false;
    for (size_t i = 0; i < peer->table.n && !is_caching; i++)
        is_caching = !retention_kept_is_all_of(&peer->retention, &peer->table.items[i]->id);
    return is_caching && peer->retention.evict.limit > 0 &&
           retention_kept_is_known_of_seats(&peer->retention);
}

static bool has_no_reason(const struct gossip_peer *peer, const struct replica_content_id *content)
{
    struct retention_verdict verdict = {.caller = RETENTION_BY_EVICTION | RETENTION_BY_DEMAND,
                                        .content = *content};
    return retention_reasons_find(&peer->retention, &verdict) == 0 && verdict.reasons == 0;
}

/* The failed step may have replaced one reason by another, such as a need in the log by a version in the map. The databases alone
 * may then show neither. */
bool gossip_cache_may_shed(struct gossip_peer *peer, const struct replica_content_id *content,
                           struct replica_kv_batch *lost_log, struct replica_kv_batch *lost_map)
{
    if (lost_log->failed || lost_map->failed || !has_no_reason(peer, content))
        return false;
    replica_transaction_begin(&peer->log_transaction, lost_log);
    replica_transaction_begin(&peer->map_transaction, lost_map);
    const bool may_shed = has_no_reason(peer, content);
    replica_transaction_end(&peer->log_transaction);
    replica_transaction_end(&peer->map_transaction);
    return may_shed;
}
