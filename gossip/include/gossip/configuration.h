/* configuration: a volume's voters, as data in the control log, and what counts as a quorum of them.
 *
 * A change of voters is one new epoch, gone through in phases:
 *
 *   final(e) ─▶ learning(e+1) ─▶ joint(e+1) ─▶ sealed(e+1) ─▶ final(e+1)
 *                   └───────────────┴──────────────┴─▶ final(e+2): given up, the voters stay who they were
 *
 *   learning   the next members copy; the voters decide alone
 *   joint      both decide: a majority of the voters and one of the next
 *   sealed     nobody's ack counts. What the vectors of a majority of both, told under this phase, join to is
 *              driven to a majority of the next members, and becomes the cut of the final phase
 *   final      the next members are the voters, and mint as new actors. Dots of former actors beyond the cut
 *              never were
 *
 * Every ack, mint and answer to a reload names (epoch, phase); a quorum counts equal ones only. Stores adopt
 * them only forwards. Pure values. */
#ifndef GOSSIP_CONFIGURATION_H
#define GOSSIP_CONFIGURATION_H

#include "replica/vector.h"

#define GOSSIP_VOTERS_MAX 9                       /* of one volume */
#define GOSSIP_SEATS_MAX  (2 * GOSSIP_VOTERS_MAX) /* while they change: the voters, and the next ones */

/* In order. */
enum gossip_phase {
    GOSSIP_PHASE_LEARNING = 1,
    GOSSIP_PHASE_JOINT = 2,
    GOSSIP_PHASE_SEALED = 3,
    GOSSIP_PHASE_FINAL = 4
};

struct gossip_configuration {
    uint64_t epoch; /* from 1 */
    enum gossip_phase phase;
    /* The voters mint as actors of this epoch: that of the final phase which admitted them; ≤ epoch */
    uint64_t minting;
    size_t voters_n;
    struct replica_id voters[GOSSIP_VOTERS_MAX];
    size_t next_n; /* 0 in the final phase */
    struct replica_id next[GOSSIP_VOTERS_MAX];
    /* The last dots of actors of epochs before `minting`, as the change that admitted the voters cut them.
     * Empty in the first epoch. */
    struct replica_vector cut;
    /* The voters mint nothing at or below this hlc: their predecessors may have promised so. 0 in the first
     * epoch */
    uint64_t floor;
};

/* Everybody who has a part in it: the voters in their order, then those of the next members that are not
 * among them. A seat's index is stable within one (epoch, phase). */
struct gossip_seats {
    size_t n;
    struct replica_id stores[GOSSIP_SEATS_MAX];
};
void gossip_configuration_seats(const struct gossip_configuration *configuration,
                                struct gossip_seats *ret_seats);
int gossip_seats_index(const struct gossip_seats *seats, const struct replica_id *store); /* −1: none */
/* Whether the store is one of them: it votes, or will. */
bool gossip_configuration_has_seat(const struct gossip_configuration *configuration,
                                   const struct replica_id *store);

bool gossip_configuration_is_voter(const struct gossip_configuration *configuration,
                                   const struct replica_id *store);
/* Whether something may be decided by what the store says: not by a next member that still copies. */
bool gossip_configuration_counts(const struct gossip_configuration *configuration,
                                 const struct replica_id *store);

/* The voter that decides conditional commits. It stays the same for as long as `minting` does. Borrowed. */
static inline const struct replica_id *
gossip_configuration_sequencer(const struct gossip_configuration *configuration)
{
    return &configuration->voters[0];
}
static inline bool gossip_configuration_is_sequencer(const struct gossip_configuration *configuration,
                                                     const struct replica_id *store)
{
    return replica_id_equal(gossip_configuration_sequencer(configuration), store);
}

/* A set of seats: bit i is seat i. */
typedef uint32_t gossip_seat_set;
/* Whether these seats decide: a majority of the voters, in the joint and the sealed phase one of the next
 * members, too. */
bool gossip_configuration_decides(const struct gossip_configuration *configuration, gossip_seat_set seats);
/* Whether no set without these seats could decide any more. */
bool gossip_configuration_blocked(const struct gossip_configuration *configuration, gossip_seat_set seats);
/* A majority of the next members alone. */
bool gossip_configuration_next_majority(const struct gossip_configuration *configuration,
                                        gossip_seat_set seats);
/* The highest number that seats which decide have all reached; seqs: what each seat has, by its index. 0:
 * none. */
uint64_t gossip_configuration_reached(const struct gossip_configuration *configuration,
                                      const uint64_t seqs[GOSSIP_SEATS_MAX]);

/* The cut of the next voters: what the present ones' actors are left with joins what is known of their
 * predecessors, the oldest of whom give up their places: so that who slept through several changes still
 * learns exactly what became of each actor. */
void gossip_configuration_add_cut(const struct gossip_configuration *configuration,
                                  const struct replica_vector *ended, struct replica_vector *ret_cut);

/* A vector that somebody told: what it has of ended actors beyond their cut goes, and with it what cannot be
 * judged any more, and actors that are none, since only voters mint. False: it tells of actors that are not
 * known under this configuration. */
bool gossip_configuration_take(const struct gossip_configuration *configuration,
                               struct replica_vector *vector);
/* Whether there may be such a delta: its actor mints now, or ended no earlier than with the last change and
 * had got so far. */
bool gossip_configuration_admits(const struct gossip_configuration *configuration,
                                 const struct replica_dot *dot);

/* Below 0: a is older than b; by epoch, then phase. */
int gossip_configuration_compare(const struct gossip_configuration *a, const struct gossip_configuration *b);

#endif
