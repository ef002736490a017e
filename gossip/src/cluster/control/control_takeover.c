/* The control log's side of a takeover (gossip/takeover.h).
 *
 * The survivor moves its term, index and epochs to the next multiple of ERA. The former members cannot get that far in
 * their own history, so its registry and configurations are newer than all of theirs.
 *
 * Former members that return together are a majority among themselves, and would never ask the survivor for news. The
 * members therefore tell every storage node of the new era, and the receiver gives up a log of an earlier one. */
#include "cluster/control/control.h"

#include "replica/mutant.h"

#include <assert.h>

#define ERA ((uint64_t)1 << 32)

static uint64_t next_era(uint64_t number)
{
    return (number / ERA + 1) * ERA;
}

bool control_takeover_has_majority(const struct gossip_control *control,
                                   const struct gossip_configuration *configuration)
{
    struct gossip_seats seats;
    gossip_seat_set alive = 0;
    gossip_configuration_seats(configuration, &seats);
    for (size_t i = 0; i < seats.n; i++)
        alive |= (gossip_seat_set)gossip_member_is_alive(control->member, &seats.stores[i]) << i;
    return gossip_configuration_decides(configuration, alive);
}

/* Any entry of this log may have been committed, and answered, by the others. */
void control_takeover_apply_log(struct gossip_control *control, struct gossip_update *update)
{
    if (!control->keeps_log)
        return;
    control_raft_follow(control, control->term, NULL, update);
    control->commit = control_log_last(&control->log);
    while (control->registry.index < control->commit && !update->failed)
        control_replicate_apply(control, update);
}

static void seat_alone(struct gossip_configuration *configuration, const struct replica_id *self)
{
    configuration->epoch = next_era(configuration->epoch);
    configuration->phase = GOSSIP_PHASE_FINAL;
    configuration->voters_n = 1;
    configuration->voters[0] = *self;
    configuration->next_n = 0;
}

void control_takeover_volume(struct gossip_control *control, const struct replica_id *id,
                             const struct replica_vector *kept, uint64_t promised)
{
    struct gossip_volume *volume = control_registry_find(&control->registry, id);
    struct gossip_configuration *configuration = &volume->configuration;
    /* Former voters that go on elsewhere must lose the prefix, or each side would collect the other's objects. */
    if (volume->bucket.address[0] != '\0' && !REPLICA_MUTANT(TAKE_OVER_SAME_OWNER))
        volume->bucket.epoch++;
    gossip_configuration_add_cut(configuration, kept, &configuration->cut);
    seat_alone(configuration, &control->self);
    configuration->minting = configuration->epoch;
    if (promised > configuration->floor)
        configuration->floor = promised;
}

void control_takeover_log(struct gossip_control *control, struct gossip_update *update)
{
    struct control_registry *registry = &control->registry;
    assert(control->visible);
    control_raft_follow(control, next_era(control->term), NULL, update);
    /* Verdicts that only the others knew must not look undecided. */
    registry->index = registry->forgotten = next_era(registry->index);
    registry->outcomes_n = registry->outcomes_next = 0;
    for (size_t i = 0; i < registry->n;
         i++) { /* Copies pull by index, so each volume needs a new one of its own. */
        registry->by_id[i]->index = ++registry->index;
        control_registry_write_volume(registry->by_id[i], update);
        gossip_update_note(update, GOSSIP_NOTE_VOLUME, &registry->by_id[i]->id, NULL, NULL);
    }
    control_registry_change_all(registry);
    registry->complete = control->commit = registry->index;
    registry->term = control->term;
    seat_alone(&registry->members, &control->self);
    control_registry_write_state(registry, update);
    control_log_reset(control, registry->index, registry->term, update);
    control_copy_drop(&control->copy);
    control->keeps_log = true;
    control->is_checking = false;
    control->election_ms = control->now_ms;
    control_members_refresh(control);
    control_verdict_announce(update);
    update->sync = update->again = true;
}

/* Telling the others */

static void tell_era(const struct gossip_control *control, const struct replica_id *to,
                     struct gossip_update *update)
{
    if (control_peer_index(control, to) >= 0 || REPLICA_MUTANT(TAKE_OVER_IN_SILENCE))
        return;
    CONTROL_SEND(control, to, CONTROL_ERA, control_record_code_members, &control->registry.members, true,
                 update);
}

/* A member that starts waits several heartbeats for the others before it votes, so this reaches it in time. */
void control_takeover_timer(struct gossip_control *control, struct gossip_update *update)
{
    struct gossip_member_record record;
    size_t cursor = 0;
    if (control->registry.members.epoch < ERA || !control_is_member(control))
        return;
    if (control->now_ms >= control->era_ms) {
        control->era_ms = control->now_ms + control->options.election_ms / 2;
        while (gossip_member_next(control->member, &cursor, &record))
            if ((record.roles & GOSSIP_MEMBER_VOTE) != 0 &&
                gossip_member_is_alive(control->member, &record.store))
                tell_era(control, &record.store, update);
    }
    gossip_update_wake(update, control->era_ms);
}

bool control_takeover_is_seated(const struct gossip_control *control, const struct replica_id *store)
{
    for (size_t i = 0; i < gossip_control_volumes(control); i++)
        if (gossip_configuration_has_seat(&gossip_control_volume_at(control, i)->configuration, store))
            return true;
    return false;
}

/* Only a node that this one already trusts with a vote may end its era. */
static bool may_take_over(const struct gossip_control *control, const struct gossip_message *message)
{
    return message->from->role == GOSSIP_ROLE_VOTER && message->from->every_volume &&
           (control_from_member(control, message) ||
            control_takeover_is_seated(control, &message->from->store));
}

int control_takeover_message(struct gossip_control *control, const struct gossip_message *message,
                             struct gossip_update *update)
{
    struct gossip_configuration members;
    if (CONTROL_READ(message, control_record_code_members, &members) != 0)
        return REPLICA_E_MALFORMED;
    if (members.epoch / ERA <= control->members.epoch / ERA || !may_take_over(control, message))
        return 0;
    control_members_adopt(control, &members, update);
    control_copy_urgently(control, &message->from->store, update);
    return 0;
}
