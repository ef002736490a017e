#include "sim/lean.h"

#include "peer/peer.h"
#include "volume/replication/lean.h"

bool world_lean_want_trees(struct world *world, size_t node, const struct replica_id *volume)
{
    const struct gossip_peer *peer = world_peer(world, node);
    struct attached_volume *attached = peer == NULL ? NULL : attached_volume_find(&peer->table, volume);
    struct gossip_update unused = {0}; /* The node's next timer starts the fill. */
    return attached != NULL && lean_want_trees(attached, &unused);
}
