/* Finds a cut, on this node if its history reaches back far enough, and otherwise on a voter.
 *
 *   CHOOSING ──▶ STEPPING ◀──▶ BUILDING ──▶ ENDING ──▶ a view is opened
 *      ▲            │  └──▶ a page of changes is answered
 *      └────────────┘  the source does not have the cut, is busy, or does not answer
 *
 * Invariant: all parts come from one source, and from one state of it. Two sources may differ by a commit that is still on its
 * way, and a mix of their parts would show half of it. */
#include "volume/quorum/reader/quorum_cut.h"

#include "gossip/answer.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "volume/quorum/partial/quorum_partial.h"
#include "volume/quorum/quorum_wire.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define SOURCE_TRIES  4           /* Requests for one step before the next source is tried. */
#define PASS_PAUSE_MS 50          /* Before all sources are tried again. A busy one is applying commits. */
#define REPORT_MS     500         /* Between two reports of progress. */
#define PAGE_SIZE_MIN (64 * 1024) /* A page of changes ends with the part that reaches this size. */
#define REASON_SIZE   (REPLICA_TAG_NAME_MAX + 2 * GOSSIP_VOLUME_NAME_MAX + 96)

/* A recovered volume has commits from before its creation, so only a cut that turns out to be empty is too early there. */
static int check_time(const struct reload *reload, const struct gossip_volume *volume, bool is_empty,
                      struct gossip_time time, char *ret_reason, size_t size)
{
    const struct replica_view_version *version = &reload->options.version;
    if (version->time_ms > time.wall_ms)
        snprintf(ret_reason, size, "%s@%s is in the future; the time must be given in UTC", volume->name,
                 version->text);
    else if (version->time_ms < volume->created_ms && (is_empty || volume->bucket.epoch <= 1))
        snprintf(ret_reason, size,
                 "%s@%s is before the volume was created; `remora log %s` lists its commits", volume->name,
                 version->text, volume->name);
    else
        return 0;
    return REPLICA_E_INVALID;
}

int quorum_cut_prepare(struct gossip_quorum *quorum, struct reload *reload,
                       const struct gossip_volume *volume, const struct replica_path *after,
                       struct gossip_time time, struct gossip_update *update)
{
    const struct replica_view_version *version = &reload->options.version;
    const enum replica_cut_goal goal = after != NULL ? REPLICA_CUT_CHANGES : REPLICA_CUT_TREE;
    char reason[REASON_SIZE] = "the version must be a commit id or a time";
    struct cut_job *job;
    int rv = REPLICA_E_INVALID;
    if (after == NULL && !replica_view_is_cut(&reload->options))
        return 0;
    job = reload->cut = calloc(1, sizeof *job);
    if (job == NULL)
        return REPLICA_E_NOMEM;
    job->awaits_horizon = goal == REPLICA_CUT_TREE && reload->mode != GOSSIP_RELOAD_LOCAL;
    if (version->kind == REPLICA_VIEW_COMMIT)
        rv = replica_cut_init_commit(&job->asked, goal, version->text);
    else if (version->kind == REPLICA_VIEW_TIME &&
             (rv = check_time(reload, volume, false, time, reason, sizeof reason)) == 0)
        replica_cut_init_time(&job->asked, goal, version->time_ms);
    if (rv != 0) {
        quorum_reader_end_fail(quorum, reload, rv, reason, update);
    } else if (after != NULL && after->size > 0) {
        assert(after->size <= sizeof job->asked.position);
        memcpy(job->asked.position, after->text, after->size);
        job->asked.position_n = after->size;
    }
    return rv;
}

void quorum_cut_set_horizon(struct gossip_quorum *quorum, uint64_t token, uint64_t freed_hlc,
                            struct gossip_update *update)
{
    for (size_t i = 0; i < quorum->reloads_n; i++) {
        struct cut_job *job = quorum->reloads[i]->cut;
        if (job != NULL && quorum->reloads[i]->token == token) {
            job->awaits_horizon = false;
            job->freed_hlc = freed_hlc;
            update->again = true;
        }
    }
}

void quorum_cut_free(struct gossip_quorum *quorum, struct reload *reload)
{
    if (reload->cut == NULL)
        return;
    quorum->layers.is_due = quorum->layers.is_due || reload->cut->has_layer;
    replica_buffer_close(&reload->cut->part);
    replica_buffer_close(&reload->cut->erased);
    free(reload->cut);
    reload->cut = NULL;
}

static void begin_pass(struct cut_job *job, const struct attached_volume *attached)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    job->base = (struct gossip_snapshot){.apply_seq = state->applied_seq, .vector = state->applied};
    job->phase = CUT_CHOOSING;
    job->sources_n = 0;
    job->verdict = REPLICA_E_NOTFOUND;
    job->has_missed = false;
}

void quorum_cut_begin(struct reload *reload, const struct attached_volume *attached,
                      struct gossip_update *update)
{
    begin_pass(reload->cut, attached);
    reload->phase = RELOAD_CUTTING;
    update->again = true;
}

/* Sources */

static bool is_local(const struct cut_job *job)
{
    return job->sources_n == 1;
}

static bool was_tried(const struct cut_job *job, const struct replica_id *store)
{
    for (size_t i = 0; i < job->sources_n; i++)
        if (replica_id_equal(&job->sources[i], store))
            return true;
    return false;
}

static bool can_be_asked(const struct gossip_quorum *quorum, struct cut_job *job,
                         const struct replica_id *voter)
{
    struct gossip_member_record record;
    if (!gossip_member_find(quorum->member, voter, &record))
        job->has_missed = true; /* This node has only just joined. */
    return gossip_member_is_alive(quorum->member, voter);
}

/* Returns NULL once all have been tried. The order is random, to spread the nodes of a deployment over the voters. */
static const struct replica_id *next_source(struct gossip_quorum *quorum, const struct reload *reload)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &reload->volume);
    struct cut_job *job = reload->cut;
    size_t start, n;
    if (job->sources_n == 0)
        return &quorum->table->self;
    if (volume == NULL || reload->mode == GOSSIP_RELOAD_LOCAL || job->sources_n > GOSSIP_VOTERS_MAX)
        return NULL;
    n = volume->configuration.voters_n;
    start = (size_t)gossip_random_below(&quorum->random, n);
    for (size_t i = 0; i < n; i++) {
        const struct replica_id *voter = &volume->configuration.voters[(start + i) % n];
        if (!was_tried(job, voter) && can_be_asked(quorum, job, voter))
            return voter;
    }
    return NULL;
}

static void begin_step(struct gossip_quorum *quorum, struct cut_job *job, struct gossip_time time)
{
    job->phase = CUT_STEPPING;
    job->round = ++quorum->rounds;
    job->retry_at_ms = time.now_ms;
    job->give_up_at_ms = time.now_ms + (uint64_t)SOURCE_TRIES * quorum->options.retry_ms;
}

static int choose_source(struct gossip_quorum *quorum, struct reload *reload,
                         const struct attached_volume *attached, struct gossip_time time,
                         struct gossip_update *update)
{
    struct cut_job *job = reload->cut;
    const struct replica_id *source;
    if (job->has_layer) {
        const int rv = replica_layer_erase(quorum->table->log, &reload->options.id, &job->erased,
                                           &update->reads, &update->log);
        job->has_layer = rv != 0;
        reload->progress_at_ms = time.now_ms;
        update->again = true;
        return rv == REPLICA_E_AGAIN ? 0 : rv;
    }
    source = next_source(quorum, reload);
    if (source != NULL) {
        job->sources[job->sources_n++] = *source;
        job->cut = job->asked;
        replica_buffer_clear(&job->part);
        begin_step(quorum, job, time);
        update->again = true;
    } else if (job->has_missed) {
        begin_pass(job, attached);
        job->has_repeated = true;
        job->retry_at_ms = time.now_ms + PASS_PAUSE_MS;
        gossip_update_wake(update, job->retry_at_ms);
    } else if (job->verdict == REPLICA_E_NOTFOUND &&
               quorum_partial_reload_try_release(reload, job->asked.goal == REPLICA_CUT_CHANGES)) {
        quorum_cut_free(quorum, reload);
        update->again = true;
    } else {
        quorum_cut_end_fail(quorum, reload, job->verdict, update);
    }
    return 0;
}

static void leave_source(struct cut_job *job, int code, struct gossip_update *update)
{
    if (code == REPLICA_E_EXPIRED)
        job->verdict = code;
    else if (code != REPLICA_E_NOTFOUND)
        job->has_missed = true;
    job->phase = CUT_CHOOSING;
    job->retry_at_ms = 0;
    update->again = true;
}

/* Steps */

/* The places of a voter mean nothing here, so its parts are compared with this node's newest state. */
static void begin_listing(struct reload *reload)
{
    struct cut_job *job = reload->cut;
    job->build =
        (struct replica_layer_build){.view = reload->options.id,
                                     .volume = reload->volume,
                                     .snapshot = is_local(job) ? job->cut.prefix_seq : job->base.apply_seq};
    if (job->cut.goal == REPLICA_CUT_TREE && is_local(job) && job->cut.last_seq == job->cut.prefix_seq)
        job->phase = CUT_ENDING;
}

/* Checks a cut at a time, once it is placed. True: the reload has ended. */
static bool refuse_time(struct gossip_quorum *quorum, struct reload *reload, struct gossip_time time,
                        struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &reload->volume);
    const struct replica_cut *cut = &reload->cut->cut;
    char reason[REASON_SIZE];
    if (reload->options.version.kind != REPLICA_VIEW_TIME || volume == NULL)
        return false;
    if (replica_cut_is_misdated(cut, time.wall_ms) && !REPLICA_MUTANT(TIME_IGNORES_WRONG_CLOCK)) {
        quorum_cut_end_fail(quorum, reload, REPLICA_E_REFUSED, update);
        return true;
    }
    if (!replica_stamp_is_zero(&cut->newest.stamp) ||
        check_time(reload, volume, true, time, reason, sizeof reason) == 0)
        return false;
    quorum_reader_end_fail(quorum, reload, REPLICA_E_INVALID, reason, update);
    return true;
}

/* The source has taken a step, which began in the phase `before`. A walk that every pass repeats is no progress for the
 * caller's timeout. */
static void end_step(struct gossip_quorum *quorum, struct reload *reload, enum replica_cut_phase before,
                     int code, struct gossip_time time, struct gossip_update *update)
{
    struct cut_job *job = reload->cut;
    if (code == REPLICA_E_EXISTS || code == REPLICA_E_UNLISTED ||
        (code == 0 && job->cut.stamp.hlc < job->freed_hlc)) {
        quorum_cut_end_fail(quorum, reload, code != 0 ? code : REPLICA_E_EXPIRED, update);
        return;
    }
    if (code != 0) {
        leave_source(job, code, update);
        return;
    }
    if (job->cut.phase == REPLICA_CUT_LISTING && refuse_time(quorum, reload, time, update))
        return;
    if (before == REPLICA_CUT_LISTING || (before == REPLICA_CUT_PLACING && !job->has_repeated))
        reload->progress_at_ms = time.now_ms;
    update->again = true;
    begin_step(quorum, job, time);
    if (before < REPLICA_CUT_LISTING && job->cut.phase == REPLICA_CUT_LISTING)
        begin_listing(reload);
    else if (before == REPLICA_CUT_LISTING && job->cut.goal == REPLICA_CUT_TREE)
        job->phase = CUT_BUILDING;
    else if (job->cut.phase == REPLICA_CUT_DONE || job->part.size >= PAGE_SIZE_MIN)
        quorum_cut_end_show(quorum, reload, update);
}

static int step_here(struct gossip_quorum *quorum, struct reload *reload,
                     const struct attached_volume *attached, struct gossip_time time,
                     struct gossip_update *update)
{
    struct cut_job *job = reload->cut;
    const enum replica_cut_phase before = job->cut.phase;
    const int rv = replica_cut_step(attached->volume, &job->cut, &job->part, &update->reads);
    if (rv == REPLICA_E_CORRUPT || rv == REPLICA_E_IO || rv == REPLICA_E_NOMEM)
        return rv;
    end_step(quorum, reload, before, rv, time, update);
    return 0;
}

static void ask_source(const struct gossip_quorum *quorum, const struct reload *reload,
                       struct gossip_time time, struct gossip_update *update)
{
    struct cut_job *job = reload->cut;
    const struct cut_request request = {reload->volume, job->round, job->base.vector, job->cut};
    if (time.now_ms >= job->give_up_at_ms) {
        leave_source(job, REPLICA_E_UNAVAILABLE, update);
        return;
    }
    QUORUM_SEND(update, &job->sources[job->sources_n - 1], QUORUM_CUT_ASK, &request.volume,
                quorum_wire_cut_ask, &request, false);
    job->retry_at_ms = time.now_ms + quorum->options.retry_ms;
    gossip_update_wake(update, job->retry_at_ms);
}

/* No view keeps the snapshot yet, so a sweep may have taken it. The pass then begins again. */
static bool keeps_snapshot(struct cut_job *job, const struct attached_volume *attached,
                           struct gossip_update *update)
{
    if (job->build.snapshot >= replica_volume_state(attached->volume)->swept_seq)
        return true;
    begin_pass(job, attached);
    update->again = true;
    return false;
}

/* A large tree takes longer than a client waits without news. */
static void report_progress(const struct reload *reload, struct gossip_time time,
                            struct gossip_update *update)
{
    struct cut_job *job = reload->cut;
    job->listed_bytes += job->part.size;
    if (time.now_ms < job->report_at_ms)
        return;
    job->report_at_ms = time.now_ms + REPORT_MS;
    gossip_answer_progress(update, reload->token, (struct gossip_progress){.bytes = job->listed_bytes});
}

static int build_layer(struct gossip_quorum *quorum, struct reload *reload, struct gossip_time time,
                       struct gossip_update *update)
{
    struct cut_job *job = reload->cut;
    const bool is_last = job->cut.phase == REPLICA_CUT_DONE;
    const int rv = replica_layer_build_add(&job->build, quorum->table->map, job->part.data, job->part.size,
                                           is_last, &update->reads, &update->log);
    job->has_layer = update->again = true;
    reload->progress_at_ms = time.now_ms;
    if (rv == REPLICA_E_MALFORMED && !is_local(job)) {
        gossip_update_blame(update, &job->sources[job->sources_n - 1], rv,
                            "sends an invalid part of a version");
        leave_source(job, REPLICA_E_NOTFOUND, update);
        return 0;
    }
    if (rv != 0)
        return rv == REPLICA_E_AGAIN ? 0 : rv == REPLICA_E_MALFORMED ? REPLICA_E_CORRUPT : rv;
    report_progress(reload, time, update);
    replica_buffer_clear(&job->part);
    if (is_last)
        job->phase = CUT_ENDING;
    else
        begin_step(quorum, job, time);
    return 0;
}

int quorum_cut_continue(struct gossip_quorum *quorum, struct reload *reload, struct gossip_time time,
                        struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(quorum->table, &reload->volume);
    struct cut_job *job = reload->cut;
    if (attached == NULL || time.now_ms >= reload->progress_at_ms + reload->timeout_ms) {
        quorum_cut_end_fail(quorum, reload, attached == NULL ? REPLICA_E_DELETED : REPLICA_E_UNAVAILABLE,
                            update);
        return 0;
    }
    gossip_update_wake(update, reload->progress_at_ms + reload->timeout_ms);
    if (job->awaits_horizon)
        return 0;
    if (time.now_ms < job->retry_at_ms) {
        gossip_update_wake(update, job->retry_at_ms);
        return 0;
    }
    if (update->reads >= GOSSIP_STEP_READS_MAX / 2) { /* Other work has used up this step. */
        update->again = true;
        return 0;
    }
    switch (job->phase) {
    case CUT_CHOOSING:
        return choose_source(quorum, reload, attached, time, update);
    case CUT_STEPPING:
        if (is_local(job))
            return step_here(quorum, reload, attached, time, update);
        ask_source(quorum, reload, time, update);
        return 0;
    case CUT_BUILDING:
        return keeps_snapshot(job, attached, update) ? build_layer(quorum, reload, time, update) : 0;
    case CUT_ENDING:
        return keeps_snapshot(job, attached, update) ? quorum_cut_end_open(quorum, reload, attached, update)
                                                     : 0;
    }
    return 0;
}

/* A voter's answer */

static int accept_change(void *context, const struct replica_target_name *name,
                         const struct replica_version *version)
{
    (void)context;
    (void)version;
    return name->target == REPLICA_TARGET_PATH ? 0 : REPLICA_E_MALFORMED;
}

/* Whether a step can lead from `cut` to the answer. Each must move on, and only LISTING yields a part. */
static bool is_next_step(const struct replica_cut *cut, const struct cut_answer *answer)
{
    const struct replica_cut *next = &answer->cut;
    if (next->goal != cut->goal)
        return false;
    if (cut->phase < REPLICA_CUT_LISTING)
        return answer->part_n == 0 &&
               (next->phase == REPLICA_CUT_LISTING ||
                (next->phase == REPLICA_CUT_PLACING && next->walked_seq > cut->walked_seq));
    if (cut->goal == REPLICA_CUT_CHANGES &&
        replica_cut_part_each(answer->part, answer->part_n, accept_change, NULL) != 0)
        return false;
    return next->phase == REPLICA_CUT_DONE ||
           (next->phase == REPLICA_CUT_LISTING &&
            replica_bytes_compare(next->position, next->position_n, cut->position, cut->position_n) > 0);
}

static struct reload *find_asker(const struct gossip_quorum *quorum, const struct cut_answer *answer,
                                 const struct replica_id *from)
{
    for (size_t i = 0; i < quorum->reloads_n; i++) {
        struct reload *reload = quorum->reloads[i];
        const struct cut_job *job = reload->cut;
        if (reload->phase == RELOAD_CUTTING && job->phase == CUT_STEPPING && !is_local(job) &&
            job->round == answer->round && replica_id_equal(&reload->volume, &answer->volume) &&
            replica_id_equal(&job->sources[job->sources_n - 1], from))
            return reload;
    }
    return NULL;
}

int quorum_cut_receive_part(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                            struct gossip_update *update)
{
    struct cut_answer answer = {0};
    enum replica_cut_phase before;
    struct reload *reload;
    if (VOLUME_DECODE(&event->message, &answer.volume, quorum_wire_cut_part, &answer) != 0)
        return REPLICA_E_MALFORMED;
    reload = find_asker(quorum, &answer, &event->message.from->store);
    if (reload == NULL)
        return 0;
    if (answer.code == 0 && !is_next_step(&reload->cut->cut, &answer))
        return REPLICA_E_MALFORMED;
    if (replica_buffer_append(&reload->cut->part, answer.part, answer.part_n) != 0)
        return REPLICA_E_NOMEM;
    before = reload->cut->cut.phase;
    reload->cut->cut = answer.cut;
    end_step(quorum, reload, before, answer.code, event->time, update);
    return 0;
}
