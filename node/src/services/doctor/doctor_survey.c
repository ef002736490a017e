#include "services/doctor/doctor_survey.h"

#include "daemon/revocation/exclusion.h"
#include "daemon/shell/node_service.h"
#include "services/doctor/doctor_service.h"

#include <assert.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

/* A transport that finds a port closed asks the peer to dial, which takes some seconds. */
#define ANSWER_MS 6000
#define REPEAT_MS 1000 /* The transport drops what it cannot deliver yet. */

#define WITNESSES_MAX 3 /* peers that dial back */

/* This is many packets even of the largest size, and a link of 1 Mbit/s carries those of a few peers in
 * time. */
#define PAYLOAD_SIZE (24u << 10)

#define SPEED_SIZE     DOCTOR_FILLER_MAX
#define SPEED_TRIES    2 /* A link is slow only if it is so twice, because a node may just have been busy. */
#define SPEED_TRY_MS   2500 /* It is not repeated after this, because the payload is still in the way. */
#define SPEED_PHASE_MS 6000 /* No further peer is tested after this time. */

#define TRIALS_PER_PEER (2 + (DOCTOR_CHANNELS + 1) * DOCTOR_DIRECTIONS)

enum phase { PHASE_CONTACT, PHASE_FILES, PHASE_CONTROL, PHASE_SPEED, PHASE_END };

struct doctor_survey {
    struct doctor_listener listener;
    struct doctor_service *service;
    struct doctor_network network;
    struct doctor_errand *own_probe, *probes[DOCTOR_PEERS_MAX];
    uint64_t next_number;

    enum phase phase;
    uint64_t phase_ms; /* when it began */
    size_t speed_peer; /* the index of the peer whose speed is being tested */
    unsigned speed_tries;
};

/* Trials */

static struct doctor_trial *trial_at(struct doctor_peer *peer, size_t index)
{
    assert(index < TRIALS_PER_PEER);

    if (index < DOCTOR_DIRECTIONS)
        return &peer->speed[index];
    index -= DOCTOR_DIRECTIONS;
    if (index < DOCTOR_CHANNELS * DOCTOR_DIRECTIONS)
        return &peer->payloads[index / DOCTOR_DIRECTIONS][index % DOCTOR_DIRECTIONS];
    return index == DOCTOR_CHANNELS * DOCTOR_DIRECTIONS ? &peer->greeting : &peer->dial_back;
}

static bool is_push(const struct doctor_trial *trial)
{
    return trial->ask.request == DOCTOR_REQUEST_FILLER && trial->direction == DOCTOR_SEND;
}

static void send_trial(struct doctor_survey *survey, const struct doctor_peer *peer,
                       struct doctor_trial *trial)
{
    assert(trial->outcome == DOCTOR_AWAITED);

    trial->sent_us = node_now_us();
    if (is_push(trial))
        doctor_service_send_filler(survey->service, &peer->store, &trial->ask, true);
    else
        doctor_service_send(survey->service, &peer->store, &trial->ask);
}

/* The request, and the direction of filler, have been set. */
static void begin_trial(struct doctor_survey *survey, const struct doctor_peer *peer,
                        struct doctor_trial *trial)
{
    trial->outcome = DOCTOR_AWAITED;
    trial->ask.type = DOCTOR_MESSAGE_ASK;
    trial->ask.number = survey->next_number++;
    trial->began_us = node_now_us();
    send_trial(survey, peer, trial);
}

static void begin_payloads(struct doctor_survey *survey, const struct doctor_peer *peer,
                           struct doctor_trial trials[DOCTOR_DIRECTIONS], enum doctor_channel channel,
                           uint32_t size)
{
    /* The request goes first, so that it does not wait behind the filler. */
    static const enum doctor_direction ORDER[] = {DOCTOR_RECEIVE, DOCTOR_SEND};

    for (size_t i = 0; i < DOCTOR_DIRECTIONS; i++) {
        struct doctor_trial *trial = &trials[ORDER[i]];
        *trial =
            (struct doctor_trial){.ask = {.request = DOCTOR_REQUEST_FILLER, .channel = channel, .size = size},
                                  .direction = ORDER[i]};
        begin_trial(survey, peer, trial);
    }
}

/* Returns whether the trial is still awaited within its time, and repeats it when that is due. */
static bool await_trial(struct doctor_survey *survey, const struct doctor_peer *peer,
                        struct doctor_trial *trial, uint64_t timeout_ms)
{
    const uint64_t now_us = node_now_us();
    if (trial->outcome != DOCTOR_AWAITED)
        return false;

    trial->took_us = now_us - trial->began_us;
    if (trial->took_us >= timeout_ms * 1000)
        return false;

    /* On a slow link, a second payload of this size would only delay the first. */
    if (trial->ask.size < SPEED_SIZE && now_us - trial->sent_us >= REPEAT_MS * UINT64_C(1000))
        send_trial(survey, peer, trial);
    return true;
}

static bool await_payloads(struct doctor_survey *survey, const struct doctor_peer *peer,
                           struct doctor_trial trials[DOCTOR_DIRECTIONS], uint64_t timeout_ms)
{
    const bool is_sending = await_trial(survey, peer, &trials[DOCTOR_SEND], timeout_ms);
    const bool is_receiving = await_trial(survey, peer, &trials[DOCTOR_RECEIVE], timeout_ms);

    return is_sending || is_receiving;
}

static bool is_answer_to(const struct doctor_message *message, const struct doctor_trial *trial)
{
    if (trial->ask.request == DOCTOR_REQUEST_STATUS)
        return message->type == DOCTOR_MESSAGE_STATUS;
    if (trial->ask.request == DOCTOR_REQUEST_DIAL)
        return message->type == DOCTOR_MESSAGE_DIALLED;
    if (is_push(trial))
        return message->type == DOCTOR_MESSAGE_RECEIPT;
    return message->type == DOCTOR_MESSAGE_FILLER && message->filler_size == trial->ask.size;
}

static void take_trial_answer(struct doctor_peer *peer, struct doctor_trial *trial,
                              const struct doctor_message *message)
{
    if (message->type == DOCTOR_MESSAGE_RECEIPT && message->is_declined) {
        trial->outcome = DOCTOR_UNTESTED;
        trial->took_us = 0;
        return;
    }
    if (!is_answer_to(message, trial))
        return;

    trial->outcome = DOCTOR_ARRIVED;
    trial->took_us = node_now_us() - trial->began_us;
    if (message->type == DOCTOR_MESSAGE_STATUS)
        peer->status = message->status;
    if (message->type == DOCTOR_MESSAGE_DIALLED)
        peer->seen = message->reach;
}

/* In a large cluster, the greeting may be the first contact, and only its hello tells the peer's ports. */
static void correct_probe(struct doctor_survey *survey, size_t index)
{
    struct doctor_peer *peer = &survey->network.peers[index];
    struct doctor_target target;
    assert(peer->greeting.outcome == DOCTOR_ARRIVED);

    doctor_service_aim(survey->service, peer->target.endpoint, &target);
    if (!peer->is_dialled || memcmp(target.ports, peer->target.ports, sizeof target.ports) == 0)
        return;

    peer->target = target;
    peer->reach = (struct doctor_reach){0};
    doctor_errand_abandon(&survey->probes[index]);
    survey->probes[index] = doctor_reach_start(&target);
}

static void on_survey_message(struct doctor_listener *listener, const struct replica_id *from,
                              const struct doctor_message *message)
{
    struct doctor_survey *survey = (struct doctor_survey *)listener;
    struct doctor_network *network = &survey->network;

    if (survey->phase == PHASE_END)
        return;
    for (struct doctor_peer *peer = network->peers; peer < network->peers + network->peers_n; peer++) {
        const bool was_greeted = peer->greeting.outcome == DOCTOR_ARRIVED;

        for (size_t i = 0; i < TRIALS_PER_PEER && replica_id_equal(&peer->store, from); i++) {
            struct doctor_trial *trial = trial_at(peer, i);
            if (trial->outcome == DOCTOR_AWAITED && trial->ask.number == message->number)
                take_trial_answer(peer, trial, message);
        }
        if (survey->phase == PHASE_CONTACT && !was_greeted && peer->greeting.outcome == DOCTOR_ARRIVED)
            correct_probe(survey, (size_t)(peer - network->peers));
    }
}

/* The phases. Each has a function that begins it, and one that returns whether it is still under way. */

static void begin_contact(struct doctor_survey *survey)
{
    struct doctor_network *network = &survey->network;

    if (network->self.is_dialled)
        survey->own_probe = doctor_reach_start(&network->self.target);

    for (size_t i = 0; i < network->peers_n; i++) {
        struct doctor_peer *peer = &network->peers[i];
        if (peer->is_dialled)
            survey->probes[i] = doctor_reach_start(&peer->target);
        if (doctor_network_is_member(peer))
            begin_trial(survey, peer, &peer->greeting);
    }
}

/* The full timeout is only for a peer that may yet answer. */
static uint64_t greeting_timeout_ms(const struct doctor_peer *peer)
{
    if (doctor_network_hole(peer) != NULL || (!peer->is_alive && !peer->is_voter))
        return REPEAT_MS;
    if (doctor_reach_has_failed(peer->reach.dials[DOCTOR_CONTROL]))
        return peer->is_alive ? 2 * REPEAT_MS : REPEAT_MS;
    return ANSWER_MS;
}

static bool await_contact(struct doctor_survey *survey)
{
    struct doctor_network *network = &survey->network;
    bool is_waiting = !doctor_reach_poll(&survey->own_probe, &network->self.reach);

    for (size_t i = 0; i < network->peers_n; i++) {
        struct doctor_peer *peer = &network->peers[i];
        is_waiting |= !doctor_reach_poll(&survey->probes[i], &peer->reach);
        is_waiting |= await_trial(survey, peer, &peer->greeting, greeting_timeout_ms(peer));
    }
    return is_waiting;
}

static void begin_files(struct doctor_survey *survey)
{
    struct doctor_network *network = &survey->network;
    size_t witnesses_n = 0;

    for (struct doctor_peer *peer = network->peers; peer < network->peers + network->peers_n; peer++) {
        if (peer->greeting.outcome != DOCTOR_ARRIVED)
            continue;

        if (network->self.is_dialled && witnesses_n++ < WITNESSES_MAX) {
            peer->dial_back.ask.request = DOCTOR_REQUEST_DIAL;
            begin_trial(survey, peer, &peer->dial_back);
        }
        if (doctor_network_hole(peer) != NULL)
            continue;
        begin_payloads(survey, peer, peer->payloads[DOCTOR_DATA], DOCTOR_DATA, PAYLOAD_SIZE);
        begin_payloads(survey, peer, peer->payloads[DOCTOR_BULK], DOCTOR_BULK, PAYLOAD_SIZE);
    }
}

static bool await_files(struct doctor_survey *survey)
{
    struct doctor_network *network = &survey->network;
    bool is_waiting = false;

    for (struct doctor_peer *peer = network->peers; peer < network->peers + network->peers_n; peer++) {
        is_waiting |= await_trial(survey, peer, &peer->dial_back, DOCTOR_REACH_MS_MAX);
        is_waiting |= await_payloads(survey, peer, peer->payloads[DOCTOR_DATA], ANSWER_MS);
        is_waiting |= await_payloads(survey, peer, peer->payloads[DOCTOR_BULK], ANSWER_MS);
    }
    return is_waiting;
}

static bool carries_files(const struct doctor_peer *peer)
{
    return doctor_network_carries(peer, DOCTOR_SEND) && doctor_network_carries(peer, DOCTOR_RECEIVE);
}

static void begin_control(struct doctor_survey *survey)
{
    struct doctor_network *network = &survey->network;

    for (struct doctor_peer *peer = network->peers; peer < network->peers + network->peers_n; peer++)
        if (carries_files(peer))
            begin_payloads(survey, peer, peer->payloads[DOCTOR_CONTROL], DOCTOR_CONTROL, PAYLOAD_SIZE);
}

static bool await_control(struct doctor_survey *survey)
{
    struct doctor_network *network = &survey->network;
    bool is_waiting = false;

    for (struct doctor_peer *peer = network->peers; peer < network->peers + network->peers_n; peer++)
        is_waiting |= await_payloads(survey, peer, peer->payloads[DOCTOR_CONTROL], ANSWER_MS);
    return is_waiting;
}

static bool has_channel(const struct doctor_peer *peer, enum doctor_channel channel)
{
    return peer->payloads[channel][DOCTOR_SEND].outcome == DOCTOR_ARRIVED &&
           peer->payloads[channel][DOCTOR_RECEIVE].outcome == DOCTOR_ARRIVED;
}

static bool needs_speed_try(const struct doctor_survey *survey, const struct doctor_peer *peer)
{
    if (doctor_network_is_limited(&survey->network, peer, DOCTOR_SEND) ||
        doctor_network_is_limited(&survey->network, peer, DOCTOR_RECEIVE))
        return false;
    if (survey->speed_tries == 0)
        return (has_channel(peer, DOCTOR_BULK) || has_channel(peer, DOCTOR_DATA)) &&
               node_now_ms() - survey->phase_ms < SPEED_PHASE_MS;

    if (survey->speed_tries == SPEED_TRIES || peer->speed[DOCTOR_SEND].outcome == DOCTOR_AWAITED ||
        peer->speed[DOCTOR_RECEIVE].outcome == DOCTOR_AWAITED)
        return false;
    return doctor_network_is_slow(peer, DOCTOR_SEND) || doctor_network_is_slow(peer, DOCTOR_RECEIVE);
}

static void begin_speed(struct doctor_survey *survey)
{
    survey->speed_peer = 0;
    survey->speed_tries = 0;
}

/* Peers that were tested at once would share this node's link, and all seem slow. */
static bool await_speed(struct doctor_survey *survey)
{
    for (; survey->speed_peer < survey->network.peers_n; survey->speed_peer++) {
        struct doctor_peer *peer = &survey->network.peers[survey->speed_peer];
        if (await_payloads(survey, peer, peer->speed, SPEED_TRY_MS))
            return true;

        if (needs_speed_try(survey, peer)) {
            const enum doctor_channel channel = has_channel(peer, DOCTOR_BULK) ? DOCTOR_BULK : DOCTOR_DATA;
            survey->speed_tries++;
            begin_payloads(survey, peer, peer->speed, channel, SPEED_SIZE);
            return true;
        }
        survey->speed_tries = 0;
    }
    return doctor_service_awaits_disk(survey->service);
}

static void end_survey(struct doctor_survey *survey)
{
    doctor_service_status(survey->service, &survey->network.self.status);
}

static const struct {
    void (*begin)(struct doctor_survey *survey);
    bool (*await)(struct doctor_survey *survey);
} PHASES[] = {
    [PHASE_CONTACT] = {begin_contact, await_contact},
    [PHASE_FILES] = {begin_files, await_files},
    [PHASE_CONTROL] = {begin_control, await_control},
    [PHASE_SPEED] = {begin_speed, await_speed},
    [PHASE_END] = {end_survey, NULL},
};

static void enter_survey_phase(struct doctor_survey *survey, enum phase phase)
{
    assert(phase <= PHASE_END);

    survey->phase = phase;
    survey->phase_ms = node_now_ms();
    PHASES[phase].begin(survey);
}

int doctor_survey_new(struct node *node, struct doctor_survey **ret_survey)
{
    struct doctor_survey *survey = calloc(1, sizeof *survey);
    if (survey == NULL)
        return REPLICA_E_NOMEM;

    survey->service = node_service_find(node, &DOCTOR_SERVICE);
    assert(survey->service != NULL);
    survey->listener.heard = on_survey_message;
    doctor_service_listen(survey->service, &survey->listener);
    randombytes_buf(&survey->next_number, sizeof survey->next_number);

    /* No peer would respond to an excluded node. */
    doctor_choice_make(node, &survey->network);
    if (node_exclusion_reason(node) != NULL)
        survey->network.peers_n = 0;

    doctor_service_test_disk(survey->service);
    enter_survey_phase(survey, PHASE_CONTACT);
    *ret_survey = survey;
    return 0;
}

const struct doctor_network *doctor_survey_poll(struct doctor_survey *survey)
{
    while (survey->phase != PHASE_END) {
        if (PHASES[survey->phase].await(survey))
            return NULL;
        enter_survey_phase(survey, survey->phase + 1);
    }
    return &survey->network;
}

void doctor_survey_destroy(struct doctor_survey **survey)
{
    if (*survey == NULL)
        return;

    doctor_service_unlisten((*survey)->service, &(*survey)->listener);
    doctor_errand_abandon(&(*survey)->own_probe);
    for (size_t i = 0; i < DOCTOR_PEERS_MAX; i++)
        doctor_errand_abandon(&(*survey)->probes[i]);
    free(*survey);
    *survey = NULL;
}
