/* Negotiates the bases against which chunks travel as differences (docs/internals/protocol-differences.md). The shells encode and decode.
 *
 *   UNSOUGHT ──the path is known──────────────────────────────▸ CHOSEN ──a difference fails──▸ GIVEN_UP
 *       └──it is not──▸ WANTED ──a source's MAP suggests bases──────▴
 *
 * Invariant: each end checks that a base belongs to the volume of the request, and that the other end may read that volume. */
#ifndef GOSSIP_SRC_SWARM_BASES_H
#define GOSSIP_SRC_SWARM_BASES_H

#include "transfer/swarm_wire.h"

/* The receiver */

/* Searches for the fetch's bases, once. Returns whether sources should suggest some. */
bool swarm_bases_seek(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
void swarm_bases_on_suggested(struct gossip_swarm *swarm, const struct swarm_holder *holder,
                              const struct replica_bases *suggested);
/* Adds the bases to an element of an ASK, and permits the holder to use them. */
void swarm_bases_name(struct gossip_swarm *swarm, const struct swarm_holder *holder, struct swarm_ask *ask);
/* Whether a large fetch gets differences, or may still turn out to. Peers in any zone are then better sources than a bucket. */
bool swarm_bases_are_promising(const struct swarm_fetch *fetch);
/* Chunks have been stored. */
void swarm_bases_on_piece(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                          const struct gossip_swarm_event *event);
/* If the run has a chunk whose difference has failed, it shrinks to that chunk, which is to travel whole. */
bool swarm_bases_isolate_failed(const struct swarm_fetch *fetch, struct swarm_run *run);
/* A difference for that request (NULL: for none) could not be used. The fetch may be gone afterwards. */
void swarm_bases_on_failure(struct gossip_swarm *swarm, struct swarm_request *request, uint32_t chunk,
                            struct gossip_update *update);

/* The source */

void swarm_bases_suggest(struct gossip_swarm *swarm, const struct replica_id *volume,
                         const struct replica_content_id *content, struct replica_bases *ret_bases);
/* Removes the bases that are not on this node, or do not belong to the volume. */
void swarm_bases_authorize(const struct gossip_swarm *swarm, const struct replica_id *volume,
                           struct replica_bases *bases);

#endif
