/* Terms and votes (Ongaro's dissertation, 3.4, 9.6): who leads.
 *
 *              patience ends                 majority would vote              majority voted
 *   follower ----------------> precandidate --------------------> candidate ------------------> leader
 *       ^                           |                                 |                            |
 *       +---------------------------+------- a higher term, or a leader of this one -------+-------+
 *                                             (leader: also no majority heard for an election's time)
 *
 * A vote counts once it is durable, also the candidate's own. Whoever hears from a leader votes for nobody,
 * so that a member that was cut off does not depose the leader by coming back. */
#include "cluster/control/control_drive.h"
#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

/* Election times that a leader's sync may take: long against a busy disk, short against people's patience. */
#define STALLED_CHECKS_MAX 4

bool control_is_member(const struct gossip_control *control)
{
    return control->visible && control->self_index >= 0;
}

static void draw_patience(struct gossip_control *control)
{
    control->election_ms = control->now_ms + control->options.election_ms +
                           gossip_random_below(&control->random, control->options.election_ms);
}

void control_raft_heard(struct gossip_control *control)
{
    control->leader_heard_ms = control->now_ms;
    draw_patience(control);
}

/* Whether a leader was heard within the shortest patience of anybody. */
static bool has_leader(const struct gossip_control *control)
{
    if (control->role == CONTROL_LEADING)
        return true;
    return !REPLICA_MUTANT(VOTE_AGAINST_A_LEADER) && !replica_id_is_zero(&control->leader) &&
           control->now_ms - control->leader_heard_ms < control->options.election_ms;
}

void control_raft_follow(struct gossip_control *control, uint64_t term, const struct replica_id *leader,
                         struct gossip_update *update)
{
    bool led = control->role == CONTROL_LEADING;
    assert(term >= control->term); /* a member that went back could vote twice in one term */
    assert(leader == NULL || !replica_id_equal(leader, &control->self));
    if (term > control->term) {
        control->term = term;
        memset(&control->vote, 0, sizeof control->vote);
        control_log_write_state(control, update);
    }
    if (control->role != CONTROL_FOLLOWER)
        draw_patience(control);
    control->role = CONTROL_FOLLOWER;
    if (led) {
        control->waiters_n = 0; /* they ask again, and find the new leader */
        control_snapshot_drop(&control->out);
        control_drive_stop(control);
    }
    if (leader == NULL) {
        memset(&control->leader, 0, sizeof control->leader);
        return;
    }
    if (!replica_id_equal(&control->leader, leader)) {
        control->leader = *leader;
        control_request_hurry(control, &control->leader, control->term);
    }
}

bool control_raft_leads_in(struct gossip_control *control, uint64_t term, struct gossip_update *update)
{
    if (term > control->term)
        control_raft_follow(control, term, NULL, update);
    return control->role == CONTROL_LEADING && term == control->term;
}

void control_raft_spend_vote(struct gossip_control *control, struct gossip_update *update)
{
    if (!replica_id_is_zero(&control->vote))
        return;
    control->vote = control->self;
    control_log_write_state(control, update);
}

/* Elections */

struct ballot {
    uint64_t term, last, last_term;
    struct gossip_configuration members; /* by which the votes are counted: epoch and phase alone */
};

static void code_ballot(struct replica_codec *c, struct ballot *ballot)
{
    replica_codec_uint(c, &ballot->term, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &ballot->last, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &ballot->last_term, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &ballot->members.epoch, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &ballot->members.phase, GOSSIP_PHASE_FINAL);
}

static void ask_votes(struct gossip_control *control, enum control_message type, uint64_t term,
                      struct gossip_update *update)
{
    struct ballot ballot = {
        .term = term, .last = control_log_last(&control->log), .members = control->members};
    control_log_term(&control->log, ballot.last, &ballot.last_term);
    for (size_t i = 0; i < control->seats.n; i++) {
        control->peers[i].granted = false;
        if ((int)i == control->self_index)
            continue;
        CONTROL_SEND(control, &control->seats.stores[i], type, code_ballot, &ballot, type == CONTROL_VOTE,
                     update);
    }
}

static void lead(struct gossip_control *control, struct gossip_update *update)
{
    struct control_proposal noop = {.kind = CONTROL_NOOP};
    assert(control->role == CONTROL_CANDIDATE);
    assert(control->keeps_log);
    assert(control->state_batch <= control->synced); /* its own vote, which counts, too */
    control->role = CONTROL_LEADING;
    control->leader = control->self;
    control->quorum_ms = control->now_ms + control->options.election_ms;
    control->stalled = 0;
    for (size_t i = 0; i < control->peers_n; i++)
        control->peers[i] = (struct control_peer){.store = control->peers[i].store,
                                                  .next = control_log_last(&control->log) + 1,
                                                  .heard_ms = control->now_ms};
    control_replicate_append(control, &noop, update);
    control_request_hurry(control, &control->leader, control->term);
}

/* Whether those who granted decide together with this node: a majority, and while the members change one of
 * the old and one of the new members. */
static bool is_elected(const struct gossip_control *control)
{
    gossip_seat_set granted;
    assert(control->self_index >= 0); /* whoever loses its seat follows first */
    granted = 1u << control->self_index;
    for (size_t i = 0; i < control->seats.n; i++)
        granted |= control->peers[i].granted ? 1u << i : 0;
    return gossip_configuration_decides(&control->members, granted);
}

static void count_votes(struct gossip_control *control, struct gossip_update *update)
{
    if (control->role == CONTROL_CANDIDATE && control->state_batch <= control->synced && is_elected(control))
        lead(control, update);
}

/* Begins a new term, votes for itself, and asks the others for their votes. */
static void campaign(struct gossip_control *control, struct gossip_update *update)
{
    assert(control->keeps_log);
    assert(!control->is_checking);
    control->role = CONTROL_CANDIDATE;
    memset(&control->leader, 0, sizeof control->leader);
    control->term++;
    control->vote = control->self;
    control_log_write_state(control, update);
    draw_patience(control);
    ask_votes(control, CONTROL_VOTE, control->term, update);
}

/* Whether a log that ends so is as new as this one, and as those that the others had when this node started:
 * it may have forgotten what it had */
static bool is_current(const struct gossip_control *control, uint64_t last, uint64_t last_term)
{
    uint64_t own = control_log_last(&control->log), own_term = 0;
    control_log_term(&control->log, own, &own_term);
    if (control->others_last_term > own_term ||
        (control->others_last_term == own_term && control->others_last > own)) {
        own = control->others_last;
        own_term = control->others_last_term;
    }
    return last_term > own_term || (last_term == own_term && last >= own);
}

static bool is_alone(const struct gossip_control *control)
{
    return control->seats.n == 1;
}

/* Asks who would vote for this node, before it begins a term. One that was cut off, and would be voted for by
 * nobody, thus leaves the others' term as it is. */
static void canvass(struct gossip_control *control, struct gossip_update *update)
{
    uint64_t last = control_log_last(&control->log), last_term = 0;
    assert(control->role != CONTROL_LEADING);
    assert(control->self_index >= 0);
    control_log_term(&control->log, last, &last_term);
    if (!is_current(control, last, last_term) && control->now_ms < control->check_until_ms) {
        draw_patience(control); /* who had more is to lead … */
        return;
    }
    control->others_last = control->others_last_term = 0; /* … unless it stays away */
    if (is_alone(control)) {
        campaign(control, update);
        return;
    }
    control->role = CONTROL_PRECANDIDATE;
    memset(&control->leader, 0, sizeof control->leader);
    draw_patience(control);
    ask_votes(control, CONTROL_PREVOTE, control->term + 1, update);
}

void control_raft_start(struct gossip_control *control, struct gossip_update *update)
{
    assert(control->self_index >= 0);
    control->role = CONTROL_FOLLOWER;
    draw_patience(control);
    if (is_alone(control) && control->keeps_log)
        canvass(control, update);
}

/* Whether our own disk has synced nothing for too long. */
static bool disk_stalled(struct gossip_control *control)
{
    uint64_t oldest = control->log.marks_n > 0 ? control->log.marks[0].batch : 0;
    control->stalled = oldest != 0 && oldest == control->stalled_batch ? control->stalled + 1 : 0;
    control->stalled_batch = oldest;
    return control->stalled >= STALLED_CHECKS_MAX;
}

/* A leader that hears no majority, or whose own disk does not answer, steps down, so that another one can be
 * elected. */
static void check_quorum(struct gossip_control *control, struct gossip_update *update)
{
    gossip_seat_set heard = 0;
    assert(control->role == CONTROL_LEADING);
    control->quorum_ms = control->now_ms + control->options.election_ms;
    for (size_t i = 0; i < control->seats.n; i++)
        if ((int)i == control->self_index ||
            control->now_ms - control->peers[i].heard_ms < control->options.election_ms)
            heard |= 1u << i;
    if ((!gossip_configuration_decides(&control->members, heard) &&
         !REPLICA_MUTANT(LEAD_WITHOUT_FOLLOWERS)) ||
        disk_stalled(control))
        control_raft_follow(control, control->term, NULL, update);
}

void control_raft_timer(struct gossip_control *control, struct gossip_update *update)
{
    if (!control->visible || !control->keeps_log || control->is_checking ||
        (control->self_index < 0 && control->role != CONTROL_LEADING))
        return;
    if (control->role == CONTROL_LEADING && control->now_ms >= control->quorum_ms) {
        check_quorum(control, update);
        if (control->role == CONTROL_LEADING)
            control_expiry_propose(control, update);
    }
    if (control->role == CONTROL_LEADING && control->now_ms >= control->heartbeat_ms)
        control_replicate_all(control, true, update);
    if (control->role != CONTROL_LEADING && control->now_ms >= control->election_ms)
        canvass(control, update);
    gossip_update_wake(update, control->role != CONTROL_LEADING             ? control->election_ms
                               : control->heartbeat_ms < control->quorum_ms ? control->heartbeat_ms
                                                                            : control->quorum_ms);
}

void control_raft_synced(struct gossip_control *control, struct gossip_update *update)
{
    control_log_synced(&control->log, control->synced);
    if (control_is_member(control))
        count_votes(control, update);
    if (control->role == CONTROL_LEADING)
        control_replicate_commit(control, update);
}

/* Messages */

/* Whether this node could vote by that ballot. A node that does not know itself as a member may be asked,
 * too: by a candidate whose log makes it one. It refuses candidates that count by members which are known to
 * be former ones: a majority of those may have dropped their logs */
static bool as_current(const struct gossip_control *control, const struct ballot *ballot)
{
    if (gossip_configuration_compare(&ballot->members, &control->registry.members) < 0 &&
        !REPLICA_MUTANT(VOTE_BY_FORMER_MEMBERS))
        return false;
    if (!control->keeps_log) /* what a copy has was committed */
        return ballot->last >= control->registry.index;
    return REPLICA_MUTANT(VOTE_FOR_SHORTER_LOG) || is_current(control, ballot->last, ballot->last_term);
}

struct vote {
    uint64_t term;
    bool grant;
};

static void code_vote(struct replica_codec *c, struct vote *vote)
{
    replica_codec_uint(c, &vote->term, CONTROL_NUMBER_MAX);
    replica_codec_bool(c, &vote->grant);
}

/* term: that of the vote if granted, else ours. */
static void answer_vote(const struct gossip_control *control, const struct replica_id *to,
                        enum control_message type, uint64_t term, bool grant, struct gossip_update *update)
{
    assert(!grant || !control->is_checking); /* with amnesia it may have voted for another one */
    const struct vote vote = {term, grant};
    CONTROL_SEND(control, to, type, code_vote, &vote, true, update);
}

static int on_prevote(struct gossip_control *control, const struct gossip_message *message,
                      struct gossip_update *update)
{
    struct ballot ballot = {.term = 0};
    bool grant;
    if (CONTROL_READ(message, code_ballot, &ballot) != 0)
        return REPLICA_E_MALFORMED;
    grant = ballot.term > control->term && !control->is_checking && !has_leader(control) &&
            as_current(control, &ballot);
    answer_vote(control, &message->from->store, CONTROL_PREVOTED, grant ? ballot.term : control->term, grant,
                update);
    return 0;
}

static int on_vote(struct gossip_control *control, const struct gossip_message *message,
                   struct gossip_update *update)
{
    struct ballot ballot = {.term = 0};
    bool grant;
    if (CONTROL_READ(message, code_ballot, &ballot) != 0)
        return REPLICA_E_MALFORMED;
    if (control->is_checking || (ballot.term > control->term && has_leader(control)))
        return 0;
    if (ballot.term > control->term)
        control_raft_follow(control, ballot.term, NULL, update);
    grant = ballot.term == control->term && control->role == CONTROL_FOLLOWER &&
            as_current(control, &ballot) &&
            (replica_id_is_zero(&control->vote) || replica_id_equal(&control->vote, &message->from->store) ||
             REPLICA_MUTANT(VOTE_TWICE));
    if (grant && replica_id_is_zero(&control->vote)) {
        control->vote = message->from->store;
        control_log_write_state(control, update);
        draw_patience(control);
    }
    answer_vote(control, &message->from->store, CONTROL_VOTED, control->term, grant, update);
    return 0;
}

static int on_answer(struct gossip_control *control, const struct gossip_message *message,
                     struct gossip_update *update)
{
    size_t from = (size_t)control_member_index(control, &message->from->store);
    struct vote vote;
    if (CONTROL_READ(message, code_vote, &vote) != 0)
        return REPLICA_E_MALFORMED;
    if (!vote.grant) {
        if (vote.term > control->term)
            control_raft_follow(control, vote.term, NULL, update);
        return 0;
    }
    assert(from < control->seats.n); /* only members are heard here */
    if (message->type == CONTROL_PREVOTED && control->role == CONTROL_PRECANDIDATE &&
        vote.term == control->term + 1) {
        control->peers[from].granted = true;
        if (is_elected(control))
            campaign(control, update);
    } else if (message->type == CONTROL_VOTED && control->role == CONTROL_CANDIDATE &&
               vote.term == control->term) {
        control->peers[from].granted = true;
        count_votes(control, update);
    }
    return 0;
}

int control_raft_message(struct gossip_control *control, const struct gossip_message *message,
                         struct gossip_update *update)
{
    if (!control_from_member(control, message))
        return REPLICA_E_DENIED;
    switch (message->type) {
    case CONTROL_PREVOTE:
        return on_prevote(control, message, update);
    case CONTROL_VOTE:
        return on_vote(control, message, update);
    default:
        return on_answer(control, message, update);
    }
}
