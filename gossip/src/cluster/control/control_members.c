/* The log's own members, and how they change: joint consensus (Ongaro's dissertation, 4.3), so that no
 * majority of an even number is ever needed on the way from one to three.
 *
 * The newest configuration in a log counts there, committed or not. Who is to become a member is a guest
 * first: it takes a snapshot and follows the log, and is counted nowhere. Once all guests have what is
 * committed, the leader appends the joint configuration, and when that is committed the final one. Its
 * members may leave the leader out: it leads until they have committed that.
 *
 *   copy ──snapshot──▶ guest ──joint──▶ member ──final without it──▶ guest ──nobody sends──▶ copy
 *
 * Who was away meanwhile knows none of those that lead now. It asks those it knows, or, if there are none
 * left, whoever votes; told of a committed configuration that its own log does not have, it drops that log.
 * Nothing that it ever acked is lost by that: the new members have agreed on what came later without it. */
#include "cluster/control/control_drive.h"
#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

/* In least election times: */
#define GUEST_ELECTIONS  10 /* a guest is served without being asked in again */
#define SILENT_ELECTIONS 2  /* one that hears nothing waits before it copies: meanwhile it learns nothing */
#define LOST_ELECTIONS   5  /* a member without a leader waits before it looks for others */

bool control_members_next(const struct gossip_configuration *now, const struct control_proposal *proposal,
                          struct gossip_configuration *ret_next)
{
    struct gossip_configuration next = *now;
    if (proposal->epoch != now->epoch || proposal->phase != now->phase)
        return false;
    if (proposal->change == CONTROL_CHANGE_JOIN && now->phase == GOSSIP_PHASE_FINAL) {
        next.epoch++;
        next.phase = GOSSIP_PHASE_JOINT;
        next.next_n = proposal->voters_n;
        memcpy(next.next, proposal->voters, sizeof next.next);
    } else if (proposal->change == CONTROL_CHANGE_FINISH && now->phase == GOSSIP_PHASE_JOINT) {
        next.phase = GOSSIP_PHASE_FINAL;
        next.voters_n = now->next_n;
        memcpy(next.voters, now->next, sizeof next.voters);
        next.next_n = 0;
    } else
        return false;
    *ret_next = next;
    return true;
}

/* Peers */

int control_peer_index(const struct gossip_control *control, const struct replica_id *store)
{
    for (size_t i = 0; i < control->peers_n; i++)
        if (replica_id_equal(&control->peers[i].store, store))
            return (int)i;
    return -1;
}

static uint64_t guest_patience(const struct gossip_control *control)
{
    return (uint64_t)control->options.election_ms * GUEST_ELECTIONS;
}

/* The seats come first, in their order; then, on a leader, guests: those who have just left among them, so
 * that they hear of it. */
static void seat_peers(struct gossip_control *control)
{
    struct control_peer before[CONTROL_PEERS_MAX];
    size_t before_n = control->peers_n;
    memcpy(before, control->peers, sizeof before);
    control->peers_n = 0;
    for (size_t i = 0; i < control->seats.n; i++) {
        struct control_peer peer = {.store = control->seats.stores[i],
                                    .next = control_log_last(&control->log) + 1,
                                    .heard_ms = control->now_ms};
        for (size_t j = 0; j < before_n; j++)
            if (replica_id_equal(&before[j].store, &peer.store))
                peer = before[j];
        peer.guest_until_ms = 0;
        control->peers[control->peers_n++] = peer;
    }
    for (size_t i = 0; control->role == CONTROL_LEADING && i < before_n; i++) {
        if (control_peer_index(control, &before[i].store) >= 0 || control->peers_n == CONTROL_PEERS_MAX ||
            replica_id_equal(&before[i].store, &control->self))
            continue;
        if (before[i].guest_until_ms == 0)
            before[i].guest_until_ms = control->now_ms + guest_patience(control);
        control->peers[control->peers_n++] = before[i];
    }
}

void control_members_refresh(struct gossip_control *control)
{
    struct gossip_configuration members = control->registry.members;
    for (uint64_t index = control->registry.index + 1; index <= control_log_last(&control->log); index++) {
        const struct control_entry *entry = control_log_at(&control->log, index);
        struct control_proposal proposal;
        if (entry != NULL && entry->kind == CONTROL_MEMBERS &&
            control_record_decode_proposal(entry->bytes, entry->size, &proposal) == 0)
            (void)control_members_next(&members, &proposal, &members);
    }
    control->members = members;
    gossip_configuration_seats(&members, &control->seats);
    control->self_index = gossip_seats_index(&control->seats, &control->self);
    seat_peers(control);
}

static void invite(struct gossip_control *control, const struct replica_id *store)
{
    int at = control_peer_index(control, store);
    if (at < 0 && control->peers_n < CONTROL_PEERS_MAX) {
        at = (int)control->peers_n++; /* next: 0, a snapshot first */
        control->peers[at] = (struct control_peer){.store = *store, .heard_ms = control->now_ms};
    }
    if (at >= (int)control->seats.n)
        control->peers[at].guest_until_ms = control->now_ms + guest_patience(control);
    if (at >= 0 && control->now_ms - control->peers[at].heard_ms >= guest_patience(control))
        control_watch_shun(control, store); /* it only seems to be here */
}

static void see_guests_off(struct gossip_control *control)
{
    for (size_t i = control->peers_n; i > control->seats.n; i--)
        if (control->now_ms >= control->peers[i - 1].guest_until_ms ||
            control_feature_is_lacking(control, &control->peers[i - 1].store,
                                       control_feature_of_log(control)))
            control->peers[i - 1] = control->peers[--control->peers_n];
}

/* The leader changes them */

static void append(struct gossip_control *control, struct control_proposal *step,
                   struct gossip_update *update)
{
    step->kind = CONTROL_MEMBERS;
    step->epoch = control->members.epoch;
    step->phase = control->members.phase;
    control_replicate_append(control, step, update);
}

/* Whether the newest configuration is committed, and so is something of this term: what a former leader left
 * unfinished may otherwise still come to count beside what this one begins. */
static bool is_settled(const struct gossip_control *control)
{
    uint64_t term = 0;
    return gossip_configuration_compare(&control->members, &control->registry.members) == 0 &&
           control_log_term(&control->log, control->commit, &term) && term == control->term;
}

/* A node that leaves goes on as a member while a volume counts on it: it may wait for a successor for long,
 * and may stay after all. */
static bool may_leave(const struct gossip_control *control, const struct replica_id *store)
{
    if (!control_watch_waits_to_leave(control, store))
        return false;
    for (size_t i = 0; i < gossip_control_volumes(control); i++)
        if (gossip_configuration_has_seat(&gossip_control_volume_at(control, i)->configuration, store))
            return false;
    return true;
}

/* Up to five; fewer than before only if somebody leaves whose place nobody can take. */
static bool choose_next(const struct gossip_control *control, struct control_proposal *step)
{
    const struct gossip_configuration *now = &control->members;
    bool leaves = false;
    size_t same = 0;
    step->voters_n = control_place_next(control, &control->cluster, control_feature_of_log(control),
                                        now->voters, now->voters_n, GOSSIP_CONTROL_MEMBERS_MAX, step->voters);
    for (size_t i = 0; i < now->voters_n; i++)
        leaves = leaves || may_leave(control, &now->voters[i]);
    for (size_t i = 0; i < step->voters_n; i++)
        same += gossip_configuration_is_voter(now, &step->voters[i]);
    return step->voters_n > 0 && (step->voters_n >= now->voters_n ? same < step->voters_n : leaves);
}

static bool has_caught_up(const struct gossip_control *control, const struct replica_id *store)
{
    int at = control_peer_index(control, store);
    if (replica_id_equal(store, &control->self))
        return true;
    return at >= 0 && control->peers[at].match >= control->commit &&
           control->now_ms - control->peers[at].heard_ms < control->options.election_ms;
}

/* Whether a change can begin. Once it is joint there is no way back: so all new members must be there and
 * have everything, and so must a majority of the next ones */
static bool are_ready(struct gossip_control *control, const struct control_proposal *step)
{
    size_t ready = 0;
    bool all_new = true;
    for (size_t i = 0; i < step->voters_n; i++) {
        bool caught_up = has_caught_up(control, &step->voters[i]);
        ready += caught_up;
        if (gossip_configuration_is_voter(&control->members, &step->voters[i]))
            continue;
        invite(control, &step->voters[i]);
        all_new = all_new && caught_up;
    }
    return (all_new && ready > step->voters_n / 2) || REPLICA_MUTANT(SEAT_WITHOUT_LOG);
}

void control_members_change(struct gossip_control *control, struct gossip_update *update)
{
    struct control_proposal step = {.change = CONTROL_CHANGE_JOIN};
    assert(control->role == CONTROL_LEADING);
    if (control->options.changes > 0 && is_settled(control) && control->members.phase == GOSSIP_PHASE_FINAL &&
        choose_next(control, &step) && are_ready(control, &step))
        append(control, &step, update);
}

static void lead_on(struct gossip_control *control, struct gossip_update *update)
{
    struct control_proposal step = {.change = CONTROL_CHANGE_FINISH};
    see_guests_off(control);
    if (control->members.phase == GOSSIP_PHASE_JOINT &&
        (is_settled(control) || REPLICA_MUTANT(LEAVE_JOINT_AT_ONCE)))
        append(control, &step, update);
    if (control->self_index < 0 &&
        /* this node is no member any more: the others have committed that */
        is_settled(control))
        control_raft_follow(control, control->term, NULL, update);
}

/* Who has no part in the log */

/* From now on this node has a copy of the registry like any other. */
static void drop_log(struct gossip_control *control, struct gossip_update *update)
{
    assert(control->keeps_log);
    control_raft_follow(control, control->term, NULL, update);
    control_log_reset(control, 0, 0, update);
    control->log.kept = 0;
    control->keeps_log = false;
    control->registry.term = 0;
    control->commit = control->registry.index;
    control_registry_write_state(&control->registry, update);
    control_members_refresh(control);
    control->copy.next_ms = control->now_ms;
}

static bool hears_leader(const struct gossip_control *control, uint32_t elections)
{
    return control->role == CONTROL_LEADING ||
           control->now_ms - control->leader_heard_ms < (uint64_t)control->options.election_ms * elections;
}

bool control_members_is_lost(const struct gossip_control *control)
{
    return control->keeps_log && control->seats.n > 1 && !hears_leader(control, LOST_ELECTIONS);
}

/* A committed configuration that this node's log does not have. */
void control_members_learn(struct gossip_control *control, const struct gossip_configuration *members,
                           struct gossip_update *update)
{
    if (gossip_configuration_compare(members, &control->members) <= 0 ||
        (control->keeps_log && hears_leader(control, LOST_ELECTIONS)))
        return;
    control_members_adopt(control, members, update);
}

void control_members_adopt(struct gossip_control *control, const struct gossip_configuration *members,
                           struct gossip_update *update)
{
    control->registry.members = *members;
    memset(&control->audit.dissent, 0, sizeof control->audit.dissent); /* it was of other seats */
    if (control->keeps_log)
        drop_log(control, update);
    else {
        control_registry_write_state(&control->registry, update);
        control_members_refresh(control);
    }
}

void control_members_timer(struct gossip_control *control, struct gossip_update *update)
{
    if (!control->visible)
        return;
    if (control->role == CONTROL_LEADING)
        lead_on(control, update);
    else if (control->keeps_log && control->self_index < 0) {
        if (!hears_leader(control, SILENT_ELECTIONS))
            drop_log(control, update);
        else
            gossip_update_wake(update, control->leader_heard_ms +
                                           (uint64_t)control->options.election_ms * SILENT_ELECTIONS);
    }
}
