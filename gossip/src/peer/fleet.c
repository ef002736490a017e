#include "gossip/fleet.h"

#include "gossip/scope.h"
#include "peer/peer.h"
#include "replica/number.h"
#include "transfer/swarm.h"

#include <assert.h>

/* A node that has just died still counts as alive, so a survey ends after SILENCE_MS. In a large fleet the asking node's own
 * link can be what delays the answers, so it goes on for as long as they come at most GRACE_MS apart. */
#define SILENCE_MS 1500
#define GRACE_MS   500
#define REPEAT_MS  500

/* Answering */

/* Problems name the volumes and paths that they concern, so a confined node may ask only about a volume. */
static bool is_allowed(const struct gossip_peer *peer, const struct gossip_principal *from,
                       const struct fleet_question *question)
{
    if (!gossip_scope_confines(from) && gossip_control_volume(peer->control, &question->volume) == NULL)
        return true; /* That is also the case of a new volume which this node has not heard of. */
    return gossip_rpc_permits(&peer->rpc, from, &question->volume, GOSSIP_RPC_MAY_READ);
}

static uint64_t count_present(const struct gossip_peer *peer, const struct replica_content_id *content)
{
    if (replica_contents_state(peer->contents, content) >= REPLICA_CONTENTS_FILLED)
        return content->length;
    return replica_contents_part(peer->contents, content).present;
}

static uint64_t measure_sample(const struct gossip_peer *peer, const struct gossip_principal *from,
                               const struct fleet_question *question)
{
    const struct gossip_swarm_directory *directory = &peer->swarm->directory;
    const struct fleet_sample *sample = &question->version.sample;
    uint64_t weight = 0;

    for (size_t i = 0; i < sample->n; i++) {
        const struct fleet_sample_item *item = &sample->items[i];

        /* A scoped node could otherwise find out whether a file that it knows is in another volume. */
        if (!from->every_volume && !directory->belongs(directory->context, &question->volume, &item->content))
            continue;
        weight += gossip_fleet_sample_weigh(item, count_present(peer, &item->content));
    }
    return weight;
}

static void list_pins(const struct gossip_peer *peer, const struct replica_id *volume,
                      struct fleet_report *report)
{
    for (size_t i = 0; i < gossip_peer_pins(peer); i++) {
        const struct gossip_pin pin = gossip_peer_pin_at(peer, i);

        if (pin.rests || (!replica_id_is_zero(volume) && !replica_id_equal(&pin.volume, volume)))
            continue;
        if (report->pins_n == FLEET_PINS_MAX) {
            report->has_more = true;
            return;
        }
        report->pins[report->pins_n++] = (struct fleet_pin){.volume = pin.volume, .path = pin.path};
    }
}

static void send_report(const struct gossip_fleet *fleet, const struct gossip_principal *to,
                        const struct fleet_question *question, struct gossip_update *update)
{
    const struct gossip_peer *peer = fleet->peer;
    struct fleet_report report = {.id = question->id, .is_refusal = !is_allowed(peer, to, question)};

    if (!report.is_refusal) {
        report.cached_weight = measure_sample(peer, to, question);
        list_pins(peer, &question->volume, &report);
        fleet->describe(fleet->context, question, &report);
    }

    /* As in gossip/followers.h, a mere reader learns no paths of this machine. */
    for (size_t i = 0; i < report.mounts_n; i++)
        if (!gossip_rpc_permits(&peer->rpc, to, &report.mounts[i].volume, GOSSIP_RPC_MAY_WRITE))
            report.mounts[i].path[0] = '\0';

    GOSSIP_RPC_SEND(update, &to->store, GOSSIP_MODULE_SURVEY, GOSSIP_FLEET_REPORT, fleet_wire_code_report,
                    &report, false);
}

static int receive_ask(void *fleet, const struct gossip_message *message, struct gossip_update *update)
{
    struct fleet_question question = {0};

    if (REPLICA_DECODE(message->payload, message->size, fleet_wire_code_ask, &question) != 0)
        return REPLICA_E_MALFORMED;

    if (question.measures)
        GOSSIP_RPC_SEND(update, &message->from->store, GOSSIP_MODULE_SURVEY, GOSSIP_FLEET_READY,
                        replica_codec_id, &question.id, false);
    else
        send_report(fleet, message->from, &question, update);
    return 0;
}

static int receive_measure(void *fleet, const struct gossip_message *message, struct gossip_update *update)
{
    struct fleet_question question = {0};

    if (REPLICA_DECODE(message->payload, message->size, fleet_wire_code_measure, &question) != 0)
        return REPLICA_E_MALFORMED;

    send_report(fleet, message->from, &question, update);
    return 0;
}

/* Asking */

/* The `answer` of a target. Most reports take a few bytes, so they are kept as they came. */
struct kept_report {
    size_t size; /* 0: a refusal */
    uint8_t bytes[];
};

static bool encode_ask(const struct gossip_rpc_call *call, const struct replica_id *to,
                       struct replica_buffer *out)
{
    const struct fleet_survey *survey = call->context;
    struct gossip_member_record record;

    if (!gossip_member_find(call->rpc->member, to, &record) || (record.features & GOSSIP_FEATURE_FLEET) == 0)
        return false;
    if (survey->pool != NULL && !gossip_pool_is_among(survey->pool, record.pools))
        return false;

    REPLICA_ENCODE(out, fleet_wire_code_ask, &survey->question);
    return true;
}

static const struct gossip_rpc_kind ASK = {.module = GOSSIP_MODULE_SURVEY,
                                           .type = GOSSIP_FLEET_ASK,
                                           .audience = GOSSIP_RPC_MEMBERS,
                                           .skips_offline = true,
                                           .repeat_ms = REPEAT_MS,
                                           .encode = encode_ask};

int gossip_fleet_ask(struct gossip_rpc *rpc, struct fleet_survey *survey)
{
    const struct fleet_question *question = &survey->question;

    assert(survey->call.n == 0);
    assert(!question->measures || !replica_id_is_zero(&question->volume));
    assert(question->version.sample.n <= FLEET_SAMPLE_MAX);

    survey->call = (struct gossip_rpc_call){.kind = &ASK,
                                            .context = survey,
                                            .id = question->id,
                                            .volume = question->volume,
                                            .silence_ms = SILENCE_MS};
    return gossip_rpc_start(rpc, &survey->call);
}

/* A node that may not read the volume has nothing of it, whatever it claims. */
static bool may_answer(const struct gossip_rpc_call *call, const struct gossip_principal *from)
{
    return replica_id_is_zero(&call->volume) ||
           gossip_rpc_permits(call->rpc, from, &call->volume, GOSSIP_RPC_MAY_READ);
}

/* n is 0 for a refusal. Errors: NOMEM. */
static int keep_report(struct gossip_rpc_call *call, const struct replica_id *from, const uint8_t *bytes,
                       size_t n)
{
    /* No target of a survey reports progress, so this is the time of the first question. */
    const uint64_t elapsed_ms = call->rpc->now_ms - gossip_rpc_find(call, from)->heard_ms;
    struct replica_buffer kept = {0};

    call->silence_ms = (uint32_t)replica_clamp(elapsed_ms + GRACE_MS, call->silence_ms, UINT32_MAX);

    (void)replica_buffer_append(&kept, &(struct kept_report){.size = n}, sizeof(struct kept_report));
    (void)replica_buffer_append(&kept, bytes, n);
    const int rv = kept.failed ? REPLICA_E_NOMEM : gossip_rpc_accept_copy(call, from, kept.data, kept.size);
    replica_buffer_close(&kept);
    return rv;
}

static int receive_ready(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    const struct gossip_fleet *fleet = context;
    const struct replica_id *from = &message->from->store;
    struct replica_id id;

    if (REPLICA_DECODE(message->payload, message->size, replica_codec_id, &id) != 0)
        return REPLICA_E_MALFORMED;
    struct gossip_rpc_call *call = gossip_rpc_match(&fleet->peer->rpc, &ASK, id, from);
    if (call == NULL)
        return 0;

    const struct fleet_survey *survey = call->context;
    if (!survey->question.measures)
        return REPLICA_E_MALFORMED;
    if (!may_answer(call, message->from))
        return keep_report(call, from, NULL, 0);

    GOSSIP_RPC_SEND(update, from, GOSSIP_MODULE_SURVEY, GOSSIP_FLEET_MEASURE, fleet_wire_code_measure,
                    &survey->question, false);
    return 0;
}

static int receive_report(void *context, const struct gossip_message *message, struct gossip_update *update)
{
    const struct gossip_fleet *fleet = context;
    const struct replica_id *from = &message->from->store;
    struct fleet_report report = {0};

    (void)update;
    if (REPLICA_DECODE(message->payload, message->size, fleet_wire_code_report, &report) != 0)
        return REPLICA_E_MALFORMED;
    struct gossip_rpc_call *call = gossip_rpc_match(&fleet->peer->rpc, &ASK, report.id, from);
    if (call == NULL)
        return 0;

    if (report.is_refusal || !may_answer(call, message->from))
        return keep_report(call, from, NULL, 0);
    return keep_report(call, from, message->payload, message->size);
}

enum fleet_state gossip_fleet_state(const struct gossip_member *member,
                                    const struct gossip_rpc_target *target)
{
    const struct kept_report *kept = target->answer;
    struct gossip_member_record record;

    assert(target->state != GOSSIP_RPC_AWAITED);

    if (kept != NULL)
        return kept->size > 0 ? FLEET_ANSWERED : FLEET_REFUSED;
    if (target->state == GOSSIP_RPC_SILENT)
        return FLEET_SILENT;

    /* Membership forgets a node after a day, although it may still be a voter. */
    if (!gossip_member_find(member, &target->store, &record) || record.state == GOSSIP_MEMBER_DEAD)
        return FLEET_OFFLINE;
    if (record.state == GOSSIP_MEMBER_LEFT)
        return FLEET_LEFT;
    return (record.features & GOSSIP_FEATURE_FLEET) == 0 ? FLEET_TOO_OLD : FLEET_UNREACHABLE;
}

bool gossip_fleet_read(const struct gossip_rpc_target *target, struct fleet_report *ret_report)
{
    const struct kept_report *kept = target->answer;

    if (kept == NULL || kept->size == 0)
        return false;

    *ret_report = (struct fleet_report){0};
    const int rv = REPLICA_DECODE(kept->bytes, kept->size, fleet_wire_code_report, ret_report);
    assert(rv == 0);
    return true;
}

static const struct gossip_rpc_handler HANDLERS[] = {
    {GOSSIP_MODULE_SURVEY, GOSSIP_FLEET_ASK, .receive = receive_ask, .survives_failure = true},
    {GOSSIP_MODULE_SURVEY, GOSSIP_FLEET_READY, .receive = receive_ready, .survives_failure = true},
    {GOSSIP_MODULE_SURVEY, GOSSIP_FLEET_MEASURE, .receive = receive_measure, .survives_failure = true},
    {GOSSIP_MODULE_SURVEY, GOSSIP_FLEET_REPORT, .receive = receive_report, .survives_failure = true},
    {0},
};

void gossip_fleet_serve(struct gossip_fleet *fleet)
{
    gossip_rpc_serve(gossip_peer_rpc(fleet->peer), HANDLERS, fleet);
}
