/* Negotiates the bases against which chunks travel as differences (docs/internals/protocol-differences.md). The shells encode and decode.
 *
 *   UNSOUGHT ──the path is known──────────────────────────────▸ CHOSEN ──a difference fails──▸ GIVEN_UP
 *       └──it is not──▸ WANTED ──a source's MAP suggests bases──────▴
 *
 * A MAP whose sketch matches (swarm_recent.h) leads from any state to CHOSEN, unless too many differences have failed.
 *
 * Invariant: each end checks that a base belongs to the volume of the request, and that the other end may read that volume. */
#ifndef GOSSIP_SRC_SWARM_BASES_H
#define GOSSIP_SRC_SWARM_BASES_H

#include "transfer/swarm_wire.h"

/* The receiver */

/* Searches for the fetch's bases, once. Returns whether sources should suggest some. */
bool swarm_bases_seek(struct gossip_swarm *swarm, struct swarm_fetch *fetch);
/* Any MAP goes to the first function, because a fetch that inherits all its chunks may have ended by then. */
void swarm_bases_on_sketch(struct gossip_swarm *swarm, const struct gossip_principal *from,
                           const struct swarm_holdings *map);
void swarm_bases_on_map(struct gossip_swarm *swarm, struct swarm_holder *holder,
                        const struct swarm_holdings *map);
/* Whether the holder lacks the base, and another one is expected to send differences soon. */
bool swarm_bases_have_better_source(const struct gossip_swarm *swarm, const struct swarm_holder *holder);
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

/* Adds the sketch and the matched bases to a MAP, or a referral to a store that has them. */
void swarm_bases_describe(struct gossip_swarm *swarm, const struct replica_id *volume,
                          struct swarm_holdings *map);
/* Counts why the chunks of a finished upload were whole. */
void swarm_bases_on_uploaded(struct gossip_swarm *swarm, const struct swarm_upload *upload,
                             const struct gossip_swarm_event *event);
/* Appends the candidates that the content's path suggests. */
void swarm_bases_suggest(struct gossip_swarm *swarm, const struct replica_id *volume,
                         const struct replica_content_id *content, struct replica_bases *bases);
/* Removes the bases that are not on this node, or do not belong to the volume. */
void swarm_bases_authorize(const struct gossip_swarm *swarm, const struct replica_id *volume,
                           struct replica_bases *bases);

#endif
