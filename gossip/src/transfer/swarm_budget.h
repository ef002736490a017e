/* What the rest of the swarm tells the budget for prefetching (gossip/budget.h). */
#ifndef GOSSIP_SRC_SWARM_BUDGET_H
#define GOSSIP_SRC_SWARM_BUDGET_H

#include "gossip/budget.h"
#include "transfer/swarm.h"

/* The swarm is borrowed. NULL: there is no memory. */
struct gossip_budget *swarm_budget_new(const struct gossip_swarm *swarm, uint64_t seed);
void swarm_budget_destroy(struct gossip_budget **budget);

/* Call this before the event is handled, while a fetch still shows who waits for an arriving chunk. */
void swarm_budget_note_event(struct gossip_budget *budget, const struct gossip_swarm_event *event);

/* Chunks of that range may have been evicted. */
void swarm_budget_note_evicted(struct gossip_budget *budget, const struct replica_content_id *content,
                               struct replica_range range);

/* A program has missed a chunk that a trace was about to prefetch. That earns what a good guess does. */
void swarm_budget_note_foreseen(struct gossip_budget *budget, const struct replica_id *volume,
                                const struct replica_content_id *content, uint32_t chunk);

/* Prefetched leaves never reach the store, so their module reports their request and their first read. */
void swarm_budget_note_leaves(struct gossip_budget *budget, const struct replica_id *volume, uint64_t bytes);
void swarm_budget_note_leaves_read(struct gossip_budget *budget, const struct replica_id *volume,
                                   uint64_t bytes);

#endif
