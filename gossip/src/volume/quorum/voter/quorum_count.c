/* Counting: a delta is committed once a majority of equal (epoch, phase) holds it. The failure detector has
 * no part in this: who seems dead counts as one that holds nothing more than it last said. */
#include "volume/quorum/voter/quorum_voter.h"

#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>
#include <string.h>

static struct attached_peer *peer_of(struct attached_volume *attached, const struct replica_id *store)
{
    for (size_t i = 0; i < attached->peers_n; i++)
        if (replica_id_equal(&attached->peers[i].store, store))
            return &attached->peers[i];
    if (attached->peers_n == GOSSIP_SEATS_MAX ||
        replica_grow(&attached->peers, attached->peers_n, &attached->peers_capacity,
                     sizeof attached->peers[0]) != 0)
        return NULL;
    memset(&attached->peers[attached->peers_n], 0, sizeof attached->peers[0]);
    attached->peers[attached->peers_n].store = *store;
    return &attached->peers[attached->peers_n++];
}

/* The highest seq of actor that is known here to be somewhere. */
static uint64_t claimed_seq(const struct attached_volume *attached, const struct replica_actor *actor)
{
    uint64_t seq = replica_vector_get(&replica_volume_state(attached->volume)->committed, actor);
    for (size_t i = 0; i < attached->peers_n; i++) {
        uint64_t held = replica_vector_get(&attached->peers[i].held, actor);
        seq = held > seq ? held : seq;
    }
    return seq;
}

void quorum_count_want(struct attached_volume *attached, const struct replica_vector *wanted,
                       const struct replica_id *holder, struct gossip_update *update)
{
    const struct replica_vector *stored = &replica_volume_state(attached->volume)->stored;
    bool more = false;
    for (size_t i = 0; i < wanted->n; i++) {
        const struct replica_actor *actor = &wanted->entries[i].actor;
        uint64_t seq = claimed_seq(attached, actor);
        seq = seq < wanted->entries[i].seq ? seq : wanted->entries[i].seq;
        if (seq > replica_vector_get(stored, actor) &&
            replica_vector_raise(&attached->target, actor, seq) == 0)
            more = true;
    }
    if (more)
        gossip_update_note(update, GOSSIP_NOTE_PULL, &attached->id, holder, NULL);
}

/* What that seat is known to hold under this configuration. */
static uint64_t seat_seq(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                         const struct gossip_configuration *configuration, const struct replica_id *seat,
                         const struct replica_actor *actor)
{
    if (replica_id_equal(seat, &quorum->table->self) && attached->voting != NULL &&
        attached->voting->is_checking)
        return 0;
    if (replica_id_equal(seat, &quorum->table->self))
        return replica_vector_get(REPLICA_MUTANT(COUNT_UNSYNCED)
                                      ? &replica_volume_state(attached->volume)->held
                                      : &attached->durable,
                                  actor);
    for (size_t i = 0; i < attached->peers_n; i++) {
        const struct attached_peer *peer = &attached->peers[i];
        if (replica_id_equal(&peer->store, seat) &&
            (REPLICA_MUTANT(COUNT_ANY_PHASE) ||
             (peer->epoch == configuration->epoch && peer->phase == configuration->phase)))
            return replica_vector_get(&peer->held, actor);
    }
    return 0;
}

/* The highest seq of actor that enough seats hold. */
static uint64_t decided_seq(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                            const struct gossip_configuration *configuration,
                            const struct gossip_seats *seats, const struct replica_actor *actor)
{
    uint64_t seqs[GOSSIP_SEATS_MAX] = {0}, most = 0;
    assert(seats->n > 0); /* a majority of nobody would hold everything */
    assert(seats->n <= GOSSIP_SEATS_MAX);
    for (size_t i = 0; i < seats->n; i++) {
        seqs[i] = seat_seq(quorum, attached, configuration, &seats->stores[i], actor);
        most = seqs[i] > most ? seqs[i] : most;
    }
    for (size_t i = 0; REPLICA_MUTANT(SUSPICION_SHRINKS_QUORUM) && i < configuration->voters_n; i++)
        if (!replica_id_equal(&seats->stores[i], &quorum->table->self) &&
            !gossip_member_is_alive(quorum->member, &seats->stores[i]))
            seqs[i] = most;
    if (REPLICA_MUTANT(COMMIT_BY_MINORITY))
        return most;
    if (configuration->phase == GOSSIP_PHASE_SEALED && !REPLICA_MUTANT(COUNT_WHILE_SEALED))
        return 0;
    return gossip_configuration_reached(configuration, seqs);
}

int quorum_count(struct gossip_quorum *quorum, struct attached_volume *attached,
                 const struct gossip_volume *volume, struct gossip_update *update)
{
    struct replica_vector committed = {.n = 0}, actors = attached->durable;
    struct gossip_seats seats;
    bool rose = false;
    int rv = 0;
    for (size_t i = 0; i < attached->peers_n && rv == 0; i++)
        rv = replica_vector_join(&actors, &attached->peers[i].held);
    gossip_configuration_seats(&volume->configuration, &seats);
    for (size_t i = 0; i < actors.n && rv == 0; i++) {
        uint64_t seq =
            decided_seq(quorum, attached, &volume->configuration, &seats, &actors.entries[i].actor);
        if (seq > 0)
            rv = replica_vector_set(&committed, &actors.entries[i].actor, seq);
    }
    if (rv == 0)
        rv = replica_volume_commit(attached->volume, &committed, &update->log, &rose);
    if (rose)
        gossip_update_note(update, GOSSIP_NOTE_COMMITTED, &attached->id, NULL, NULL);
    return rv;
}

void quorum_count_all_held(const struct attached_volume *attached, struct replica_vector *ret_held)
{
    *ret_held = replica_volume_state(attached->volume)->held;
    /* Whoever names more actors than a vector takes is left out. */
    for (size_t i = 0; i < attached->peers_n; i++)
        (void)replica_vector_join(ret_held, &attached->peers[i].held);
}

/* Remembers what a store has marked as its own words. If it says less than before, it has lost something, and
 * only its older words can prove that to it: so those stay. */
static void keep_word(struct attached_peer *peer, const struct gossip_configuration *configuration,
                      const struct attached_word *word, const struct replica_vector *held)
{
    struct replica_vector before = peer->word.held;
    (void)gossip_configuration_take(configuration, &before);
    if (replica_vector_covers(held, &before))
        peer->word = *word;
}

int quorum_count_note_held(struct gossip_quorum *quorum, struct attached_volume *attached,
                           const struct replica_id *store, const struct attached_word *word,
                           enum gossip_phase phase, const struct replica_vector *held,
                           struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &attached->id);
    struct attached_peer *peer;
    uint64_t epoch = word->epoch;
    bool news;
    if (volume == NULL || !gossip_configuration_has_seat(&volume->configuration, store))
        return 0;
    if (replica_id_equal(store, &quorum->table->self))
        return 0; /* of itself it counts what is durable */
    peer = peer_of(attached, store);
    if (peer == NULL)
        return 0;
    if (epoch < peer->epoch || (epoch == peer->epoch && phase < peer->phase))
        return 0; /* it has said more since */
    if (peer->epoch != epoch || peer->phase != phase) {
        peer->epoch = epoch;
        peer->phase = phase;
        replica_vector_clear(&peer->held);
    }
    news = !replica_vector_covers(&peer->held, held);
    if (replica_vector_join(&peer->held, held) != 0)
        return REPLICA_E_MALFORMED;
    keep_word(peer, &volume->configuration, word, held);
    if (news && attached->voting != NULL)
        quorum_hold_pull_for_followers(attached, update);
    return quorum_count(quorum, attached, volume, update);
}
