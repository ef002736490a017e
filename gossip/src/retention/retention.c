#include "retention/retention.h"

#include "retention/bundles.h"
#include "retention/holdings.h"
#include "retention/purge.h"
#include "volume/replication/image.h"
#include "volume/replication/replication.h"
#include "volume/replication/subscription.h"

#include <assert.h>
#include <stdlib.h>

/* Each of these headers numbers a range of the messages of REPLICATION. gossip_rpc_serve also refuses a second handler. */
_Static_assert((int)MESSAGE_PUSH < MESSAGE_IMAGE_OFFER, "replication.h precedes image.h");
_Static_assert((int)MESSAGE_IMAGE_PART < MESSAGE_SUBSCRIBE, "image.h precedes subscription.h");
_Static_assert((int)MESSAGE_SUBSCRIBE < MESSAGE_VIEWS_ASK, "subscription.h precedes reclaim.h");
_Static_assert((int)MESSAGE_HISTORY < MESSAGE_LEASE, "reclaim.h precedes leased.h");
_Static_assert((int)MESSAGE_HANDOVER < MESSAGE_VIEWERS_ASK, "leased.h precedes holdings.h");

static const struct gossip_rpc_handler LEASE_HANDLERS[] = {
    {GOSSIP_MODULE_REPLICATION, MESSAGE_LEASE, .receive = retention_leased_receive},
    {GOSSIP_MODULE_REPLICATION, MESSAGE_LEASED, .receive = retention_opened_receive, .needs_voter = true,
     .survives_failure = true},
    {GOSSIP_MODULE_REPLICATION, MESSAGE_HANDOVER_ASK, .receive = retention_handover_receive_question,
     .needs_voter = true},
    {GOSSIP_MODULE_REPLICATION, MESSAGE_HANDOVER, .receive = retention_handover_receive_answer,
     .needs_voter = true},
    {0},
};

static int follow_registry(struct gossip_retention *retention)
{
    int rv = 0;

    for (size_t i = 0; rv == 0 && i < gossip_control_volumes(retention->control); i++) {
        const struct gossip_volume *volume = gossip_control_volume_at(retention->control, i);

        if (volume->pool_pins.size > 0)
            rv = retention_pins_follow(retention, &volume->id);
    }
    return rv;
}

int retention_open(struct gossip_retention *retention, uint64_t limit, uint64_t seed)
{
    gossip_rpc_serve(retention->rpc, retention_shown_handlers, retention);
    gossip_rpc_serve(retention->rpc, retention_viewers_handlers, retention);
    gossip_rpc_serve(retention->rpc, retention_history_handlers, retention);
    gossip_rpc_serve(retention->rpc, LEASE_HANDLERS, retention);
    int rv = retention_pins_load(retention);
    if (rv == 0)
        rv = follow_registry(retention);
    if (rv == 0)
        rv = retention_leased_load(retention, seed);
    retention->evict.limit = limit;
    return rv != 0 ? rv : retention_usage_init(retention, limit, seed);
}

void retention_close(struct gossip_retention *retention)
{
    free(retention->orders.items);
    replica_buffer_close(&retention->needs.position);
    free(retention->collect.before);
    free(retention->collect.now);
    cache_close(&retention->usage.cache);
    retention_pins_close(retention);
    retention_reclaim_close(&retention->reclaim);
    retention_shown_close(&retention->shown);
    retention_purge_close(retention);
    retention_history_close(&retention->history);
    retention_mounted_close(&retention->mounted);
    retention_opened_close(&retention->opened);
    retention_leased_close(&retention->leased);
    replica_buffer_close(&retention->forget.position);
}

void retention_begin_step(struct gossip_retention *retention, uint64_t now_ms)
{
    cache_set_time(&retention->usage.cache, now_ms);
    retention_orders_drop(retention);
    for (size_t i = 0; i < EVICT_PURPOSES; i++) {
        struct retention_evict_order *order = &retention->evict.orders[i];
        if (order->is_told || now_ms >= order->until_ms)
            *order = (struct retention_evict_order){0};
    }
}

int retention_tick(struct gossip_retention *retention, struct gossip_time time, struct gossip_update *update)
{
    retention_bundles_continue(retention, update);
    int rv = retention_history_continue(retention, time.now_ms, update);
    if (rv == 0)
        rv = retention_mounted_continue(retention, time.now_ms, update);
    if (rv == 0)
        rv = retention_opened_continue(retention, time.now_ms, update);
    if (rv == 0)
        rv = retention_leased_continue(retention, time.now_ms, update);
    if (rv == 0)
        rv = retention_handover_continue(retention, time.now_ms, update);
    if (rv == 0)
        rv = retention_reclaim_continue(retention, time.now_ms, update);
    if (rv == 0)
        rv = retention_release_some(retention, update);
    if (rv == 0)
        rv = retention_collect(retention, time, update);
    if (rv == 0)
        retention_evict(retention, time, update);
    if (rv == 0)
        retention_quota_continue(retention, time.now_ms, update);
    if (rv == 0)
        rv = retention_usage_continue(retention, time.now_ms, update);
    if (rv == 0)
        rv = retention_needs_sweep(retention, time.now_ms, update);
    if (rv == 0)
        rv = retention_forget(retention, time, update);
    return rv;
}

void retention_check_invariants(const struct gossip_retention *retention)
{
    const struct retention_collect *collect = &retention->collect;
    const struct retention_pins *pins = &retention->pins;
    assert(collect->now_n <= COLLECT_UNNAMED_MAX);
    assert(collect->now_n == 0 || collect->pass.begun);
    if (collect->now_n > 1) /* it is searched by halves in the next pass */
        assert(replica_content_id_compare(&collect->now[collect->now_n - 2],
                                          &collect->now[collect->now_n - 1]) < 0);
    assert(pins->pool_n <= pins->lasting_n);
    assert(pins->lasting_n <= pins->n);
    for (size_t i = 0; i < pins->n; i++)
        assert((pins->items[i]->token == 0) == (i < pins->lasting_n));
}
