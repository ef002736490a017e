/* A peer's file locks, for the shell. */
#ifndef GOSSIP_PEER_LOCKS_H
#define GOSSIP_PEER_LOCKS_H

#include "gossip/lock.h"

struct gossip_peer;
struct gossip_locks *gossip_peer_locks(const struct gossip_peer *peer);

#endif
