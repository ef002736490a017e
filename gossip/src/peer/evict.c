/* Eviction: ranges of contents that this store only caches are dropped when space is needed.
 *
 * A content is only cached if nothing references it but versions of volumes that other nodes vote for, and it is not
 * pinned. Contents are visited in the order of their ids. */
#include "peer/peer.h"

#include "replica/error.h"
#include "replica/merkle.h"

#define EVICT_STEP_MS  20   /* between attempts while the store holds too much */
#define EVICT_REST_MS  1000 /* after an attempt that found nothing */
#define EVICT_PER_STEP 100  /* contents that are examined in one step */
#define EVICT_CHUNKS   4

static int evict_from(struct gossip_peer *peer, const struct replica_content_id *content, uint64_t wanted,
                      uint64_t *freed)
{
    for (uint32_t first = 0; first < replica_merkle_chunks(content->length) && *freed < wanted;
         first += EVICT_CHUNKS) {
        struct replica_evicted evicted;
        const int rv =
            replica_contents_evict(peer->contents, content, (struct replica_range){first, EVICT_CHUNKS},
                                   peer->evict.is_forced, &evicted);
        peer->evict.may_help = peer->evict.may_help || rv == REPLICA_E_BUSY;
        if (rv == 0) {
            gossip_swarm_note_evicted(peer->swarm, content, evicted.range);
            *freed += evicted.bytes;
        } else if (rv != REPLICA_E_BUSY && rv != REPLICA_E_ABSENT) {
            return rv;
        }
    }
    return 0;
}

static int examine(struct gossip_peer *peer, const struct replica_content_id *content, uint64_t wanted,
                   uint64_t *freed)
{
    enum peer_kept kept;
    const int rv = peer_kept_why(peer, content, &kept);
    if (rv != 0 || (kept != PEER_CACHED && kept != PEER_KEPT_ALONE))
        return rv;
    if (!gossip_swarm_is_wanted_whole(peer->swarm, content))
        return evict_from(peer, content, wanted, freed);
    peer->evict.may_help = true;
    return 0;
}

int peer_evict_for(struct gossip_peer *peer, uint64_t bytes, bool is_prefetch, struct gossip_update *update)
{
    struct peer_evict *evict = &peer->evict;
    struct replica_contents_totals totals;
    uint64_t freed = 0;
    int rv = 0;
    if (evict->limit == 0 || peer->failed != 0)
        return REPLICA_E_NOSPACE;
    if (!peer_kept_is_known_of_seats(peer))
        return REPLICA_E_BUSY;
    replica_contents_totals(peer->contents, &totals);
    for (size_t i = 0; rv == 0 && i < EVICT_PER_STEP && freed < bytes && evict->looked <= 2 * totals.count;
         i++) {
        struct replica_content_id content;
        evict->is_forced = evict->looked++ > totals.count && !is_prefetch;
        rv = peer_kept_next(peer, &evict->pass, &content);
        if (rv == 0)
            rv = examine(peer, &content, bytes, &freed);
        if (rv == REPLICA_E_NOTFOUND) {
            evict->pass.begun = false;
            rv = 0;
        }
        update->reads += 8;
    }
    if (rv != 0 || (freed == 0 && evict->looked <= 2 * totals.count))
        return rv != 0 ? rv : REPLICA_E_BUSY;
    rv = freed > 0 ? 0 : evict->may_help || totals.reserved > 0 ? REPLICA_E_BUSY : REPLICA_E_NOSPACE;
    evict->looked = 0;
    evict->may_help = false;
    update->sync = update->sync || freed > 0; /* The disk gets its space only after that. */
    if (rv == REPLICA_E_NOSPACE)
        peer_collect_soon(peer, update);
    return rv;
}

void peer_evict_within(struct gossip_peer *peer, uint64_t limit_bytes)
{
    if (peer->evict.limit == 0)
        return;
    peer->evict.limit = limit_bytes > 0 ? limit_bytes : 1;
    gossip_swarm_set_cache_size(peer->swarm, peer->evict.limit);
}

int peer_evict(struct gossip_peer *peer, struct gossip_time time, struct gossip_update *update)
{
    struct peer_evict *evict = &peer->evict;
    struct replica_contents_totals totals;
    int rv;
    replica_contents_totals(peer->contents, &totals);
    if (evict->limit == 0 || totals.bytes <= evict->limit)
        return 0;
    if (time.now_ms < evict->at_ms || update->reads >= GOSSIP_STEP_READS_MAX) {
        gossip_update_wake(update, evict->at_ms);
        return 0;
    }
    rv = peer_evict_for(peer, totals.bytes - evict->limit, false, update);
    evict->at_ms = time.now_ms + (rv == REPLICA_E_NOSPACE ? EVICT_REST_MS : EVICT_STEP_MS);
    gossip_update_wake(update, evict->at_ms);
    return rv == REPLICA_E_NOSPACE || rv == REPLICA_E_BUSY ? 0 : rv;
}
