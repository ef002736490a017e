/* Keeps a commit from replacing later writes (replica/view_reconcile.h).
 *
 *   listed ─▶ reconciled with this node's replica ─▶ PREPARING ─▶ MINTING
 *     ▲                                                  │           │
 *     └──── thawed, and repeated with conditions ◀─── it is late, or it has lost
 *
 * A commit of saves is plain, so it needs no sequencer. That is safe unless the voters have a rival which the replica lacked. Their READY
 * tells the writer so at no cost, and comes after the upload. A rival that is still in flight stays unseen, and is reported as a lost
 * version. */
#include "volume/quorum/writer/quorum_writer.h"

#include "replica/error.h"
#include "replica/hlc.h"
#include "replica/mutant.h"
#include "replica/number.h"
#include "replica/view_shared.h"

#include <assert.h>

/* A commit takes about this long to reach all nodes of a busy volume, so a younger one counts as in flight. */
#define FLIGHT_MS     1000
#define FETCH_POLL_MS 20
/* Each loss is another writer's success, and the sequencer gives losers turns. Only a fault can cause so many. */
#define REPEATS_MAX 1000

static const struct replica_reconcile_result *result_of(const struct commit *commit)
{
    return replica_view_reconcile_result(commit->reconcile.work);
}

/* Reconciling */

static enum replica_reconcile_policy choose_policy(const struct commit *commit)
{
    /* A group keeps its rules. Its part only must not hide the conflict with a file that an earlier commit has merged. */
    if (commit->role == COMMIT_PART)
        return REPLICA_RECONCILE_STRICT;
    if (commit->has_leftovers || commit->has_abandoned)
        return REPLICA_RECONCILE_MERGE;
    if (replica_condition_needs_ops(commit->conditions.data, commit->conditions.size))
        return REPLICA_RECONCILE_STRICT;
    return commit->is_requested ? REPLICA_RECONCILE_OVERRIDE : REPLICA_RECONCILE_BY_TIME;
}

/* A fast clock only lets the order of commits decide, but a slow one would make later writes lose. */
static bool trusts_clock(const struct gossip_quorum *quorum)
{
    struct gossip_clocks_report report;

    gossip_clocks_compare(&quorum->clocks, quorum->member, quorum->time, &report);
    return report.n == 0 || report.own_ahead_ms > -REPLICA_HLC_SKEW_MS;
}

/* The timer begins the commits of all views at once, so these would always be in flight together. */
static bool has_neighbor(const struct gossip_quorum *quorum, const struct commit *commit)
{
    for (size_t i = 0; i < quorum->commits_n; i++) {
        const struct commit *other = quorum->commits[i];
        if (other != commit && other->is_background && !other->again &&
            replica_id_equal(&other->volume, &commit->volume))
            return true;
    }
    return false;
}

static int begin_work(const struct gossip_quorum *quorum, struct commit *commit,
                      const struct replica_volume *volume)
{
    const struct replica_volume_state *state = replica_volume_state(volume);
    struct commit_reconcile *reconcile = &commit->reconcile;

    reconcile->policy = choose_policy(commit);
    reconcile->work = replica_view_reconcile_new(volume, reconcile->policy, trusts_clock(quorum));
    reconcile->began_ms = quorum->time.wall_ms;
    reconcile->seen_ms = state->last_commit_ms;
    reconcile->seen_hlc = replica_vector_covers(&state->applied, &state->stored) ? state->hlc_high : 0;
    reconcile->seen_seq = state->applied_seq;
    reconcile->is_wary |= has_neighbor(quorum, commit);
    commit->progress_at_ms = quorum->time.now_ms;
    return reconcile->work == NULL ? REPLICA_E_NOMEM : 0;
}

static void stop_fetching(struct commit *commit, struct gossip_update *update)
{
    if (commit->reconcile.wanted.length > 0)
        gossip_update_note(update, GOSSIP_NOTE_UNWANT, &commit->volume, NULL, &commit->reconcile.wanted);
    commit->reconcile.wanted.length = 0;
}

static bool reaches_majority(const struct gossip_quorum *quorum, const struct commit *commit)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &commit->volume);
    size_t alive_n = 0;

    for (size_t i = 0; volume != NULL && i < volume->configuration.voters_n; i++)
        alive_n += gossip_member_is_alive(quorum->member, &volume->configuration.voters[i]);
    return volume != NULL && 2 * alive_n > volume->configuration.voters_n;
}

/* An append needs the other writer's file. */
static int await_content(struct gossip_quorum *quorum, struct commit *commit, struct gossip_update *update)
{
    struct commit_reconcile *reconcile = &commit->reconcile;
    const struct replica_content_id *missing = &result_of(commit)->missing;
    const uint64_t arrived = replica_contents_part(quorum->table->contents, missing).present;
    const uint64_t now_ms = quorum->time.now_ms;

    if (!replica_content_id_equal(&reconcile->wanted, missing)) {
        stop_fetching(commit, update);
        reconcile->wanted = *missing;
        reconcile->arrived = UINT64_MAX;
        gossip_update_note(update, GOSSIP_NOTE_WANT, &commit->volume, NULL, missing);
    }

    if (arrived != reconcile->arrived) {
        reconcile->arrived = arrived;
        commit->progress_at_ms = now_ms;
        quorum_writer_tell_progress(commit, arrived, missing->length, update);
    }
    gossip_update_wake(update, now_ms + FETCH_POLL_MS);

    /* Voters that are alive do not supply it, so it is lost. The view's other changes must not wait for ever. */
    if (now_ms >= commit->progress_at_ms + quorum->options.deadline_ms && reaches_majority(quorum, commit)) {
        replica_view_reconcile_give_up(reconcile->work);
        return 0;
    }

    if (now_ms < quorum_writer_deadline(commit))
        return 0;
    return quorum_writer_end_fail(quorum, commit, REPLICA_E_UNAVAILABLE,
                                  "appended lines have to be merged with another writer's file, which no "
                                  "storage node has supplied in time; the changes are kept",
                                  update);
}

static int end_work(const struct gossip_quorum *quorum, struct commit *commit, struct gossip_update *update)
{
    const struct replica_reconcile_result *result = result_of(commit);
    int rv = 0;

    stop_fetching(commit, update);
    commit->reconcile.is_done = true;
    for (size_t i = 0; i < result->joined_n && rv == 0; i++)
        rv = quorum_writer_upload_note_written(quorum, commit, &result->joined[i]);
    return rv;
}

int quorum_writer_reconcile(struct gossip_quorum *quorum, struct commit *commit, struct replica_view *view,
                            struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(quorum->table, &commit->volume);
    struct commit_reconcile *reconcile = &commit->reconcile;
    assert(commit->phase == COMMIT_BUILDING);

    if (reconcile->is_done || attached == NULL || commit->op_count == 0 ||
        replica_view_shared_is_enabled(view))
        return 0;
    if (commit->role != COMMIT_PLAIN && !replica_view_reconcile_has_any_diverged(view))
        return 0;

    int rv = reconcile->work == NULL ? begin_work(quorum, commit, attached->volume) : 0;
    if (rv != 0)
        return rv;

    const struct replica_reconcile_step step = {.view = view,
                                                .volume = attached->volume,
                                                .contents = quorum->table->contents,
                                                .ops = &commit->ops,
                                                .op_count = &commit->op_count,
                                                .byte_count = &commit->byte_count,
                                                .wall_ms = quorum->time.wall_ms,
                                                .reads = &update->reads,
                                                .reads_max = GOSSIP_STEP_READS_MAX,
                                                .log = &update->log};
    rv = replica_view_reconcile(reconcile->work, &step);
    if (rv == 0)
        return end_work(quorum, commit, update);

    if (rv == REPLICA_E_ABSENT)
        rv = await_content(quorum, commit, update);
    else if (rv == REPLICA_E_NOSPACE)
        rv = quorum_writer_end_fail(quorum, commit, rv,
                                    "there is no space on this node to merge appended lines with another "
                                    "writer's; the changes are kept: free disk space",
                                    update);
    else if (rv == REPLICA_E_TOOBIG)
        rv =
            quorum_writer_end_fail(quorum, commit, rv,
                                   "a file conflicts with another writer's, and the mounted directory's path "
                                   "is too long for a copy in lost+found; the changes are kept",
                                   update);
    return rv != 0 ? rv : REPLICA_E_BUSY;
}

/* Conditions */

int quorum_writer_reconcile_add_conditions(const struct gossip_quorum *quorum, struct commit *commit)
{
    struct commit_reconcile *reconcile = &commit->reconcile;

    if (!reconcile->is_done)
        return 0;

    /* Without that, a voter could be asked for data of a version that it does not have yet. */
    if (result_of(commit)->has_merged)
        (void)replica_vector_join(&commit->deps, &result_of(commit)->applied);

    /* Such a commit has its conditions already, but is repeated like any other if it loses a race. */
    if (reconcile->policy == REPLICA_RECONCILE_MERGE)
        commit->wants_turn = result_of(commit)->needs_conditions;

    if (replica_reconcile_is_guarded(reconcile->policy) || reconcile->is_plain)
        return 0;

    /* After a long upload to a bucket, a repetition would cost more than the sequencer does. */
    const bool is_outdated = quorum->time.wall_ms > reconcile->began_ms + FLIGHT_MS;
    const bool may_be_late =
        reconcile->policy == REPLICA_RECONCILE_BY_TIME && (reconcile->is_wary || is_outdated);
    if (!result_of(commit)->needs_conditions && !may_be_late)
        return 0;

    reconcile->has_conditions = true;
    reconcile->given_size = commit->conditions.size;
    commit->wants_turn = true;
    return replica_view_reconcile_add_conditions(reconcile->work, &commit->conditions);
}

/* Whether the voters have a commit that the reconciliation lacked, and that is too old to count as in flight. Only the highest stamps are
 * compared. A missing commit below one that the replica had was concurrent with that one, and goes unnoticed. */
static bool may_have_missed_rival(const struct gossip_quorum *quorum, const struct commit *commit)
{
    const struct commit_reconcile *reconcile = &commit->reconcile;
    uint64_t known_hlc = 0;

    for (size_t i = 0; i < GOSSIP_SEATS_MAX; i++)
        if (commit->answers[i].ready)
            known_hlc = replica_max(known_hlc, commit->answers[i].hlc);
    if (known_hlc <= reconcile->seen_hlc)
        return false;

    /* A rival matters only if it came after our writes, and it is missing only if it came after the replica's last commit. A time in the
     * future is that of a wrong clock. */
    uint64_t rival_ms_min = result_of(commit)->oldest_write_ms;
    if (reconcile->seen_ms <= reconcile->began_ms)
        rival_ms_min = replica_max(rival_ms_min, reconcile->seen_ms);

    /* The wall clock also counts the time for which this machine was suspended. */
    return quorum->time.wall_ms > rival_ms_min + FLIGHT_MS;
}

bool quorum_writer_reconcile_is_late(const struct gossip_quorum *quorum, const struct commit *commit)
{
    const struct commit_reconcile *reconcile = &commit->reconcile;

    if (!reconcile->is_done || reconcile->has_conditions || reconcile->is_plain ||
        reconcile->policy != REPLICA_RECONCILE_BY_TIME || !replica_stamp_is_zero(&commit->stamp) ||
        REPLICA_MUTANT(CONFLICT_NEVER_LATE))
        return false;
    return may_have_missed_rival(quorum, commit);
}

static int count_condition(void *context, const struct replica_condition *condition)
{
    (void)condition;
    ++*(uint64_t *)context;
    return 0;
}

/* Whether the commit was refused for a version that its reconciliation lacked, and that it may merge with. Commits to other paths do not count, or a real
 * conflict would be repeated for as long as the volume is busy. */
static bool has_lost_race(const struct gossip_quorum *quorum, const struct commit *commit)
{
    const struct attached_volume *attached = attached_volume_find(quorum->table, &commit->volume);
    const struct replica_target_name name = {.target = REPLICA_TARGET_PATH,
                                             .path = {commit->conflict.path, strlen(commit->conflict.path)}};
    struct replica_version version = {0};

    if (attached == NULL || replica_vector_covers(&result_of(commit)->applied, &commit->sequence.refused_at))
        return false;

    /* A refusal does not name a file with hard links. */
    if (name.path.size == 0)
        return result_of(commit)->needs_conditions;

    const int rv = replica_map_get(replica_volume_map(attached->volume), &name,
                                   replica_volume_state(attached->volume)->applied_seq, &version);
    const bool is_new = rv == 0 && version.apply_seq > commit->reconcile.seen_seq;
    const bool is_directory = rv == 0 && !version.tombstone && version.entry.kind == REPLICA_KIND_DIRECTORY;
    replica_version_close(&version);

    /* Even a commit without conditions for its files can share a new directory. */
    return is_new && (result_of(commit)->needs_conditions || is_directory);
}

bool quorum_writer_reconcile_may_repeat(const struct gossip_quorum *quorum, const struct commit *commit)
{
    const struct commit_reconcile *reconcile = &commit->reconcile;
    uint64_t given_n = 0;
    assert(commit->phase == COMMIT_LOSING);

    if (!reconcile->is_done || commit->callers_n == 0 || reconcile->repeats == REPEATS_MAX)
        return false;

    /* The replica has the rival now, and the next attempt may merge with it. Files are set aside only for a known rival. */
    if (reconcile->policy == REPLICA_RECONCILE_MERGE)
        return has_lost_race(quorum, commit);

    /* A caller has to hear of the failure of its own conditions. */
    if (reconcile->has_conditions)
        (void)replica_condition_each(commit->conditions.data, reconcile->given_size, count_condition,
                                     &given_n);
    return reconcile->has_conditions && commit->conflict.index >= given_n;
}

int quorum_writer_reconcile_repeat(struct gossip_quorum *quorum, struct commit *commit,
                                   struct gossip_update *update)
{
    struct replica_view *view = replica_view_find(quorum->views, &commit->view);
    assert(view != NULL); /* A view with a commit in flight cannot be closed. */
    assert(replica_stamp_is_zero(&commit->stamp) || commit->phase == COMMIT_LOSING);

    /* A refusal that has taught this node nothing would only be repeated. */
    commit->reconcile.is_plain =
        commit->phase == COMMIT_LOSING &&
        replica_vector_covers(&result_of(commit)->applied, &commit->sequence.refused_at);
    commit->reconcile.is_wary = true;
    commit->reconcile.repeats++;
    quorum_writer_prepare_abandon(quorum, commit, update);
    commit->again = update->again = true;
    return replica_view_commit_thaw(view, &update->log);
}

/* The end */

bool quorum_writer_reconcile_refers(const struct commit *commit, const struct replica_content_id *content)
{
    if (commit->reconcile.work == NULL)
        return false;

    const struct replica_reconcile_result *result = result_of(commit);
    for (size_t i = 0; i < result->joined_n; i++)
        if (replica_content_id_equal(&result->joined[i], content))
            return true;
    for (size_t i = 0; i < result->sources_n; i++)
        if (replica_content_id_equal(&result->sources[i], content))
            return true;
    return false;
}

void quorum_writer_reconcile_end(struct commit *commit, struct gossip_update *update)
{
    struct commit_reconcile *reconcile = &commit->reconcile;

    stop_fetching(commit, update);
    replica_view_reconcile_destroy(&reconcile->work);
    if (reconcile->has_conditions)
        commit->conditions.size = reconcile->given_size;
    if (reconcile->is_done)
        commit->wants_turn = false;

    /* A repetition is for the same callers. */
    if (commit->callers_n > 0)
        *reconcile = (struct commit_reconcile){
            .is_wary = reconcile->is_wary, .is_plain = reconcile->is_plain, .repeats = reconcile->repeats};
    else
        *reconcile = (struct commit_reconcile){.work = NULL};
}
