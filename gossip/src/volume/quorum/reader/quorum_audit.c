/* Asks the voters whether they hold what this cache has applied, and decides whether it must follow them.
 * replication/audit.h draws the states.
 *
 * The question is the ASK of a reload, which every version answers. An answer to this audit's round was given
 * after the baseline had been applied here, and so after a majority had held each of its dots. Within one
 * history, no majority can then lack the same dot. But every voter may lack some dot, because those majorities
 * differ. */
#include "volume/quorum/quorum.h"

#include "gossip/rpc.h"
#include "replica/mutant.h"
#include "volume/quorum/quorum_wire.h"
#include "volume/replication/activity.h"
#include "volume/replication/lean.h"

#include <assert.h>
#include <string.h>

#define ASK_MS  500
#define REST_MS 2000 /* between audits, so that a lying seat cannot keep a cache and the voters busy */
/* How long a new seat waits for an equal fingerprint once voters answer. Under constant commits there may be
 * none. */
#define UNCHECKED_MS 10000
#define LAGGING_MS   30000 /* for which a follower passes over the images of voters that lag */

void quorum_audit_encode_ask(const struct replica_id *volume, uint64_t round, struct replica_buffer *out)
{
    const struct quorum_ask ask = {.round = round};
    VOLUME_ENCODE(out, volume, quorum_wire_ask, &ask);
}

/* A voter that lacks commits may catch up, so all are asked for as long as the audit lasts. */
static bool encode_question(const struct gossip_rpc_call *call, const struct replica_id *to,
                            struct replica_buffer *out)
{
    const struct gossip_quorum *quorum = call->context;
    const struct attached_volume *attached = attached_volume_find(quorum->table, &call->volume);
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &call->volume);
    struct gossip_seats seats;
    if (attached == NULL || volume == NULL || quorum->failed != 0 || attached->audit.phase != AUDIT_ASKING ||
        attached->audit.round != gossip_rpc_number(call) || replica_id_equal(to, &quorum->table->self))
        return false;
    seats.n = quorum_asked(&volume->configuration, &seats);
    quorum_audit_encode_ask(&call->volume, attached->audit.round, out);
    return gossip_seats_index(&seats, to) >= 0;
}

static const struct gossip_rpc_kind QUESTION = {.module = GOSSIP_MODULE_QUORUM,
                                                .type = QUORUM_ASK,
                                                .audience = GOSSIP_RPC_SEATS,
                                                .repeat_ms = ASK_MS,
                                                .encode = encode_question};

static void begin_audit(struct gossip_quorum *quorum, struct attached_volume *attached, uint64_t now_ms)
{
    struct attached_audit *audit = &attached->audit;
    audit->phase = AUDIT_ASKING;
    audit->baseline = replica_volume_state(attached->volume)->applied;
    replica_vector_clear(&audit->newest);
    audit->round = ++quorum->rounds;
    audit->until_ms = now_ms + quorum->options.away_ms;
    memset(audit->lacking, 0, sizeof audit->lacking);
    audit->answered = audit->behind = 0;
    audit->agreed = false;
}

static void end_audit(struct attached_audit *audit, uint64_t now_ms, struct gossip_update *update)
{
    audit->phase = AUDIT_IDLE;
    audit->doubted = audit->unchecked = false;
    audit->dissent.lacks = 0;
    audit->rest_until_ms = now_ms + REST_MS;
    update->again = true; /* reloads and a new seat may have waited */
}

static void begin_following(struct attached_volume *attached, uint64_t now_ms, struct gossip_update *update)
{
    attached->audit.phase = AUDIT_FOLLOWING;
    attached->audit.until_ms = now_ms + LAGGING_MS;
    attached->pull_deadline_ms = 0;
    memset(&attached->source, 0, sizeof attached->source);
    gossip_update_note(update, GOSSIP_NOTE_PULL, &attached->id, NULL, NULL);
}

/* Whether so many voters agree that the others are no majority, or the time for answers is over. A new seat
 * must also have found an equal fingerprint. */
static bool is_cleared(const struct attached_audit *audit, const struct gossip_configuration *configuration,
                       uint64_t now_ms)
{
    const gossip_seat_set agreeing = audit->answered & ~(audit->dissent.contradicts | audit->dissent.lacks);
    if (audit->unchecked && !audit->agreed)
        return agreeing != 0 && now_ms >= audit->until_ms + UNCHECKED_MS;
    return gossip_configuration_blocked(configuration, agreeing) || now_ms >= audit->until_ms;
}

static void continue_audit(struct gossip_quorum *quorum, struct attached_volume *attached,
                           const struct gossip_configuration *configuration, uint64_t now_ms,
                           struct gossip_update *update)
{
    struct attached_audit *audit = &attached->audit;
    if (audit->unchecked && audit->answered == 0)
        audit->until_ms = now_ms + quorum->options.away_ms;
    if (dissent_prevails(&audit->dissent, configuration, quorum->member, 0, now_ms)) {
        begin_following(attached, now_ms, update);
        return;
    }
    if (!audit_is_disputed(attached, configuration) && is_cleared(audit, configuration, now_ms) &&
        !(audit->seated && lean_is_filling(attached))) {
        end_audit(audit, now_ms, update);
        return;
    }
    const struct gossip_rpc_call call = {
        .kind = &QUESTION, .context = quorum, .id = gossip_rpc_id(audit->round), .volume = attached->id};
    gossip_rpc_ensure(quorum->rpc, &call);
}

void quorum_audit_tick(struct gossip_quorum *quorum, struct gossip_time time, struct gossip_update *update)
{
    ACTIVITY_EACH (i, quorum->table) {
        struct attached_volume *attached = quorum->table->items[i];
        const struct attached_audit *audit = &attached->audit;
        const bool urgent = audit->unchecked || audit->foreign;
        const struct gossip_configuration *configuration;
        if (!audit_applies(attached) || (audit->phase == AUDIT_IDLE && !audit->doubted && !urgent) ||
            (configuration = replication_configuration(quorum->replication, attached)) == NULL)
            continue;
        activity_mark(attached);
        if (audit->phase == AUDIT_IDLE && !urgent && time.now_ms < audit->rest_until_ms)
            gossip_update_wake(update, audit->rest_until_ms);
        else if (audit->phase == AUDIT_IDLE)
            begin_audit(quorum, attached, time.now_ms);
        if (audit->phase == AUDIT_ASKING)
            continue_audit(quorum, attached, configuration, time.now_ms, update);
    }
}

/* `part` is an index of attached_audit.lacking. */
static bool has_part(const struct replica_vector *known, const struct replica_vector *baseline, size_t part)
{
    assert(part <= baseline->n);

    if (REPLICA_MUTANT(ADD_UP_LACKS))
        return replica_vector_covers(known, baseline);
    if (part == baseline->n)
        return known->since >= baseline->since;
    return replica_vector_get(known, &baseline->entries[part].actor) >= baseline->entries[part].seq;
}

/* Returns the seats that lack one and the same part of the baseline. It chooses the part that adds the most
 * seats to those that contradict, because that part comes closest to a dissenting majority. */
static gossip_seat_set find_widest_lack(const struct attached_audit *audit)
{
    const gossip_seat_set uncounted = ~audit->dissent.contradicts;
    gossip_seat_set widest = audit->lacking[0];

    for (size_t part = 1; part <= audit->baseline.n; part++)
        if (__builtin_popcount(audit->lacking[part] & uncounted) > __builtin_popcount(widest & uncounted))
            widest = audit->lacking[part];
    return widest;
}

void quorum_audit_hear(struct attached_volume *attached, int seat, uint64_t round,
                       const struct replica_vector *held, const struct replica_vector *committed,
                       struct gossip_update *update)
{
    struct attached_audit *audit = &attached->audit;
    const gossip_seat_set bit = (gossip_seat_set)1 << seat;
    struct replica_vector known = *held;
    if (audit->phase != AUDIT_ASKING || round != audit->round)
        return;
    (void)replica_vector_join(&known, committed); /* a voter that knows of a commit will fetch it */
    audit_hear_committed(attached, committed);
    audit->answered |= bit;

    for (size_t part = 0; part <= audit->baseline.n; part++) {
        audit->lacking[part] &= ~bit;
        if (audit->foreign || !has_part(&known, &audit->baseline, part))
            audit->lacking[part] |= bit;
    }
    audit->dissent.lacks = find_widest_lack(audit);
    update->again = true;
}
