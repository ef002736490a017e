/* Collects the evidence that a cache's history differs from the voters'. audit.h draws the states. */
#include "volume/replication/audit.h"

#include "replica/mutant.h"
#include "volume/replication/activity.h"
#include "volume/replication/lean.h"
#include "volume/replication/replication.h"

#include <string.h>

bool audit_applies(const struct attached_volume *attached)
{
    return !attached->audit.seated || attached->audit.unchecked;
}

bool audit_blocks_deltas(const struct attached_volume *attached)
{
    return attached->audit.phase == AUDIT_FOLLOWING || attached->audit.foreign;
}

bool audit_is_disputed(const struct attached_volume *attached,
                       const struct gossip_configuration *configuration)
{
    return audit_blocks_deltas(attached) || dissent_is_majority(&attached->audit.dissent, configuration);
}

/* Fingerprints */

struct audit_fingerprint audit_fingerprint_of(const struct replica_vector *applied,
                                              const struct replica_totals *totals)
{
    uint64_t hash = gossip_mix(applied->since);
    for (size_t i = 0; i < applied->n; i++) {
        const struct replica_actor *actor = &applied->entries[i].actor;
        hash = gossip_mix(hash ^ replica_u64_decode(actor->store.bytes));
        hash = gossip_mix(hash ^ replica_u64_decode(actor->store.bytes + 8));
        hash = gossip_mix(hash ^ actor->epoch);
        hash = gossip_mix(hash ^ applied->entries[i].seq);
    }
    const struct replica_totals lean = replica_lean_totals(totals);
    const uint64_t state = replica_u64_decode(totals->state_hash);
    return (struct audit_fingerprint){hash, state, state ^ replica_u64_decode(lean.state_hash)};
}

struct audit_fingerprint audit_own_fingerprint(const struct attached_volume *attached)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    return state->applied_seq == 0 ? (struct audit_fingerprint){.vector = 0}
                                   : audit_fingerprint_of(&state->applied, &state->totals);
}

/* This replica's state at that vector. False: it is not at that vector, and has not been lately. */
static bool find_state(const struct attached_volume *attached, uint64_t vector,
                       struct audit_fingerprint *ret_own)
{
    struct audit_fingerprint own = audit_own_fingerprint(attached);
    for (size_t i = 0; i < AUDIT_RECENT && own.vector != vector; i++)
        own = attached->audit.recent[i];
    *ret_own = own;
    return vector != 0 && own.vector == vector;
}

/* Either of them may be of a lean replica. */
static bool is_same_state(const struct audit_fingerprint *a, const struct audit_fingerprint *b)
{
    return a->state == b->state || a->state == (b->state ^ b->trees) || b->state == (a->state ^ a->trees);
}

bool audit_contradicts(const struct attached_volume *attached, const struct audit_fingerprint *theirs)
{
    struct audit_fingerprint own;
    return find_state(attached, theirs->vector, &own) && !is_same_state(&own, theirs);
}

static void raise_doubt(struct attached_volume *attached, struct gossip_update *update)
{
    attached->audit.doubted = true;
    activity_mark(attached);
    update->again = true;
}

/* A seat that is known to contradict raises no further doubt, because each doubt delays reloads. */
static void note_contradiction(struct attached_volume *attached, size_t seat, struct gossip_update *update)
{
    struct attached_audit *audit = &attached->audit;
    const gossip_seat_set bit = (gossip_seat_set)1 << seat;
    if ((audit->dissent.contradicts & bit) == 0)
        raise_doubt(attached, update);
    audit->dissent.contradicts |= bit;
}

static void compare_ahead(struct attached_volume *attached, size_t seat, struct gossip_update *update)
{
    struct attached_audit *audit = &attached->audit;
    struct audit_fingerprint own;
    if (!find_state(attached, audit->ahead[seat].vector, &own))
        return;
    if (is_same_state(&own, &audit->ahead[seat])) {
        audit->dissent.contradicts &= ~((gossip_seat_set)1 << seat);
        audit->agreed = true;
        update->again = update->again || audit->phase == AUDIT_ASKING;
    } else {
        note_contradiction(attached, seat, update);
    }
    audit->ahead[seat].vector = 0;
}

void audit_note_applied(struct attached_volume *attached, struct gossip_update *update)
{
    struct attached_audit *audit = &attached->audit;
    audit->recent[audit->recent_next] = audit_own_fingerprint(attached);
    audit->recent_next = (audit->recent_next + 1) % AUDIT_RECENT;
    for (size_t seat = 0; seat < GOSSIP_SEATS_MAX && audit_applies(attached); seat++)
        if (audit->ahead[seat].vector != 0)
            compare_ahead(attached, seat, update);
}

/* What seats say */

/* -1: the store has no seat, or this replica is not audited now. */
static int audited_seat(const struct gossip_replication *replication, const struct attached_volume *attached,
                        const struct replica_id *store)
{
    const struct gossip_configuration *configuration = replication_configuration(replication, attached);
    struct gossip_seats seats;
    if (configuration == NULL || !audit_applies(attached) || attached->audit.phase == AUDIT_FOLLOWING)
        return -1;
    gossip_configuration_seats(configuration, &seats);
    return gossip_seats_index(&seats, store);
}

void audit_hear_fingerprint(const struct gossip_replication *replication, struct attached_volume *attached,
                            const struct replica_id *from, const struct audit_fingerprint *theirs,
                            struct gossip_update *update)
{
    const int seat = audited_seat(replication, attached, from);
    if (seat < 0)
        return;
    attached->audit.ahead[seat] = *theirs;
    compare_ahead(attached, (size_t)seat, update);
}

/* A digest may be older than what is applied here, so it is only a reason to ask. */
void audit_hear_stored(const struct gossip_replication *replication, struct attached_volume *attached,
                       const struct replica_id *from, const struct replica_vector *stored,
                       struct gossip_update *update)
{
    struct attached_audit *audit = &attached->audit;
    const int seat = audited_seat(replication, attached, from);
    if (seat < 0)
        return;
    audit->behind &= ~((gossip_seat_set)1 << seat);
    if (replica_vector_covers(stored, &replica_volume_state(attached->volume)->applied))
        return;
    audit->behind |= (gossip_seat_set)1 << seat;
    if (gossip_configuration_decides(replication_configuration(replication, attached),
                                     audit->behind | audit->dissent.contradicts))
        raise_doubt(attached, update);
}

void audit_hear_committed(struct attached_volume *attached, const struct replica_vector *committed)
{
    if (attached->audit.phase == AUDIT_ASKING)
        (void)replica_vector_join(&attached->audit.newest, committed);
}

bool audit_awaits_newer(const struct attached_volume *attached, const struct replica_vector *offered,
                        uint64_t now_ms)
{
    return now_ms < attached->audit.until_ms && !replica_vector_covers(offered, &attached->audit.newest) &&
           !REPLICA_MUTANT(FOLLOW_LAGGING_VOTER);
}

void audit_hear_mismatch(const struct gossip_replication *replication, struct attached_volume *attached,
                         const struct replica_id *from, struct gossip_update *update)
{
    const int seat = audited_seat(replication, attached, from);
    if (seat < 0 || audit_own_fingerprint(attached).vector == 0)
        return;
    note_contradiction(attached, (size_t)seat, update);
}

/* Changes */

/* Whether the vector has dots of an epoch that the configuration has not reached, or beyond an actor's
 * cut. */
static bool is_foreign(const struct replica_vector *vector, const struct gossip_configuration *configuration)
{
    for (size_t i = 0; i < vector->n; i++) {
        const struct replica_dot dot = {.actor = vector->entries[i].actor, .seq = vector->entries[i].seq};
        if (dot.actor.epoch >= configuration->cut.since && !gossip_configuration_admits(configuration, &dot))
            return true;
    }
    return vector->since > configuration->minting;
}

void audit_follow_change(struct attached_volume *attached, const struct gossip_configuration *configuration,
                         const struct replica_id *self, struct gossip_update *update)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    const bool seated = gossip_configuration_has_seat(configuration, self);
    const bool has_voted = state->held.n > 0 || state->held.since > 0;
    const bool alone = configuration->voters_n == 1 && gossip_configuration_is_voter(configuration, self);
    struct attached_audit *audit = &attached->audit;
    const bool foreign = !state->map_lost && is_foreign(&state->ordered, configuration);
    /* A seat from before a restart is not new. Voters that restart may have no record of holding anything, and if a
     * majority of them were silent, nobody would answer their audits. */
    const bool new_seat = audit->loaded ? !audit->seated && state->ordered_seq > 0 : foreign;
    audit->unchecked = seated && !alone && (audit->unchecked || (new_seat && !has_voted));
    audit->unchecked |= seated && state->is_lean && !REPLICA_MUTANT(LEAN_VOTER);
    audit->seated = seated;
    audit->loaded = true;
    audit->foreign = audit_applies(attached) && foreign;
    /* The seats may be other stores now, so an audit begins again. */
    audit->doubted = audit->doubted || audit->phase == AUDIT_ASKING;
    if (audit->phase == AUDIT_ASKING || !audit_applies(attached))
        audit->phase = AUDIT_IDLE;
    memset(audit->ahead, 0, sizeof audit->ahead);
    memset(&audit->dissent, 0, sizeof audit->dissent);
    audit->behind = 0;
    update->again = update->again || audit->doubted || audit->unchecked || audit->foreign;
}

void audit_rewound(struct gossip_replication *replication, struct attached_volume *attached,
                   struct gossip_update *update)
{
    const struct replica_vector *applied = &replica_volume_state(attached->volume)->applied;
    attached->audit = (struct attached_audit){.loaded = true, .seated = attached->audit.seated};
    attached->audit.unchecked = attached->audit.seated && lean_is_filling(attached);
    activity_mark(attached);
    attached->peers_n = 0;
    memset(&attached->floor, 0, sizeof attached->floor);
    replica_vector_clear(&attached->target);
    replica_vector_clear(&attached->durable);
    for (size_t i = 0; i < attached->marks_n; i++)
        replica_vector_clear(&attached->marks[i].held);
    for (size_t i = 0; i < replica_view_table_count(replication->views); i++) {
        struct replica_view *view = replica_view_table_at(replication->views, i);
        if (replica_id_equal(&replica_view_info(view)->options.volume, &attached->id))
            replica_view_lost_history(view, applied, &update->log);
    }
    gossip_update_note(update, GOSSIP_NOTE_REWOUND, &attached->id, NULL, NULL);
}
