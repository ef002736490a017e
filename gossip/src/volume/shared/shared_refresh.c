/* Refreshes. A view has one quorum round in flight, and all calls that arrive meanwhile share the next one. A round only
 * applies the commits; the snapshot moves afterwards, and only if there is something new. */
#include "volume/shared/shared.h"

#include "gossip/answer.h"
#include "replica/error.h"
#include "replica/identity.h"
#include "replica/view_shared.h"
#include "replica/view_snapshot.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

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

static int redirect_calls(struct shared_view *state, struct replica_list *list,
                          struct replica_identity_trace *trace)
{
    REPLICA_LIST_EACH (struct shared_call, call, list, link) {
        struct replica_identity_place place;
        const int rv =
            replica_identity_writes_find(trace, (struct replica_path){call->path, call->path_size}, &place);
        if (rv == REPLICA_E_STALE)
            shared_fail_call(state, list, call, rv,
                             "another node has removed or replaced the file, so its writes were discarded");
        if (rv == REPLICA_E_STALE || rv == REPLICA_E_NOTFOUND)
            continue;
        if (rv != 0)
            return rv;
        char *copy = realloc(call->path, strlen(place.path) + 1);
        if (copy == NULL)
            return REPLICA_E_NOMEM;
        call->path_size = strlen(place.path);
        call->path = memcpy(copy, place.path, call->path_size + 1);
    }
    return 0;
}

static int move_writes(struct shared_view *state, const struct replica_volume *volume)
{
    struct replica_identity_trace trace = {.view = state->view,
                                           .volume = volume,
                                           .from = replica_view_info(state->view)->options.snapshot,
                                           .to = replica_volume_state(volume)->applied_seq,
                                           .is_blind = replica_view_snapshot_is_lost(state->view)};
    int rv = replica_identity_writes_move(&trace, &state->shared->running->update->log);
    if (rv == 0)
        rv = redirect_calls(state, &state->batch, &trace);
    if (rv == 0)
        rv = redirect_calls(state, &state->queue, &trace);
    replica_identity_close(&trace);
    return rv;
}

int shared_refresh_move(struct shared_view *state)
{
    const struct replica_view_options *options = &replica_view_info(state->view)->options;
    struct attached_volume *attached = attached_volume_find(state->shared->quorum->table, &options->volume);
    struct gossip_update *update = state->shared->running->update;
    assert(!replica_view_shared_is_tentative(state->view));
    state->is_move_held = shared_leftover_holds_calls(state);
    if (attached == NULL || state->is_move_held || shared_refresh_is_ahead(state)) {
        state->is_sweeping = false;
        return 0;
    }
    const struct replica_volume_state *volume = replica_volume_state(attached->volume);
    if (volume->applied_seq == options->snapshot && !state->is_sweeping &&
        !replica_view_snapshot_is_lost(state->view))
        return 0;
    int rv = move_writes(state, attached->volume);
    state->is_move_held = rv == REPLICA_E_BUSY;
    if (rv != 0)
        return state->is_move_held ? 0 : rv;
    rv = replica_view_reload(state->view, volume->applied_seq, &volume->applied, BUILD_OPS_MAX, covers,
                             attached, &update->log);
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
    if (!is_due || (state->is_move_held && replica_view_info(state->view)->commit != REPLICA_COMMIT_NONE))
        return 0;
    const int rv = shared_refresh_move(state);
    if (rv != 0 || state->is_move_held)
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
