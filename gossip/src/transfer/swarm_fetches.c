#include "transfer/swarm_fetches.h"

#include "transfer/swarm.h"

int swarm_fetches_each(const struct gossip_swarm *swarm,
                       int (*visit)(void *context, const struct replica_content_id *content), void *context)
{
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < swarm->fetches.buckets_n; i++)
        for (const struct swarm_node *node = swarm->fetches.buckets[i]; rv == 0 && node != NULL;
             node = node->next)
            rv = visit(context, &SWARM_ITEM(node, struct swarm_fetch, node)->content);
    return rv;
}
