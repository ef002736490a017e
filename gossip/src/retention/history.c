/* Requests to all voters of a volume about its history. Every answer has the voter's horizon. A version can be restored if
 * any voter has its data, so the asker adopts the earliest horizon.
 *
 * A request to free the history is repeated until each voter has finished. A voter remembers it as a job, so that a
 * repetition gets the result and does not start another run. */
#include "retention/retention.h"

#include "gossip/access.h"
#include "gossip/scope.h"
#include "replica/error.h"
#include "volume/quorum/quorum_cut.h"

#include <stdlib.h>

#define REQUESTS_MAX 256 /* under way on one node; more are refused as BUSY */
#define ASK_AGAIN_MS 250
/* A voter that has been silent for this long is left out. */
#define HORIZON_SILENT_MS 500
#define FREE_SILENT_MS    10000
#define CATCH_UP_MS       3000 /* A job waits this long for the commits that its asker has. */
#define JOB_POLL_MS       10

struct history_answer {
    bool is_final;
    uint64_t heard_ms;
    struct replica_horizon horizon;
    uint64_t freed;
    struct gossip_space_holders holders;
};

struct history_request {
    uint64_t token, round, ask_ms;
    struct replica_id volume;
    bool frees;
    bool is_for_cut; /* The token is that of a VIEW_OPEN, which waits for the horizon. */
    struct gossip_seats seats;
    struct history_answer answers[GOSSIP_SEATS_MAX];
};

/* The voter */

static void send_answer(const struct gossip_retention *retention, const struct history_job *job,
                        struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(retention->table, &job->volume);
    struct replica_horizon horizon;
    struct replica_buffer payload;
    if (attached == NULL)
        return;
    horizon = replica_volume_horizon_own(attached->volume);
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 8);
    replica_pack_id(&payload, &job->volume);
    replica_pack_uint(&payload, job->round);
    replica_pack_bool(&payload, job->state == JOB_DONE);
    replica_pack_uint(&payload, horizon.expired_hlc);
    replica_pack_uint(&payload, horizon.freed_hlc);
    replica_pack_uint(&payload, horizon.history_bytes);
    replica_pack_uint(&payload, job->freed);
    gossip_space_pack_holders(&payload, &job->holders);
    gossip_update_send(update, &job->asker, GOSSIP_MODULE_REPLICATION, MESSAGE_HISTORY, &payload,
                       job->freed > 0);
    replica_buffer_close(&payload);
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

int retention_history_receive_ask(struct gossip_retention *retention, const struct gossip_message *message,
                                  struct gossip_update *update)
{
    struct history_job asked = {.asker = message->from->store, .began_ms = retention->running->time.now_ms};
    const struct gossip_volume *volume;
    const struct history_job *job = NULL;
    struct replica_pack_reader reader;
    bool frees;
    size_t n;
    replica_pack_reader_init(&reader, message->payload, message->size);
    replica_pack_read_array(&reader, REPLICATION_FIELDS_MAX, &n);
    replica_pack_read_id(&reader, &asked.volume);
    replica_pack_read_uint(&reader, UINT64_MAX, &asked.round);
    replica_pack_read_bool(&reader, &frees);
    replica_vector_read(&reader, &asked.applied);
    if (replication_finish_fields(&reader, n, 4) != 0)
        return REPLICA_E_MALFORMED;
    volume = gossip_control_volume(retention->control, &asked.volume);
    if (volume == NULL || !gossip_configuration_has_seat(&volume->configuration, &retention->self))
        return 0;
    if (!gossip_scope_allows(message->from, volume, frees))
        return REPLICA_E_DENIED;
    if (frees && gossip_access_check_request(retention->control, &volume->id, &message->from->store,
                                             "free_history", true) != 0)
        return 0;
    asked.state = frees ? JOB_WAITING : JOB_DONE;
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

static void start_jobs(struct gossip_retention *retention, uint64_t now_ms, struct gossip_update *update)
{
    for (size_t i = 0; retention->history.jobs != NULL && i < HISTORY_JOBS_MAX; i++) {
        struct history_job *job = &retention->history.jobs[i];
        if (job->state != JOB_WAITING)
            continue;
        if ((has_caught_up(retention, job) || now_ms >= job->began_ms + CATCH_UP_MS) &&
            retention_reclaim_volume(retention, &job->volume, update))
            job->state = JOB_RUNNING;
        else
            gossip_update_wake(update, now_ms + JOB_POLL_MS);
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

static bool is_older(const struct gossip_retention *retention, const struct replica_id *store)
{
    struct gossip_member_record record;
    return gossip_member_find(retention->member, store, &record) &&
           (record.features & GOSSIP_FEATURE_VERSIONS) == 0;
}

static bool is_awaited(const struct gossip_retention *retention, const struct history_request *request,
                       size_t seat, uint64_t now_ms)
{
    const struct history_answer *answer = &request->answers[seat];
    return !answer->is_final && gossip_member_is_alive(retention->member, &request->seats.stores[seat]) &&
           !is_older(retention, &request->seats.stores[seat]) &&
           now_ms < answer->heard_ms + (request->frees ? FREE_SILENT_MS : HORIZON_SILENT_MS);
}

static void send_ask(const struct gossip_retention *retention, const struct history_request *request,
                     const struct replica_id *to, struct gossip_update *update)
{
    const struct attached_volume *attached = attached_volume_find(retention->table, &request->volume);
    struct replica_buffer payload;
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 4);
    replica_pack_id(&payload, &request->volume);
    replica_pack_uint(&payload, request->round);
    replica_pack_bool(&payload, request->frees);
    replica_vector_pack(&payload, attached == NULL ? &(struct replica_vector){0}
                                                   : &replica_volume_state(attached->volume)->applied);
    gossip_update_send(update, to, GOSSIP_MODULE_REPLICATION, MESSAGE_HISTORY_ASK, &payload, false);
    replica_buffer_close(&payload);
}

static int adopt_horizon(struct gossip_retention *retention, const struct history_request *request,
                         struct gossip_update *update)
{
    struct attached_volume *attached = attached_volume_find(retention->table, &request->volume);
    struct replica_horizon earliest = {.expired_hlc = UINT64_MAX, .freed_hlc = UINT64_MAX};
    bool is_answered = false;
    for (size_t i = 0; i < request->seats.n; i++) {
        const struct replica_horizon *horizon = &request->answers[i].horizon;
        if (!request->answers[i].is_final)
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
    struct replica_buffer payload;
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 4 * request->seats.n);
    for (size_t i = 0; i < request->seats.n; i++) {
        replica_pack_id(&payload, &request->seats.stores[i]);
        replica_pack_bool(&payload, request->answers[i].is_final);
        replica_pack_uint(&payload, request->answers[i].freed);
        gossip_space_pack_holders(&payload, &request->answers[i].holders);
    }
    gossip_update_answer(update, request->token, 0, &payload, false);
    replica_buffer_close(&payload);
}

/* Asks the voters that have yet to answer, if that is due. Returns whether there are any. */
static bool ask_voters(const struct gossip_retention *retention, struct history_request *request,
                       uint64_t now_ms, struct gossip_update *update)
{
    const bool is_due = now_ms >= request->ask_ms;
    bool waits = false;
    for (size_t i = 0; i < request->seats.n; i++) {
        if (!is_awaited(retention, request, i, now_ms))
            continue;
        waits = true;
        if (is_due)
            send_ask(retention, request, &request->seats.stores[i], update);
    }
    if (is_due)
        request->ask_ms = now_ms + ASK_AGAIN_MS;
    if (waits)
        gossip_update_wake(update, request->ask_ms);
    return waits;
}

int retention_history_continue(struct gossip_retention *retention, uint64_t now_ms,
                               struct gossip_update *update)
{
    struct retention_history *history = &retention->history;
    int rv = 0;
    start_jobs(retention, now_ms, update);
    for (size_t i = history->requests_n; rv == 0 && i > 0; i--) {
        struct history_request *request = &history->requests[i - 1];
        if (ask_voters(retention, request, now_ms, update))
            continue;
        if (update->reads >= GOSSIP_STEP_READS_MAX) {
            update->again = true;
            continue;
        }
        rv = adopt_horizon(retention, request, update);
        if (!request->is_for_cut)
            answer_caller(request, update);
        *request = history->requests[--history->requests_n];
    }
    return rv;
}

int retention_history_request(struct gossip_retention *retention, const struct gossip_peer_request *asked,
                              struct gossip_update *update)
{
    const bool is_for_cut = asked->kind == GOSSIP_PEER_VIEW_OPEN;
    const struct gossip_volume *volume =
        gossip_control_volume(retention->control, is_for_cut ? &asked->view_options.volume : &asked->volume);
    const bool frees = asked->kind == GOSSIP_PEER_FREE_HISTORY;
    struct retention_history *history = &retention->history;
    struct history_request *request;
    const uint64_t token = asked->token;
    if (volume == NULL) {
        quorum_answer_code(update, token, REPLICA_E_NOTFOUND, "no such volume", false);
        return 0;
    }
    if (!quorum_may(retention->quorum, &volume->id, frees, token, update))
        return 0;
    if (history->requests_n == REQUESTS_MAX) {
        quorum_answer_code(update, token, REPLICA_E_BUSY,
                           "too many requests about history at once; try again", false);
        return 0;
    }
    if (replica_grow(&history->requests, history->requests_n, &history->requests_capacity, sizeof *request) !=
        0)
        return REPLICA_E_NOMEM;
    request = &history->requests[history->requests_n++];
    *request = (struct history_request){.token = token,
                                        .round = gossip_random_next(retention->random),
                                        .volume = volume->id,
                                        .frees = frees,
                                        .is_for_cut = is_for_cut};
    gossip_configuration_seats(&volume->configuration, &request->seats);
    for (size_t i = 0; i < request->seats.n; i++)
        request->answers[i].heard_ms = retention->running->time.now_ms;
    update->again = true;
    return 0;
}

int retention_history_receive(struct gossip_retention *retention, const struct gossip_message *message,
                              struct gossip_update *update)
{
    const struct gossip_principal *from = message->from;
    struct history_answer answer = {.heard_ms = retention->running->time.now_ms};
    struct replica_pack_reader reader;
    struct replica_id volume;
    uint64_t round;
    size_t n;
    replica_pack_reader_init(&reader, message->payload, message->size);
    replica_pack_read_array(&reader, REPLICATION_FIELDS_MAX, &n);
    replica_pack_read_id(&reader, &volume);
    replica_pack_read_uint(&reader, UINT64_MAX, &round);
    replica_pack_read_bool(&reader, &answer.is_final);
    replica_pack_read_uint(&reader, UINT64_MAX, &answer.horizon.expired_hlc);
    replica_pack_read_uint(&reader, UINT64_MAX, &answer.horizon.freed_hlc);
    replica_pack_read_uint(&reader, UINT64_MAX, &answer.horizon.history_bytes);
    replica_pack_read_uint(&reader, UINT64_MAX / GOSSIP_SEATS_MAX, &answer.freed);
    gossip_space_read_holders(&reader, &answer.holders);
    if (replication_finish_fields(&reader, n, 8) != 0)
        return REPLICA_E_MALFORMED;
    if (!gossip_control_from_seat(retention->control, &volume, from))
        return REPLICA_E_DENIED;
    for (size_t i = 0; i < retention->history.requests_n; i++) {
        struct history_request *request = &retention->history.requests[i];
        if (request->round != round || !replica_id_equal(&request->volume, &volume))
            continue;
        for (size_t seat = 0; seat < request->seats.n; seat++)
            if (replica_id_equal(&request->seats.stores[seat], &from->store) &&
                !request->answers[seat].is_final)
                request->answers[seat] = answer;
        update->again = update->again || answer.is_final;
    }
    return 0;
}

void retention_history_fail(struct gossip_retention *retention, int code, const char *reason,
                            struct gossip_update *update)
{
    for (size_t i = 0; i < retention->history.requests_n; i++)
        if (!retention->history.requests[i].is_for_cut)
            quorum_answer_code(update, retention->history.requests[i].token, code, reason, false);
    retention->history.requests_n = 0;
}

void retention_history_close(struct retention_history *history)
{
    free(history->requests);
    free(history->jobs);
}
