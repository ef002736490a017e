/* Answers on shared views. A publication or a change that has succeeded counts as an acknowledged commit. A refresh shows
 * every commit that had returned before it began. A change that has failed never happens.
 * plan/race_check.c checks what programs see of this. */
#include "oracle/promises.h"

#include "gossip/answer.h"

/* A refresh leaves a view alone if no delta is new. The view's vector may then name the same state in an earlier epoch. */
static const struct replica_vector *vector_of(const struct world *world, size_t node,
                                              const struct replica_view_options *options)
{
    const struct replica_volume *volume = world_volume(world, node, &options->volume);
    const struct replica_volume_state *state = volume == NULL ? NULL : replica_volume_state(volume);
    return state != NULL && state->applied_seq == options->snapshot ? &state->applied : &options->vector;
}

static void check_refresh(struct world *world, const struct world_call *call)
{
    const struct replica_view *view = world_view_find(world, call->node, &call->view);
    const struct replica_vector *shown =
        view == NULL ? NULL : vector_of(world, call->node, &replica_view_info(view)->options);
    if (shown == NULL || !replica_vector_covers(shown, &call->oracle.floor))
        world_fail(world, "node %zu: a refresh misses what had returned before it began", call->node);
    else
        (void)replica_vector_join(&world->oracle->volumes[call->volume].floor, shown);
}

void oracle_shared_answered(struct world *world, struct world_call *call)
{
    if (call->code != 0)
        return;
    if (call->kind == CALL_REFRESH) {
        check_refresh(world, call);
        return;
    }
    const struct replica_dot dot =
        GOSSIP_ANSWER(struct gossip_committed, call->answer.data, call->answer.size).token.dot;
    if (dot.seq > 0)
        commit_note_acknowledged(world, call, &dot);
}

static bool has_failed(const struct world_call *call)
{
    return call->kind == CALL_CHANGE && call->code < 0 && call->code != REPLICA_E_INDETERMINATE;
}

static int check_owner(void *context, const struct replica_op *op)
{
    struct world *world = context;
    const uint32_t token = op->tombstone ? 0 : op->entry.uid;
    const struct world_call *call = token > 0 && token <= world->calls_n ? world->calls[token - 1] : NULL;
    if (call != NULL && has_failed(call) &&
        !oracle_excuse(world, WORLD_EXCUSE_FAILED_CHANGE_FROM_BACKUP,
                       node_at(world, call->node)->has_lost_store))
        world_fail(world, "node %zu: the creation of %s has failed with %s, but was committed", call->node,
                   call->path, replica_error_symbol(call->code));
    return 0;
}

void oracle_shared_end(struct world *world)
{
    bool has_any = false;
    for (size_t i = 0; i < world->calls_n; i++)
        has_any = has_any || has_failed(world->calls[i]);
    for (size_t v = 0; has_any && v < world->oracle->volumes_n; v++)
        for (size_t i = 0; i < world->oracle->volumes[v].deltas_n; i++)
            if (!world->oracle->volumes[v].deltas[i]->lost && world->oracle->volumes[v].deltas[i]->revealed)
                ledger_each_op(world->oracle->volumes[v].deltas[i], check_owner, world);
}
