/* Holding: the way of a delta from stored to held, and saying what is held to coordinators and readers.
 *
 * Invariant: held is, for each actor, the longest run of its dots from the first on that this voter would
 * ack: without a gap, dependencies held, closures complete here. Reloads, acks and changes of voters tell
 * exactly this. */
#include "volume/quorum/voter/quorum_voter.h"

#include "gossip/access.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "replica/volume_ids.h"
#include "volume/replication/trim.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define RETRY_DATA_MS 10000 /* for which a voter tries to get the data of a commit that it holds already */

static void send_held(const struct attached_volume *attached,
                      const struct gossip_configuration *configuration, const struct replica_id *to,
                      uint64_t round, bool durable, struct gossip_update *update)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    const struct replica_vector *held = REPLICA_MUTANT(SAY_MORE_THAN_HELD) ? &state->stored : &state->held;
    struct quorum_held answer = {.round = round,
                                 .epoch = configuration->epoch,
                                 .phase = configuration->phase,
                                 .held = *held,
                                 .committed = state->committed,
                                 .has_fingerprint = round != 0};
    if (attached->voting->is_checking)
        return;
    quorum_amnesia_prove(attached, configuration->epoch, held, &answer.proof);
    if (answer.has_fingerprint)
        answer.fingerprint = audit_own_fingerprint(attached);
    QUORUM_SEND(update, to, QUORUM_HELD, &attached->id, quorum_wire_held, &answer, durable);
}

void quorum_hold_send(const struct attached_volume *attached,
                      const struct gossip_configuration *configuration, const struct replica_id *to,
                      uint64_t round, struct gossip_update *update)
{
    send_held(attached, configuration, to, round, true, update);
}

/* The answer to a refresh needs no sync if all that it says is durable already: what is held, and the configuration, for
 * which an earlier answer has waited. */
static bool needs_sync(struct attached_volume *attached, const struct gossip_configuration *configuration,
                       const struct gossip_quorum_event *event)
{
    struct attached_voting *voting = attached->voting;
    if (voting->refresh_batch == 0 || voting->refresh_epoch != configuration->epoch ||
        voting->refresh_phase != configuration->phase) {
        voting->refresh_epoch = configuration->epoch;
        voting->refresh_phase = configuration->phase;
        voting->refresh_batch = event->batch;
    }
    return voting->refresh_batch > event->synced ||
           (!replica_vector_covers(&attached->durable, &replica_volume_state(attached->volume)->held) &&
            !REPLICA_MUTANT(REFRESH_BEFORE_SYNC));
}

void quorum_hold_send_to_seats(const struct attached_volume *attached,
                               const struct gossip_configuration *configuration,
                               const struct replica_id *self, struct gossip_update *update)
{
    struct gossip_seats seats;
    gossip_configuration_seats(configuration, &seats);
    for (size_t i = 0; i < seats.n; i++)
        if (!replica_id_equal(&seats.stores[i], self))
            quorum_hold_send(attached, configuration, &seats.stores[i], 0, update);
}

void quorum_hold_add_follower(struct gossip_quorum *quorum, struct attached_voting *voting,
                              const struct replica_id *reader, uint64_t round,
                              const struct replica_vector *target)
{
    struct follower follower = {.reader = *reader, .round = round, .target = *target};
    for (size_t i = 0; i < voting->followers_n; i++)
        if (replica_id_equal(&voting->followers[i].reader, reader) && voting->followers[i].round == round &&
            replica_vector_equal(&voting->followers[i].target, target))
            return;
    if (voting->followers_n < FOLLOWERS_MAX) {
        if (replica_grow(&voting->followers, voting->followers_n, &voting->followers_capacity,
                         sizeof *voting->followers) == 0)
            voting->followers[voting->followers_n++] = follower;
    } else
        voting->followers[gossip_random_below(&quorum->random, FOLLOWERS_MAX)] = follower;
}

void quorum_hold_pull_for_followers(struct attached_volume *attached, struct gossip_update *update)
{
    for (size_t i = 0; i < attached->voting->followers_n; i++)
        quorum_count_want(attached, &attached->voting->followers[i].target, NULL, update);
}

static bool ahead_has(const struct attached_voting *voting, const struct replica_dot *dot)
{
    for (size_t i = 0; i < voting->aheads_n; i++)
        if (voting->aheads[i].dot.seq == dot->seq &&
            replica_actor_compare(&voting->aheads[i].dot.actor, &dot->actor) == 0)
            return true;
    return false;
}

/* Whether this delta says what was proposed here under its id. Only then does it count that the proposal's
 * closure was complete: a writer that lies may have another voter mint something else under the same id, and
 * this one would ack what it does not have. */
static int is_proposed(const struct attached_volume *attached, const struct replica_delta *delta,
                       struct gossip_update *update, bool *ret_proposed)
{
    struct replica_delta *proposal = malloc(sizeof *proposal);
    struct replica_buffer kept, given;
    int rv = proposal == NULL ? REPLICA_E_NOMEM : 0;
    replica_buffer_init(&kept);
    replica_buffer_init(&given);
    if (rv == 0)
        rv = replica_volume_proposal_read(attached->volume, &delta->commit, &kept);
    update->reads++;
    *ret_proposed = rv == 0;
    if (rv == 0) {
        *proposal = *delta;
        proposal->stamp_hlc = 0;
        memset(&proposal->dot, 0, sizeof proposal->dot);
        replica_delta_pack(&given, proposal);
        *ret_proposed =
            !given.failed && given.size == kept.size && memcmp(given.data, kept.data, kept.size) == 0;
    }
    free(proposal);
    replica_buffer_close(&kept);
    replica_buffer_close(&given);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* A power failure can keep a delta and lose the contents that it carries, and its writer may never return. */
static int read_closure(struct gossip_quorum *quorum, const struct attached_volume *attached,
                        const struct replica_dot *dot, struct replica_closure *ret_closure)
{
    struct replica_buffer record = {0};
    int rv = replica_volume_read(attached->volume, dot, &record);
    if (rv == 0 && !replica_vector_covers_dot(&replica_volume_state(attached->volume)->applied, dot) &&
        !REPLICA_MUTANT(FETCH_WHAT_IS_CARRIED))
        rv = deltas_ingest_carried(quorum->replication, record.data, record.size);
    if (rv == 0)
        rv = replica_closure_init(ret_closure, record.data, record.size);
    replica_buffer_close(&record);
    return rv;
}

/* Begins to check the closures of the next few deltas of each actor, so that what they name is fetched at the
 * same time. */
static int start_aheads(struct gossip_quorum *quorum, struct attached_volume *attached,
                        struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    for (size_t i = 0; i < state->stored.n; i++) {
        struct replica_dot dot = {.actor = state->stored.entries[i].actor};
        uint64_t held = replica_vector_get(&state->held, &dot.actor);
        if (held >= state->stored.entries[i].seq || replica_vector_get(&state->base, &dot.actor) > held)
            continue; /* nothing is new, or some of it came with an image: quorum_learn.c checks that first */
        for (dot.seq = held + 1; dot.seq <= state->stored.entries[i].seq && dot.seq <= held + AHEAD_MAX / 4;
             dot.seq++) {
            struct ahead *ahead;
            int rv;
            if (voting->aheads_n == AHEAD_MAX)
                return 0;
            if (ahead_has(voting, &dot))
                continue;
            rv = replica_grow(&voting->aheads, voting->aheads_n, &voting->aheads_capacity,
                              sizeof voting->aheads[0]);
            if (rv != 0)
                return rv;
            ahead = &voting->aheads[voting->aheads_n];
            memset(ahead, 0, sizeof *ahead);
            rv = read_closure(quorum, attached, &dot, &ahead->closure);
            update->reads++;
            if (rv != 0)
                return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_MALFORMED ? REPLICA_E_CORRUPT : rv;
            ahead->dot = dot;
            ahead->commit = ahead->closure.delta.commit;
            rv = is_proposed(attached, &ahead->closure.delta, update, &ahead->proposed);
            if (rv != 0)
                return rv;
            /* A proposal that came after its delta was applied is left to its lease, because nothing else removes it. */
            if (!ahead->proposed || !replica_vector_covers_dot(&state->applied, &dot) ||
                REPLICA_MUTANT(FORGET_LATE_PROPOSAL))
                quorum_proposals_minted(voting, &ahead->commit);
            voting->aheads_n++;
        }
    }
    return 0;
}

/* The second dot of a commit can arrive after its data has been purged or has expired. It promises nothing new, and waiting for
 * the data would block all later deltas of its actor. */
static bool is_obsolete_retry(const struct attached_volume *attached, struct ahead *ahead, uint64_t now_ms,
                              struct gossip_update *update)
{
    if (ahead->retry_ms != 0 && now_ms >= ahead->retry_ms) {
        update->reads += 2;
        if (replica_volume_ids_is_held(attached->volume, &ahead->closure.delta))
            return true;
    }
    if (now_ms >= ahead->retry_ms)
        ahead->retry_ms = now_ms + RETRY_DATA_MS;
    gossip_update_wake(update, ahead->retry_ms);
    return false;
}

static void drop_held_ahead(struct attached_voting *voting, size_t index)
{
    if (!REPLICA_MUTANT(STAY_PREPARED))
        quorum_prepare_forget(voting, &voting->aheads[index].commit);
    replica_closure_close(&voting->aheads[index].closure);
    voting->aheads[index] = voting->aheads[--voting->aheads_n];
}

/* Scans one closure on. If everything it needs is here and the delta is its actor's next, it is held: then
 * *ret_held, and the ahead is gone. */
static int advance_ahead(struct gossip_quorum *quorum, struct attached_volume *attached,
                         const struct gossip_configuration *configuration, size_t index,
                         struct gossip_update *update, bool *ret_held)
{
    struct attached_voting *voting = attached->voting;
    struct ahead *ahead = &voting->aheads[index];
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    bool filled;
    int rv;
    assert(index < voting->aheads_n);
    filled = (ahead->proposed || REPLICA_MUTANT(ACK_BY_ID_ALONE)) &&
             quorum_prepare_is_done(voting, configuration->epoch, &ahead->commit);
    *ret_held = false;
    if (!filled && ahead->proposed && quorum_prepare_is_scanning(voting, &ahead->commit)) {
        voting->busy = true; /* The result of that scan counts here too, so the list is not scanned twice. */
        return 0;
    }
    if (!filled) {
        rv = quorum_prepare_scan(quorum, attached, &ahead->closure, &ahead->dot.actor.store, &attached->id,
                                 update);
        if (rv == REPLICA_E_AGAIN) {
            voting->busy = true;
            return 0;
        }
        if (rv == REPLICA_E_ABSENT)
            return 0; /* the op list was found damaged just now, and is fetched again */
        if (rv == REPLICA_E_MALFORMED || rv == REPLICA_E_TOOBIG)
            return 0; /* no sound writer proposes that: neither it nor what its actor mints later is acked */
        if (rv != 0)
            return rv;
        filled = replica_closure_is_filled(&ahead->closure) || REPLICA_MUTANT(ACK_WITHOUT_CLOSURE) ||
                 is_obsolete_retry(attached, ahead, quorum->time.now_ms, update);
    }
    if (!filled || replica_vector_get(&state->held, &ahead->dot.actor) + 1 != ahead->dot.seq ||
        !(REPLICA_MUTANT(ACK_WITHOUT_CAUSES) ||
          replica_vector_covers_causes(&state->held, ahead->dot.actor.epoch, &ahead->closure.delta.deps,
                                       &configuration->cut)))
        return 0;
    rv = replica_volume_hold(attached->volume, &ahead->dot);
    if (rv != 0)
        return rv;
    drop_held_ahead(voting, index);
    *ret_held = true;
    return 0;
}

static void drop_held_aheads(struct attached_volume *attached)
{
    struct attached_voting *voting = attached->voting;
    const struct replica_vector *held = &replica_volume_state(attached->volume)->held;
    for (size_t i = voting->aheads_n; i > 0; i--)
        if (replica_vector_covers_dot(held, &voting->aheads[i - 1].dot))
            drop_held_ahead(voting, i - 1);
}

void quorum_hold_tell_followers(struct attached_volume *attached,
                                const struct gossip_configuration *configuration,
                                struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    const struct replica_vector *held = &replica_volume_state(attached->volume)->held;
    if (voting->is_checking)
        return; /* they are told once it votes */
    for (size_t i = voting->followers_n; i > 0; i--)
        if (replica_vector_covers(held, &voting->followers[i - 1].target)) {
            quorum_hold_send(attached, configuration, &voting->followers[i - 1].reader,
                             voting->followers[i - 1].round, update);
            voting->followers[i - 1] = voting->followers[--voting->followers_n];
        }
}

static void tell_held(const struct gossip_configuration *configuration, struct attached_volume *attached,
                      const struct replica_vector *before, struct gossip_update *update)
{
    const struct replica_vector *held = &replica_volume_state(attached->volume)->held;
    for (size_t i = 0; i < held->n; i++) {
        const struct replica_actor *actor = &held->entries[i].actor;
        if (held->entries[i].seq > replica_vector_get(before, actor) &&
            gossip_configuration_has_seat(configuration, &actor->store))
            quorum_hold_send(attached, configuration, &actor->store, 0, update);
    }
    quorum_hold_tell_followers(attached, configuration, update);
}

int quorum_hold_more(struct gossip_quorum *quorum, struct attached_volume *attached,
                     const struct gossip_volume *volume, uint64_t batch, struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    struct replica_vector before = replica_volume_state(attached->volume)->held;
    bool progress = true;
    int rv = 0;
    drop_held_aheads(attached);
    if (quorum_learn_is_needed(attached))
        return 0; /* deltas are checked one by one only from where that ends */
    while (progress && rv == 0) {
        progress = false;
        rv = start_aheads(quorum, attached, update);
        for (size_t i = voting->aheads_n; i > 0 && rv == 0 && update->reads < GOSSIP_STEP_READS_MAX; i--) {
            bool held;
            if (i > voting->aheads_n)
                continue;
            rv = advance_ahead(quorum, attached, &volume->configuration, i - 1, update, &held);
            progress = progress || held;
        }
        if (update->reads >= GOSSIP_STEP_READS_MAX) {
            voting->busy = true;
            break;
        }
    }
    if (voting->busy)
        update->again = true;
    if (rv != 0 || replica_vector_equal(&before, &replica_volume_state(attached->volume)->held))
        return rv;
    /* What was acked stays acked: a commit may rest on it. */
    assert(replica_vector_covers(&replica_volume_state(attached->volume)->held, &before));
    attached_volume_mark(attached, batch, update);
    tell_held(&volume->configuration, attached, &before, update);
    return 0;
}

/* Reading */

static void send_refused(const struct attached_volume *attached, const struct replica_id *to, uint64_t round,
                         int code, struct gossip_update *update)
{
    const struct quorum_refused refused = {round, code};
    QUORUM_SEND(update, to, QUORUM_REFUSED, &attached->id, quorum_wire_refused, &refused, false);
}

int quorum_hold_receive_ask(struct gossip_quorum *quorum, const struct gossip_quorum_event *event,
                            struct replica_pack_reader *reader, struct attached_volume *attached,
                            const struct gossip_volume *volume, struct gossip_update *update)
{
    struct attached_voting *voting = attached->voting;
    const struct replica_id *from = &event->message.from->store;
    struct quorum_ask ask = {0};
    int refusal;
    if (REPLICA_READ(reader, quorum_wire_ask, &ask) != 0)
        return REPLICA_E_MALFORMED;
    refusal = gossip_access_check_metadata(
        quorum->control, &volume->id, from,
        replication_may_read(quorum->replication, &volume->id, event->message.from));
    if (refusal != 0) {
        send_refused(attached, from, ask.round, refusal, update);
        return 0;
    }
    if (quorum->failed != 0) {
        send_refused(attached, from, ask.round, quorum->failed, update);
        return 0;
    }
    send_held(attached, &volume->configuration, from, ask.round,
              !ask.is_refresh || needs_sync(attached, &volume->configuration, event), update);
    if (ask.target.n > 0) /* who lacks it pulls no more than another voter says that it has */
        quorum_hold_send_to_seats(attached, &volume->configuration, &quorum->table->self, update);
    if (!voting->is_checking &&
        replica_vector_covers(&replica_volume_state(attached->volume)->held, &ask.target))
        return 0;
    quorum_hold_add_follower(quorum, voting, from, ask.round, &ask.target);
    quorum_count_want(attached, &ask.target, &ask.holder, update);
    return 0;
}
