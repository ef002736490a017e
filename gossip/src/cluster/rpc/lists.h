/* Copying a list that each voter of a volume keeps, as a new voter does with the readers and with the leases on open files.
 *
 * One call asks all voters at once. Its owner keeps a position for each target, which the kind's `encode` puts into the question.
 * The owner accepts a target after its last page, so the voters that have answered are those whose lists are complete. */
#ifndef GOSSIP_SRC_LISTS_H
#define GOSSIP_SRC_LISTS_H

#include "gossip/rpc.h"

/* Makes the voters other than `self` the call's targets. Errors: NOMEM. */
int lists_add_voters(struct gossip_rpc_call *call, const struct gossip_configuration *configuration,
                     const struct replica_id *self);
/* The index of a target, for the owner's positions. */
size_t lists_index(const struct gossip_rpc_call *call, const struct replica_id *store);
/* Within a step: the owner has taken a page and moved the target's position. Asks for the next page at once. */
void lists_ask_next(struct gossip_rpc_call *call, const struct replica_id *store);
/* Whether the lists of more than half of the voters are complete, including that of this node. */
bool lists_are_majority(const struct gossip_rpc_call *call, const struct gossip_configuration *configuration);

#endif
