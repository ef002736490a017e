/* What a voter accepts in the proposals of a volume with an origin, and of one without (docs/internals/protocol-origins.md). */
#ifndef GOSSIP_SRC_QUORUM_ORIGIN_H
#define GOSSIP_SRC_QUORUM_ORIGIN_H

#include "gossip/control.h"
#include "replica/closure.h"

/* Checks the ops that the closure has scanned. is_voter: the writer's credential may vote.
 * Errors: MALFORMED (an origin id is forged, or belongs to another volume), READONLY. */
int quorum_origin_check(const struct gossip_volume *volume, const struct replica_closure *closure,
                        bool is_voter);

#endif
