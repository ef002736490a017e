/* The readiness check: whether any other voter may be stopped now, as a rolling update does next.
 *
 * The check polls the members of the control log, and then the voters of each volume. A voter is *current* if
 * it replies and has everything that any voter's first reply showed as committed. A group passes if this node
 * is current, and the current voters keep a quorum without any one of the others.
 *
 *   control log ──▶ volumes, POLLS_MAX at a time ──▶ ready
 *        └─────────────┴──▶ not ready: a group has not passed after POLL_MS, or its voters are changing
 *
 * The check uses the messages of reloads (ASK, HELD) and of the amnesia check (RETURN, RETURNED). Earlier
 * versions reply to them, so the check also works during an upgrade. It changes no state on any node. */
#include "peer/peer.h"

#include "cluster/control/control.h"
#include "volume/quorum/quorum_wire.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define POLLS_MAX 32                  /* volumes polled at once; each takes about 14 KB */
#define POLL_MS   2000                /* lets a probe with a timeout of 3 s report the reason */
#define REPEAT_MS 200                 /* between requests to a voter that is not current */
#define LOW_SPACE ((uint64_t)1 << 30) /* below this, a lack of space is a likely reason for a voter to lag */
#define TEXT_MAX  (256 + GOSSIP_VOLUME_NAME_MAX + GOSSIP_NAME_MAX)

/* The poll of one group of voters. A voter's progress is a version vector. For the control log the vector has
 * one entry: the term and index of the last log entry. */
struct poll {
    bool is_log;
    bool needs_spare; /* false for a volume that was created with a single voter */
    struct gossip_peer *peer;
    char title[GOSSIP_VOLUME_NAME_MAX + 16];
    struct gossip_configuration configuration;
    struct gossip_rpc_call call;
    gossip_seat_set replied;
    struct replica_vector target, progress[GOSSIP_VOTERS_MAX];
};

struct peer_readiness {
    uint64_t token;
    uint64_t until_ms;
    size_t volumes_n, next_volume; /* in the registry */
    size_t polls_n;
    struct poll polls[POLLS_MAX];
};

static void close_polls(struct peer_readiness *readiness)
{
    while (readiness != NULL && readiness->polls_n > 0)
        gossip_rpc_close(&readiness->polls[--readiness->polls_n].call);
}

void peer_readiness_close(struct gossip_peer *peer)
{
    close_polls(peer->readiness);
    free(peer->readiness);
    peer->readiness = NULL;
}

static void finish(struct gossip_peer *peer, int code, const char *reason, struct gossip_update *update)
{
    if (code == 0)
        gossip_update_answer(update, peer->readiness->token, 0, NULL, false);
    else
        quorum_answer_code(update, peer->readiness->token, code, reason, false);
    peer_readiness_close(peer);
}

/* Judging */

static bool is_current(const struct poll *poll, size_t seat)
{
    return (poll->replied >> seat & 1) && replica_vector_covers(&poll->progress[seat], &poll->target);
}

static bool has_passed(const struct gossip_peer *peer, const struct poll *poll)
{
    const struct gossip_configuration *configuration = &poll->configuration;
    gossip_seat_set current = 0;
    for (size_t i = 0; i < configuration->voters_n; i++)
        current |= (gossip_seat_set)is_current(poll, i) << i;
    for (size_t i = 0; i < configuration->voters_n; i++) {
        bool is_self = replica_id_equal(&configuration->voters[i], &peer->self);
        gossip_seat_set stopped = is_self || !poll->needs_spare ? 0 : (gossip_seat_set)1 << i;
        if ((is_self && !is_current(poll, i)) ||
            !gossip_configuration_decides(configuration, current & ~stopped))
            return false;
    }
    /* This node's list of volumes must be complete before they are polled. */
    return !poll->is_log || poll->target.n == 0 ||
           peer->control->registry.index >= poll->target.entries[0].seq;
}

static void explain(const struct gossip_peer *peer, const struct poll *poll, char ret_text[TEXT_MAX])
{
    const struct gossip_configuration *configuration = &poll->configuration;
    struct gossip_member_record self, voter;
    char name[GOSSIP_NAME_MAX + 1];
    gossip_member_self(peer->member, &self);
    for (size_t i = 0; i < configuration->voters_n; i++) {
        const char *problem = poll->replied >> i & 1 ? "is still catching up" : "does not reply";
        if (is_current(poll, i))
            continue;
        gossip_member_name(peer->member, &configuration->voters[i], name);
        if (strcmp(name, self.name) == 0 && !replica_id_equal(&configuration->voters[i], &peer->self))
            problem = "is an earlier store of this node, which is replaced after --replace-after";
        if (!poll->is_log && poll->replied >> i & 1 &&
            gossip_member_find(peer->member, &configuration->voters[i], &voter) &&
            voter.capacity_free < LOW_SPACE)
            snprintf(
                ret_text, TEXT_MAX,
                "%s: voter %s lacks commits and may be full (%llu MiB free); run `remora doctor` on it, and "
                "free space or raise its --capacity",
                poll->title, name, (unsigned long long)(voter.capacity_free >> 20));
        else
            snprintf(ret_text, TEXT_MAX, "%s: voter %s %s", poll->title, name, problem);
        return;
    }
    snprintf(ret_text, TEXT_MAX, "%s: %s", poll->title,
             configuration->voters_n < 3 ? "there are fewer than three voters, so none can be stopped"
                                         : "this node is still catching up");
}

/* Polling */

static void note_log_end(struct poll *poll, size_t seat, uint64_t term, uint64_t index)
{
    const struct replica_actor actor = {.epoch = term};
    bool is_first = !(poll->replied >> seat & 1);
    struct replica_vector *progress = &poll->progress[seat];
    replica_vector_clear(progress);
    (void)replica_vector_set(progress, &actor, index);
    poll->replied |= (gossip_seat_set)1 << seat;
    if (poll->target.n == 0 || term > poll->target.entries[0].actor.epoch ||
        (is_first && term == poll->target.entries[0].actor.epoch && index > poll->target.entries[0].seq))
        poll->target = *progress;
}

static void note_own_log(const struct gossip_peer *peer, struct poll *poll)
{
    const struct gossip_control *control = peer->control;
    uint64_t last = control_log_last(&control->log), term = 0;
    if (gossip_configuration_is_voter(&poll->configuration, &peer->self) && !control->is_checking &&
        control_log_term(&control->log, last, &term))
        note_log_end(poll, (size_t)quorum_seat(&poll->configuration, &peer->self), term, last);
}

/* No reply is final, because a later reply of another voter can raise the target. */
static bool encode_question(const struct gossip_rpc_call *call, const struct replica_id *to,
                            struct replica_buffer *out)
{
    const struct poll *poll = call->context;
    if (poll->is_log)
        control_amnesia_encode_return(poll->peer->control, gossip_rpc_number(call), out);
    else
        quorum_audit_encode_ask(&call->volume, gossip_rpc_number(call), out);
    return !is_current(poll, (size_t)quorum_seat(&poll->configuration, to));
}

static const struct gossip_rpc_kind LOG_POLL = {.module = GOSSIP_MODULE_CONTROL,
                                                .type = CONTROL_RETURN,
                                                .repeat_ms = REPEAT_MS,
                                                .encode = encode_question};
static const struct gossip_rpc_kind VOLUME_POLL = {
    .module = GOSSIP_MODULE_QUORUM, .type = QUORUM_ASK, .repeat_ms = REPEAT_MS, .encode = encode_question};

/* volume: NULL for the control log. */
static void start_poll(struct gossip_peer *peer, const struct gossip_volume *volume, uint64_t now_ms)
{
    struct poll *poll = &peer->readiness->polls[peer->readiness->polls_n++];
    assert(peer->readiness->polls_n <= POLLS_MAX);
    peer->readiness->until_ms = now_ms + POLL_MS;
    *poll = (struct poll){
        .peer = peer,
        .is_log = volume == NULL,
        .needs_spare = volume == NULL || volume->voters_wanted > 1,
        .title = "control log",
        .configuration = volume == NULL ? peer->control->members : volume->configuration,
        .call = {.kind = &LOG_POLL, .context = poll, .id = gossip_rpc_id(++peer->quorum.rounds)},
    };
    if (volume != NULL) {
        poll->call.kind = &VOLUME_POLL;
        poll->call.volume = volume->id;
        snprintf(poll->title, sizeof poll->title, "volume %s", volume->name);
    }
    for (size_t i = 0; i < poll->configuration.voters_n; i++)
        if (!poll->is_log || !replica_id_equal(&poll->configuration.voters[i], &peer->self))
            peer->rpc.update->failed |= gossip_rpc_add(&poll->call, &poll->configuration.voters[i]) == NULL;
    peer->rpc.update->failed |= gossip_rpc_start(&peer->rpc, &poll->call) != 0;
}

static void poll_next_volumes(struct gossip_peer *peer, uint64_t now_ms)
{
    struct peer_readiness *readiness = peer->readiness;
    size_t volumes_n = gossip_control_volumes(peer->control);
    if (volumes_n < readiness->volumes_n) /* A volume was purged, and the later ones have moved up. */
        readiness->next_volume = 0;
    readiness->volumes_n = volumes_n;
    close_polls(readiness);
    while (readiness->next_volume < volumes_n && readiness->polls_n < POLLS_MAX) {
        const struct gossip_volume *volume =
            gossip_control_volume_at(peer->control, readiness->next_volume++);
        if (!volume->deleted)
            start_poll(peer, volume, now_ms);
    }
}

/* NULL: all groups that are being polled have passed. */
static const struct poll *find_unfinished(const struct gossip_peer *peer)
{
    for (size_t i = 0; i < peer->readiness->polls_n; i++) {
        const struct poll *poll = &peer->readiness->polls[i];
        if (poll->configuration.phase != GOSSIP_PHASE_FINAL || !has_passed(peer, poll))
            return poll;
    }
    return NULL;
}

void peer_readiness_continue(struct gossip_peer *peer, uint64_t now_ms, struct gossip_update *update)
{
    struct peer_readiness *readiness = peer->readiness;
    const struct poll *poll;
    char text[TEXT_MAX];
    if (readiness == NULL)
        return;
    if (readiness->polls[0].is_log)
        note_own_log(peer, &readiness->polls[0]);
    if (find_unfinished(peer) == NULL)
        poll_next_volumes(peer, now_ms);
    poll = find_unfinished(peer);
    if (poll == NULL) {
        finish(peer, 0, NULL, update);
    } else if (poll->configuration.phase != GOSSIP_PHASE_FINAL) {
        snprintf(text, sizeof text, "%s: its voters are changing", poll->title);
        finish(peer, REPLICA_E_UNAVAILABLE, text, update);
    } else if (now_ms >= readiness->until_ms) {
        explain(peer, poll, text);
        finish(peer, REPLICA_E_UNAVAILABLE, text, update);
    } else {
        gossip_update_wake(update, now_ms + REPEAT_MS);
    }
}

/* Why no check can start now. 0: one can. */
static int find_obstacle(const struct gossip_peer *peer, const char **ret_reason)
{
    struct gossip_control_status status;
    struct gossip_member_record self;
    gossip_control_status(peer->control, &status);
    gossip_member_self(peer->member, &self);
    if (!(self.roles & GOSSIP_MEMBER_VOTE) || peer->principal.role != GOSSIP_ROLE_VOTER) {
        *ret_reason =
            "this node is a cache; run the check on a node that was started with --vote or --expect";
        return REPLICA_E_REFUSED;
    }
    if (peer->readiness != NULL) {
        *ret_reason = "another readiness check is running on this node";
        return REPLICA_E_BUSY;
    }
    if (status.members_n == 0 || replica_id_is_zero(&status.leader)) {
        *ret_reason = "control log: this node knows no leader";
        return REPLICA_E_UNAVAILABLE;
    }
    return 0;
}

int peer_readiness_begin(struct gossip_peer *peer, uint64_t token, uint64_t now_ms,
                         struct gossip_update *update)
{
    const char *reason;
    int code = find_obstacle(peer, &reason);
    if (code != 0) {
        quorum_answer_code(update, token, code, reason, false);
        return 0;
    }
    peer->readiness = calloc(1, sizeof *peer->readiness);
    if (peer->readiness == NULL)
        return REPLICA_E_NOMEM;
    peer->readiness->token = token;
    start_poll(peer, NULL, now_ms);
    peer_readiness_continue(peer, now_ms, update);
    return 0;
}

void peer_readiness_fail(struct gossip_peer *peer, int code, const char *reason, struct gossip_update *update)
{
    if (peer->readiness != NULL)
        finish(peer, code, reason, update);
}

/* Replies */

static void note_held(struct poll *poll, size_t seat, struct quorum_held *answer)
{
    const struct gossip_configuration *configuration = &poll->configuration;
    if (answer->epoch != configuration->epoch || answer->phase != (uint64_t)configuration->phase ||
        !gossip_configuration_take(configuration, &answer->held) ||
        !gossip_configuration_take(configuration, &answer->committed))
        return;
    /* Only first replies raise the target, or a busy volume would never pass. */
    if (!(poll->replied >> seat & 1) && replica_vector_join(&poll->target, &answer->committed) != 0)
        return;
    poll->progress[seat] = answer->held;
    poll->replied |= (gossip_seat_set)1 << seat;
}

void peer_readiness_receive(struct gossip_peer *peer, const struct gossip_peer_event *event,
                            struct gossip_update *update)
{
    const struct gossip_message *message = &event->message;
    bool is_log = event->module == GOSSIP_MODULE_CONTROL && message->type == CONTROL_RETURNED;
    bool is_held = event->module == GOSSIP_MODULE_QUORUM && message->type == QUORUM_HELD;
    struct replica_pack_reader reader;
    struct replica_id volume;
    struct control_returned returned = {0};
    struct quorum_held held = {0};
    if (peer->readiness == NULL || !(is_log || is_held) || message->from->role != GOSSIP_ROLE_VOTER)
        return;
    if (is_log ? CONTROL_READ(message, control_amnesia_code_returned, &returned) != 0
               : volume_message_open(message, 0, QUORUM_FIELDS_MAX, &reader, &volume) != 0 ||
                     REPLICA_READ(&reader, quorum_wire_held, &held) != 0)
        return;
    const uint64_t round = is_log ? returned.round : held.round;
    const struct gossip_rpc_call *call = gossip_rpc_match(&peer->rpc, is_log ? &LOG_POLL : &VOLUME_POLL,
                                                          gossip_rpc_id(round), &message->from->store);
    if (call == NULL)
        return;
    struct poll *poll = call->context;
    const size_t seat = (size_t)quorum_seat(&poll->configuration, &message->from->store);
    if (!is_log)
        note_held(poll, seat, &held);
    else
        note_log_end(poll, seat, returned.last_term, returned.last);
    peer_readiness_continue(peer, event->time.now_ms, update);
}
