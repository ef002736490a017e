/* rescue: a read-only view that keeps the state of a volume as this node had it when the cluster turned out
 * not to have that state. Its label is the name under which an operator reads it. It lasts until it is
 * closed, and so does the file data that this node has of it. */
#ifndef GOSSIP_SRC_RESCUE_H
#define GOSSIP_SRC_RESCUE_H

#include "volume/replication/replication.h"

/* Opens a rescue of what is applied now, unless there is one. name: the volume's. A rescue may exceed
 * REPLICA_VIEWS_MAX. Errors: NOSPACE (too many rescues; never for a volume that has left the registry), NOMEM. */
int rescue_open(struct gossip_replication *replication, const struct attached_volume *attached,
                const char *name, struct gossip_update *update, struct replica_id *ret_view);

/* Has the rescue show an earlier snapshot, if it is still open. */
int rescue_move(struct replica_views *views, const struct replica_id *rescue, uint64_t snapshot,
                struct gossip_update *update);

/* The volume's rescue with the newest snapshot, borrowed; NULL: it has none. */
const struct replica_view_options *rescue_find(struct replica_views *views, const struct replica_id *volume);

#endif
