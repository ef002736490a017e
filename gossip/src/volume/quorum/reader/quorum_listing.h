/* Read-only views of a volume with an origin show only complete listings. Writable views see every state, because only refreshes,
 * tags and purges have them. */
#ifndef GOSSIP_SRC_QUORUM_LISTING_H
#define GOSSIP_SRC_QUORUM_LISTING_H

#include "volume/quorum/quorum.h"

/* Moves the target of a reload back to a state that the view may show. False: there is none, so the reload waits or has ended. */
bool quorum_listing_admit(struct gossip_quorum *quorum, struct reload *reload,
                          const struct replica_view_options *view, struct gossip_snapshot *target,
                          struct gossip_update *update);
/* Ends a reload with UNLISTED. */
void quorum_listing_fail(struct gossip_quorum *quorum, struct reload *reload, struct gossip_update *update);

#endif
