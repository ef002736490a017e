/* A view's commit, from freezing to its outcome: docs/internals/protocol-volumes.md, "Commit and reload".
 *
 *   (request) ─freeze─▶ SETTLING ─▶ BUILDING ─▶ UPLOADING ─▶ PREPARING ─stamp─▶ MINTING ─▶ APPLYING ─▶ answered
 *                          └────────────┴───────────┴────────────┴─▶ thawed: UNAVAILABLE, NOSPACE, REFUSED …
 *
 *   SETTLING    the shell turns frozen drafts into contents, one after the other
 *   BUILDING    the view's changes become a list, and that a proposal
 *   UPLOADING   in a volume with a bucket, new data goes there before the proposal is made
 *   PREPARING   voters fetch its closure, and say when they are ready
 *   MINTING     one voter, the coordinator, is asked to give it a dot, again and again
 *   APPLYING    it is committed, and its answer waits until this node shows it
 *
 * NEXT_PHASES has all transitions. A conditional commit can also end in LOSING (quorum_writer_sequence.c).
 * The parts and the merged commit of a group (quorum_group.h) pause after PREPARING, in AWAITING.
 * A detached commit ends there (quorum_writer_detach.c).
 *
 * Before the stamp nobody was asked to mint. So a failure, or a caller who withdraws the commit, thaws the
 * drafts, and the answer that nothing happened leaves once that is durable. The stamp is fixed once and
 * journalled, and the first request to mint waits until it is synced.
 *
 * Invariant: a commit with a stamp is never thawed, unless a voter says that it has expired, the sequencer refuses it, or the voters
 * have lost what it depends on. It is driven under the same id and stamp until its fate is known, whatever
 * its callers were told, and across restarts. When the voters change it goes back from MINTING to
 * PREPARING. */
#include "volume/quorum/group/quorum_group.h"

#include "gossip/answer.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/view_leftover.h"
#include "replica/view_unfinished.h"
#include "volume/quorum/quorum_progress.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define MINT_OPS_PER_MS 50   /* The coordinator of a large commit gets 2 s more for each 100,000 ops. */
#define RETRY_MS_MAX    4000 /* how far the pause between retries grows */
#define WITHDRAWN       "the caller cancelled the commit; nothing was committed"
#define REST_MAX        700 /* of a reason */

/* A commit in any phase can also end (`again`), and the next one then begins in SETTLING. */
static const unsigned NEXT_PHASES[COMMIT_LOSING + 1] = {
    /* A resumed commit is prepared at once. A part that is resumed or empty awaits its group at once. */
    [COMMIT_SETTLING] = 1u << COMMIT_BUILDING | 1u << COMMIT_PREPARING | 1u << COMMIT_AWAITING,
    [COMMIT_BUILDING] = 1u << COMMIT_UPLOADING | 1u << COMMIT_PREPARING | 1u << COMMIT_AWAITING,
    [COMMIT_UPLOADING] = 1u << COMMIT_PREPARING,
    [COMMIT_PREPARING] = 1u << COMMIT_PREPARING | 1u << COMMIT_AWAITING | 1u << COMMIT_MINTING,
    /* A merged commit goes on with its verdict, and a part takes over the outcome of its group. */
    [COMMIT_AWAITING] = 1u << COMMIT_PREPARING | 1u << COMMIT_MINTING,
    [COMMIT_MINTING] = 1u << COMMIT_PREPARING | 1u << COMMIT_APPLYING | 1u << COMMIT_LOSING,
};

void quorum_writer_enter(struct commit *commit, enum commit_phase next)
{
    assert(!commit->again);
    assert((NEXT_PHASES[commit->phase] >> next & 1) != 0);
    assert(next < COMMIT_MINTING || !replica_stamp_is_zero(&commit->stamp));
    commit->phase = next;
}

struct commit *quorum_writer_find(const struct gossip_quorum *quorum, const struct replica_id *view)
{
    for (size_t i = 0; i < quorum->commits_n; i++)
        if (replica_id_equal(&quorum->commits[i]->view, view) && quorum->commits[i]->role != COMMIT_MERGED)
            return quorum->commits[i];
    return NULL;
}

static struct commit *find_commit_id(const struct gossip_quorum *quorum, const struct replica_id *id)
{
    for (size_t i = 0; i < quorum->commits_n; i++)
        if (replica_id_equal(&quorum->commits[i]->id, id))
            return quorum->commits[i];
    return NULL;
}

void quorum_writer_free(struct commit *commit)
{
    replica_buffer_close(&commit->position);
    replica_buffer_close(&commit->ops);
    replica_rewind_completion_close(&commit->completion);
    replica_buffer_close(&commit->marking.ops);
    replica_buffer_close(&commit->proposal);
    replica_buffer_close(&commit->done.lost);
    replica_buffer_close(&commit->origin_contents);
    replica_buffer_close(&commit->conditions);
    replica_buffer_close(&commit->later_conditions);
    replica_view_reconcile_destroy(&commit->reconcile.work);
    quorum_writer_store_forget(commit);
    replica_buffer_close(&commit->upload.supplied);
    free(commit->upload.failure);
    free(commit->callers);
    free(commit->later);
    free(commit);
}

static void remove_commit(struct gossip_quorum *quorum, struct commit *commit)
{
    size_t at = 0;
    assert(commit->later_n == 0); /* Nobody else would answer them. */

    while (at < quorum->commits_n && quorum->commits[at] != commit)
        at++;
    assert(at < quorum->commits_n);
    quorum_writer_upload_end(quorum, commit);
    quorum->commits[at] = quorum->commits[--quorum->commits_n];
    quorum_writer_free(commit);
}

struct commit *quorum_writer_add(struct gossip_quorum *quorum, const struct replica_id *view,
                                 const struct replica_id *volume, enum commit_role role)
{
    struct commit *commit;
    if (quorum->commits_n == COMMITS_MAX ||
        replica_grow(&quorum->commits, quorum->commits_n, &quorum->commits_capacity,
                     sizeof(struct commit *)) != 0)
        return NULL;
    commit = calloc(1, sizeof *commit);
    if (commit == NULL)
        return NULL;
    commit->callers = calloc(CALLERS_MAX, sizeof commit->callers[0]);
    commit->later = calloc(CALLERS_MAX, sizeof commit->later[0]);
    if (commit->callers == NULL || commit->later == NULL) {
        quorum_writer_free(commit);
        return NULL;
    }
    commit->view = *view;
    commit->volume = *volume;
    commit->role = role;
    commit->time_ms = quorum->time.wall_ms;
    commit->progress_at_ms = quorum->time.now_ms;
    if (role != COMMIT_PLAIN)
        commit->callers[commit->callers_n++] =
            (struct commit_caller){.timeout_ms = quorum->options.deadline_ms};
    quorum->commits[quorum->commits_n++] = commit;
    return commit;
}

void quorum_writer_set_retry(const struct gossip_quorum *quorum, struct commit *commit,
                             struct gossip_time time, struct gossip_update *update)
{
    commit->retry_ms = quorum->options.retry_ms;
    if (commit->phase ==
        COMMIT_MINTING) /* A second dot makes every voter scan and store the whole list again. */
        commit->retry_ms += (uint32_t)(commit->op_count / MINT_OPS_PER_MS);
    commit->retry_at_ms = time.now_ms + commit->retry_ms;
    gossip_update_wake(update, commit->retry_at_ms);
}

/* Beginnings */

static int begin_commit(struct gossip_quorum *quorum, struct commit *commit,
                        const struct gossip_quorum_event *event, struct gossip_update *update);

/* A commit has ended. If it published only a part of what its callers wait for, the next part follows for
 * them; else those who came later get a commit of their own. If nobody waits, it is freed. */
static int next_commit(struct gossip_quorum *quorum, struct commit *commit,
                       const struct gossip_quorum_event *event, struct gossip_update *update)
{
    struct commit_caller *callers = commit->later;
    assert(commit->again);
    quorum_writer_upload_end(quorum, commit);
    quorum_writer_given_end(commit, update);
    quorum_writer_reconcile_end(commit, update);
    if (commit->has_leftovers || commit->has_abandoned)
        replica_buffer_clear(&commit->conditions);
    if (commit->callers_n == 0) {
        if (commit->later_n == 0) {
            remove_commit(quorum, commit);
            return 0;
        }
        commit->later = commit->callers;
        commit->callers = callers;
        commit->callers_n = commit->later_n;
        commit->later_n = 0;
        commit->message = commit->later_message;
        replica_buffer_close(&commit->conditions);
        commit->conditions = commit->later_conditions;
        replica_buffer_init(&commit->later_conditions);
        replica_buffer_close(&commit->done.lost);
        memset(&commit->done, 0, sizeof commit->done);
    }
    commit->role = COMMIT_PLAIN;
    commit->has_abandoned = false;
    commit->draft = commit->settled = 0;
    commit->op_count = commit->byte_count = 0;
    commit->ops_content.length = 0;
    commit->has_view_ops = commit->listed = false;
    commit->lacking_n = 0;
    commit->sequence = (struct commit_sequence){.doublings = 0};
    replica_vector_clear(&commit->deps);
    quorum_writer_store_forget(commit);
    replica_buffer_close(&commit->position);
    replica_buffer_close(&commit->ops);
    replica_rewind_completion_close(&commit->completion);
    replica_buffer_close(&commit->marking.ops);
    commit->marking = (struct commit_marking){.offset = 0};
    replica_buffer_close(&commit->proposal);
    memset(commit->answers, 0, sizeof commit->answers);
    memset(&commit->id, 0, sizeof commit->id);
    return begin_commit(quorum, commit, event, update);
}

/* Begins the commit of a supplied list again, unless its view has been changed meanwhile. */
static int repeat_given(struct gossip_quorum *quorum, struct commit *commit,
                        const struct gossip_quorum_event *event, struct gossip_update *update)
{
    const struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    struct gossip_quorum_event repeated = *event;
    struct replica_op_list list;
    int rv;
    if (view == NULL || replica_view_info(view)->dirty > 0) {
        quorum_writer_answer_code(
            commit, REPLICA_E_NOSPACE,
            "the storage nodes have no space for the data; nothing was committed: try again", true, update);
        return next_commit(quorum, commit, event, update);
    }
    quorum_writer_given_take(commit, &list);
    repeated.ops = &list;
    rv = next_commit(quorum, commit, &repeated, update);
    replica_op_list_close(&list);
    return rv;
}

void quorum_writer_tell_progress(const struct commit *commit, uint64_t bytes, uint64_t total,
                                 struct gossip_update *update)
{
    for (size_t i = 0; i < commit->callers_n + commit->later_n; i++) {
        uint64_t token =
            (i < commit->callers_n ? commit->callers[i] : commit->later[i - commit->callers_n]).token;
        if (token != 0) /* else it has gone */
            gossip_answer_progress(update, token, (struct gossip_progress){.bytes = bytes, .total = total});
    }
}

void quorum_writer_answer_code(struct commit *commit, int code, const char *reason, bool durable,
                               struct gossip_update *update)
{
    char rest[REST_MAX];
    if (!replica_id_is_zero(&commit->done.id)) {
        snprintf(rest, sizeof rest, "the first part of the changes is committed; of the rest: %s", reason);
        reason = rest;
    }
    for (size_t i = 0; i < commit->callers_n; i++)
        quorum_answer_code(update, commit->callers[i].token, code, reason, durable);
    commit->callers_n = 0;
}

/* Callers that share a commit get the cause that withholds least. Leftovers are never what a caller has requested. */
static enum replica_commit_cause find_cause(const struct commit *commit)
{
    static const int RANKS[] = {
        [REPLICA_COMMIT_TIMER] = 0,   [REPLICA_COMMIT_END] = 1,  [REPLICA_COMMIT_OWN_SYNC] = 2,
        [REPLICA_COMMIT_SUCCESS] = 3, [REPLICA_COMMIT_SYNC] = 4, [REPLICA_COMMIT_REQUESTED] = 5};
    enum replica_commit_cause cause = REPLICA_COMMIT_TIMER;

    for (size_t i = 0; i < commit->callers_n; i++) {
        enum replica_commit_cause wanted = commit->callers[i].cause;
        if (commit->callers[i].leftover_generation != 0 && wanted != REPLICA_COMMIT_TIMER)
            wanted = REPLICA_COMMIT_END;
        if (RANKS[wanted] > RANKS[cause])
            cause = wanted;
    }
    return cause;
}

/* The commit has not begun, and its callers have been answered. Later callers still need a commit of their own. */
static void end_unbegun(struct gossip_quorum *quorum, struct commit *commit, struct gossip_update *update)
{
    assert(commit->callers_n == 0);

    if (commit->later_n == 0)
        remove_commit(quorum, commit);
    else
        commit->again = update->again = true;
}

/* Begins with what is dirty now; without anything dirty the callers are answered at once. */
static int begin_commit(struct gossip_quorum *quorum, struct commit *commit,
                        const struct gossip_quorum_event *event, struct gossip_update *update)
{
    struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    struct replica_id id;
    int rv;
    assert(commit->callers_n > 0);
    assert(commit->again || commit->phase == COMMIT_SETTLING); /* It has ended, or is new. */
    if (view == NULL) {
        quorum_writer_answer_code(commit, REPLICA_E_NOTFOUND, "the view was closed before this commit began",
                                  false, update);
        end_unbegun(quorum, commit, update);
        return 0;
    }
    memset(&commit->stamp, 0, sizeof commit->stamp);
    memset(&commit->dot, 0, sizeof commit->dot);
    commit->again = commit->withdrawn = false;
    gossip_random_id(&quorum->random, &id);
    commit->time_ms = event->time.wall_ms;

    const enum replica_commit_cause cause = find_cause(commit);
    commit->is_background = replica_commit_is_background(cause);
    commit->is_requested = cause == REPLICA_COMMIT_REQUESTED;
    if (event->ops != NULL)
        rv = quorum_writer_given_freeze(quorum, commit, view, &id, event->ops, update);
    else
        rv = replica_view_unfinished_freeze(view, cause, &id, commit->time_ms, &update->log);
    if (rv == REPLICA_E_NOTFOUND) {
        quorum_writer_end_answer(quorum, commit, update);
        end_unbegun(quorum, commit, update);
        return 0;
    }
    if (rv != 0)
        return rv;
    commit->id = id;
    commit->parted = replica_view_info(view)->parted;
    commit->phase = COMMIT_SETTLING;
    commit->progress_at_ms = event->time.now_ms;
    quorum_writer_set_retry(quorum, commit, event->time, update);
    update->again = true; /* the freeze must be applied before the overlay is read */

    rv = quorum_writer_leftover_begin(commit, view);
    if (rv != 0 || event->ops != NULL)
        return rv;
    return quorum_writer_abandoned_begin(commit, view);
}

/* Messages */

int quorum_writer_message(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                          struct gossip_update *update)
{
    const struct gossip_volume *volume;
    struct replica_pack_reader reader, ahead;
    struct replica_id volume_id, id;
    struct commit *commit;
    int rv = volume_message_open(&event->message, 5, QUORUM_FIELDS_MAX, &reader, &volume_id);
    ahead = reader; /* All three messages begin with the commit. */
    if (rv != 0 || replica_pack_read_id(&ahead, &id) != 0)
        return REPLICA_E_MALFORMED;
    commit = find_commit_id(quorum, &id);
    volume = gossip_control_volume(quorum->control, &volume_id);
    if (commit == NULL && volume != NULL && event->message.type == QUORUM_PREPARED &&
        gossip_configuration_has_seat(&volume->configuration, &event->message.from->store)) {
        /* This node does not drive that commit any more: it was given up, perhaps before a restart, or
         * committed long ago. Without this word the voter would keep its proposal, and all that it pins, for
         * ever. */
        quorum_writer_prepare_send_abandon(&volume_id, &id, &event->message.from->store, 1, update);
        return 0;
    }
    if (commit == NULL || volume == NULL || commit->again || !replica_id_equal(&commit->volume, &volume_id))
        return 0;
    if (event->message.type == QUORUM_CONFLICT)
        return quorum_writer_sequence_receive(quorum, event, &reader, commit, volume, update);
    rv = event->message.type == QUORUM_PREPARED
             ? quorum_writer_prepare_receive(quorum, event, &reader, commit, volume, update)
             : quorum_writer_mint_receive_outcome(quorum, event, &reader, commit, volume, update);
    return rv;
}

/* Time */

/* Too few voters have answered for a while: they are asked again, or another one is asked to mint. */
static int retry(struct gossip_quorum *quorum, struct commit *commit, const struct gossip_quorum_event *event,
                 struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &commit->volume);
    assert(commit->phase == COMMIT_PREPARING || commit->phase == COMMIT_MINTING);
    commit->retry_ms = commit->retry_ms * 2 > RETRY_MS_MAX ? RETRY_MS_MAX : commit->retry_ms * 2;
    commit->retry_at_ms = event->time.now_ms + commit->retry_ms;
    if (volume == NULL) /* it was deleted so long ago that nobody can undelete it any more */
        return quorum_writer_end_fail(quorum, commit, REPLICA_E_DELETED, "the volume was deleted", update);
    if (commit->phase == COMMIT_PREPARING) {
        if (!quorum_writer_prepare_is_current(commit, volume))
            return quorum_writer_prepare_start(quorum, commit, event, update);
        quorum_writer_prepare_send(quorum, commit, &volume->configuration, update);
        quorum_writer_mint_ask_whether_expired(quorum, commit, &volume->configuration, update);
    } else if (commit->phase == COMMIT_MINTING) {
        if (quorum_writer_mint_choose(quorum, commit, &volume->configuration) &&
            (commit->conditions.size == 0 || commit->sequence.has_majority))
            quorum_writer_mint_send(quorum, commit, update);
        else
            return quorum_writer_prepare_start(quorum, commit, event, update);
    }
    return 0;
}

/* The configuration changed: what was prepared counts for the one it was prepared in, so it is prepared
 * again. */
static int follow_change(struct gossip_quorum *quorum, struct commit *commit,
                         const struct gossip_quorum_event *event, struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &commit->volume);
    if ((commit->phase != COMMIT_PREPARING && commit->phase != COMMIT_MINTING) || commit->again ||
        volume == NULL || quorum_writer_prepare_is_current(commit, volume))
        return 0;
    return quorum_writer_prepare_start(quorum, commit, event, update);
}

/* This node has given up its history for that of the voters. A proposal that depends on the former history
 * would never be minted, so the drafts are thawed and committed again, for the same callers. */
static int follow_rewind(struct gossip_quorum *quorum, struct commit *commit, struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(quorum->table, &commit->volume);
    struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    struct replica_delta delta;
    if (view == NULL || commit->again || commit->phase == COMMIT_SETTLING ||
        commit->phase == COMMIT_AWAITING || commit->phase >= COMMIT_APPLYING)
        return 0;
    if (commit->role == COMMIT_PART)
        return quorum_writer_end_fail(quorum, commit, REPLICA_E_AGAIN,
                                      "the storage nodes replaced this node's history", update);
    if (!replica_stamp_is_zero(&commit->stamp) &&
        replica_delta_decode(commit->proposal.data, commit->proposal.size, &delta) == 0 &&
        replica_vector_covers(&replica_volume_state(attached->volume)->applied, &delta.deps))
        return 0;               /* the voters can mint it, and may have */
    if (commit->callers_n == 0) /* its callers were told that the node keeps trying */
        commit->callers[commit->callers_n++] =
            (struct commit_caller){.timeout_ms = UINT32_MAX, .leftover_generation = UINT64_MAX};
    commit->again = update->again = true;
    return replica_view_commit_thaw(view, &update->log);
}

/* Callers wait here for an earlier commit of their view. If that makes no progress they are told UNAVAILABLE
 * after their own time: nothing of theirs has begun. */
static void expire_later(struct commit *commit, struct gossip_time time, struct gossip_update *update)
{
    size_t left = 0;
    for (size_t i = 0; i < commit->later_n; i++) {
        const struct commit_caller caller = commit->later[i];
        uint64_t since_ms = caller.came_ms > commit->progress_at_ms ? caller.came_ms : commit->progress_at_ms;
        if (time.now_ms < since_ms + caller.timeout_ms) {
            gossip_update_wake(update, since_ms + caller.timeout_ms);
            commit->later[left++] = caller;
        } else {
            quorum_answer_code(update, caller.token, REPLICA_E_UNAVAILABLE,
                               "an earlier commit of this view is not decided yet; later changes are kept",
                               false);
        }
    }
    commit->later_n = left;
}

uint64_t quorum_writer_deadline(const struct commit *commit)
{
    uint32_t timeout_ms = 0;
    for (size_t i = 0; i < commit->callers_n; i++)
        if (commit->callers[i].timeout_ms > timeout_ms)
            timeout_ms = commit->callers[i].timeout_ms;
    return commit->progress_at_ms + timeout_ms;
}

/* The gatherer of a group needs each part, even if it was not among the majority that answered first. */
static void remind_voters(struct gossip_quorum *quorum, struct commit *commit, struct gossip_time time,
                          struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &commit->volume);
    if (time.now_ms < commit->retry_at_ms) {
        gossip_update_wake(update, commit->retry_at_ms);
        return;
    }
    if (volume != NULL && commit->role == COMMIT_PART && !quorum_writer_prepare_is_current(commit, volume)) {
        commit->epoch = volume->configuration.epoch;
        commit->config_phase = volume->configuration.phase;
        memset(commit->answers, 0, sizeof commit->answers);
    }
    if (volume != NULL && commit->proposal.size > 0 && quorum_writer_prepare_is_current(commit, volume))
        quorum_writer_prepare_send(quorum, commit, &volume->configuration, update);
    quorum_writer_set_retry(quorum, commit, time, update);
}

static int check_time(struct gossip_quorum *quorum, struct commit *commit,
                      const struct gossip_quorum_event *event, struct gossip_update *update)
{
    assert(!commit->again);
    commit->progress_at_ms = quorum_progress_ms(quorum, &commit->volume, commit->progress_at_ms);

    int rv = quorum_writer_prepare_tick(quorum, commit, event, update);
    if (rv != 0 || commit->again)
        return rv;
    const uint64_t deadline_ms = quorum_writer_deadline(commit);
    if (commit->phase == COMMIT_MINTING &&
        (event->time.now_ms >= commit->retry_at_ms || event->time.now_ms >= deadline_ms)) {
        rv = quorum_writer_mint_look_for_own(quorum, commit, false, event->time, update);
        if (rv != 0)
            return rv;
    }
    if (commit->phase == COMMIT_SETTLING || commit->phase == COMMIT_BUILDING ||
        (commit->phase == COMMIT_UPLOADING && commit->upload.is_done))
        return 0; /* local work makes its own progress */
    if (commit->phase == COMMIT_APPLYING) {
        if (!commit->again)
            quorum_writer_end_finish(quorum, commit, event->time, update);
        return 0;
    }
    expire_later(commit, event->time, update);
    if (commit->phase == COMMIT_LOSING)
        return quorum_writer_sequence_lose(quorum, commit, deadline_ms, update);
    if (commit->phase == COMMIT_AWAITING) {
        remind_voters(quorum, commit, event->time, update);
        return 0;
    }
    if (event->time.now_ms >= deadline_ms && commit->callers_n > 0) {
        if (replica_stamp_is_zero(&commit->stamp) || REPLICA_MUTANT(THAW_AFTER_MINT))
            return quorum_writer_prepare_expire(quorum, commit, update);
        quorum_writer_answer_code(
            commit, REPLICA_E_INDETERMINATE,
            "the outcome is not known yet; the node keeps trying under the same commit id", true, update);
    }
    if (event->time.now_ms >= commit->retry_at_ms && commit->phase != COMMIT_UPLOADING) {
        rv = retry(quorum, commit, event, update);
        if (rv != 0)
            return rv;
    }
    if (!commit->again)
        quorum_writer_sequence_watch(quorum, commit, update);
    gossip_update_wake(update, commit->retry_at_ms);
    if (commit->callers_n > 0)
        gossip_update_wake(update, deadline_ms);
    return 0;
}

/* Thaws a commit that its callers do not want any more. If the shell is making a content of one of its
 * drafts, that is waited for: the draft could otherwise take writes while it is being hashed. */
static int end_withdrawn(struct gossip_quorum *quorum, struct commit *commit, struct gossip_update *update)
{
    if (!commit->withdrawn || commit->draft != 0)
        return 0;
    return quorum_writer_end_fail(quorum, commit, REPLICA_E_REFUSED, WITHDRAWN, update);
}

int quorum_writer_withdraw(struct gossip_quorum *quorum, struct commit *commit, struct gossip_update *update)
{
    assert(replica_stamp_is_zero(&commit->stamp));
    commit->withdrawn = true;
    return end_withdrawn(quorum, commit, update);
}

static int advance(struct gossip_quorum *quorum, struct commit *commit,
                   const struct gossip_quorum_event *event, struct gossip_update *update)
{
    struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    int rv;
    if (commit->again && commit->is_given && commit->upload.is_repeating && commit->callers_n > 0)
        return repeat_given(quorum, commit, event, update);
    if (commit->again)
        return next_commit(quorum, commit, event, update);
    rv = end_withdrawn(quorum, commit, update);
    if (rv != 0 || commit->again)
        return rv;
    if (view != NULL && commit->phase == COMMIT_SETTLING && commit->draft == 0)
        return quorum_writer_build_settle_next(commit, view, update);
    if (commit->phase == COMMIT_BUILDING && update->reads >= GOSSIP_STEP_READS_MAX) {
        update->again = true; /* The views of a group all begin at once. */
        return 0;
    }
    if ((view != NULL || commit->is_detached || commit->role == COMMIT_MERGED || commit->has_no_view) &&
        commit->phase == COMMIT_BUILDING)
        return quorum_writer_build(quorum, commit, view, event, update);
    if ((view != NULL || commit->is_detached) && commit->phase == COMMIT_UPLOADING)
        rv = quorum_writer_build_upload(quorum, commit, view, event, update);
    return rv != 0 || commit->again ? rv : check_time(quorum, commit, event, update);
}

/* Requests and events */

static struct commit_caller caller_of(const struct gossip_quorum *quorum,
                                      const struct gossip_quorum_event *event)
{
    const uint64_t leftover_generation =
        replica_view_leftover_note_request(replica_view_find(quorum->views, &event->view));
    return (struct commit_caller){.token = event->token,
                                  .leftover_generation = event->is_automatic ? leftover_generation : 0,
                                  .cause = event->cause,
                                  .came_ms = event->time.now_ms,
                                  .timeout_ms = event->timeout_ms > 0 ? event->timeout_ms
                                                                      : quorum->options.deadline_ms};
}

/* Errors: TOOBIG, NOMEM. */
static int add_conditions(struct replica_buffer *list, const struct replica_buffer *added)
{
    if (added == NULL || added->size == 0)
        return 0;
    return list->size + added->size > REPLICA_CONDITIONS_SIZE_MAX
               ? REPLICA_E_TOOBIG
               : replica_buffer_append(list, added->data, added->size);
}

/* A commit begins when its drafts are frozen: who comes while one is under way gets the next. */
static void wait_for_next(struct gossip_quorum *quorum, struct commit *commit,
                          const struct gossip_quorum_event *event, struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &commit->volume);
    if (commit->later_n == 0)
        replica_buffer_close(&commit->later_conditions);
    if (REPLICA_MUTANT(JOIN_COMMIT_UNDER_WAY) && commit->callers_n < CALLERS_MAX)
        commit->callers[commit->callers_n++] = caller_of(quorum, event);
    else if (volume != NULL && volume->deleted) /* the one under way stays open: it can be undeleted */
        quorum_answer_code(update, event->token, REPLICA_E_DELETED, "the volume was deleted", false);
    else if (commit->later_n == CALLERS_MAX ||
             add_conditions(&commit->later_conditions, event->conditions) != 0)
        quorum_answer_code(update, event->token, REPLICA_E_BUSY,
                           "too many callers wait for this view's commit", false);
    else {
        if (commit->later_n == 0)
            commit->later_message = (struct replica_message){.text = ""};
        replica_delta_merge_message(&commit->later_message, event->commit_message);
        commit->later[commit->later_n++] = caller_of(quorum, event);
    }
}

static int request_commit(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                          struct gossip_update *update)
{
    struct replica_view *view = replica_view_find(quorum->views, &event->view);
    const struct replica_view_info *info;
    struct commit *commit;
    if (view == NULL) {
        quorum_answer_code(update, event->token, REPLICA_E_NOTFOUND, "no such view", false);
        return 0;
    }
    info = replica_view_info(view);
    if (info->options.flags & REPLICA_VIEW_READ_ONLY) {
        const char *reason = info->options.mount.is_scratch
                                 ? "a scratch mount never commits; copy its files to keep them"
                                 : "the view is read-only";
        quorum_answer_code(update, event->token, REPLICA_E_READONLY, reason, false);
        return 0;
    }
    if (!quorum_may(quorum, &info->options.volume, true, event->token, update) ||
        quorum_writer_given_refuses(quorum, event, info, update))
        return 0;
    if (info->options.flags & REPLICA_VIEW_IN_DOUBT) {
        replica_view_doubt(view, false, &update->log);
        quorum_answer_code(update, event->token, REPLICA_E_INDETERMINATE, GOSSIP_COMMIT_IN_DOUBT, true);
        return 0;
    }
    if (event->group != NULL && event->conditions != NULL && event->conditions->size > 0) {
        quorum_answer_code(update, event->token, REPLICA_E_INVALID, "a group commit cannot have conditions",
                           false);
        return 0;
    }
    if (event->group != NULL)
        return quorum_group_member_request(quorum, event, update);
    if (quorum_group_member_is_waiting(quorum, &event->view) && !REPLICA_MUTANT(GROUP_COMMIT_ALONE)) {
        quorum_answer_code(
            update, event->token, REPLICA_E_BUSY,
            "ranks wait on this view for a group commit, and a plain commit would publish their files alone",
            false);
        return 0;
    }
    commit = quorum_writer_find(quorum, &event->view);
    if (commit != NULL && event->ops == NULL) {
        wait_for_next(quorum, commit, event, update);
        return 0;
    }
    if (commit != NULL) /* It has ended, or the list would have been refused. */
        remove_commit(quorum, commit);
    commit = quorum_writer_add(quorum, &info->options.id, &info->options.volume, COMMIT_PLAIN);
    if (commit == NULL) {
        quorum_answer_code(update, event->token, REPLICA_E_BUSY, "too many commits at once", false);
        return 0;
    }
    replica_delta_merge_message(&commit->message, event->commit_message);
    commit->callers[commit->callers_n++] = caller_of(quorum, event);
    const int rv = add_conditions(&commit->conditions, event->conditions);
    assert(rv != REPLICA_E_TOOBIG); /* replica_condition_add has made the list. */
    return rv != 0 ? rv : begin_commit(quorum, commit, event, update);
}

static void cancel(struct gossip_quorum *quorum, uint64_t token)
{
    for (size_t i = 0; i < quorum->commits_n; i++) {
        struct commit *commit = quorum->commits[i];
        for (size_t j = 0; j < commit->callers_n; j++)
            if (commit->callers[j].token == token)
                commit->callers[j].token = 0;
        for (size_t j = 0; j < commit->later_n; j++)
            if (commit->later[j].token == token)
                commit->later[j].token = 0;
    }
}

/* Only a commit without a stamp certainly did not happen. */
static int withdraw(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                    struct gossip_update *update)
{
    struct commit *commit = quorum_writer_find(quorum, &event->view);
    const bool parts = commit != NULL && !replica_id_is_zero(&commit->done.id);
    const bool has_detached = quorum_writer_detach_find(quorum, &event->view) != NULL;
    quorum_writer_detach_end(quorum, &event->view, REPLICA_E_REFUSED, WITHDRAWN, update);
    if (commit == NULL && has_detached) {
        gossip_update_answer(update, event->token, 0, NULL, false);
        return 0;
    }
    if (commit != NULL && commit->again && commit->callers_n > 0 && !parts) {
        /* The changes were too many for one commit, and the first of several has not begun yet. */
        gossip_update_answer(update, event->token, 0, NULL, false);
        quorum_writer_answer_code(commit, REPLICA_E_REFUSED, WITHDRAWN, true, update);
        return 0;
    }
    if (commit == NULL || (commit->again && commit->callers_n == 0)) {
        quorum_answer_code(update, event->token, REPLICA_E_NOTFOUND, "no commit of this view is in progress",
                           false);
        return 0;
    }
    if (commit->phase > COMMIT_PREPARING || !replica_stamp_is_zero(&commit->stamp) || parts) {
        quorum_answer_code(update, event->token, REPLICA_E_BUSY, "the commit is being decided", false);
        return 0;
    }
    gossip_update_answer(update, event->token, 0, NULL, false);
    return quorum_writer_withdraw(quorum, commit, update);
}

int quorum_writer_event(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                        struct gossip_update *update)
{
    int rv = 0;
    if (event->kind == GOSSIP_QUORUM_EVENT_START)
        return quorum_writer_resume_all(quorum, update);
    if (event->kind == GOSSIP_QUORUM_EVENT_COMMIT && event->ops != NULL && replica_id_is_zero(&event->view))
        return quorum_writer_given_without_view(quorum, event, update);
    if (event->kind == GOSSIP_QUORUM_EVENT_COMMIT)
        return request_commit(quorum, event, update);
    if (event->kind == GOSSIP_QUORUM_EVENT_SETTLED)
        return quorum_writer_build_settled(quorum, event, update);
    if (event->kind == GOSSIP_QUORUM_EVENT_WITHDRAW)
        return quorum_group_member_is_waiting(quorum, &event->view)
                   ? quorum_group_member_withdraw(quorum, event, update)
                   : withdraw(quorum, event, update);
    if (event->kind == GOSSIP_QUORUM_EVENT_CANCEL)
        cancel(quorum, event->token);
    if (event->kind == GOSSIP_QUORUM_EVENT_REWOUND)
        quorum_writer_detach_end(quorum, &event->volume, REPLICA_E_AGAIN, "", update);
    for (size_t i = quorum->commits_n; i > 0 && rv == 0; i--) {
        struct commit *commit = quorum->commits[i - 1];
        if (event->kind == GOSSIP_QUORUM_EVENT_COMMITTED && replica_id_equal(&commit->volume, &event->volume))
            rv = quorum_writer_mint_look_for_own(quorum, commit, true, event->time, update);
        else if (event->kind == GOSSIP_QUORUM_EVENT_VOLUME &&
                 replica_id_equal(&commit->volume, &event->volume))
            rv = follow_change(quorum, commit, event, update);
        else if (event->kind == GOSSIP_QUORUM_EVENT_REWOUND &&
                 replica_id_equal(&commit->volume, &event->volume))
            rv = follow_rewind(quorum, commit, update);
        else if (event->kind == GOSSIP_QUORUM_EVENT_TIMER)
            rv = advance(quorum, commit, event, update);
        else if (event->kind == GOSSIP_QUORUM_EVENT_APPLIED && commit->phase == COMMIT_APPLYING &&
                 !commit->again)
            quorum_writer_end_finish(quorum, commit, event->time, update);
        else if (event->kind == GOSSIP_QUORUM_EVENT_APPLIED && commit->phase == COMMIT_LOSING &&
                 !commit->again)
            rv = quorum_writer_sequence_lose(quorum, commit, quorum_writer_deadline(commit), update);
    }
    return rv;
}
