/* Mint and replicate: a coordinator gives a prepared proposal its dot; voters store what a coordinator sends.
 *
 * Invariant: a commit id is minted here at most once, and only if this voter could ack the dot at once. A
 * writer that hears nothing asks another voter, which may mint the id again: replicas know that both dots
 * mean one commit. */
#include "volume/quorum/quorum_proposals.h"

#include "replica/error.h"

#include "gossip/scope.h"
#include "replica/history.h"
#include "replica/hlc.h"
#include "replica/mutant.h"

#include <assert.h>

#define STAMP_AHEAD_MS ((uint64_t)24 * 3600 * 1000) /* clocks that are wrong by hours are real */

static void send_outcome(const struct attached_volume *attached, const struct replica_id *commit,
                         const struct replica_id *writer, int code, const struct replica_dot *dot,
                         struct gossip_update *update)
{
    struct quorum_outcome outcome = {.commit = *commit, .code = code};
    assert((code == 0) == (dot != NULL)); /* what happened has a place in a log, and nothing else has */
    if (code == 0) {
        outcome.dot = *dot;
        quorum_count_all_held(attached, &outcome.held);
    }
    QUORUM_SEND(update, writer, QUORUM_OUTCOME, &attached->id, quorum_wire_outcome, &outcome, code == 0);
}

void quorum_mint_tell_aborted(const struct attached_volume *attached, const struct replica_id *commit,
                              const struct replica_id *writer, struct gossip_update *update)
{
    send_outcome(attached, commit, writer, REPLICA_E_EXPIRED, NULL, update);
}

static void replicate(struct gossip_quorum *quorum, const struct attached_volume *attached,
                      const struct gossip_configuration *configuration, const uint8_t *record, size_t n,
                      struct gossip_update *update)
{
    const struct quorum_replicate message = {configuration->epoch, configuration->phase, record, n};
    struct gossip_seats seats;
    gossip_configuration_seats(configuration, &seats);
    QUORUM_SEND_EACH(update, seats.stores, quorum_wire_other_seats(quorum, &seats), QUORUM_REPLICATE,
                     &attached->id, quorum_wire_replicate, &message, true);
}

static void add_waiter(struct attached_voting *voting, const struct replica_id *commit,
                       const struct replica_id *writer, const struct replica_dot *dot)
{
    for (size_t i = 0; i < voting->waiters_n; i++)
        if (replica_id_equal(&voting->waiters[i].commit, commit) &&
            replica_id_equal(&voting->waiters[i].writer, writer))
            return;
    if (voting->waiters_n == WAITERS_MAX ||
        replica_grow(&voting->waiters, voting->waiters_n, &voting->waiters_capacity,
                     sizeof *voting->waiters) != 0)
        return;
    voting->waiters[voting->waiters_n++] = (struct waiter){.commit = *commit, .writer = *writer, .dot = *dot};
}

bool quorum_mint_awaits_majority(const struct attached_volume *attached, const struct replica_id *commit)
{
    const struct attached_voting *voting = attached->voting;
    for (size_t i = 0; voting != NULL && i < voting->waiters_n; i++)
        if (replica_id_equal(&voting->waiters[i].commit, commit))
            return !replica_vector_covers_dot(&replica_volume_state(attached->volume)->committed,
                                              &voting->waiters[i].dot);
    return false;
}

void quorum_mint_tell_waiters(struct attached_volume *attached, struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    const struct replica_vector *committed = &replica_volume_state(attached->volume)->committed;
    for (size_t i = voting->waiters_n; i > 0; i--) {
        const struct waiter *waiter = &voting->waiters[i - 1];
        if (!replica_vector_covers_dot(committed, &waiter->dot))
            continue;
        send_outcome(attached, &waiter->commit, &waiter->writer, 0, &waiter->dot, update);
        voting->waiters[i - 1] = voting->waiters[--voting->waiters_n];
    }
}

void quorum_mint_tell_ended(struct attached_volume *attached,
                            const struct gossip_configuration *configuration, struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    for (size_t i = voting->waiters_n; i > 0; i--) {
        const struct waiter *waiter = &voting->waiters[i - 1];
        if (gossip_configuration_admits(configuration, &waiter->dot))
            continue;
        send_outcome(attached, &waiter->commit, &waiter->writer, REPLICA_E_STALE, NULL, update);
        voting->waiters[i - 1] = voting->waiters[--voting->waiters_n];
    }
}

static int replicate_again(struct gossip_quorum *quorum, struct attached_volume *attached,
                           const struct gossip_configuration *configuration, const struct replica_dot *dot,
                           struct gossip_update *update)
{
    struct replica_buffer record;
    int rv;
    replica_buffer_init(&record);
    rv = replica_volume_read(attached->volume, dot, &record);
    if (rv == 0)
        replicate(quorum, attached, configuration, record.data, record.size, update);
    replica_buffer_close(&record);
    return rv;
}

/* The highest stamp that is minted here. Without a bound one request could use up all the stamps that there
 * are, and nothing could be ordered after it. The rule for stamps stays far below it, whatever one wrong
 * clock says, unless this voter lags behind by as much. What was minted already is never refused. */
static uint64_t stamp_max(const struct replica_volume_state *state, struct gossip_time time)
{
    uint64_t clock = replica_hlc_from_ms(time.wall_ms), ahead = replica_hlc_from_ms(STAMP_AHEAD_MS);
    uint64_t base = state->hlc_high > clock ? state->hlc_high : clock;
    return base > UINT64_MAX - ahead ? UINT64_MAX : base + ahead;
}

/* The proposal, if its closure is here. Errors: STALE (prepare again), CORRUPT, IO, NOMEM. */
static int read_proposal(const struct attached_volume *attached,
                         const struct gossip_configuration *configuration, const struct replica_id *commit,
                         struct replica_buffer *proposal, struct replica_delta *ret_delta)
{
    int rv = replica_volume_proposal_read(attached->volume, commit, proposal);
    if (rv == REPLICA_E_NOTFOUND || !quorum_prepare_is_done(attached->voting, configuration->epoch, commit))
        return REPLICA_E_STALE;
    if (rv == 0 && replica_delta_decode(proposal->data, proposal->size, ret_delta) != 0)
        return REPLICA_E_CORRUPT;
    return rv;
}

/* Whether this coordinator could ack it at once. */
static bool has_causes(const struct attached_volume *attached,
                       const struct gossip_configuration *configuration, const struct replica_actor *actor,
                       const struct replica_delta *delta)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    return (REPLICA_MUTANT(MINT_WITHOUT_CAUSES) ||
            replica_vector_covers_causes(&state->held, actor->epoch, &delta->deps, &configuration->cut)) &&
           replica_vector_get(&state->held, actor) == replica_vector_get(&state->stored, actor);
}

/* Gives a proposal the next dot of this store, unless its closure or what it builds on is not all here. */
static int mint(struct gossip_quorum *quorum, struct attached_volume *attached,
                const struct gossip_configuration *configuration, const struct replica_id *writer,
                const struct quorum_mint *asked, struct gossip_update *update)
{
    const struct replica_actor actor = {.store = quorum->table->self,
                                        .epoch = REPLICA_MUTANT(MINT_AS_BEFORE) ? 1 : configuration->minting};
    const struct replica_id *commit = &asked->commit;
    struct replica_buffer proposal, record;
    struct replica_delta delta;
    struct replica_dot dot;
    int rv;
    assert(!attached->voting->is_checking); /* with amnesia it may have given this dot to another commit */
    replica_buffer_init(&proposal);
    replica_buffer_init(&record);
    rv = read_proposal(attached, configuration, commit, &proposal, &delta);
    /* Only its writer has a proposal minted. Several voters may drive one group commit, so this is no error: each prepares it
     * again under its own name, and then asks another coordinator. */
    if (rv == 0 && !replica_id_equal(&delta.node, writer))
        rv = REPLICA_E_STALE;
    if (rv == 0 && !has_causes(attached, configuration, &actor, &delta)) {
        quorum_count_want(attached, &delta.deps, NULL, update);
        rv = REPLICA_E_AGAIN;
    }
    if (rv == 0 && delta.tag.action == REPLICA_TAG_CREATE)
        rv = quorum_tag_decide(quorum, attached->voting, asked, update);
    if (rv == REPLICA_E_STALE || rv == REPLICA_E_AGAIN || rv == REPLICA_E_EXPIRED ||
        rv == REPLICA_E_REFUSED || rv == REPLICA_E_BUSY) {
        if (rv != REPLICA_E_BUSY)
            send_outcome(attached, commit, writer, rv, NULL, update);
        rv = 0;
        goto out;
    }
    if (rv == 0)
        rv = replica_volume_mint(attached->volume, &actor, proposal.data, proposal.size, asked->hlc,
                                 &update->log, &dot, &record);
    if (rv == 0)
        rv = replica_volume_hold(attached->volume, &dot);
    if (rv != 0)
        goto out;
    quorum_proposals_minted(attached->voting, commit);
    attached_volume_mark(attached, quorum->batch, update);
    add_waiter(attached->voting, commit, writer, &dot);
    replicate(quorum, attached, configuration, record.data, record.size, update);
    gossip_update_note(update, GOSSIP_NOTE_STORED, &attached->id, NULL, NULL);
out:
    replica_buffer_close(&proposal);
    replica_buffer_close(&record);
    return rv;
}

/* Whether a request to mint what has no dot here may go on: 0, or what its writer is told. */
static int refusal(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                   const struct gossip_configuration *configuration, uint64_t epoch, uint64_t phase,
                   uint64_t hlc, struct gossip_time time)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    if (replica_volume_history_is_expired(attached->volume, hlc) && !REPLICA_MUTANT(MINT_BELOW_PROMISE))
        return REPLICA_E_EXPIRED; /* whatever epoch it names */
    if (!gossip_configuration_is_voter(configuration, &quorum->table->self) ||
        configuration->phase == GOSSIP_PHASE_SEALED ||
        ((epoch != configuration->epoch || phase != (uint64_t)configuration->phase) &&
         !REPLICA_MUTANT(MINT_AS_PREPARED_BEFORE)))
        return REPLICA_E_STALE;
    if (hlc > stamp_max(state, time) && !REPLICA_MUTANT(MINT_ANY_STAMP))
        return REPLICA_E_REFUSED; /* another coordinator may know what it builds on */
    /* Removals up to the promise may be forgotten by now, so that a commit below it could bring removed files
     * back. It is not expired for certain: another voter may have minted it before it promised. */
    return !REPLICA_MUTANT(MINT_BELOW_PROMISE) && (hlc <= state->promised || hlc <= configuration->floor)
               ? REPLICA_E_REFUSED
               : 0;
}

static int serve(struct gossip_quorum *quorum, struct attached_volume *attached,
                 const struct gossip_configuration *configuration, const struct replica_id *writer,
                 const struct quorum_mint *asked, struct gossip_update *update)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    struct quorum_outcome refused = {.commit = asked->commit};
    struct replica_dot dot;
    int rv = replica_volume_find(attached->volume, &asked->commit,
                                 REPLICA_MUTANT(KNOW_WHAT_IS_STORED) ? &state->stored : &state->held, &dot);
    if (rv == 0 && !REPLICA_MUTANT(MINT_KNOWN_AGAIN)) { /* known: driven on, never minted again */
        if (replica_vector_covers_dot(&state->committed, &dot) || REPLICA_MUTANT(OUTCOME_BEFORE_MAJORITY)) {
            send_outcome(attached, &asked->commit, writer, 0, &dot, update);
            return 0;
        }
        add_waiter(attached->voting, &asked->commit, writer, &dot);
        return replicate_again(quorum, attached, configuration, &dot, update);
    }
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    refused.code =
        refusal(quorum, attached, configuration, asked->epoch, asked->phase, asked->hlc, quorum->time);
    if (refused.code == 0)
        return mint(quorum, attached, configuration, writer, asked, update);
    refused.may_be_forgotten = refused.code == REPLICA_E_EXPIRED &&
                               replica_volume_history_may_be_forgotten(attached->volume, asked->hlc) &&
                               !REPLICA_MUTANT(REPEAT_FORGOTTEN_COMMIT);
    QUORUM_SEND(update, writer, QUORUM_OUTCOME, &attached->id, quorum_wire_outcome, &refused, false);
    return 0;
}

int quorum_mint_receive(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                        struct replica_pack_reader *reader, struct attached_volume *attached,
                        const struct gossip_volume *volume, struct gossip_update *update)
{
    const struct replica_id *writer = &event->message.from->store;
    struct quorum_mint asked;
    if (REPLICA_READ(reader, quorum_wire_mint, &asked) != 0)
        return REPLICA_E_MALFORMED;
    if (!gossip_scope_allows(event->message.from, volume, true))
        return REPLICA_E_DENIED;
    quorum_lease_renew(quorum, attached->voting, &asked.commit, writer, update);
    return serve(quorum, attached, &volume->configuration, writer, &asked, update);
}

int quorum_mint_hear_verdicts(struct gossip_quorum *quorum, struct attached_volume *attached,
                              const struct gossip_volume *volume, struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    int rv = 0;
    for (size_t i = voting->kept_n; i > 0 && rv == 0 && !voting->is_checking; i--) {
        struct kept *kept = &voting->kept[i - 1];
        const struct quorum_mint asked = kept->mint;
        const struct replica_id writer = kept->writer; /* Minting removes the entry. */
        kept->mint.hlc = 0;
        if (asked.hlc != 0)
            rv = serve(quorum, attached, &volume->configuration, &writer, &asked, update);
    }
    return rv;
}

/* A delta from a coordinator was not stored. Depending on why, its actor is told, the ack is repeated, or
 * what is missing before it is pulled. */
static int not_stored(struct attached_volume *attached, const struct gossip_configuration *configuration,
                      const struct replica_id *from, const struct replica_delta *delta, int code,
                      struct gossip_update *update)
{
    const struct quorum_question nobody_asked = {.round = 0};
    struct replica_minted other;
    if (code == REPLICA_E_EXISTS &&
        quorum_amnesia_contradicts(attached, &delta->dot, &delta->commit, update, &other)) {
        gossip_update_blame(update, &delta->dot.actor.store, REPLICA_E_MISMATCH,
                            "gave two commits the same number: it has lost data, is running twice, or "
                            "another voter has impersonated it");
        quorum_amnesia_send_heard(attached, configuration, &delta->dot.actor.store, &nobody_asked, &other,
                                  update);
    } else if (code == REPLICA_E_EXISTS) { /* it may have missed our ack */
        if (replica_vector_covers_dot(&replica_volume_state(attached->volume)->held, &delta->dot))
            quorum_hold_send(attached, configuration, from, 0, update);
    } else if (code == REPLICA_E_EXPIRED) {
        /* What is here ends before the last changes of voters: they come first. */
        gossip_update_note(update, GOSSIP_NOTE_PULL, &attached->id, from, NULL);
    } else if (code == REPLICA_E_STALE) { /* a gap: bring what lies before */
        if (replica_vector_raise(&attached->target, &delta->dot.actor, delta->dot.seq) == 0)
            gossip_update_note(update, GOSSIP_NOTE_PULL, &attached->id, from, NULL);
    } else {
        return code;
    }
    return 0;
}

int quorum_mint_receive_replicate(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                                  struct replica_pack_reader *reader, struct attached_volume *attached,
                                  const struct gossip_volume *volume, struct gossip_update *update)
{
    const struct gossip_configuration *configuration = &volume->configuration;
    struct quorum_replicate sent;
    struct replica_delta delta;
    int rv;
    if (REPLICA_READ(reader, quorum_wire_replicate, &sent) != 0 ||
        replica_delta_decode(sent.record, sent.record_n, &delta) != 0)
        return REPLICA_E_MALFORMED;
    quorum_heard_of(volume, sent.epoch, sent.phase, &event->message.from->store, update);
    if (!gossip_configuration_has_seat(configuration, &event->message.from->store))
        return REPLICA_E_DENIED;
    if (sent.epoch != configuration->epoch || sent.phase != configuration->phase ||
        (delta.dot.actor.epoch != configuration->minting && !REPLICA_MUTANT(MINT_AS_BEFORE)) ||
        !gossip_configuration_is_voter(configuration, &delta.dot.actor.store))
        return 0;
    rv = deltas_store(quorum->replication, attached, sent.record, sent.record_n, update);
    if (rv == 0 && !replica_id_equal(&delta.dot.actor.store, &event->message.from->store)) {
        /* Its coordinator may be gone, and another voter drives it on: that one is told, too, once it is held
         * here. */
        struct replica_vector target = {.n = 0};
        (void)replica_vector_set(&target, &delta.dot.actor, delta.dot.seq);
        quorum_hold_add_follower(quorum, attached->voting, &event->message.from->store, 0, &target);
    }
    return rv == 0 ? 0 : not_stored(attached, configuration, &event->message.from->store, &delta, rv, update);
}
