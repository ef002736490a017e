/* What the higher layers may ask about the holders of a fetch. */
#ifndef GOSSIP_SRC_SWARM_HOLDER_H
#define GOSSIP_SRC_SWARM_HOLDER_H

#include "gossip/swarm.h"

/* Whether a running fetch has that node as a source, and the node has the whole content or has not answered yet. */
bool swarm_holder_may_have(const struct gossip_swarm *swarm, const struct replica_content_id *content,
                           const struct replica_id *store);
/* Whether a fetch is running, and that is so for none of its live sources. */
bool swarm_holder_do_live_ones_lack(const struct gossip_swarm *swarm,
                                    const struct replica_content_id *content);

#endif
