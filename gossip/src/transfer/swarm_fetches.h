/* Lists the running fetches. The content store lists a content only once a piece of it has arrived. */
#ifndef GOSSIP_SRC_SWARM_FETCHES_H
#define GOSSIP_SRC_SWARM_FETCHES_H

#include "gossip/swarm.h"

/* Returns the first non-zero result of visit, which must not start or end a fetch. */
int swarm_fetches_each(const struct gossip_swarm *swarm,
                       int (*visit)(void *context, const struct replica_content_id *content), void *context);
/* Whether a fetch of the content runs in the name of that volume. */
bool swarm_fetches_has(const struct gossip_swarm *swarm, const struct replica_id *volume,
                       const struct replica_content_id *content);

#endif
