/* The remedy for a volume that has a quorum, but not all of its voters. */
#ifndef NODE_HEALTH_REPLACEMENT_H
#define NODE_HEALTH_REPLACEMENT_H

#include "gossip/control.h"
#include "gossip/member.h"
#include "services/api/health/health.h"

/* offline: the names of the missing voters. If enough storage nodes are online, the remedy has the command that
 * replaces those voters. */
void health_replacement_advise(const struct gossip_member *member, const struct gossip_volume *volume,
                               const char *offline, char ret_remedy[HEALTH_REMEDY_SIZE]);

#endif
