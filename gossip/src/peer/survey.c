#include "gossip/survey.h"

#include "gossip/bucket_wipe.h"
#include "peer/peer.h"
#include "replica/purge.h"

#include <stdio.h>

#define REPEAT_MS  500
#define SILENCE_MS 2000 /* A first message to a member needs a handshake. */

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
    REPLICA_CODEC_EACH (c, i, &answer->offline_n, GOSSIP_SURVEY_OFFLINE_MAX)
        replica_codec_id(c, &answer->offline[i]);
    replica_codec_end(c);
    if (replica_codec_is_decoding(c)) /* A newer version may have further stages. */
        answer->report.progress =
            progress <= GOSSIP_PURGE_WIPING ? (enum gossip_purge_progress)progress : GOSSIP_PURGE_ERASING;
}

/* Answering */

void gossip_survey_set_examiner(struct gossip_peer *peer, gossip_survey_examine_fn *examine, void *context)
{
    peer->examine = examine;
    peer->examine_context = context;
}

static struct gossip_survey_report own_report(const struct gossip_peer *peer, const struct replica_id *volume)
{
    const struct replica_volume *replica = gossip_peer_volume(peer, volume);
    struct gossip_survey_report report = {.progress = gossip_purge_progress(peer, volume)};
    const char *reason = NULL;
    if (replica == NULL)
        return report;
    report.digest = replica_purge_state(replica)->digest;
    report.copies_n = replica_purge_state(replica)->copies_n;
    if (peer->examine != NULL)
        report.store = peer->examine(peer->examine_context);
    report.is_bucket_clean = gossip_peer_bucket_is_wiped(peer, volume, &reason);
    snprintf(report.bucket_reason, sizeof report.bucket_reason, "%s", reason == NULL ? "" : reason);
    return report;
}

/* A node whose credential excludes the volume does not know its name, and still has to say that it has no replica. */
static bool may_ask(const struct gossip_peer *peer, const struct gossip_principal *from,
                    const struct replica_id *volume)
{
    return gossip_peer_volume(peer, volume) == NULL || replica_id_equal(&from->store, &peer->self) ||
           gossip_rpc_permits(&peer->rpc, from, volume, GOSSIP_RPC_MAY_READ);
}

static int receive_question(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    const struct gossip_peer *peer = context;
    struct gossip_member_record record;
    struct survey_question question;
    size_t cursor = 0;
    if (REPLICA_DECODE(message->payload, message->size, code_question, &question) != 0)
        return REPLICA_E_MALFORMED;
    if (!may_ask(peer, message->from, &question.volume))
        return 0;
    struct gossip_survey_answer answer = {.id = question.id, .report = own_report(peer, &question.volume)};
    if (gossip_control_has_seat(peer->control, &question.volume, &peer->self))
        while (answer.offline_n < GOSSIP_SURVEY_OFFLINE_MAX &&
               gossip_member_next(peer->member, &cursor, &record))
            if (!gossip_member_is_alive(peer->member, &record.store))
                answer.offline[answer.offline_n++] = record.store;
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
                                                .features = GOSSIP_FEATURE_SAFEGUARDS,
                                                .repeat_ms = REPEAT_MS,
                                                .encode = encode_question};

int gossip_survey_start(struct gossip_rpc *rpc, const struct replica_id *volume, const struct replica_id *id,
                        struct gossip_rpc_call *call)
{
    *call =
        (struct gossip_rpc_call){.kind = &QUESTION, .id = *id, .volume = *volume, .silence_ms = SILENCE_MS};
    return gossip_rpc_start(rpc, call);
}

static int receive_answer(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    const struct gossip_peer *peer = context;
    const struct replica_id *from = &message->from->store;
    struct gossip_survey_answer answer;
    (void)update;
    if (REPLICA_DECODE(message->payload, message->size, gossip_survey_code_answer, &answer) != 0)
        return REPLICA_E_MALFORMED;
    struct gossip_rpc_call *call = gossip_rpc_match(&peer->rpc, &QUESTION, answer.id, from);
    if (call == NULL)
        return 0;
    /* Membership tells a node nothing about the members that departed before its start, so the voters do. */
    for (size_t i = 0; i < answer.offline_n && gossip_rpc_find(call, from)->has_seat; i++)
        if (gossip_rpc_find(call, &answer.offline[i]) == NULL &&
            gossip_rpc_add(call, &answer.offline[i]) == NULL)
            return REPLICA_E_NOMEM;
    return gossip_rpc_accept_copy(call, from, &answer.report, sizeof answer.report);
}

const struct gossip_rpc_handler peer_survey_handlers[] = {
    {GOSSIP_MODULE_SURVEY, GOSSIP_SURVEY_ASK, .receive = receive_question, .survives_failure = true},
    {GOSSIP_MODULE_SURVEY, GOSSIP_SURVEY_REPORT, .receive = receive_answer, .survives_failure = true},
    {0},
};
