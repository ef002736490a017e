/* Requests to all voters of a volume about its history. Every answer has the voter's horizon. A version can be restored if
 * any voter has its data, so the asker adopts the earliest horizon.
 *
 * A request to free the history is repeated until each voter has finished. A voter remembers it as a job, so that a
 * repetition gets the result and does not start another run. */
#include "retention/retention.h"

#include "gossip/access.h"
#include "gossip/scope.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "volume/quorum/reader/quorum_cut.h"
#include "volume/quorum/voter/quorum_voter.h"
#include "volume/replication/image.h"
#include "volume/replication/trim.h"

#include <stdio.h>
#include <stdlib.h>

#define REQUESTS_MAX 256 /* under way on one node; more are refused as BUSY */
#define ASK_AGAIN_MS 250
/* A voter that has been silent for this long is left out. */
#define HORIZON_SILENT_MS 500
#define FREE_SILENT_MS    10000
#define CATCH_UP_MS       3000 /* A job waits this long for the commits that its asker has. */
#define JOB_POLL_MS       10
#define DAMAGE_SCAN_MAX   256 /* damaged contents of all volumes that are examined for one answer */

struct history_question {
    struct replica_id volume;
    uint64_t round;
    bool frees;
    struct replica_vector applied;
    char holder[GOSSIP_NAME_MAX +
                1]; /* Not empty: the voter breaks that node's leases, and reports their number as `freed`. */
};

struct history_answer {
    struct replica_id volume;
    uint64_t round;
    bool is_final;
    struct replica_horizon horizon;
    uint64_t freed;
    struct gossip_space_holders holders;
    uint64_t progress; /* as in gossip_space_voter */
    struct gossip_space_retention retention;
    struct gossip_space_damage damage;
};

struct history_request {
    struct gossip_rpc_call call; /* Its context is the module. */
    struct replica_link link;
    uint64_t token;
    bool frees;
    char holder[GOSSIP_NAME_MAX + 1];
    bool is_for_cut; /* The token is that of a VIEW_OPEN, which waits for the horizon. */
    struct gossip_seats seats;
    uint64_t progress[GOSSIP_SEATS_MAX]; /* what each has last reported */
};

static void code_question(struct replica_codec *c, struct history_question *question)
{
    replica_codec_begin(c);
    replica_codec_id(c, &question->volume);
    replica_codec_uint(c, &question->round, UINT64_MAX);
    replica_codec_bool(c, &question->frees);
    replica_codec_vector(c, &question->applied);
    if (replica_codec_has_more(c, question->holder[0] != '\0'))
        replica_codec_text(c, question->holder, sizeof question->holder);
    replica_codec_end(c);
}

static void code_retention(struct replica_codec *c, struct gossip_space_retention *retention)
{
    replica_codec_begin(c);
    replica_codec_uint(c, &retention->max_ms, UINT64_MAX);
    replica_codec_uint(c, &retention->percent, UINT32_MAX);
    replica_codec_uint(c, &retention->bounded_ms, retention->max_ms);
    replica_codec_uint(c, &retention->bounded_bytes, UINT64_MAX);
    replica_codec_uint(c, &retention->min_ms, retention->bounded_ms);
    replica_codec_end(c);
}

static void code_answer(struct replica_codec *c, struct history_answer *answer)
{
    replica_codec_begin(c);
    replica_codec_id(c, &answer->volume);
    replica_codec_uint(c, &answer->round, UINT64_MAX);
    replica_codec_bool(c, &answer->is_final);
    replica_codec_uint(c, &answer->horizon.expired_hlc, UINT64_MAX);
    replica_codec_uint(c, &answer->horizon.freed_hlc, UINT64_MAX);
    replica_codec_uint(c, &answer->horizon.history_bytes, UINT64_MAX);
    replica_codec_uint(c, &answer->freed, UINT64_MAX / GOSSIP_SEATS_MAX);
    gossip_space_code_holders(c, &answer->holders);
    if (replica_codec_has_more(c, true))
        replica_codec_uint(c, &answer->progress, UINT64_MAX);
    if (replica_codec_has_more(c, true))
        code_retention(c, &answer->retention);
    if (replica_codec_has_more(c, answer->damage.n > 0 || answer->damage.has_more)) {
        REPLICA_CODEC_EACH (c, i, &answer->damage.n, GOSSIP_SPACE_DAMAGED_MAX)
            replica_codec_content_id(c, &answer->damage.contents[i]);
        replica_codec_bool(c, &answer->damage.has_more);
    }
    replica_codec_end(c);
}

/* The voter */

/* A job that waits for another run moves with that run. Without a job, the copying of a new voter counts. */
static uint64_t progress_of(const struct gossip_retention *retention, const struct attached_volume *attached,
                            const struct history_job *job)
{
    struct gossip_swarm_status swarm;
    if (job->state != JOB_DONE)
        return 1 + retention->reclaim.run.steps + replica_volume_state(attached->volume)->applied_seq;
    if (attached->voting == NULL)
        return 0;
    gossip_swarm_status(retention->swarm, &swarm);
    return 1 + swarm.received_bytes + attached->partial_steps +
           replica_volume_state(attached->volume)->applied_seq +
           gossip_mix(quorum_learn_progress(attached, retention->running->time.now_ms));
}

/* With a bucket, the catalog tells all nodes what is lost. */
static void list_damage(const struct gossip_retention *retention, const struct attached_volume *attached,
                        struct gossip_update *update, struct gossip_space_damage *damage)
{
    struct replica_content_id content, after;
    if (quorum_cover_applies(retention->quorum, attached))
        return;
    damage->has_more = update->reads >= GOSSIP_STEP_READS_MAX;
    for (size_t i = 0;
         !damage->has_more &&
         replica_contents_damaged_next(retention->table->contents, i == 0 ? NULL : &after, &content) == 0;
         i++) {
        bool refers = false;
        damage->has_more = i == DAMAGE_SCAN_MAX || damage->n == GOSSIP_SPACE_DAMAGED_MAX ||
                           replica_map_refers(retention->table->map, &attached->id, &content, &refers) != 0;
        if (refers)
            damage->contents[damage->n++] = content;
        update->reads += 2;
        after = content;
    }
}

static void send_answer(const struct gossip_retention *retention, const struct history_job *job,
                        struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(retention->table, &job->volume);
    if (attached == NULL)
        return;
    struct history_answer answer = {.volume = job->volume,
                                    .round = job->round,
                                    .is_final = job->state == JOB_DONE,
                                    .horizon = replica_volume_horizon_own(attached->volume),
                                    .freed = job->freed,
                                    .holders = job->holders,
                                    .progress = progress_of(retention, attached, job),
                                    .retention = trim_retention(retention->replication, attached)};
    if (job->state == JOB_DONE)
        list_damage(retention, attached, update, &answer.damage);
    GOSSIP_RPC_SEND(update, &job->asker, GOSSIP_MODULE_REPLICATION, MESSAGE_HISTORY, code_answer, &answer,
                    job->freed > 0);
}

/* The job that the request repeats, or a new one in the place of the oldest that is done. NULL: all are busy. */
static const struct history_job *remember_job(struct retention_history *history,
                                              const struct history_job *asked)
{
    struct history_job *spare = NULL;
    for (struct history_job *job = history->jobs; job < history->jobs + HISTORY_JOBS_MAX; job++) {
        if (job->state != JOB_NONE && job->round == asked->round &&
            replica_id_equal(&job->asker, &asked->asker) && replica_id_equal(&job->volume, &asked->volume))
            return job;
        if (job->state <= JOB_DONE && (spare == NULL || job->began_ms < spare->began_ms))
            spare = job;
    }
    if (spare != NULL)
        *spare = *asked;
    return spare;
}

/* Nothing can be freed until another voter supplies the map, which may never happen. */
static bool awaits_map(const struct gossip_retention *retention)
{
    for (size_t i = 0; i < retention->table->n && !REPLICA_MUTANT(FREE_AWAITS_LOST_MAP); i++) {
        const struct attached_volume *attached = retention->table->items[i];
        if (attached->voting != NULL && replica_volume_state(attached->volume)->map_lost &&
            !image_is_coming(attached))
            return true;
    }
    return false;
}

static int receive_question(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    struct gossip_retention *retention = context;
    const struct history_job *job = NULL;
    struct history_question question = {.round = 0};
    if (REPLICA_DECODE(message->payload, message->size, code_question, &question) != 0)
        return REPLICA_E_MALFORMED;
    const bool breaks = question.holder[0] != '\0', frees = question.frees && !breaks;
    struct history_job asked = {.state = frees ? JOB_WAITING : JOB_DONE,
                                .asker = message->from->store,
                                .volume = question.volume,
                                .round = question.round,
                                .applied = question.applied,
                                .began_ms = retention->running->time.now_ms};
    const struct gossip_volume *volume = gossip_control_volume(retention->control, &asked.volume);
    if (volume == NULL || !gossip_configuration_has_seat(&volume->configuration, &retention->self))
        return 0;
    if (!gossip_rpc_permits(retention->rpc, message->from, &volume->id,
                            frees || breaks ? GOSSIP_RPC_MAY_WRITE : GOSSIP_RPC_MAY_READ))
        return REPLICA_E_DENIED;

    /* Freed versions cannot be restored. A cache of 0.7 asks in good faith, so it is ignored and not accused. */
    const bool is_permitted =
        !frees || gossip_scope_is_full(message->from) || REPLICA_MUTANT(CACHE_FREES_HISTORY);
    if ((frees || breaks) &&
        gossip_access_check_request(retention->control, &volume->id, &message->from->store,
                                    breaks ? "break_lease" : "free_history", is_permitted) != 0)
        return 0;
    if (frees && awaits_map(retention))
        return 0; /* The asker reports a silent voter. */
    if (breaks)
        asked.freed = retention_leased_break(retention, &volume->id, question.holder, update);
    if (frees && retention->history.jobs == NULL)
        retention->history.jobs = calloc(HISTORY_JOBS_MAX, sizeof *retention->history.jobs);
    if (frees && retention->history.jobs == NULL)
        return REPLICA_E_NOMEM;
    if (frees)
        job = remember_job(&retention->history, &asked);
    send_answer(retention, job != NULL ? job : &asked, update);
    update->again = update->again || frees;
    return 0;
}

static bool has_caught_up(const struct gossip_retention *retention, const struct history_job *job)
{
    const struct attached_volume *attached = attached_volume_find(retention->table, &job->volume);
    return attached == NULL ||
           (replica_vector_covers(&replica_volume_state(attached->volume)->applied, &job->applied) &&
            replica_vector_covers(&attached->durable, &job->applied));
}

/* All waiting jobs of a volume share one run, because each run can wait for a silent node. */
static void start_jobs(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    struct replica_id started = {{0}};
    for (size_t i = 0; retention->history.jobs != NULL && i < HISTORY_JOBS_MAX; i++) {
        struct history_job *job = &retention->history.jobs[i];
        if (job->state != JOB_WAITING)
            continue;
        if ((has_caught_up(retention, job) || now_ms >= job->began_ms + CATCH_UP_MS) &&
            (replica_id_equal(&started, &job->volume) ||
             retention_reclaim_volume(retention, &job->volume, update))) {
            job->state = JOB_RUNNING;
            started = job->volume;
        } else {
            gossip_update_wake(update, now_ms + JOB_POLL_MS);
        }
    }
}

void retention_history_freed(struct gossip_retention *retention, uint64_t bytes,
                             const struct gossip_space_holders *holders, struct gossip_update *update)
{
    for (struct history_job *job = retention->history.jobs; job < retention->history.jobs + HISTORY_JOBS_MAX;
         job++)
        if (job->state == JOB_RUNNING) {
            job->state = JOB_DONE;
            job->freed = bytes;
            job->holders = *holders;
            send_answer(retention, job, update);
        }
}

/* The asker */

static bool encode_question(const struct gossip_rpc_call *call, const struct replica_id *to,
                            struct replica_buffer *out)
{
    const struct gossip_retention *retention = call->context;
    const struct attached_volume *attached = attached_volume_find(retention->table, &call->volume);
    struct history_question question = {.volume = call->volume,
                                        .round = gossip_rpc_number(call),
                                        .frees = ((const struct history_request *)call)->frees};
    (void)to;
    memcpy(question.holder, ((const struct history_request *)call)->holder, sizeof question.holder);
    if (attached != NULL)
        question.applied = replica_volume_state(attached->volume)->applied;
    REPLICA_ENCODE(out, code_question, &question);
    return true;
}

static const struct gossip_rpc_kind QUESTION = {.module = GOSSIP_MODULE_REPLICATION,
                                                .type = MESSAGE_HISTORY_ASK,
                                                .audience = GOSSIP_RPC_SEATS,
                                                .skips_offline = true,
                                                .repeat_ms = ASK_AGAIN_MS,
                                                .encode = encode_question};

static const struct history_answer *answer_of(const struct history_request *request, size_t seat)
{
    static const struct history_answer NONE;
    const struct history_answer *answer =
        gossip_rpc_find(&request->call, &request->seats.stores[seat])->answer;
    return answer != NULL ? answer : &NONE;
}

static int adopt_horizon(struct gossip_retention *retention, const struct history_request *request,
                         struct gossip_update *update)
{
    struct attached_volume *attached = attached_volume_find(retention->table, &request->call.volume);
    struct replica_horizon earliest = {.expired_hlc = UINT64_MAX, .freed_hlc = UINT64_MAX};
    bool is_answered = false;
    for (size_t i = 0; i < request->seats.n; i++) {
        const struct replica_horizon *horizon = &answer_of(request, i)->horizon;
        if (!answer_of(request, i)->is_final)
            continue;
        is_answered = true;
        if (horizon->history_bytes > earliest.history_bytes)
            earliest.history_bytes = horizon->history_bytes;
        earliest.expired_hlc =
            horizon->expired_hlc < earliest.expired_hlc ? horizon->expired_hlc : earliest.expired_hlc;
        earliest.freed_hlc =
            horizon->freed_hlc < earliest.freed_hlc ? horizon->freed_hlc : earliest.freed_hlc;
    }
    if (request->is_for_cut)
        quorum_cut_set_horizon(retention->quorum, request->token, is_answered ? earliest.freed_hlc : 0,
                               update);
    return attached == NULL || !is_answered
               ? 0
               : replica_volume_horizon_adopt(attached->volume, earliest, &update->reads);
}

static void answer_caller(const struct history_request *request, struct gossip_update *update)
{
    struct replica_buffer payload = {0};
    for (size_t i = 0; i < request->seats.n; i++) {
        const struct history_answer *answer = answer_of(request, i);
        const struct gossip_space_voter voter = {
            request->seats.stores[i], answer->is_final,  answer->freed, answer->holders,
            answer->progress,         answer->retention, answer->damage};
        replica_buffer_append(&payload, &voter, sizeof voter);
    }
    gossip_update_answer(update, request->token, 0, &payload, false);
    replica_buffer_close(&payload);
}

static void drop_request(struct retention_history *history, struct history_request *request)
{
    replica_list_remove(&history->requests, &request->link);
    gossip_rpc_close(&request->call);
    free(request);
}

int retention_history_continue(struct gossip_retention *retention, uint64_t now_ms,
                               struct gossip_update *update)
{
    struct retention_history *history = &retention->history;
    int rv = 0;
    start_jobs(retention, now_ms, update);
    REPLICA_LIST_EACH (struct history_request, request, &history->requests, link) {
        if (rv != 0 || gossip_rpc_is_running(&request->call))
            continue;
        if (update->reads >= GOSSIP_STEP_READS_MAX) {
            update->again = true;
            continue;
        }
        rv = adopt_horizon(retention, request, update);
        if (!request->is_for_cut)
            answer_caller(request, update);
        drop_request(history, request);
    }
    return rv;
}

int retention_history_request(struct gossip_retention *retention, const struct gossip_peer_request *asked,
                              struct gossip_update *update)
{
    const bool is_for_cut = asked->kind == GOSSIP_PEER_VIEW_OPEN;
    const struct gossip_volume *volume =
        gossip_control_volume(retention->control, is_for_cut ? &asked->view_options.volume : &asked->volume);
    const bool frees = asked->kind == GOSSIP_PEER_FREE_HISTORY,
               breaks = asked->kind == GOSSIP_PEER_BREAK_LEASES;
    struct retention_history *history = &retention->history;
    struct history_request *request;
    const uint64_t token = asked->token;
    if (volume == NULL) {
        quorum_answer_code(update, token, REPLICA_E_NOTFOUND, "no such volume", false);
        return 0;
    }
    if (!quorum_may(retention->quorum, &volume->id, frees || breaks, token, update))
        return 0;
    if (history->requests.n == REQUESTS_MAX) {
        quorum_answer_code(update, token, REPLICA_E_BUSY,
                           "too many requests about history at once; try again", false);
        return 0;
    }
    request = malloc(sizeof *request);
    if (request == NULL)
        return REPLICA_E_NOMEM;
    *request = (struct history_request){.token = token, .frees = frees, .is_for_cut = is_for_cut};
    if (breaks)
        snprintf(request->holder, sizeof request->holder, "%.*s", (int)asked->path.size, asked->path.text);
    request->call =
        (struct gossip_rpc_call){.kind = &QUESTION,
                                 .context = retention,
                                 .id = gossip_rpc_id(gossip_random_next(retention->random)),
                                 .volume = volume->id,
                                 .silence_ms = frees || breaks ? FREE_SILENT_MS : HORIZON_SILENT_MS};
    gossip_configuration_seats(&volume->configuration, &request->seats);
    replica_list_append(&history->requests, &request->link);
    return gossip_rpc_start(retention->rpc, &request->call);
}

static void note_progress(struct history_request *request, const struct replica_id *from, uint64_t progress,
                          struct gossip_update *update)
{
    const int seat = gossip_seats_index(&request->seats, from);
    if (seat < 0 || !request->frees || (progress != 0 && progress == request->progress[seat]))
        return;
    request->progress[seat] = progress;
    gossip_update_progress(update, request->token, NULL);
}

static int receive_answer(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    struct gossip_retention *retention = context;
    const struct replica_id *from = &message->from->store;
    struct history_answer answer = {.progress = 0};
    if (REPLICA_DECODE(message->payload, message->size, code_answer, &answer) != 0)
        return REPLICA_E_MALFORMED;
    if (!gossip_rpc_permits(retention->rpc, message->from, &answer.volume, GOSSIP_RPC_HAS_SEAT))
        return REPLICA_E_DENIED;
    struct gossip_rpc_call *call =
        gossip_rpc_match(retention->rpc, &QUESTION, gossip_rpc_id(answer.round), from);
    if (call == NULL || !replica_id_equal(&call->volume, &answer.volume))
        return 0;
    gossip_rpc_progress(call, from);
    if (!answer.is_final)
        note_progress((struct history_request *)call, from, answer.progress, update);
    return answer.is_final ? gossip_rpc_accept_copy(call, from, &answer, sizeof answer) : 0;
}

const struct gossip_rpc_handler retention_history_handlers[] = {
    {GOSSIP_MODULE_REPLICATION, MESSAGE_HISTORY_ASK, .receive = receive_question},
    {GOSSIP_MODULE_REPLICATION, MESSAGE_HISTORY, .receive = receive_answer},
    {0},
};

void retention_history_fail(struct gossip_retention *retention, int code, const char *reason,
                            struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct history_request, request, &retention->history.requests, link) {
        if (!request->is_for_cut)
            quorum_answer_code(update, request->token, code, reason, false);
        drop_request(&retention->history, request);
    }
}

void retention_history_close(struct retention_history *history)
{
    REPLICA_LIST_EACH (struct history_request, request, &history->requests, link)
        drop_request(history, request);
    free(history->jobs);
}
