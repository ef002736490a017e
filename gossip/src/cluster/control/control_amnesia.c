/* A member of the log that starts may have forgotten what it had said: a disk may go back in time. Its vote
 * would count twice, or elect somebody who lacks what was committed by its word.
 *
 * It cannot know that, but the others know what may have followed from it. So it asks them before it votes or
 * acks anything. Each majority that had its word has a member in each majority without it: once such a one
 * has answered, it takes on the newest term that any of them is in, and votes in it no more; and it votes for
 * nobody whose log is older than theirs, as each of them would.
 *
 * Of three members those are both others. If they stay away it goes on after a while, with those who are
 * there, since a log must survive the death of a member. If just that one had the only other copy of what was
 * forgotten, it is lost. */
#include "cluster/control/control.h"
#include "replica/mutant.h"

#include <assert.h>

void control_amnesia_check(struct gossip_control *control)
{
    control->is_checking = control_is_member(control) && control->keeps_log && control->seats.n > 1 &&
                           !REPLICA_MUTANT(VOTE_AS_REMEMBERED);
    control->check_round = gossip_random_next(&control->random);
    control->check_ms = control->now_ms;
    control->check_until_ms = control->now_ms + control->options.away_ms;
    control->others_last = control->others_last_term = control->others_term = 0;
    for (size_t i = 0; i < control->peers_n; i++)
        control->peers[i].answered = false;
}

static void code_round(struct replica_codec *c, uint64_t *round)
{
    replica_codec_uint(c, round, UINT64_MAX);
}

void control_amnesia_code_returned(struct replica_codec *c, struct control_returned *returned)
{
    replica_codec_uint(c, &returned->round, UINT64_MAX);
    replica_codec_uint(c, &returned->term, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &returned->last, CONTROL_NUMBER_MAX);
    replica_codec_uint(c, &returned->last_term, CONTROL_NUMBER_MAX);
}

void control_amnesia_encode_return(const struct gossip_control *control, uint64_t round,
                                   struct replica_buffer *out)
{
    struct replica_codec c = {.out = out};
    control_begin_message(control, &c);
    code_round(&c, &round);
    replica_codec_end(&c);
}

static void ask_members(struct gossip_control *control, struct gossip_update *update)
{
    assert(control->is_checking);
    control->check_ms = control->now_ms + (uint64_t)control->options.heartbeat_ms;
    for (size_t i = 0; i < control->seats.n; i++)
        if ((int)i != control->self_index && !control->peers[i].answered)
            CONTROL_SEND(control, &control->seats.stores[i], CONTROL_RETURN, code_round,
                         &control->check_round, false, update);
}

/* Enough members have answered. In the newest term that any of them is in, this one may have voted before it
 * forgot that: so its vote in that term is spent. */
static void end_check(struct gossip_control *control, struct gossip_update *update)
{
    assert(control->is_checking);
    assert(control->role == CONTROL_FOLLOWER);
    control->is_checking = false;
    control->check_until_ms = control->now_ms + control->options.away_ms;
    control_raft_follow(control, control->others_term > control->term ? control->others_term : control->term,
                        NULL, update);
    control_raft_spend_vote(control, update);
}

void control_amnesia_timer(struct gossip_control *control, struct gossip_update *update)
{
    gossip_seat_set answered = 0;
    control->is_checking = control->is_checking && control_is_member(control) && control->keeps_log;
    if (!control->is_checking)
        return;
    for (size_t i = 0; i < control->seats.n; i++)
        answered |= control->peers[i].answered ? 1u << i : 0;
    if (control->now_ms >= control->check_until_ms)
        answered |= 1u << control->self_index;
    if (gossip_configuration_decides(&control->members, answered) &&
        gossip_member_is_sole(control->member, control->now_ms)) {
        end_check(control, update);
        return;
    }
    if (control->now_ms >= control->check_ms)
        ask_members(control, update);
    gossip_update_wake(update, control->check_ms);
}

/* Also one that is no member, as far as it knows, is asked: by who has a log that makes it one. */
static int on_return(struct gossip_control *control, const struct gossip_message *message,
                     struct gossip_update *update)
{
    struct control_returned own = {.term = control->term, .last = control_log_last(&control->log)};
    if (CONTROL_READ(message, code_round, &own.round) != 0)
        return REPLICA_E_MALFORMED;
    control_log_term(&control->log, own.last, &own.last_term);
    CONTROL_SEND(control, &message->from->store, CONTROL_RETURNED, control_amnesia_code_returned, &own, true,
                 update);
    return 0;
}

static int on_returned(struct gossip_control *control, const struct gossip_message *message,
                       struct gossip_update *update)
{
    int from = control_member_index(control, &message->from->store);
    struct control_returned other;
    if (CONTROL_READ(message, control_amnesia_code_returned, &other) != 0)
        return REPLICA_E_MALFORMED;
    if (!control->is_checking || other.round != control->check_round)
        return 0;
    assert(from >= 0); /* only members are heard here */
    control->peers[from].answered = true;
    control->others_term = other.term > control->others_term ? other.term : control->others_term;
    if (other.last_term > control->others_last_term ||
        (other.last_term == control->others_last_term && other.last > control->others_last)) {
        control->others_last_term = other.last_term;
        control->others_last = other.last;
    }
    control_amnesia_timer(control, update);
    return 0;
}

int control_amnesia_message(struct gossip_control *control, const struct gossip_message *message,
                            struct gossip_update *update)
{
    if (message->type == CONTROL_RETURN)
        return message->from->role == GOSSIP_ROLE_VOTER ? on_return(control, message, update)
                                                        : REPLICA_E_DENIED;
    return control_from_member(control, message) ? on_returned(control, message, update) : REPLICA_E_DENIED;
}
