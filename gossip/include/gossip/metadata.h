/* metadata: whether this node can answer a local read of a volume. The function is called between steps. */
#ifndef GOSSIP_METADATA_H
#define GOSSIP_METADATA_H

#include "gossip/peer.h"

/* True if this node has a seat, has commits, or has learned from a majority since its start that there are none. */
bool gossip_metadata_is_known(const struct gossip_peer *peer, const struct replica_id *volume);

#endif
