/* The space of bundles (volume/replication/bundle.h). They displace cached data, and yield to everything else. */
#ifndef GOSSIP_SRC_RETENTION_BUNDLES_H
#define GOSSIP_SRC_RETENTION_BUNDLES_H

#include "retention/retention.h"

/* Deletes the dropped bundles, and evicts data for those that are being built. */
void retention_bundles_continue(struct gossip_retention *retention, struct gossip_update *update);
/* Drops all bundles, because nothing else can be evicted. Returns whether that will free space. An order may call it. */
bool retention_bundles_press(struct gossip_retention *retention, struct gossip_update *update);

#endif
