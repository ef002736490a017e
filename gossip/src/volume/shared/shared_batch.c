/* Publications and changes. A view has one commit in flight, and the calls that wait meanwhile share the next one.
 *
 *                    ┌─ changes: their edits run tentatively ─┐                 ┌─▶ answered
 *   queue ─▶ batch ──┤                                        ├─▶ select, commit┼─▶ undone, and failed
 *     ▲              └─ publications ─────────────────────────┘                 │
 *     └─────────────── undone after a conflict, or after an error that may be another call's ─┘
 *
 * Invariants: a change succeeds only if a commit with its conditions has. It fails with the error of its edit only if
 * that ran on committed state from a quorum round that began after the call. */
#include "volume/shared/shared.h"

#include "gossip/answer.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/view_reader.h"
#include "replica/view_select.h"
#include "replica/view_shared.h"
#include "volume/quorum/writer/quorum_writer.h"
#include "volume/shared/shared_turns.h"
#include "volume/shared/shared_upload.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define BATCH_MAX          256  /* calls that share a commit */
#define EDITS_PER_STEP     16   /* Edits have no share in the step's budget of reads. */
#define LOST_PATHS_MAX     1000 /* named in an answer */
#define CONFLICTS_IN_BATCH 3 /* Then a call goes alone, so that one contended path does not hold up others. */
/* Conflicts in a row after which the snapshot had nothing new. One is normal: it settles the drafts for their merge. */
#define STALLS_MAX 4

static struct gossip_update *update_of(const struct shared_view *state)
{
    return state->shared->running->update;
}

/* After a stall, the merge needs the newest draft settled. */
static struct replica_view_pick pick_of(const struct shared_call *call)
{
    return (struct replica_view_pick){.path = {call->path, call->path_size},
                                      .appends = call->appends,
                                      .spares_saves = call->spares_saves,
                                      .takes_uploaded = call->upload != NULL && call->stalls == 0};
}

/* Answers */

static void fail_stranded(struct shared_view *state, struct replica_list *list, struct shared_call *call)
{
    char reason[REPLICA_PATH_MAX + 256];
    snprintf(reason, sizeof reason,
             "another node renamed or removed the directory of /%.*s while the file was being written; the "
             "file was committed under that old path",
             (int)call->path_size, call->path);
    shared_fail_call(state, list, call, REPLICA_E_STALE, reason);
}

static void succeed(struct shared_view *state, struct replica_list *list, struct shared_call *call,
                    struct gossip_committed committed)
{
    struct replica_buffer paths = {0};
    if (call->is_stranded) {
        fail_stranded(state, list, call);
        return;
    }
    replica_path_set_pack(&paths, &call->lost);
    committed.lost_n = call->lost.n;
    if (call->token != 0)
        gossip_answer_give(update_of(state), call->token, &committed, sizeof committed, &paths,
                           call->was_thawed && committed.ops == 0);
    replica_buffer_close(&paths);
    shared_end_call(list, call);
}

/* A publication of the whole view ends after all earlier changes, so that none outlasts the release of a lock. */
static bool follows_change(const struct shared_view *state, const struct shared_call *call)
{
    if (call->kind != GOSSIP_PEER_PUBLISH || call->path_size > 0 ||
        REPLICA_MUTANT(LOCK_RELEASE_BEFORE_CHANGE))
        return false;
    REPLICA_LIST_EACH (struct shared_call, earlier, &state->queue, link)
        if (earlier == call || earlier->kind == GOSSIP_PEER_CHANGE)
            return earlier != call;
    return false;
}

int shared_batch_answer_if_clean(struct shared_view *state, struct shared_call *call)
{
    const struct replica_view_info *info = replica_view_info(state->view);
    bool is_uncommitted = info->dirty > 0 || info->commit != REPLICA_COMMIT_NONE ||
                          replica_view_shared_is_tentative(state->view) || follows_change(state, call);
    const int rv = call->path_size == 0
                       ? 0
                       : replica_view_shared_is_uncommitted(state->view, pick_of(call).path, &is_uncommitted);
    if (rv == 0 && !is_uncommitted)
        succeed(state, &state->queue, call, (struct gossip_committed){.token.volume = info->options.volume});
    return rv;
}

static int note_lost(struct shared_call *call, struct replica_path path)
{
    const int rv = call->lost.n < LOST_PATHS_MAX ? replica_path_set_add(&call->lost, path) : 0;
    return rv == REPLICA_E_LIMIT ? 0 : rv;
}

/* Selecting */

struct selecting {
    struct shared_view *state;
    struct replica_view_pick *picks; /* for the calls of the batch; NULL if these are changes */
};

static int tell_call(struct shared_view *state, struct shared_call *call,
                     const struct replica_view_clash *clash, bool is_own)
{
    char text[REPLICA_PATH_MAX + 1];
    struct replica_path path = clash->name.path;
    const bool is_single = is_own && call->path_size > 0;
    if (clash->kind ==
        REPLICA_VIEW_DIVERGED) { /* Whoever publishes everything looks for such files afterwards. */
        call->has_diverged = call->has_diverged || is_single;
        if (clash->name.target != REPLICA_TARGET_PATH)
            path = (struct replica_path){"", 0};
        return is_single ? shared_turns_ask(state, call, path) : 0;
    }
    call->is_stranded = call->is_stranded || (is_single && clash->kind == REPLICA_VIEW_STRANDED);
    if (clash->name.target == REPLICA_TARGET_OBJECT) {
        char name[REPLICA_PATH_MAX + 1];
        struct replica_path below = pick_of(call).path;
        if ((!is_single && replica_view_links_find(state->view, &clash->name.object, name, &below) != 0) ||
            replica_path_join(replica_view_info(state->view)->options.sub, below, text, &path) != 0)
            return 0;
    }
    return note_lost(call, path);
}

/* A clash of a file that no call has picked is reported to the first one. */
static int hear_clash(void *context, const struct replica_view_clash *clash)
{
    const struct selecting *selecting = context;
    struct shared_view *state = selecting->state;
    const struct replica_condition replaced = {
        .kind = REPLICA_CONDITION_VERSION, .name = clash->name, .stamp = clash->theirs};
    size_t i = 0, told = 0;
    int rv =
        clash->kind == REPLICA_VIEW_OVERWRITES ? replica_condition_add(&state->overwrites, &replaced) : 0;
    if (rv == REPLICA_E_TOOBIG) /* The commit then conflicts, and its calls go alone. */
        rv = 0;
    state->is_blocked = state->is_blocked || clash->is_blocked;
    REPLICA_LIST_EACH (struct shared_call, call, &state->batch, link)
        if (rv == 0 && selecting->picks != NULL &&
            replica_view_select_matches(state->view, &selecting->picks[i++], &clash->name)) {
            rv = tell_call(state, call, clash, true);
            told++;
        }
    return rv != 0 || told > 0
               ? rv
               : tell_call(state, REPLICA_ITEM(state->batch.first, struct shared_call, link), clash, false);
}

static bool is_uploaded(void *context, const struct replica_content_id *content)
{
    const struct selecting *selecting = context;
    return shared_upload_find(selecting->state, content) != NULL;
}

static int select_batch(struct shared_view *state)
{
    struct selecting selecting = {.state = state};
    struct replica_view_selection selection = {
        .clash = hear_clash, .is_uploaded = state->uploads.n > 0 ? is_uploaded : NULL, .context = &selecting};
    if (!replica_view_shared_is_tentative(state->view)) {
        selection.picks = selecting.picks = calloc(state->batch.n, sizeof *selecting.picks);
        if (selection.picks == NULL)
            return REPLICA_E_NOMEM;
        REPLICA_LIST_EACH (struct shared_call, call, &state->batch, link)
            selection.picks[selection.picks_n++] = pick_of(call);
    }
    replica_buffer_clear(&state->overwrites);
    state->is_blocked = false;
    state->selected_snapshot = replica_view_info(state->view)->options.snapshot;
    const int rv = replica_view_select(state->view, &selection, &update_of(state)->log);
    size_t i = 0;
    REPLICA_LIST_EACH (struct shared_call, call, &state->batch, link)
        if (i < selection.picks_n)
            call->object = selection.picks[i++].object;
    free(selection.picks);
    return rv;
}

static int commit_batch(struct shared_view *state)
{
    struct replica_message message = {.text = ""};
    struct gossip_quorum_event event = {.kind = GOSSIP_QUORUM_EVENT_COMMIT, .commit_message = &message};
    const int rv = select_batch(state);
    if (rv != 0)
        return rv;
    REPLICA_LIST_EACH (struct shared_call, call, &state->batch, link) {
        replica_delta_merge_message(&message, &call->message);
        event.timeout_ms = call->timeout_ms > event.timeout_ms ? call->timeout_ms : event.timeout_ms;
        if (call->has_diverged)
            shared_fail_call(state, &state->batch, call, REPLICA_E_CONFLICT,
                             "another node has changed the file; the appended data is kept");
    }
    return shared_ask(state, &event, &state->commit);
}

/* The end of a commit */

void shared_batch_requeue(struct shared_view *state)
{
    struct replica_link *before = state->queue.first;
    REPLICA_LIST_EACH (struct shared_call, call, &state->batch, link) {
        if (call->token == 0) {
            shared_end_call(&state->batch, call);
        } else {
            replica_list_remove(&state->batch, &call->link);
            replica_list_insert(&state->queue, before, &call->link);
        }
    }
}

/* Writers that are not shared can still conflict with the commit, and its answer names these paths. */
static int succeed_batch(struct shared_view *state)
{
    const struct replica_buffer *payload = &state->commit.payload;
    const struct gossip_committed committed =
        GOSSIP_ANSWER(struct gossip_committed, payload->data, payload->size);
    struct replica_pack_reader lost =
        GOSSIP_ANSWER_TAIL(struct gossip_committed, payload->data, payload->size);
    struct replica_target_name name = {.target = REPLICA_TARGET_PATH};
    int rv = 0;
    while (rv == 0 && lost.offset < lost.size &&
           replica_pack_read_str(&lost, REPLICA_PATH_MAX, &name.path.text, &name.path.size) == 0)
        REPLICA_LIST_EACH (struct shared_call, call, &state->batch, link) {
            const struct replica_view_pick pick = pick_of(call);
            if (rv == 0 && replica_view_select_matches(state->view, &pick, &name))
                rv = note_lost(call, name.path);
        }
    replica_view_shared_keep(state->view, &update_of(state)->log);
    REPLICA_LIST_EACH (struct shared_call, call, &state->batch, link)
        succeed(state, &state->batch, call, committed);
    return rv;
}

static void retry_after_conflict(struct shared_view *state)
{
    const bool has_news = replica_view_info(state->view)->options.snapshot != state->selected_snapshot;
    const bool is_fenced = shared_conditions_is_fenced(state);
    REPLICA_LIST_EACH (struct shared_call, call, &state->batch, link) {
        call->stalls = has_news ? 0 : call->stalls + 1;
        call->is_alone = call->is_alone || ++call->conflicts >= CONFLICTS_IN_BATCH;
        if (is_fenced)
            shared_fail_call(state, &state->batch, call, REPLICA_E_EXPIRED, SHARED_FENCED);
        else if (call->stalls > STALLS_MAX)
            shared_fail_call(state, &state->batch, call, REPLICA_E_BUSY,
                             "the changes conflict with those of other nodes in too many files, so nothing "
                             "was committed; written data is kept");
    }
    shared_batch_requeue(state);
}

bool shared_batch_may_be_of_one(int code)
{
    return code == REPLICA_E_NOSPACE || code == REPLICA_E_LIMIT || code == REPLICA_E_TOOBIG ||
           code == REPLICA_E_ABSENT || code == REPLICA_E_READONLY || code == REPLICA_E_QUOTA;
}

static void fail_batch(struct shared_view *state)
{
    const bool splits = state->batch.n > 1 && shared_batch_may_be_of_one(state->commit.code);
    REPLICA_LIST_EACH (struct shared_call, call, &state->batch, link) {
        call->is_alone = true;
        if (!splits)
            shared_pass_failure(state, &state->batch, call, &state->commit);
    }
    shared_batch_requeue(state);
}

/* No commit is in flight, so a change that is still tentative has not happened. */
static int clean_up(struct shared_view *state)
{
    replica_view_select_end(state->view);
    if (REPLICA_MUTANT(SHARED_KEEP_REFUSED))
        replica_view_shared_keep(state->view, &update_of(state)->log);
    return replica_view_shared_undo(state->view, &update_of(state)->log);
}

static int end_commit(struct shared_view *state)
{
    const int code = state->commit.code;
    int rv = code == 0 ? succeed_batch(state) : 0;
    if (code == 0 || code == REPLICA_E_CONFLICT)
        state->progress_ms = state->shared->running->time.now_ms;
    if (rv == 0 && code != REPLICA_E_INDETERMINATE &&
        replica_view_info(state->view)->commit == REPLICA_COMMIT_NONE) {
        rv = clean_up(state);
        if (rv == 0)
            rv = shared_refresh_move(state);
    }
    REPLICA_LIST_EACH (struct shared_call, call, &state->batch, link)
        call->was_thawed = true;
    if (code == REPLICA_E_CONFLICT)
        retry_after_conflict(state);
    else if (code != 0)
        fail_batch(state);
    shared_forget_answer(&state->commit);
    return rv;
}

/* Forming a batch */

static bool is_ready(const struct shared_view *state, const struct shared_call *call)
{
    return (!call->awaits_round || call->round <= state->rounds_done) && !shared_upload_is_awaited(call) &&
           !follows_change(state, call);
}

bool shared_batch_has_ready(const struct shared_view *state)
{
    REPLICA_LIST_EACH (const struct shared_call, call, &state->queue, link)
        if (is_ready(state, call))
            return true;
    return false;
}

static void join_batch(struct shared_view *state, struct shared_call *call)
{
    replica_list_remove(&state->queue, &call->link);
    replica_list_append(&state->batch, &call->link);
}

/* Together, the files of several uploads could be worth sending to the bucket, although the voters have them. */
static bool fits(const struct shared_view *state, const struct shared_call *call)
{
    const struct shared_call *first = REPLICA_ITEM(state->batch.first, struct shared_call, link);
    return first == NULL || (state->batch.n < BATCH_MAX && !first->is_alone && !call->is_alone &&
                             call->upload == first->upload);
}

/* A change that has moved a directory has begun a new generation. The paths of later callers may be outdated by it. */
static struct shared_call *next_change(const struct shared_view *state)
{
    if (state->running != NULL)
        return state->running;
    if (replica_view_info(state->view)->generation != state->period_generation)
        return NULL;
    REPLICA_LIST_EACH (struct shared_call, call, &state->queue, link)
        if (call->kind == GOSSIP_PEER_CHANGE && call->period != state->period && fits(state, call) &&
            !shared_upload_is_awaited(call) && (!call->awaits_round || call->round <= state->period_round))
            return call;
    return NULL;
}

static void run_change(struct shared_view *state, struct shared_call *call)
{
    const int code = call->edit(call->context, state->view, &update_of(state)->log);
    state->running = code == REPLICA_E_AGAIN ? call : NULL;
    call->awaits_round = false;
    if (code == REPLICA_E_AGAIN)
        return;
    call->period = state->period;
    if (code == 0)
        join_batch(state, call);
    else if (state->batch.n == 0 &&
             (call->round <= state->period_round || REPLICA_MUTANT(SHARED_FAIL_ON_OLD_SNAPSHOT)))
        shared_fail_call(state, &state->queue, call, code, "");
    else
        call->awaits_round = state->batch.n == 0;
}

static int run_changes(struct shared_view *state)
{
    struct shared_call *call;
    const struct gossip_time time = state->shared->running->time;
    replica_view_table_set_time(state->shared->quorum->views, time.wall_ms, time.wall_fraction_ns);
    if (state->running != NULL && state->running->token == 0) { /* Its edit is half done. */
        shared_fail_call(state, &state->queue, state->running, REPLICA_E_CANCELLED, "");
        shared_batch_requeue(state);
    } else {
        for (size_t i = 0; (call = next_change(state)) != NULL; i++) {
            if (i == EDITS_PER_STEP || (i > 0 && state->running != NULL)) {
                update_of(state)->again = true;
                return 0;
            }
            run_change(state, call);
        }
    }
    state->is_running = false;
    return state->batch.n > 0 ? commit_batch(state) : clean_up(state);
}

/* Plain edits that have waited for the last tentative period go first. The shell takes no picture of a tentative view, so a
 * period begins only in a step that has not changed the view yet. That includes the move of the snapshot, which the callers'
 * paths have to follow first. */
static int begin_changes(struct shared_view *state)
{
    if (view_edits_has(state->shared->edits, &state->id) ||
        state->ended_batch == state->shared->running->batch ||
        replica_view_reader_is_stale(&update_of(state)->log, &state->id)) {
        update_of(state)->again = true;
        return 0;
    }
    const uint64_t snapshot = replica_view_info(state->view)->options.snapshot;
    const int rv = state->is_prepared ? 0 : shared_refresh_move(state);
    state->period_round = state->is_prepared ? state->period_round : state->rounds_done;
    state->is_prepared = snapshot != replica_view_info(state->view)->options.snapshot &&
                         !REPLICA_MUTANT(IDENTITY_CHANGE_AT_ONCE);
    if (rv != 0 || state->is_prepared) {
        update_of(state)->again = true;
        return rv;
    }
    replica_view_shared_begin(state->view, &update_of(state)->log);
    state->is_running = state->was_tentative = true;
    state->period++;
    state->period_generation = replica_view_info(state->view)->generation;
    return run_changes(state);
}

static int begin_publications(struct shared_view *state)
{
    int rv = shared_refresh_move(state);
    REPLICA_LIST_EACH (struct shared_call, call, &state->queue, link) {
        const size_t n = state->queue.n;
        if (rv != 0 || call->kind != GOSSIP_PEER_PUBLISH || !is_ready(state, call))
            continue;
        rv = shared_batch_answer_if_clean(state, call);
        if (state->queue.n == n && fits(state, call))
            join_batch(state, call);
    }
    if (rv != 0 || state->batch.n == 0) {
        update_of(state)->again = update_of(state)->again || state->queue.n > 0;
        return rv;
    }
    return commit_batch(state);
}

static int begin_batch(struct shared_view *state)
{
    REPLICA_LIST_EACH (struct shared_call, call, &state->queue, link) {
        if (!(replica_view_info(state->view)->options.flags & REPLICA_VIEW_SHARED))
            shared_fail_call(state, &state->queue, call, REPLICA_E_REFUSED,
                             "the view has been mounted again without --shared; written data is kept");
        else if (is_ready(state, call))
            return call->kind == GOSSIP_PEER_CHANGE ? begin_changes(state) : begin_publications(state);
    }
    return 0;
}

/* Plain edits and further changes have waited for the end of the period. */
static void watch_period(struct shared_view *state)
{
    const bool is_tentative = replica_view_shared_is_tentative(state->view);
    if (state->was_tentative && !is_tentative) {
        state->ended_batch = state->shared->running->batch;
        update_of(state)->again = true;
    }
    state->was_tentative = is_tentative;
}

int shared_batch_continue(struct shared_view *state)
{
    int rv = 0;
    if (state->commit.has_come)
        rv = state->commits_leftovers ? shared_leftover_end_commit(state) : end_commit(state);
    if (rv == 0 && state->is_running) {
        rv = run_changes(state);
    } else if (rv == 0 && state->commit.token == 0 &&
               quorum_writer_find(state->shared->quorum, &state->id) == NULL) {
        rv = clean_up(state);
        watch_period(state);
        if (rv == 0 && !shared_refresh_is_ahead(state))
            rv =
                shared_leftover_holds_calls(state) ? shared_leftover_begin_commit(state) : begin_batch(state);
    }
    watch_period(state);
    return rv;
}
