#include "transfer/swarm_fetches.h"

#include "transfer/swarm.h"

int swarm_fetches_each(const struct gossip_swarm *swarm,
                       int (*visit)(void *context, const struct replica_content_id *content), void *context)
{
    REPLICA_TABLE_EACH (const struct swarm_fetch, fetch, &swarm->fetches, node) {
        const int rv = visit(context, &fetch->content);
        if (rv != 0)
            return rv;
    }
    return 0;
}

bool swarm_fetches_has(const struct gossip_swarm *swarm, const struct replica_id *volume,
                       const struct replica_content_id *content)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);
    return fetch != NULL && swarm_fetch_wants(swarm, fetch, volume);
}
