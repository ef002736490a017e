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

static void ask_members(struct gossip_control *control, struct gossip_update *update)
{
    assert(control->is_checking);
    control->check_ms = control->now_ms + (uint64_t)control->options.heartbeat_ms;
    for (size_t i = 0; i < control->seats.n; i++) {
        struct replica_buffer payload;
        if ((int)i == control->self_index || control->peers[i].answered)
            continue;
        control_message_begin(control, &payload, 1);
        replica_pack_uint(&payload, control->check_round);
        control_send(&control->seats.stores[i], CONTROL_RETURN, &payload, false, update);
    }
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
    uint64_t round, last = control_log_last(&control->log), last_term = 0;
    struct control_input input;
    struct replica_buffer payload;
    if (control_open(message, 1, &input) != 0)
        return REPLICA_E_MALFORMED;
    replica_pack_read_uint(&input.reader, UINT64_MAX, &round);
    if (control_close(&input) != 0)
        return REPLICA_E_MALFORMED;
    control_log_term(&control->log, last, &last_term);
    control_message_begin(control, &payload, 4);
    replica_pack_uint(&payload, round);
    replica_pack_uint(&payload, control->term);
    replica_pack_uint(&payload, last);
    replica_pack_uint(&payload, last_term);
    control_send(&message->from->store, CONTROL_RETURNED, &payload, true, update);
    return 0;
}

static int on_returned(struct gossip_control *control, const struct gossip_message *message,
                       struct gossip_update *update)
{
    int from = control_member_index(control, &message->from->store);
    uint64_t round, term, last, last_term;
    struct control_input input;
    if (control_open(message, 4, &input) != 0)
        return REPLICA_E_MALFORMED;
    replica_pack_read_uint(&input.reader, UINT64_MAX, &round);
    replica_pack_read_uint(&input.reader, CONTROL_NUMBER_MAX, &term);
    replica_pack_read_uint(&input.reader, CONTROL_NUMBER_MAX, &last);
    replica_pack_read_uint(&input.reader, CONTROL_NUMBER_MAX, &last_term);
    if (control_close(&input) != 0)
        return REPLICA_E_MALFORMED;
    if (!control->is_checking || round != control->check_round)
        return 0;
    assert(from >= 0); /* only members are heard here */
    control->peers[from].answered = true;
    control->others_term = term > control->others_term ? term : control->others_term;
    if (last_term > control->others_last_term ||
        (last_term == control->others_last_term && last > control->others_last)) {
        control->others_last_term = last_term;
        control->others_last = last;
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
