/* Refreshes. A view has one quorum round in flight, and all calls that arrive meanwhile share the next one. A round only
 * applies the commits; the snapshot moves afterwards, and only if there is something new. */
#include "volume/shared/shared.h"

#include "gossip/answer.h"
#include "replica/error.h"
#include "replica/view_shared.h"
#include "replica/view_snapshot.h"

#include <assert.h>

static bool covers(void *context, const struct replica_id *commit, const struct replica_dot *dot)
{
    const struct attached_volume *attached = context;
    const struct replica_vector *applied = &replica_volume_state(attached->volume)->applied;
    struct replica_dot found;
    return replica_vector_covers_dot(applied, dot) ||
           replica_volume_find(attached->volume, commit, applied, &found) == 0;
}

bool shared_refresh_is_ahead(const struct shared_view *state)
{
    const struct replica_view_options *options = &replica_view_info(state->view)->options;
    const struct attached_volume *attached =
        attached_volume_find(state->shared->quorum->table, &options->volume);
    const struct replica_volume_state *volume =
        attached == NULL ? NULL : replica_volume_state(attached->volume);
    return volume != NULL &&
           (volume->applied_seq < options->snapshot || replica_view_snapshot_is_lost(state->view)) &&
           !replica_vector_covers(&volume->applied, &options->vector);
}

int shared_refresh_move(struct shared_view *state)
{
    const struct replica_view_options *options = &replica_view_info(state->view)->options;
    struct attached_volume *attached = attached_volume_find(state->shared->quorum->table, &options->volume);
    struct gossip_update *update = state->shared->running->update;
    assert(!replica_view_shared_is_tentative(state->view));
    if (attached == NULL || shared_refresh_is_ahead(state)) {
        state->is_sweeping = false;
        return 0;
    }
    const struct replica_volume_state *volume = replica_volume_state(attached->volume);
    if (volume->applied_seq == options->snapshot && !state->is_sweeping &&
        !replica_view_snapshot_is_lost(state->view))
        return 0;
    const int rv = replica_view_reload(state->view, volume->applied_seq, &volume->applied, BUILD_OPS_MAX,
                                       covers, attached, &update->log);
    state->is_sweeping = rv == REPLICA_E_AGAIN;
    update->again = update->again || state->is_sweeping;
    return state->is_sweeping ? 0 : rv;
}

static bool needs_round(const struct shared_view *state, const struct shared_call *call)
{
    return (call->kind == GOSSIP_PEER_REFRESH || call->awaits_round) && call->round > state->rounds_done;
}

static void end_round(struct shared_view *state)
{
    struct replica_list *const lists[] = {&state->refreshes, &state->queue};
    if (state->reload.code == 0) {
        state->rounds_done = state->rounds_begun;
    } else {
        for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
            REPLICA_LIST_EACH (struct shared_call, call, lists[i], link)
                if (needs_round(state, call) && call->round <= state->rounds_begun)
                    shared_pass_failure(state, lists[i], call, &state->reload);
    }
    shared_forget_answer(&state->reload);
}

static int begin_round(struct shared_view *state)
{
    struct replica_list *const lists[] = {&state->refreshes, &state->queue};
    struct gossip_quorum_event event = {
        .kind = GOSSIP_QUORUM_EVENT_RELOAD, .mode = GOSSIP_RELOAD_QUORUM, .stays = true, .is_refresh = true};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        REPLICA_LIST_EACH (struct shared_call, call, lists[i], link)
            if (needs_round(state, call) && call->timeout_ms > event.timeout_ms)
                event.timeout_ms = call->timeout_ms;
    if (event.timeout_ms == 0)
        return 0;
    state->rounds_begun++;
    return shared_ask(state, &event, &state->reload);
}

/* The answers need no sync: a majority holds all that they reveal. */
static int answer_refreshes(struct shared_view *state)
{
    const struct replica_view_options *options = &replica_view_info(state->view)->options;
    struct gossip_reloaded reloaded = {.before = options->snapshot};
    bool is_due = state->is_sweeping;
    REPLICA_LIST_EACH (struct shared_call, call, &state->refreshes, link)
        is_due = is_due || !needs_round(state, call);
    const int rv = is_due ? shared_refresh_move(state) : 0;
    if (rv != 0 || !is_due)
        return rv;
    reloaded.after = options->snapshot;
    reloaded.is_complete = reloaded.after == reloaded.before;
    REPLICA_LIST_EACH (struct shared_call, call, &state->refreshes, link)
        if (!needs_round(state, call)) {
            gossip_answer_give(state->shared->running->update, call->token, &reloaded, sizeof reloaded, NULL,
                               false);
            shared_end_call(&state->refreshes, call);
        }
    return 0;
}

int shared_refresh_continue(struct shared_view *state)
{
    if (state->reload.has_come)
        end_round(state);
    const int rv = replica_view_shared_is_tentative(state->view) ? 0 : answer_refreshes(state);
    return rv != 0 || state->reload.token != 0 ? rv : begin_round(state);
}
