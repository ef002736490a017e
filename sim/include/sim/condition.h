/* Conditional commits in a world. The oracles check each of them against the ledger when it is minted. */
#ifndef SIM_CONDITION_H
#define SIM_CONDITION_H

#include "replica/condition.h"
#include "sim/world.h"

/* Commits a view's changes under one condition that has no target. */
struct world_call *world_condition_commit_start(struct world *world, size_t node,
                                                const struct replica_id *view,
                                                enum replica_condition_kind kind);

enum world_claim {
    WORLD_CLAIM_WRITE,  /* The file is written. */
    WORLD_CLAIM_REMOVE, /* It is removed, or written if it is absent. */
    WORLD_CLAIM_GUARD,  /* It only serves as a fence for a write to another file. */
};
/* Commits one op on the condition that a file in the root is still as this node has applied it. A loser must find that it
 * is not. NULL: the view is missing, has changes, or is committing. */
struct world_call *world_condition_claim_start(struct world *world, size_t node,
                                               const struct replica_id *view, const char *name,
                                               enum world_claim claim);

#endif
