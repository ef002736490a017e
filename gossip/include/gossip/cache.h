/* cache: what the shell tells the peer about reads, so that the peer evicts by use, and what it asks about evictions.
 * Call these functions between steps. */
#ifndef GOSSIP_CACHE_H
#define GOSSIP_CACHE_H

#include "gossip/retention.h"

struct gossip_peer;
struct replica_kv_batch;

/* Reports a read (borrowed). Report reads before the next step, which may evict. */
void gossip_cache_note_read(struct gossip_peer *peer, const struct gossip_cache_read *read, uint64_t now_ms);

/* Sets the limit of the store, as GOSSIP_PEER_EVENT_CAPACITY does. It needs no step, so the shell can raise the limit for
 * uncommitted data while it carries out an update. size: the cache's size without such data; 0 if none is set. */
void gossip_cache_set_limit(struct gossip_peer *peer, uint64_t limit, uint64_t size);
/* Bounds the evictable data of a voter, whose limit also covers what it must keep. 0: no bound. */
void gossip_cache_set_quota(struct gossip_peer *peer, uint64_t bytes);
/* The quota that applies to a volume's data. It is 0 if there is none, or if this voter keeps all that data. */
uint64_t gossip_cache_quota_of(const struct gossip_peer *peer, const struct replica_id *volume);
/* Whether the quota covers the content once it is local: no lasting pin leads to it, and this node does not
 * keep it as a voter. It costs a few seeks. */
bool gossip_cache_counts_toward_quota(const struct gossip_peer *peer,
                                      const struct replica_content_id *content);
/* Whether the view has a commit in flight. Its data cannot be evicted until this node has applied it, which is later than
 * the view reports it as done. */
bool gossip_cache_is_committing(const struct gossip_peer *peer, const struct replica_id *view);

struct gossip_cache_status gossip_cache_status(const struct gossip_peer *peer);
/* The pinned data that eviction has met so far. */
uint64_t gossip_cache_pinned_bytes(const struct gossip_peer *peer);

/* Whether this node votes for a volume that references the content, and need not keep it because the bucket has it. */
bool gossip_cache_is_left_to_bucket(const struct gossip_peer *peer, const struct replica_content_id *content);

/* For a failed store (replica/contents_shed.h): whether the node caches any volume, and knows what it keeps as a voter. */
bool gossip_cache_can_shed(const struct gossip_peer *peer);
/* If so: whether no reason keeps the content from being evicted. lost_log and lost_map (borrowed) are the batches of the step in
 * which the store failed, or empty. */
bool gossip_cache_may_shed(struct gossip_peer *peer, const struct replica_content_id *content,
                           struct replica_kv_batch *lost_log, struct replica_kv_batch *lost_map);

#endif
