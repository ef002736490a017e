#include "retention/bundles.h"

#include "volume/replication/bundle.h"

#define DELETIONS_MAX 16 /* segments of one bundle in a step */
#define REST_MS       10000

/* A segment that cannot be deleted now is left to collection. */
static void delete_some(struct gossip_retention *retention, struct bundle *bundle,
                        struct gossip_update *update)
{
    struct bundle_manifest *manifest = &bundle->manifest;
    bundle_fetch_stop(retention->replication, bundle, update);
    for (size_t i = 0; i < DELETIONS_MAX && manifest->segments_n > 0; i++) {
        const struct retention_order order = {retention_orders_delete, .caller = RETENTION_BY_COLLECTION,
                                              .content = manifest->segments[--manifest->segments_n]};
        retention_orders_add(retention, &order, update);
        update->again = update->sync = true;
    }
    if (manifest->segments_n == 0 && !bundle->is_held)
        bundle_free(retention->replication, bundle);
}

void retention_bundles_continue(struct gossip_retention *retention, struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct bundle, bundle, &retention->replication->bundles, link)
        if (bundle->phase == BUNDLE_DROPPED) {
            delete_some(retention, bundle, update);
        } else if (bundle->give.lacks_space) {
            bundle->give.lacks_space = false;
            (void)retention_evict_for(retention, bundle->give.pending.size, EVICT_FOR_DEMAND, update);
        }
}

bool retention_bundles_press(struct gossip_retention *retention, struct gossip_update *update)
{
    bool frees = false;
    retention->replication->bundles_rest_ms = retention->running->time.now_ms + REST_MS;
    REPLICA_LIST_EACH (struct bundle, bundle, &retention->replication->bundles, link) {
        frees = frees || bundle->manifest.segments_n > 0;
        bundle_drop(bundle, update);
    }
    return frees;
}
