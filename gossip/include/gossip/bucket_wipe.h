/* Whether a volume's bucket is free of purged data. docs/internals/protocol-buckets.md, "Wiping", says how it gets there. */
#ifndef GOSSIP_BUCKET_WIPE_H
#define GOSSIP_BUCKET_WIPE_H

#include "replica/ids.h"

struct gossip_peer;

/* Between steps: whether the bucket was wiped since this voter last erased anything. The bucket is clean if all voters say so.
 * Otherwise, on the archiver, *ret_reason says what the wipe is doing or waiting for. It is untrusted text, borrowed until the
 * next step, and NULL in all other cases. */
bool gossip_peer_bucket_is_wiped(const struct gossip_peer *peer, const struct replica_id *volume,
                                 const char **ret_reason);

#endif
