/* The leftovers of a shared view (replica/view_leftover.h) cannot be merged, because the record of their writes has ended with
 * their mount. All calls wait until one conditional commit has published them as they are, or they have been set aside. The
 * snapshot stays meanwhile, because its move would discard the writes to removed files. */
#include "volume/shared/shared.h"

#include "replica/mutant.h"
#include "replica/view_leftover.h"

static bool has_explicit_commit(const struct replica_list *calls)
{
    REPLICA_LIST_EACH (const struct shared_call, call, calls, link)
        if (call->is_explicit)
            return true;
    return false;
}

/* The changes were made under a lock that is lost, so the lock's recovery sets them aside. */
static bool is_locked(const struct shared_view *state)
{
    return (replica_view_info(state->view)->options.flags & REPLICA_VIEW_LOCKED) != 0;
}

bool shared_leftover_holds_calls(struct shared_view *state)
{
    const bool exist = replica_view_leftover_exists(state->view) && !REPLICA_MUTANT(LEFTOVER_MERGE_SHARED);
    if (!exist)
        replica_view_leftover_clear(state->view, &state->shared->running->update->log);
    state->has_leftovers = exist || (state->has_leftovers && is_locked(state));
    return state->commits_leftovers || (state->has_leftovers && !has_explicit_commit(&state->queue) &&
                                        !has_explicit_commit(&state->batch));
}

int shared_leftover_begin_commit(struct shared_view *state)
{
    const struct replica_list *const lists[] = {&state->queue, &state->refreshes};
    struct replica_message message = {.text = ""};
    struct gossip_quorum_event event = {.kind = GOSSIP_QUORUM_EVENT_COMMIT,
                                        .commit_message = &message,
                                        .is_automatic = true,
                                        .cause = REPLICA_COMMIT_END};
    for (size_t i = 0; i < sizeof lists / sizeof lists[0]; i++)
        REPLICA_LIST_EACH (struct shared_call, call, lists[i], link) {
            replica_delta_merge_message(&message, &call->message);
            event.timeout_ms = call->timeout_ms > event.timeout_ms ? call->timeout_ms : event.timeout_ms;
            call->awaits_leftovers = true;
        }
    if (event.timeout_ms == 0 || is_locked(state))
        return 0;
    replica_buffer_clear(&state->overwrites);
    state->is_blocked = false;
    state->selected_snapshot = replica_view_info(state->view)->options.snapshot;
    state->commits_leftovers = true;
    return shared_ask(state, &event, &state->commit);
}

/* A lasting refusal must not keep programs from reading the view, or from removing its cause. */
static bool has_lost(const struct shared_view *state, int code)
{
    return code == REPLICA_E_CONFLICT || code == REPLICA_E_TOOBIG ||
           (state->refreshes.n > 0 && (shared_batch_may_be_of_one(code) || code == REPLICA_E_DENIED));
}

static void fail_waiting_calls(struct shared_view *state, struct replica_list *calls)
{
    REPLICA_LIST_EACH (struct shared_call, call, calls, link)
        if (call->awaits_leftovers)
            shared_pass_failure(state, calls, call, &state->commit);
}

static int set_aside(struct shared_view *state)
{
    const struct gossip_running *running = state->shared->running;
    struct replica_kv_batch *log = &running->update->log;

    /* Without these logs, the others get another conditional commit. */
    const int rv = replica_view_leftover_set_logs_aside(state->view, state->shared->quorum->table->contents,
                                                        UINT64_MAX, NULL, running->time.wall_ms, log);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;
    return replica_view_leftover_set_aside(state->view, UINT64_MAX, running->time.wall_ms, log);
}

int shared_leftover_end_commit(struct shared_view *state)
{
    const struct gossip_running *running = state->shared->running;
    int rv = 0;
    state->commits_leftovers = false;
    state->progress_ms = running->time.now_ms;
    if (state->commit.code == 0) {
        replica_view_leftover_clear(state->view, &running->update->log);
    } else if (!has_lost(state, state->commit.code)) {
        fail_waiting_calls(state, &state->queue);
        fail_waiting_calls(state, &state->refreshes);
    } else if (!has_explicit_commit(&state->queue)) {
        rv = set_aside(state);
    }
    shared_forget_answer(&state->commit);
    return rv;
}
