/* A survey asks all members for their reports, and then the seats for their records of readers. A seat
 * records a node before it serves it, so after a seat has confirmed, its records include every node to which
 * it has ever given the purged data. */
#include "retention/survey.h"

#include "cluster/control/control.h"
#include "replica/array.h"
#include "replica/mutant.h"
#include "replica/purge.h"
#include "retention/purge.h"
#include "volume/quorum/partial/quorum_partial.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

#define REPEAT_MS  500
#define SILENCE_MS 2000 /* A first message to a member needs a handshake. */

struct gossip_survey {
    struct gossip_rpc *rpc;
    struct replica_id digest;
    struct gossip_rpc_call call;
    struct readers_list list;
    enum { SURVEY_ASKING, SURVEY_LISTING, SURVEY_ENDED } stage;
    struct gossip_survey_result result;
    size_t capacity;
};

#define UNUSED_IDS_MAX 1024

struct survey_question {
    struct replica_id id, volume;
};

static void code_question(struct replica_codec *c, struct survey_question *question)
{
    replica_codec_begin(c);
    replica_codec_id(c, &question->id);
    replica_codec_id(c, &question->volume);
    replica_codec_end(c);
}

void gossip_survey_code_answer(struct replica_codec *c, struct gossip_survey_answer *answer)
{
    uint64_t progress = replica_codec_is_decoding(c) ? 0 : answer->report.progress;
    replica_codec_begin(c);
    replica_codec_id(c, &answer->id);
    replica_codec_uint(c, &progress, UINT64_MAX);
    replica_codec_id(c, &answer->report.digest);
    replica_codec_uint(c, &answer->report.copies_n, UINT64_MAX);
    replica_codec_bool(c, &answer->report.is_bucket_clean);
    replica_codec_text(c, answer->report.bucket_reason, sizeof answer->report.bucket_reason);
    replica_codec_bool(c, &answer->report.store.has_failed);
    replica_codec_bool(c, &answer->report.store.has_quarantine);
    size_t unused_n = 0; /* The list is always empty, but release 0.4 requires it. */
    REPLICA_CODEC_EACH (c, i, &unused_n, UNUSED_IDS_MAX)
        replica_codec_id(c, &(struct replica_id){{0}});
    replica_codec_end(c);
    if (replica_codec_is_decoding(c)) /* A newer version may have further stages. */
        answer->report.progress =
            progress <= GOSSIP_PURGE_COLLECTING ? (enum gossip_purge_progress)progress : GOSSIP_PURGE_ERASING;
}

/* Answering */

static struct gossip_survey_report own_report(const struct survey_responder *responder,
                                              const struct replica_id *volume)
{
    const struct replica_volume *replica = attached_volume_replica(responder->retention->table, volume);
    struct gossip_survey_report report = {.progress = retention_purge_progress(responder->retention, volume)};
    const char *reason = NULL;
    if (replica == NULL)
        return report;
    report.digest = replica_purge_state(replica)->digest;
    report.copies_n = replica_purge_state(replica)->copies_n;
    if (responder->examine != NULL)
        report.store = responder->examine(responder->examine_context);
    report.is_bucket_clean = responder->is_bucket_clean(responder->bucket_context, volume, &reason);
    snprintf(report.bucket_reason, sizeof report.bucket_reason, "%s", reason == NULL ? "" : reason);
    return report;
}

/* A node whose credential excludes the volume does not know its name, and still has to say that it has no
 * replica. */
static bool may_ask(const struct gossip_retention *retention, const struct gossip_principal *from,
                    const struct replica_id *volume)
{
    return attached_volume_find(retention->table, volume) == NULL ||
           replica_id_equal(&from->store, &retention->self) ||
           gossip_rpc_permits(retention->rpc, from, volume, GOSSIP_RPC_MAY_READ);
}

static int receive_question(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    const struct survey_responder *responder = context;
    struct survey_question question;
    if (REPLICA_DECODE(message->payload, message->size, code_question, &question) != 0)
        return REPLICA_E_MALFORMED;
    if (!may_ask(responder->retention, message->from, &question.volume))
        return 0;
    struct attached_volume *attached = attached_volume_find(responder->retention->table, &question.volume);
    if (quorum_partial_is_dormant(attached)) /* It confirms purges only after it has applied them. */
        quorum_partial_wake(attached, update);
    struct gossip_survey_answer answer = {.id = question.id,
                                          .report = own_report(responder, &question.volume)};
    GOSSIP_RPC_SEND(update, &message->from->store, GOSSIP_MODULE_SURVEY, GOSSIP_SURVEY_REPORT,
                    gossip_survey_code_answer, &answer, false);
    return 0;
}

/* Asking */

static bool encode_question(const struct gossip_rpc_call *call, const struct replica_id *to,
                            struct replica_buffer *out)
{
    const struct survey_question question = {call->id, call->volume};
    (void)to;
    REPLICA_ENCODE(out, code_question, &question);
    return true;
}

static const struct gossip_rpc_kind QUESTION = {.module = GOSSIP_MODULE_SURVEY,
                                                .type = GOSSIP_SURVEY_ASK,
                                                .audience = GOSSIP_RPC_MEMBERS,
                                                .skips_offline = true,
                                                .repeat_ms = REPEAT_MS,
                                                .encode = encode_question};

int survey_ask_voters(struct gossip_rpc *rpc, struct gossip_rpc_call *call)
{
    const struct gossip_configuration *configuration =
        &gossip_control_volume(rpc->control, &call->volume)->configuration;
    call->kind = &QUESTION;
    call->silence_ms = SILENCE_MS;
    for (size_t i = 0; i < configuration->voters_n; i++)
        if (gossip_rpc_add(call, &configuration->voters[i]) == NULL)
            return REPLICA_E_NOMEM;
    return gossip_rpc_start(rpc, call);
}

static int receive_answer(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    const struct survey_responder *responder = context;
    const struct replica_id *from = &message->from->store;
    struct gossip_survey_answer answer;
    (void)update;
    if (REPLICA_DECODE(message->payload, message->size, gossip_survey_code_answer, &answer) != 0)
        return REPLICA_E_MALFORMED;
    struct gossip_rpc_call *call = gossip_rpc_match(responder->retention->rpc, &QUESTION, answer.id, from);
    if (call == NULL)
        return 0;
    return gossip_rpc_accept_copy(call, from, &answer.report, sizeof answer.report);
}

const struct gossip_rpc_handler survey_handlers[] = {
    {GOSSIP_MODULE_SURVEY, GOSSIP_SURVEY_ASK, .receive = receive_question, .survives_failure = true},
    {GOSSIP_MODULE_SURVEY, GOSSIP_SURVEY_REPORT, .receive = receive_answer, .survives_failure = true},
    {0},
};

/* The result */

static int add_node(struct gossip_survey *survey, const struct gossip_reader *reader)
{
    struct gossip_survey_result *result = &survey->result;
    size_t at;
    if (replica_array_find(result->nodes, result->n, sizeof *result->nodes, &reader->store,
                           replica_array_by_id, &at))
        return 0;
    return replica_array_insert(&result->nodes, &result->n, &survey->capacity, sizeof *result->nodes, at,
                                &(struct gossip_survey_node){.reader = *reader});
}

static int take_reader(struct readers_list *list, const struct readers_entry *entry)
{
    const struct gossip_survey *survey = list->call.context;
    const struct gossip_rpc_target *member = gossip_rpc_find(&survey->call, &entry->reader.store);
    const bool has_seat = member != NULL && member->has_seat; /* A seat is awaited even if it is forgotten. */
    return (entry->reader.is_forgotten && !has_seat) || REPLICA_MUTANT(SURVEY_OF_MEMBERS_ONLY)
               ? 0
               : add_node(list->call.context, &entry->reader);
}

/* Without the records of a seat, its report does not count.  */
static bool lacks_records(const struct gossip_survey *survey, const struct gossip_rpc_target *member)
{
    const struct gossip_rpc_target *seat = gossip_rpc_find(&survey->list.call, &member->store);
    return seat != NULL && seat->state != GOSSIP_RPC_ANSWERED;
}

static enum gossip_survey_state judge_report(const struct gossip_survey *survey,
                                             struct gossip_survey_report *report)
{
    if (report->progress == GOSSIP_PURGE_NO_REPLICA)
        return GOSSIP_SURVEY_UNUSED;
    if (!replica_id_equal(&report->digest, &survey->digest)) {
        *report = (struct gossip_survey_report){.progress = GOSSIP_PURGE_STARTING};
        return GOSSIP_SURVEY_ERASING;
    }
    if (report->progress != GOSSIP_PURGE_DONE)
        return GOSSIP_SURVEY_ERASING;
    return report->copies_n > 0 ? GOSSIP_SURVEY_COPIES : GOSSIP_SURVEY_CONFIRMED;
}

static void judge_node(const struct gossip_survey *survey, struct gossip_survey_node *node)
{
    const struct gossip_rpc_target *member = gossip_rpc_find(&survey->call, &node->reader.store);
    node->has_seat = member != NULL && member->has_seat;
    if (member == NULL) { /* It may have joined during the survey. */
        node->state = gossip_member_is_alive(survey->rpc->member, &node->reader.store)
                          ? GOSSIP_SURVEY_ERASING
                          : GOSSIP_SURVEY_OFFLINE;
    } else if (member->state == GOSSIP_RPC_ANSWERED && !lacks_records(survey, member)) {
        node->report = member->answer;
        node->state = judge_report(survey, member->answer);
    } else {
        node->state = member->state == GOSSIP_RPC_OFFLINE ? GOSSIP_SURVEY_OFFLINE

                                                          : GOSSIP_SURVEY_ERASING;
    }
}

/* With a gap, any member may have the data. */
static int add_members(struct gossip_survey *survey)
{
    const struct gossip_survey_result *result = &survey->result;
    int rv = 0;
    const bool has_gap = result->n > 0 && replica_id_is_zero(&result->nodes[0].reader.store);
    for (size_t i = 0; rv == 0 && i < survey->call.n; i++) {
        const struct gossip_rpc_target *member = &survey->call.targets[i];
        struct gossip_reader reader = {.store = member->store};
        gossip_member_name(survey->rpc->member, &member->store, reader.name);
        if (has_gap || member->has_seat || member->state == GOSSIP_RPC_ANSWERED)
            rv = add_node(survey, &reader);
    }
    return rv;
}

static int conclude_survey(struct gossip_survey *survey)
{
    struct gossip_survey_result *result = &survey->result;
    const int rv = add_members(survey);
    for (size_t i = 0; rv == 0 && i < result->n; i++) {
        judge_node(survey, &result->nodes[i]);
        result->counts[result->nodes[i].state]++;
    }
    result->is_confirmed =
        rv == 0 &&
        result->counts[GOSSIP_SURVEY_CONFIRMED] + result->counts[GOSSIP_SURVEY_UNUSED] == result->n;
    return rv;
}

/* Stages */

int gossip_survey_new(struct gossip_rpc *rpc, const struct replica_id *volume,
                      const struct replica_id *digest, const struct replica_id *id,
                      struct gossip_survey **ret_survey)
{
    const struct gossip_volume *entry = gossip_control_volume(rpc->control, volume);
    struct gossip_survey *survey = malloc(sizeof *survey);
    assert(entry != NULL);
    if (survey == NULL)
        return REPLICA_E_NOMEM;
    *survey = (struct gossip_survey){
        .rpc = rpc,
        .digest = *digest,
        .call = {.kind = &QUESTION, .id = *id, .volume = *volume, .silence_ms = SILENCE_MS},
        .list = {.call = {.context = survey, .id = *id, .volume = *volume, .silence_ms = SILENCE_MS},
                 .epoch = entry->configuration.epoch,
                 .phase = entry->configuration.phase,
                 .take = take_reader}};
    if (gossip_rpc_start(rpc, &survey->call) != 0) {
        free(survey);
        return REPLICA_E_NOMEM;
    }
    *ret_survey = survey;
    return 0;
}

void gossip_survey_destroy(struct gossip_survey **survey)
{
    if (*survey == NULL)
        return;
    gossip_rpc_close(&(*survey)->call);
    gossip_rpc_close(&(*survey)->list.call);
    free((*survey)->result.nodes);
    free(*survey);
    *survey = NULL;
}

static int start_listing(struct gossip_survey *survey)
{
    for (size_t i = 0; i < survey->call.n; i++) {
        const struct gossip_rpc_target *member = &survey->call.targets[i];
        if (member->has_seat && member->state == GOSSIP_RPC_ANSWERED &&
            gossip_rpc_add(&survey->list.call, &member->store) == NULL)
            return REPLICA_E_NOMEM;
    }
    const int rv = readers_list_start(survey->rpc, &survey->list);
    return rv != 0 ? rv : REPLICA_E_AGAIN;
}

int gossip_survey_poll(struct gossip_survey *survey, const struct gossip_survey_result **ret_result)
{
    if (gossip_rpc_is_running(&survey->call) || gossip_rpc_is_running(&survey->list.call))
        return REPLICA_E_AGAIN;
    if (survey->stage == SURVEY_ASKING) {
        survey->stage = SURVEY_LISTING;
        return start_listing(survey);
    }
    const int rv = survey->stage == SURVEY_LISTING ? conclude_survey(survey) : 0;
    survey->stage = SURVEY_ENDED;
    if (rv == 0)
        *ret_result = &survey->result;
    return rv;
}
