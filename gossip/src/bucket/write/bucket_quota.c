#include "bucket/write/bucket_quota.h"

#define COUNTS   64    /* of a content, on average, while it grows to the limit */
#define FULL_MAX 65536 /* contents that are remembered as full; further ones are counted again */

static int count_down(void *context, const struct replica_location *location)
{
    size_t *left = context;
    (void)location;
    return --*left == 0 ? REPLICA_E_TOOBIG : 0;
}

int bucket_quota_check(struct gossip_bucket *bucket, struct bucket_quota *quota,
                       const struct replica_volume *replica, const struct replica_location *location)
{
    const struct replica_content_id *content = &location->extent.content;
    size_t left = quota->locations_max;
    const bool is_full = replica_set_find(&quota->full, content) != NULL;
    int rv;
    if (replica_id_is_zero(&location->claimant))
        return 0;
    if (is_full && bucket->time.now_ms < quota->full_until_ms)
        return REPLICA_E_TOOBIG;
    if (is_full)
        replica_set_close(&quota->full);
    else if (gossip_random_below(&bucket->random, quota->locations_max) >= COUNTS)
        return 0;
    rv = replica_catalog_locations(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                   content, &bucket->update->reads, count_down, &left);
    if (rv != REPLICA_E_TOOBIG)
        return rv;
    quota->full_until_ms = bucket->time.now_ms + bucket->options.collect_ms;
    if (quota->full.n < FULL_MAX && REPLICA_SET_ADD(&quota->full, struct replica_content_id, content) == NULL)
        return REPLICA_E_NOMEM;
    return rv;
}
