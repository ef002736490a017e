/* The limits of a volume on its names, inodes and bytes. Voters check them for each commit, and views for each edit. */
#ifndef GOSSIP_SRC_QUORUM_LIMITS_H
#define GOSSIP_SRC_QUORUM_LIMITS_H

#include "replica/view_limit.h"
#include "volume/quorum/quorum.h"

struct replica_limits quorum_limits_of(const struct gossip_volume *volume);
/* Tells the quorum's views where to find the limits. */
void quorum_limits_attach(struct gossip_quorum *quorum);

#endif
