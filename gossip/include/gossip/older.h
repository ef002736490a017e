/* older: nodes whose release keeps a volume from having conditional commits, shared mounts and locks. */
#ifndef GOSSIP_OLDER_H
#define GOSSIP_OLDER_H

#include "gossip/control.h"

/* Finds a seat of the volume, or a member of the control log, that is known to be too old. */
bool gossip_older_find(const struct gossip_control *control, const struct gossip_volume *volume,
                       struct replica_id *ret_store);

#endif
