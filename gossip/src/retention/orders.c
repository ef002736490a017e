#include "retention/retention.h"

#include <assert.h>

void retention_orders_add(struct gossip_retention *retention, const struct retention_order *order,
                          struct gossip_update *update)
{
    struct retention_orders *orders = &retention->orders;
    assert(!orders->are_running);
    if (replica_grow(&orders->items, orders->n, &orders->capacity, sizeof *orders->items) == 0)
        orders->items[orders->n++] = *order;
    else
        update->failed = true;
}

int retention_orders_run(struct gossip_retention *retention, struct gossip_update *update)
{
    struct retention_orders *orders = &retention->orders;
    const size_t writes = update->log.count + update->map.count;
    int rv = 0;
    orders->are_running = true;
    for (size_t i = 0; rv == 0 && i < orders->n; i++)
        rv = orders->items[i].run(retention, &orders->items[i], update);
    orders->are_running = false;
    assert(update->log.count + update->map.count == writes);
    assert(update->notes_n == 0);
    retention_orders_drop(retention);
    return rv;
}

void retention_orders_drop(struct gossip_retention *retention)
{
    retention->orders.n = 0;
    for (size_t i = 0; i < EVICT_PURPOSES; i++)
        retention->evict.orders[i].bytes = 0;
}

int retention_orders_delete(struct gossip_retention *retention, const struct retention_order *order,
                            struct gossip_update *update)
{
    struct retention_verdict verdict = {.caller = order->caller, .content = order->content};
    const int rv = retention_reasons_delete(retention, &verdict);
    (void)update;
    return rv == REPLICA_E_BUSY || rv == REPLICA_E_ABSENT ? 0 : rv;
}
