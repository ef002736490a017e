/* Amnesia: a store that has lost what it had synced must not vote.
 *
 * A disk may go back in time: somebody puts an old copy back, or a sync was none. Then the store has acked
 * deltas that it does not have any more, and a commit that counted on its ack may be held by fewer voters
 * than a majority. Nothing on the disk tells, but the other voters can. So each voter checks itself:
 *
 *   voting ──▶ checking ──▶ voting     enough seats have answered, and all that they named is here
 *                  │
 *                  └──▶ lost           the store had more, or it has a twin
 *
 * A check begins when the store starts, and when its seat begins to count. A store that is lost votes no
 * more. Its shell starts it again under a new identity, and its seat goes to another store.
 *
 * While it checks, the voter is silent. It asks the other seats (QUORUM_RETURN) what they have heard it say
 * and what they hold. It may go on once a majority without it has answered, and it holds all of that:
 * whatever was counted with this store's ack was acked by one of those, too. Of three voters those are both
 * others.
 *
 * A volume must survive the death of a voter. So if a seat stays away, or what it holds does not come, the
 * voter goes on after a while with what there is. If just that seat had the only other copy of what was
 * forgotten, it is lost. Asking others what they hold, and not only what they have heard, is for the case
 * that they were started again, too: what they have heard is in their memory only.
 *
 * To give up an identity is for good, and one lying voter could have every other store do it. So nobody is
 * believed in this: the others hand back the store's own statements with its own marks (replica/proof.h).
 * What somebody merely says that this store had is waited for like what others hold. */
#include "volume/quorum/voter/quorum_voter.h"

#include "replica/error.h"
#include "replica/mutant.h"

#include <assert.h>

/* Seats that have not answered are asked again after a pause that grows from the first to the second. It
 * begins short, because a new volume may not have come to them yet, and its first commit waits for this
 * check */
#define PAUSE_FIRST_MS 20
#define PAUSE_MS       300
/* So long after its start a node knows who is there; then seats that seem gone are not waited for */
#define ACQUAINTED_MS 10000
/* What others hold is waited for longer than their answers: whoever told of it is there, and goes on voting
 * meanwhile */
#define HOLDING_MS 2000
/* Also a voter that is sure of itself asks now and then, for one volume after the other: if a twin runs, it
 * gets some of the answers, and notices that it never asked */
#define ASK_AGAIN_MS 5000
#define TWIN_MS      60000 /* after a start; earlier an answer may be for the run before */
/* By then two nodes with one identity have heard of each other, and one has changed its own
 * (member_twin.c) */
#define PART_MS 10000

void quorum_amnesia_found(struct gossip_quorum *quorum)
{
    quorum->lost = !REPLICA_MUTANT(VOTE_WITHOUT_MEMORY);
}

void quorum_amnesia_begin_life(struct gossip_quorum *quorum, struct gossip_time time)
{
    quorum->began_ms = time.now_ms;
    quorum->began_wall_ms = time.wall_ms;
    quorum->twin_ms = 0;
}

void quorum_amnesia_check(struct attached_voting *voting)
{
    voting->is_checking = !REPLICA_MUTANT(VOTE_WITHOUT_MEMORY);
    voting->check_at_ms = 0;
    voting->check_pause_ms = PAUSE_FIRST_MS;
    voting->check_answered = 0;
    replica_vector_clear(&voting->others);
}

void quorum_amnesia_check_all_again(struct gossip_quorum *quorum, struct gossip_time time)
{
    quorum_amnesia_begin_life(quorum, time);
    for (size_t i = 0; i < quorum->table->n; i++) {
        struct attached_voting *voting = quorum->table->items[i]->voting;
        if (voting == NULL)
            continue;
        voting->check_epoch = 0;
        quorum_amnesia_check(voting);
    }
}

bool quorum_amnesia_doubt(struct attached_volume *attached, int seat, struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    assert(seat >= 0);
    if (voting == NULL || (voting->doubted >> seat & 1) != 0)
        return false;
    voting->doubted |= (gossip_seat_set)1 << seat;
    voting->check_epoch = 0;
    quorum_amnesia_check(voting);
    update->again = true;
    return true;
}

/* This store's own statements, as they are marked */

static void begin_word(const struct attached_volume *attached, uint64_t epoch,
                       const struct replica_vector *held, struct replica_buffer *ret_statement)
{
    replica_proof_begin(ret_statement, attached->secret, "held");
    replica_pack_id(ret_statement, &attached->id);
    replica_pack_uint(ret_statement, epoch);
    replica_vector_pack(ret_statement, held);
}

void quorum_amnesia_prove(const struct attached_volume *attached, uint64_t epoch,
                          const struct replica_vector *held, struct replica_proof *ret_proof)
{
    struct replica_buffer statement;
    begin_word(attached, epoch, held, &statement);
    replica_proof_make(&statement, ret_proof);
}

static void begin_question(const struct gossip_quorum *quorum, const struct quorum_question *question,
                           struct replica_buffer *ret_statement)
{
    replica_proof_begin(ret_statement, &quorum->table->secret, "asked");
    replica_pack_uint(ret_statement, question->round);
    replica_pack_uint(ret_statement, question->wall_ms);
}

/* Asking */

static void ask_seats(struct gossip_quorum *quorum, const struct attached_volume *attached,
                      const struct gossip_seats *seats, struct gossip_time time, struct gossip_update *update)
{
    struct quorum_question question = {.round = attached->voting->check_round, .wall_ms = time.wall_ms};
    struct replica_buffer statement;
    begin_question(quorum, &question, &statement);
    replica_proof_make(&statement, &question.proof);
    QUORUM_SEND_EACH(update, seats->stores,
                     quorum_wire_other_seats(quorum, seats) & ~attached->voting->check_answered,
                     QUORUM_RETURN, &attached->id, quorum_wire_return, &question, false);
}

/* Whose answers are worth waiting for. Some time after the start membership knows who is gone, and then the
 * first commit of a new volume need not wait for them. */
static gossip_seat_set awaited(const struct gossip_quorum *quorum, const struct gossip_seats *seats,
                               uint64_t now_ms)
{
    gossip_seat_set set = 0;
    for (size_t i = 0; i < seats->n; i++)
        if (now_ms < quorum->began_ms + ACQUAINTED_MS ||
            gossip_member_is_alive(quorum->member, &seats->stores[i]))
            set |= (gossip_seat_set)1 << i;
    return set;
}

/* Whether those who have answered decide without this store; or with it, if nobody is left to wait for. */
static bool have_enough_answered(const struct attached_voting *voting,
                                 const struct gossip_configuration *configuration, gossip_seat_set self,
                                 gossip_seat_set awaited_seats, uint64_t now_ms)
{
    bool waits = (awaited_seats & ~(voting->check_answered | self)) != 0 && now_ms < voting->check_until_ms;
    return gossip_configuration_decides(configuration, voting->check_answered | (waits ? 0 : self));
}

/* Whether all that this store had said is here and was checked since the start, contents included; and what
 * the others hold, unless that has been waited for long enough. */
static bool holds_enough(const struct attached_volume *attached, uint64_t now_ms)
{
    const struct attached_voting *voting = attached->voting;
    const struct replica_vector *held = &replica_volume_state(attached->volume)->held;
    return !voting->busy && replica_vector_covers(held, &voting->said) &&
           (now_ms >= voting->check_until_ms + HOLDING_MS || replica_vector_covers(held, &voting->others));
}

void quorum_amnesia_continue(struct gossip_quorum *quorum, struct attached_volume *attached,
                             const struct gossip_volume *volume, struct gossip_time time,
                             struct gossip_update *update)
{
    const struct gossip_configuration *configuration = &volume->configuration;
    struct attached_voting *voting = attached->voting;
    struct gossip_seats seats;
    gossip_seat_set self;
    int own_seat;
    if (!voting->is_checking)
        return;
    gossip_configuration_seats(configuration, &seats);
    own_seat = gossip_seats_index(&seats, &quorum->table->self);
    assert(own_seat >= 0);
    self = (gossip_seat_set)1 << own_seat;
    if (voting->check_epoch != configuration->epoch || voting->check_phase != configuration->phase) {
        voting->check_epoch = configuration->epoch;
        voting->check_phase = configuration->phase;
        voting->check_round = ++quorum->rounds;
        voting->check_at_ms = 0;
        voting->check_until_ms = time.now_ms + quorum->options.away_ms;
        voting->check_answered = 0;
        replica_vector_clear(&voting->others);
    }
    if (have_enough_answered(voting, configuration, self, awaited(quorum, &seats, time.now_ms),
                             time.now_ms) &&
        holds_enough(attached, time.now_ms) && gossip_member_is_sole(quorum->member, time.now_ms)) {
        voting->is_checking = false;
        voting->sure = gossip_configuration_decides(configuration, voting->check_answered);
        quorum_hold_tell_followers(attached, configuration, update);
        update->again = true;
        return;
    }
    if (time.now_ms >= voting->check_at_ms) {
        ask_seats(quorum, attached, &seats, time, update);
        voting->check_at_ms = time.now_ms + voting->check_pause_ms;
        voting->check_pause_ms =
            voting->check_pause_ms * 2 < PAUSE_MS ? voting->check_pause_ms * 2 : PAUSE_MS;
    }
    gossip_update_wake(update, voting->check_at_ms);
}

void quorum_amnesia_look_for_twin(struct gossip_quorum *quorum, struct gossip_time time,
                                  struct gossip_update *update)
{
    const struct attached_volume_table *table = quorum->table;
    if (time.now_ms >= quorum->ask_at_ms && table->n > 0) {
        struct attached_volume *attached = table->items[quorum->ask_turn++ % table->n];
        const struct gossip_volume *volume = gossip_control_volume(quorum->control, &attached->id);
        if (volume != NULL && attached->voting != NULL && !attached->voting->is_checking) {
            struct gossip_seats seats;
            gossip_configuration_seats(&volume->configuration, &seats);
            attached->voting->check_round = ++quorum->rounds;
            attached->voting->check_answered = 0;
            ask_seats(quorum, attached, &seats, time, update);
        }
        quorum->ask_at_ms = time.now_ms + ASK_AGAIN_MS;
    }
    if (table->n > 0)
        gossip_update_wake(update, quorum->ask_at_ms);
}

/* Answering */

/* What a store said that it holds, as far as it is known here. */
static struct attached_word word_of(const struct attached_volume *attached, const struct replica_id *store)
{
    for (size_t i = 0; i < attached->peers_n; i++)
        if (replica_id_equal(&attached->peers[i].store, store))
            return attached->peers[i].word;
    return (struct attached_word){.epoch = 0};
}

/* All that this node knows of what another store had: what it said that it holds, and the dots of its own
 * that came here. */
static struct replica_vector recall(const struct attached_volume *attached, const struct attached_word *word,
                                    const struct replica_id *store)
{
    const struct replica_vector *stored = &replica_volume_state(attached->volume)->stored;
    struct replica_vector known = word->held;
    for (size_t i = 0; i < stored->n; i++)
        if (replica_id_equal(&stored->entries[i].actor.store, store))
            (void)replica_vector_raise(&known, &stored->entries[i].actor, stored->entries[i].seq);
    return known;
}

void quorum_amnesia_send_heard(const struct attached_volume *attached,
                               const struct gossip_configuration *configuration, const struct replica_id *to,
                               const struct quorum_question *question,
                               const struct replica_minted *contradicted, struct gossip_update *update)
{
    struct quorum_heard heard = {.question = *question,
                                 .contradicted = contradicted != NULL,
                                 .word = word_of(attached, to),
                                 .held = replica_volume_state(attached->volume)->held,
                                 .epoch = configuration->epoch,
                                 .phase = configuration->phase};
    heard.known = recall(attached, &heard.word, to);
    if (contradicted != NULL)
        heard.minted = *contradicted;
    else
        (void)replica_volume_minted(attached->volume, to, &heard.minted);
    QUORUM_SEND(update, to, QUORUM_HEARD, &attached->id, quorum_wire_heard, &heard, false);
}

int quorum_amnesia_receive_question(const struct gossip_quorum_event *event,
                                    struct replica_pack_reader *reader,
                                    const struct attached_volume *attached,
                                    const struct gossip_volume *volume, struct gossip_update *update)
{
    const struct replica_id *from = &event->message.from->store;
    struct quorum_question question = {.round = 0};
    if (REPLICA_READ(reader, quorum_wire_return, &question) != 0)
        return REPLICA_E_MALFORMED;
    if (gossip_configuration_has_seat(&volume->configuration, from))
        quorum_amnesia_send_heard(attached, &volume->configuration, from, &question, NULL, update);
    return 0;
}

/* Being told */

/* Whether this store said that, by its mark. A next member that is no voter yet does not take what it said in
 * an earlier epoch for its own: it may have lost that seat since, and let go of what it had. */
static bool is_own_word(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                        const struct gossip_configuration *configuration, const struct attached_word *word)
{
    struct replica_buffer statement;
    if (word->epoch != configuration->epoch &&
        !gossip_configuration_is_voter(configuration, &quorum->table->self))
        return false;
    begin_word(attached, word->epoch, &word->held, &statement);
    return replica_proof_check(&statement, &word->proof);
}

bool quorum_amnesia_contradicts(const struct attached_volume *attached, const struct replica_dot *dot,
                                const struct replica_id *commit, struct gossip_update *update,
                                struct replica_minted *ret_minted)
{
    struct replica_buffer record;
    struct replica_delta known;
    bool differs;
    replica_buffer_init(&record);
    differs = replica_volume_read(attached->volume, dot, &record) == 0 &&
              replica_delta_decode(record.data, record.size, &known) == 0 &&
              !replica_id_equal(&known.commit, commit);
    if (differs)
        *ret_minted = (struct replica_minted){.dot = known.dot, .commit = known.commit, .proof = known.proof};
    update->reads++;
    replica_buffer_close(&record);
    return differs;
}

/* Whether this store once had more than it has: by its own marked words it held more, or it gave one dot to
 * two commits. */
static bool has_forgotten(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                          const struct gossip_configuration *configuration, const struct quorum_heard *heard,
                          struct gossip_update *update)
{
    struct replica_vector had = {.n = 0};
    struct replica_minted other;
    if (is_own_word(quorum, attached, configuration, &heard->word))
        had = heard->word.held;
    if (replica_volume_proves(attached->volume, &heard->minted)) {
        if (quorum_amnesia_contradicts(attached, &heard->minted.dot, &heard->minted.commit, update, &other))
            return true;
        (void)replica_vector_raise(&had, &heard->minted.dot.actor, heard->minted.dot.seq);
    }
    return gossip_configuration_take(configuration, &had) &&
           !replica_volume_has_stored(attached->volume, &had);
}

/* Whether this is an answer to a question that this store never asked since it started, though it has the
 * store's mark. Then another node runs with a copy of its disk. That one may be about to change its identity,
 * so it gets some time to do so. */
static bool has_twin(struct gossip_quorum *quorum, const struct quorum_question *question,
                     struct gossip_time time)
{
    bool asked = question->round > quorum->rounds_before && question->round <= quorum->rounds;
    struct replica_buffer statement;
    if (asked || question->wall_ms < quorum->began_wall_ms || time.now_ms < quorum->began_ms + TWIN_MS)
        return false;
    begin_question(quorum, question, &statement);
    if (!replica_proof_check(&statement, &question->proof))
        return false;
    if (quorum->twin_ms == 0)
        quorum->twin_ms = time.now_ms + PART_MS;
    return time.now_ms >= quorum->twin_ms;
}

/* Remembers what a seat holds, and pulls it. A commit may have counted on this store's ack beside that
 * seat's. Only the first answer of a seat counts: what it holds later was decided without this store, which
 * is silent. */
static void wait_for_held(struct attached_volume *attached, const struct gossip_configuration *configuration,
                          const struct replica_id *holder, struct replica_vector *held,
                          struct gossip_update *update)
{
    struct replica_vector stored;
    assert(attached->voting->is_checking);
    replica_volume_stored(attached->volume, &stored);
    if (REPLICA_MUTANT(RETURN_WITHOUT_OTHERS) || !gossip_configuration_take(configuration, held) ||
        replica_vector_join(&attached->voting->others, held) != 0 || replica_vector_covers(&stored, held))
        return;
    if (replica_vector_join(&attached->target, held) == 0)
        gossip_update_note(update, GOSSIP_NOTE_PULL, &attached->id, holder, NULL);
}

int quorum_amnesia_receive_heard(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                 struct replica_pack_reader *reader, struct attached_volume *attached,
                                 const struct gossip_volume *volume, struct gossip_update *update)
{
    const struct replica_id *from = &event->message.from->store;
    struct attached_voting *voting = attached->voting;
    int seat = quorum_seat(&volume->configuration, from);
    struct replica_vector stored;
    struct quorum_heard heard = {0};
    if (REPLICA_READ(reader, quorum_wire_heard, &heard) != 0)
        return REPLICA_E_MALFORMED;
    if (seat < 0)
        return REPLICA_E_DENIED;
    if (!gossip_configuration_take(&volume->configuration, &heard.known) ||
        !gossip_member_is_sole(quorum->member, event->time.now_ms))
        return 0;
    if (has_forgotten(quorum, attached, &volume->configuration, &heard, update) ||
        has_twin(quorum, &heard.question, event->time)) {
        quorum_amnesia_found(quorum);
        return 0;
    }
    replica_volume_stored(attached->volume, &stored);
    if (heard.contradicted || !replica_vector_covers(&stored, &heard.known)) {
        if (!voting->is_checking)
            gossip_update_blame(update, from, REPLICA_E_MISMATCH,
                                "reports statements that this store never made");
        return 0;
    }
    /* The seat acts under a later configuration than is known here. This store may have voted under that,
     * too, and then others know what it said than are asked now: it asks anew once it has heard of the
     * change. */
    if (quorum_heard_of(volume, heard.epoch, heard.phase, from, update) || !voting->is_checking ||
        heard.question.round != voting->check_round)
        return 0;
    /* Only its own marked words bind this store; what the seat merely says is waited for like what others
     * hold. */
    if (is_own_word(quorum, attached, &volume->configuration, &heard.word) &&
        gossip_configuration_take(&volume->configuration, &heard.word.held))
        (void)replica_vector_join(&voting->said, &heard.word.held);
    (void)replica_vector_join(&voting->others, &heard.known);
    if ((voting->check_answered >> seat & 1) == 0)
        wait_for_held(attached, &volume->configuration, from, &heard.held, update);
    voting->check_answered |= (gossip_seat_set)1 << seat;
    quorum_amnesia_continue(quorum, attached, volume, event->time, update);
    return 0;
}
