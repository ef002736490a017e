/* Whether this voter can reach a volume's bucket, for the shell to read between steps. bucket_access.h has the same for all
 * voters, but takes a request to the archiver. */
#ifndef GOSSIP_PEER_BUCKET_ACCESS_H
#define GOSSIP_PEER_BUCKET_ACCESS_H

#include "gossip/peer.h"

/* Why it cannot, borrowed until the next step. "" if it can, has not tried yet, or is no voter of the volume. */
const char *gossip_peer_bucket_access_error(const struct gossip_peer *peer, const struct replica_id *volume);

#endif
