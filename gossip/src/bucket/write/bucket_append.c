#include "bucket/write/bucket_append.h"

#include "replica/append.h"
#include "replica/map_extended.h"
#include "replica/merkle.h"

/* A part is merged unless it is this many times as large as all that follows it. A chunk that grows in 100, 1,000 or 10,000
 * steps is then uploaded about 4, 6 or 9 times. */
#define MERGE_RATIO 2
#define RETRY_MS    10000 /* after the feature was refused, because a node is still to be upgraded */

bool bucket_append_is_enabled(const struct gossip_bucket *bucket, const struct bucket_volume *volume)
{
    return (bucket_entry(bucket, volume)->features & GOSSIP_FEATURE_APPENDS) != 0;
}

/* Each append adds a part until the limit is reached. The newest parts are then uploaded again, as in a log-structured merge. */
struct replica_prefix bucket_append_choose_prefix(const struct replica_location *previous, uint64_t added)
{
    struct replica_prefix prefix = previous->extent.prefix;
    const struct replica_object_range last = replica_catalog_part(previous, prefix.n);
    if (prefix.n < REPLICA_PREFIX_PARTS_MAX)
        prefix.parts[prefix.n++] = last;
    else
        for (uint64_t merged = added + last.size;
             prefix.n > 0 && prefix.parts[prefix.n - 1].size <= MERGE_RATIO * merged;)
            merged += prefix.parts[--prefix.n].size;
    if (replica_extent_prefix_size(&prefix) < REPLICA_APPEND_SHARED_MIN)
        prefix.n = 0;
    return prefix;
}

void bucket_append_truncate(struct replica_location *location)
{
    struct replica_extent *extent = &location->extent;
    while (extent->prefix.n > 0 &&
           replica_extent_prefix_size(&extent->prefix) >= extent->content.length % REPLICA_CHUNK_SIZE) {
        const struct replica_object_range *last = &extent->prefix.parts[--extent->prefix.n];
        location->object = last->object;
        extent->offset = last->offset;
    }
}

/* The registry shows whether the request has worked. Otherwise a later commit causes another one. */
static int enable_when_needed(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    const struct replica_volume *replica = bucket_replica(bucket, volume);
    const struct gossip_volume *entry = bucket_entry(bucket, volume);
    const uint64_t seq = replica_volume_state(replica)->applied_seq;
    bool is_needed;
    if (seq == volume->appends.seq || bucket->time.now_ms < volume->appends.retry_ms || entry->deleted ||
        bucket_append_is_enabled(bucket, volume) || !bucket_is_archiver(bucket, volume))
        return 0;
    volume->appends.seq = seq;
    bucket->update->reads++;
    const int rv = replica_map_extended_any(replica_volume_map(replica), &is_needed);
    if (rv != 0 || !is_needed)
        return rv;
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_CONTROL,
        .control = {.kind = GOSSIP_CONTROL_SET, .name = entry->name, .features = GOSSIP_FEATURE_APPENDS}};
    volume->appends.retry_ms = bucket->time.now_ms + RETRY_MS;
    return bucket_call_peer(bucket, &request, NULL, NULL);
}

const struct bucket_part bucket_append_part = {.tick = enable_when_needed};
