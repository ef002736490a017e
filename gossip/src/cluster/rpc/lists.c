#include "cluster/rpc/lists.h"

#include <assert.h>

int lists_add_voters(struct gossip_rpc_call *call, const struct gossip_configuration *configuration,
                     const struct replica_id *self)
{
    for (size_t i = 0; i < configuration->voters_n; i++)
        if (!replica_id_equal(&configuration->voters[i], self) &&
            gossip_rpc_add(call, &configuration->voters[i]) == NULL)
            return REPLICA_E_NOMEM;
    return 0;
}

size_t lists_index(const struct gossip_rpc_call *call, const struct replica_id *store)
{
    const struct gossip_rpc_target *target = gossip_rpc_find(call, store);
    assert(target != NULL);
    return (size_t)(target - call->targets);
}

void lists_ask_next(struct gossip_rpc_call *call, const struct replica_id *store)
{
    struct replica_buffer question = {0};
    assert(gossip_rpc_is_running(call));
    gossip_rpc_progress(call, store);
    if (call->kind->encode(call, store, &question))
        gossip_update_send(call->rpc->update, store, (enum gossip_module)call->kind->module, call->kind->type,
                           &question, false);
    replica_buffer_close(&question);
}

bool lists_are_majority(const struct gossip_rpc_call *call, const struct gossip_configuration *configuration)
{
    size_t n = 0;
    for (size_t i = 0; i < configuration->voters_n; i++) {
        const struct gossip_rpc_target *voter = gossip_rpc_find(call, &configuration->voters[i]);
        n += voter == NULL || voter->state == GOSSIP_RPC_ANSWERED;
    }
    return n > configuration->voters_n / 2;
}
