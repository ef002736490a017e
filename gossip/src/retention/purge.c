#include "retention/purge.h"

#include "replica/mutant.h"
#include "volume/quorum/group/quorum_group.h"
#include "volume/quorum/quorum_purge.h"
#include "volume/quorum/voter/quorum_voter.h"
#include "volume/replication/activity.h"
#include "volume/replication/image.h"
#include "volume/replication/trim.h"

#include <assert.h>
#include <stdlib.h>

#define PURGE_COPIES_MS 1000 /* between checks whether the copies that had to stay are still referenced */

/* Stages */

static int load_records(const struct purge_step *step)
{
    return replica_purge_pass_load(step->job->pass);
}

/* Views are sorted by id. */
static int each_view(const struct purge_step *step,
                     int (*scan)(const struct purge_step *step, struct replica_view *view))
{
    struct replica_views *views = step->retention->views;
    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        struct replica_view *view = replica_view_table_at(views, i);
        const struct replica_view_options *options = &replica_view_info(view)->options;
        int rv;
        if (!replica_id_equal(&options->volume, &step->job->volume) ||
            replica_id_compare(&options->id, &step->job->view) <= 0)
            continue;
        rv = replica_view_find(views, &options->id) == NULL ? REPLICA_E_BUSY /* It is being closed. */
                                                            : scan(step, view);
        if (rv != 0)
            return rv;
        step->job->view = options->id;
        return REPLICA_E_AGAIN;
    }
    step->job->view = (struct replica_id){{0}};
    return 0;
}

static int discard_in_view(const struct purge_step *step, struct replica_view *view)
{
    struct commit *commit = quorum_writer_find(step->retention->quorum, &replica_view_info(view)->options.id);
    const size_t count = step->update->log.count;
    bool has_changed;
    int rv = replica_purge_pass_discard(step->job->pass, view, &step->update->log, &has_changed);
    step->retention->purges.has_discarded =
        step->retention->purges.has_discarded || step->update->log.count > count;
    if ((rv != 0 && rv != REPLICA_E_AGAIN) || !has_changed || commit == NULL || commit->again ||
        commit->phase == COMMIT_SETTLING)
        return rv;
    rv = quorum_writer_end_revert(
        step->retention->quorum, commit, REPLICA_E_STALE,
        "a file that this commit renames, copies or changes has been purged, so that change is now "
        "a deletion; the other changes are kept: commit again",
        step->update);
    return rv != 0 ? rv : REPLICA_E_AGAIN;
}

static int discard_changes(const struct purge_step *step)
{
    const struct replica_purge_state *state = replica_purge_state(step->attached->volume);
    const struct replica_id before = state->digest;
    const int rv = each_view(step, discard_in_view);
    if (rv != 0)
        return rv;
    replica_purge_pass_adopt(step->job->pass, &step->update->log);
    return replica_id_equal(&state->digest, &before)
               ? 0
               : quorum_purge_end_lists(step->retention->quorum, &step->job->volume, step->update);
}

static int search_log(const struct purge_step *step)
{
    return replica_purge_pass_search_log(step->job->pass, &step->update->log, &step->job->truncate_seq);
}

/* The checkpoint also stores the size of the history, which the pass lowers. */
static int start_checkpoint(const struct purge_step *step)
{
    if (!apply_sync_map(step->retention->replication, step->update))
        return REPLICA_E_BUSY;
    step->attached->checkpointing = true;
    replica_volume_checkpoint_take(step->attached->volume);
    return 0;
}

static int truncate_log(const struct purge_step *step)
{
    const uint64_t seq = REPLICA_MUTANT(PURGE_WITHOUT_TRUNCATION) ? 0 : step->job->truncate_seq;
    struct attached_volume *attached = step->attached;
    int rv;
    if (attached->checkpointing || attached->trim.is_archiving)
        return REPLICA_E_BUSY;
    rv = replica_volume_truncate(attached->volume, UINT64_MAX, seq,
                                 trim_may_leave_log(step->retention->replication, attached),
                                 &step->update->reads, &step->update->log);
    if (rv != 0 || replica_volume_state(attached->volume)->base_seq < seq)
        return rv != 0 ? rv : REPLICA_E_BUSY;
    step->job->batch = step->retention->running->batch;
    step->update->sync = true;
    return 0;
}

static int erase_in_map(const struct purge_step *step)
{
    if (step->attached->trim.is_archiving)
        return REPLICA_E_BUSY;

    const int rv = replica_purge_pass_erase_map(step->job->pass, &step->update->log, &step->update->map);
    if (rv ==
        REPLICA_E_BUSY) { /* The digests that the scan has stored must be durable before it continues. */
        step->job->batch = step->retention->running->batch;
        step->update->sync = true;
    }
    return rv;
}

static int erase_spare(const struct purge_step *step)
{
    return replica_spare_erase(step->attached->volume, &step->update->log);
}

static int write_spare(const struct purge_step *step)
{
    struct attached_volume *attached = step->attached;
    if (!trim_is_alone(step->retention->replication, attached) ||
        replica_volume_state(attached->volume)->base_seq == 0)
        return 0;
    attached->trim.giving_until_ms = step->now_ms + IMAGE_GIVING_MS;
    return replica_spare_write(attached->volume, &step->job->spare, &step->update->reads, &step->update->log);
}

static int erase_in_layers(const struct purge_step *step)
{
    return step->attached->checkpointing
               ? REPLICA_E_BUSY
               : replica_purge_pass_erase_layers(step->job->pass, &step->update->log);
}

static int erase_in_view(const struct purge_step *step, struct replica_view *view)
{
    return replica_purge_pass_erase_view(step->job->pass, view, &step->update->log);
}

static int erase_in_views(const struct purge_step *step)
{
    return each_view(step, erase_in_view);
}

static int await_own_commits(const struct purge_step *step)
{
    return quorum_purge_awaits_commit(step->retention->quorum, &step->job->volume) ? REPLICA_E_BUSY : 0;
}

/* A live writer ends its own proposal. A dead writer that returns has to pass the fence. */
static int release_proposal(const struct purge_step *step, const struct replica_buffer *record)
{
    const struct purge_job *job = step->job;
    struct attached_volume *attached = step->attached;
    struct replica_dot dot;
    int rv = replica_volume_find(attached->volume, &job->proposal,
                                 &replica_volume_state(attached->volume)->applied, &dot);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    if (attached->voting == NULL ||
        (rv != 0 &&
         (gossip_member_is_alive(step->retention->member, &job->writer) ||
          quorum_group_attempt_adopt(step->retention->quorum, attached, &job->proposal, step->update))))
        return 0;
    /* The record of an applied commit can remain although the voter no longer tracks it. */
    rv = rv == 0 ? quorum_proposals_keep_again(attached->voting, record->data, record->size) : 0;
    return rv != 0 ? rv : quorum_proposals_release(attached, &job->proposal, step->update);
}

static int await_proposals(const struct purge_step *step)
{
    struct purge_job *job = step->job;
    struct replica_buffer record;
    int rv;
    replica_buffer_init(&record);
    rv = replica_volume_proposal_read(step->attached->volume, &job->proposal, &record);
    if (rv == 0)
        rv = release_proposal(step, &record);
    replica_buffer_close(&record);
    if (rv == REPLICA_E_NOTFOUND)
        return replica_purge_pass_search_proposals(job->pass, &step->update->log, &job->proposal,
                                                   &job->writer);
    return rv != 0 ? rv : REPLICA_E_BUSY;
}

static int count_late_copies(const struct purge_step *step)
{
    return replica_purge_pass_search_late(step->job->pass);
}

static int purge_leases(const struct purge_step *step)
{
    struct purge_job *job = step->job;
    return retention_leased_purge(step->retention, &job->volume, job->pass, &job->lease, step->update);
}

/* A content that has just been filled can be deleted only after its sync. */
static int sync_contents(const struct purge_step *step)
{
    step->job->batch = step->retention->running->batch;
    step->update->sync = true;
    return 0;
}

static int finish_pass(const struct purge_step *step)
{
    replica_purge_pass_finish(step->job->pass, &step->update->log);
    return 0;
}

static int (*const STAGES[PURGE_WANTS_WIPE])(const struct purge_step *step) = {
    [PURGE_LOAD] = load_records,
    [PURGE_DISCARD] = discard_changes,
    [PURGE_SEARCH_LOG] = search_log,
    [PURGE_CHECKPOINT] = start_checkpoint,
    [PURGE_TRUNCATE] = truncate_log,
    [PURGE_MAP] = erase_in_map,
    [PURGE_SYNC_MAP] = start_checkpoint,
    [PURGE_OLD_SPARE] = erase_spare,
    [PURGE_NEW_SPARE] = write_spare,
    [PURGE_LAYERS] = erase_in_layers,
    [PURGE_VIEWS] = erase_in_views,
    [PURGE_OWN_COMMITS] = await_own_commits,
    [PURGE_PROPOSALS] = await_proposals,
    [PURGE_LATE_COPIES] = count_late_copies,
    [PURGE_OFFERS] = retention_purge_contents_forget_offers,
    [PURGE_LEASES] = purge_leases,
    [PURGE_LIST_FETCHES] = retention_purge_contents_list_fetches,
    [PURGE_FETCHES] = retention_purge_contents_await_fetches,
    [PURGE_SYNC_CONTENTS] = sync_contents,
    [PURGE_CONTENTS] = retention_purge_contents,
    [PURGE_GARBAGE] = retention_purge_contents_collect,
    [PURGE_FINISH] = finish_pass,
};

/* Each stage may be followed by the next one, and by those in this table. */
static const uint32_t SHORTCUTS[PURGE_STAGES_N] = {
    [PURGE_FINISH] = 1u << PURGE_WIPED,
    [PURGE_WIPING] = 1u << PURGE_WANTS_WIPE,
};
_Static_assert(PURGE_STAGES_N <= 32, "a set of stages is a uint32_t");

static void enter_stage(struct purge_job *job, enum purge_stage next)
{
    assert(next < PURGE_STAGES_N);
    assert(next == job->stage + 1 || (SHORTCUTS[job->stage] & 1u << next) != 0);
    job->stage = next;
}

/* Jobs */

static struct purge_job *find_purge_job(const struct gossip_retention *retention,
                                        const struct replica_id *volume)
{
    REPLICA_LIST_EACH (struct purge_job, job, &retention->purges.jobs, link)
        if (replica_id_equal(&job->volume, volume))
            return job;
    return NULL;
}

static void remove_purge_job(struct gossip_retention *retention, struct purge_job *job)
{
    replica_list_remove(&retention->purges.jobs, &job->link);
    replica_purge_pass_destroy(&job->pass);
    free(job->fetches);
    free(job->garbage);
    free(job);
}

static bool has_whole_map(const struct attached_volume *attached)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    return !state->map_lost && state->applied_seq >= attached->loaded_seq && !image_is_coming(attached);
}

static bool has_work(const struct replica_volume *volume)
{
    return replica_purge_state(volume)->is_due || replica_purge_state(volume)->needs_wipe;
}

static void end_purge_jobs(struct gossip_retention *retention, struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct purge_job, job, &retention->purges.jobs, link) {
        struct attached_volume *attached = attached_volume_find(retention->table, &job->volume);
        if (attached != NULL && job->stage == PURGE_WIPED && !replica_purge_pass_is_outdated(job->pass))
            replica_purge_note_wiped(attached->volume, &update->log);
        if (attached == NULL || !has_work(attached->volume) || replica_purge_pass_is_outdated(job->pass))
            remove_purge_job(retention, job);
    }
}

/* A volume that the registry lacks is being recovered, or will be erased whole. */
static int start_purge_job(struct gossip_retention *retention, struct attached_volume *attached,
                           bool checks_copies, struct gossip_update *update)
{
    struct purge_job *job;
    bool is_released = false;
    int rv = replica_purge_check(attached->volume, &update->log);
    if (rv == 0 && checks_copies && !has_work(attached->volume))
        rv = retention_purge_contents_is_released(retention, attached->volume, &is_released);
    if (rv != 0 || !(is_released || has_work(attached->volume)) ||
        find_purge_job(retention, &attached->id) != NULL ||
        gossip_control_volume(retention->control, &attached->id) == NULL)
        return rv;
    replica_purge_repeat(attached->volume, &update->log);
    job = calloc(1, sizeof *job);
    if (job == NULL || replica_purge_pass_new(attached->volume, &job->pass) != 0) {
        free(job);
        return REPLICA_E_NOMEM;
    }
    if (is_released) /* The collector may have removed it already. */
        replica_purge_pass_note_found(job->pass, &update->log);
    job->volume = attached->id;
    replica_list_prepend(&retention->purges.jobs, &job->link);
    return 0;
}

static int start_purge_jobs(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    const bool checks_copies = now_ms >= retention->purges.copies_ms;
    int rv = 0;
    if (checks_copies)
        retention->purges.copies_ms = now_ms + PURGE_COPIES_MS;
    for (size_t i = 0;
         rv == 0 && (i = checks_copies ? i : activity_next(retention->table, i)) < retention->table->n; i++)
        if (has_whole_map(retention->table->items[i]))
            rv = start_purge_job(retention, retention->table->items[i], checks_copies, update);
    return rv;
}

/* The job in the earliest stage, so that a long scan of one volume does not delay the commits to another. */
static struct purge_job *choose_purge_job(const struct gossip_retention *retention, uint64_t now_ms,
                                          struct gossip_update *update)
{
    struct purge_job *chosen = NULL;
    REPLICA_LIST_EACH (struct purge_job, job, &retention->purges.jobs, link)
        if (now_ms < job->retry_ms)
            gossip_update_wake(update, job->retry_ms);
        else if (job->stage < (chosen == NULL ? PURGE_WANTS_WIPE : chosen->stage))
            chosen = job;
    return chosen;
}

static int run_stage(struct gossip_retention *retention, struct purge_job *job, uint64_t now_ms,
                     struct gossip_update *update)
{
    const struct purge_step step = {retention, job, attached_volume_find(retention->table, &job->volume),
                                    update, now_ms};
    const int rv = retention->running->synced >= job->batch && has_whole_map(step.attached)
                       ? STAGES[job->stage](&step)
                       : REPLICA_E_BUSY;
    job->retry_ms = rv == REPLICA_E_BUSY ? now_ms + PURGE_RETRY_MS : 0;
    if (rv == 0)
        enter_stage(job, has_work(step.attached->volume) ? job->stage + 1 : PURGE_WIPED);
    return rv == REPLICA_E_BUSY || rv == REPLICA_E_AGAIN ? 0 : rv;
}

/* A stage may use up the budget of a step, so it runs only in every second one. */
int retention_purge_continue(struct gossip_retention *retention, uint64_t now_ms,
                             struct gossip_update *update)
{
    struct purge_job *job;
    int rv;
    end_purge_jobs(retention, update);
    rv = start_purge_jobs(retention, now_ms, update);
    job = choose_purge_job(retention, now_ms, update);
    update->again = update->again || job != NULL;
    retention->purges.had_turn = job != NULL && !retention->purges.had_turn;
    return rv == 0 && retention->purges.had_turn ? run_stage(retention, job, now_ms, update) : rv;
}

void retention_purge_notify(const struct gossip_retention *retention, const struct replica_id *volume,
                            struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(retention->table, volume);
    if (attached != NULL && replica_purge_state(attached->volume)->is_due)
        update->again = true;
}

void retention_purge_close(struct gossip_retention *retention)
{
    REPLICA_LIST_EACH (struct purge_job, job, &retention->purges.jobs, link)
        remove_purge_job(retention, job);
}

/* The shell */

static bool is_done(const struct gossip_retention *retention, const struct attached_volume *attached)
{
    bool is_due, is_released;

    /* Such a delta starts another pass when it is applied, and a voter fetches its data before that. */
    if (replica_purge_has_late_delta(attached->volume) && !REPLICA_MUTANT(CONFIRM_WITH_LATE_DELTA))
        return false;

    return has_whole_map(attached) && !has_work(attached->volume) &&
           replica_purge_is_due(attached->volume, &is_due) == 0 && !is_due &&
           retention_purge_contents_is_released(retention, attached->volume, &is_released) == 0 &&
           !is_released;
}

enum gossip_purge_progress retention_purge_progress(const struct gossip_retention *retention,
                                                    const struct replica_id *volume)
{
    const struct attached_volume *attached = attached_volume_find(retention->table, volume);
    const struct purge_job *job = find_purge_job(retention, volume);
    if (attached == NULL)
        return GOSSIP_PURGE_NO_REPLICA;
    if (job == NULL)
        return is_done(retention, attached) ? GOSSIP_PURGE_DONE : GOSSIP_PURGE_STARTING;
    if (job->stage <= PURGE_DISCARD || replica_purge_pass_is_outdated(job->pass))
        return GOSSIP_PURGE_STARTING;
    if ((job->retry_ms != 0 && (job->stage == PURGE_VIEWS || job->stage == PURGE_PROPOSALS)) ||
        quorum_purge_awaits_commit(retention->quorum, volume))
        return GOSSIP_PURGE_AWAITING_COMMIT;
    if (job->retry_ms != 0 && (job->stage == PURGE_FETCHES || job->stage == PURGE_CONTENTS))
        return GOSSIP_PURGE_AWAITING_USE;
    if (job->stage <= PURGE_LATE_COPIES)
        return GOSSIP_PURGE_ERASING;
    return job->stage < PURGE_WANTS_WIPE ? GOSSIP_PURGE_COLLECTING : GOSSIP_PURGE_WIPING;
}

/* A view whose commit is in progress has to wait, and its node must go on serving that commit. */
bool retention_purge_has_hidden(const struct gossip_retention *retention, const struct replica_id *volume)
{
    const struct purge_job *job = find_purge_job(retention, volume);
    if (job == NULL)
        return !replica_purge_state(attached_volume_replica(retention->table, volume))->is_due;
    return !replica_purge_pass_is_outdated(job->pass) &&
           (job->stage > PURGE_VIEWS || (job->stage == PURGE_VIEWS && job->retry_ms != 0));
}

bool retention_purge_take_discarded(struct gossip_retention *retention)
{
    const bool has_discarded = retention->purges.has_discarded;
    retention->purges.has_discarded = false;
    return has_discarded;
}

static bool move_purge_jobs(struct gossip_retention *retention, enum purge_stage from, enum purge_stage to)
{
    bool has_moved = false;
    REPLICA_LIST_EACH (struct purge_job, job, &retention->purges.jobs, link)
        if (job->stage == from) {
            enter_stage(job, to);
            has_moved = true;
        }
    return has_moved;
}

bool retention_purge_begin_wipe(struct gossip_retention *retention)
{
    return move_purge_jobs(retention, PURGE_WANTS_WIPE, PURGE_WIPING);
}

bool retention_purge_wipes_path(const struct gossip_retention *retention, const struct replica_id *volume,
                                struct replica_path path)
{
    const struct purge_job *job = find_purge_job(retention, volume);
    return job != NULL && job->stage == PURGE_WIPING &&
           attached_volume_find(retention->table, volume) != NULL &&
           replica_purge_pass_has_path(job->pass, path);
}

void retention_purge_end_wipe(struct gossip_retention *retention, bool has_succeeded)
{
    (void)move_purge_jobs(retention, PURGE_WIPING, has_succeeded ? PURGE_WIPED : PURGE_WANTS_WIPE);
}
