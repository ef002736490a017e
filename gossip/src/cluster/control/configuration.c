/* Who decides. Two sets that decide under one configuration always have a seat in common, and so have those
 * of two neighbouring phases: that seat knows of what the other set decided. All that is never lost rests on
 * this. */
#include "gossip/configuration.h"
#include "replica/mutant.h"

#include <assert.h>

static bool contains(const struct replica_id *stores, size_t n, const struct replica_id *store)
{
    for (size_t i = 0; i < n; i++)
        if (replica_id_equal(&stores[i], store))
            return true;
    return false;
}

bool gossip_configuration_is_voter(const struct gossip_configuration *configuration,
                                   const struct replica_id *store)
{
    return contains(configuration->voters, configuration->voters_n, store);
}

bool gossip_configuration_has_seat(const struct gossip_configuration *configuration,
                                   const struct replica_id *store)
{
    return gossip_configuration_is_voter(configuration, store) ||
           contains(configuration->next, configuration->next_n, store);
}

bool gossip_configuration_counts(const struct gossip_configuration *configuration,
                                 const struct replica_id *store)
{
    return gossip_configuration_is_voter(configuration, store) ||
           (configuration->phase >= GOSSIP_PHASE_JOINT &&
            gossip_configuration_has_seat(configuration, store));
}

void gossip_configuration_seats(const struct gossip_configuration *configuration,
                                struct gossip_seats *ret_seats)
{
    assert(configuration->voters_n <= GOSSIP_VOTERS_MAX);
    assert(configuration->next_n <= GOSSIP_VOTERS_MAX);
    ret_seats->n = 0;
    for (size_t i = 0; i < configuration->voters_n; i++)
        ret_seats->stores[ret_seats->n++] = configuration->voters[i];
    for (size_t i = 0; i < configuration->next_n; i++)
        if (!gossip_configuration_is_voter(configuration, &configuration->next[i]))
            ret_seats->stores[ret_seats->n++] = configuration->next[i];
}

int gossip_seats_index(const struct gossip_seats *seats, const struct replica_id *store)
{
    for (size_t i = 0; i < seats->n; i++)
        if (replica_id_equal(&seats->stores[i], store))
            return (int)i;
    return -1;
}

/* How many of these members are among the seats of the set. */
static size_t count(const struct gossip_configuration *configuration, const struct replica_id *members,
                    size_t n, gossip_seat_set set)
{
    struct gossip_seats seats;
    size_t found = 0;
    gossip_configuration_seats(configuration, &seats);
    for (size_t i = 0; i < seats.n; i++)
        found += (set >> i & 1) != 0 && contains(members, n, &seats.stores[i]);
    return found;
}

bool gossip_configuration_next_majority(const struct gossip_configuration *configuration, gossip_seat_set set)
{
    return count(configuration, configuration->next, configuration->next_n, set) > configuration->next_n / 2;
}

static bool needs_next(const struct gossip_configuration *configuration)
{
    return !REPLICA_MUTANT(JOINT_BY_HALF) &&
           (configuration->phase == GOSSIP_PHASE_JOINT || configuration->phase == GOSSIP_PHASE_SEALED);
}

bool gossip_configuration_decides(const struct gossip_configuration *configuration, gossip_seat_set set)
{
    return count(configuration, configuration->voters, configuration->voters_n, set) >
               configuration->voters_n / 2 &&
           (!needs_next(configuration) || gossip_configuration_next_majority(configuration, set));
}

/* If all others together would not decide, nobody can without these. */
bool gossip_configuration_blocked(const struct gossip_configuration *configuration, gossip_seat_set set)
{
    return !gossip_configuration_decides(configuration, ~set);
}

uint64_t gossip_configuration_reached(const struct gossip_configuration *configuration,
                                      const uint64_t seqs[GOSSIP_SEATS_MAX])
{
    struct gossip_seats seats;
    gossip_seat_set counted = 0;
    uint64_t seq;
    gossip_configuration_seats(configuration, &seats);
    do { /* they are counted in, those that have most first */
        size_t most = 0;
        seq = 0;
        for (size_t i = 0; i < seats.n; i++)
            if ((counted >> i & 1) == 0 && seqs[i] > seq) {
                most = i;
                seq = seqs[i];
            }
        counted |= (gossip_seat_set)1 << most;
    } while (seq > 0 && !gossip_configuration_decides(configuration, counted));
    return seq;
}

/* So that a vector which still names them has places for the present voters, too. */
#define CUT_MAX (REPLICA_VECTOR_MAX - GOSSIP_VOTERS_MAX)

void gossip_configuration_add_cut(const struct gossip_configuration *configuration,
                                  const struct replica_vector *ended, struct replica_vector *ret_cut)
{
    struct replica_vector cut = configuration->cut;
    for (size_t i = 0; i < ended->n; i++)
        if (ended->entries[i].actor.epoch == configuration->minting)
            while (cut.n == CUT_MAX || /* full: all actors of the oldest epoch go, and `since` says so */
                   replica_vector_raise(&cut, &ended->entries[i].actor, ended->entries[i].seq) != 0) {
                struct replica_vector later = {.since = UINT64_MAX};
                for (size_t k = 0; k < cut.n; k++)
                    if (cut.entries[k].actor.epoch < later.since)
                        later.since = cut.entries[k].actor.epoch;
                later.since++;
                (void)replica_vector_join(&cut, &later);
            }
    *ret_cut = cut;
}

bool gossip_configuration_take(const struct gossip_configuration *configuration,
                               struct replica_vector *vector)
{
    if (vector->since > configuration->minting)
        return false;
    for (size_t i = vector->n; i > 0; i--) {
        const struct replica_actor actor = vector->entries[i - 1].actor;
        if (actor.epoch > configuration->minting)
            return false;
        if (actor.epoch < configuration->cut.since ||
            (actor.epoch == configuration->minting &&
             !gossip_configuration_is_voter(configuration, &actor.store)))
            (void)replica_vector_set(vector, &actor, 0);
    }
    if (configuration->minting > 1) /* before that nobody had ended */
        replica_vector_cut(vector, configuration->minting, &configuration->cut);
    return true;
}

bool gossip_configuration_admits(const struct gossip_configuration *configuration,
                                 const struct replica_dot *dot)
{
    if (dot->actor.epoch == configuration->minting)
        return gossip_configuration_is_voter(configuration, &dot->actor.store);
    return dot->actor.epoch < configuration->minting && dot->actor.epoch >= configuration->cut.since &&
           replica_vector_covers_dot(&configuration->cut, dot);
}

int gossip_configuration_compare(const struct gossip_configuration *a, const struct gossip_configuration *b)
{
    if (a->epoch != b->epoch)
        return a->epoch < b->epoch ? -1 : 1;
    return a->phase == b->phase ? 0 : a->phase < b->phase ? -1 : 1;
}
