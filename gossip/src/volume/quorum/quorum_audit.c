/* Asks the voters whether they hold what this cache has applied, and decides whether it must follow them.
 * replication/audit.h draws the states.
 *
 * The question is the ASK of a reload, which every version answers. An answer to this audit's round was given
 * after the baseline had been applied here, and so after a majority had held it. Within one history those
 * voters can never lack it. */
#include "volume/quorum/quorum.h"

#include <string.h>

#define ASK_MS  500
#define REST_MS 2000 /* between audits, so that a lying seat cannot keep a cache and the voters busy */
/* How long a new seat waits for an equal fingerprint once voters answer. Under constant commits there may be
 * none. */
#define UNCHECKED_MS 10000

static void send_question(const struct gossip_quorum *quorum, const struct attached_volume *attached,
                          const struct gossip_configuration *configuration, struct gossip_update *update)
{
    struct replica_buffer payload;
    struct gossip_seats seats;
    const size_t asked = quorum_asked(configuration, &seats);
    replica_buffer_init(&payload);
    replica_pack_array(&payload, 4);
    replica_pack_id(&payload, &attached->id);
    replica_pack_uint(&payload, attached->audit.round);
    replica_vector_pack(&payload, &(struct replica_vector){.n = 0});
    replica_pack_id(&payload, &(struct replica_id){{0}});
    for (size_t i = 0; i < asked; i++)
        if (!replica_id_equal(&seats.stores[i], &quorum->table->self))
            gossip_update_send(update, &seats.stores[i], GOSSIP_MODULE_QUORUM, QUORUM_ASK, &payload, false);
    replica_buffer_close(&payload);
}

static void begin_audit(struct gossip_quorum *quorum, struct attached_volume *attached, uint64_t now_ms)
{
    struct attached_audit *audit = &attached->audit;
    audit->phase = AUDIT_ASKING;
    audit->baseline = replica_volume_state(attached->volume)->applied;
    audit->round = ++quorum->rounds;
    audit->ask_at_ms = now_ms;
    audit->until_ms = now_ms + quorum->options.away_ms;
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

static void begin_following(struct attached_volume *attached, struct gossip_update *update)
{
    attached->audit.phase = AUDIT_FOLLOWING;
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
        begin_following(attached, update);
        return;
    }
    if (!audit_is_disputed(attached, configuration) && is_cleared(audit, configuration, now_ms)) {
        end_audit(audit, now_ms, update);
        return;
    }
    if (now_ms >= audit->ask_at_ms) {
        send_question(quorum, attached, configuration, update);
        audit->ask_at_ms = now_ms + ASK_MS;
    }
    gossip_update_wake(update, audit->ask_at_ms);
}

void quorum_audit_tick(struct gossip_quorum *quorum, struct gossip_time time, struct gossip_update *update)
{
    for (size_t i = 0; i < quorum->table->n; i++) {
        struct attached_volume *attached = quorum->table->items[i];
        const struct attached_audit *audit = &attached->audit;
        const bool urgent = audit->unchecked || audit->foreign;
        const struct gossip_configuration *configuration;
        if (!audit_applies(attached) || (audit->phase == AUDIT_IDLE && !audit->doubted && !urgent) ||
            (configuration = replication_configuration(quorum->replication, attached)) == NULL)
            continue;
        if (audit->phase == AUDIT_IDLE && !urgent && time.now_ms < audit->rest_until_ms)
            gossip_update_wake(update, audit->rest_until_ms);
        else if (audit->phase == AUDIT_IDLE)
            begin_audit(quorum, attached, time.now_ms);
        if (audit->phase == AUDIT_ASKING)
            continue_audit(quorum, attached, configuration, time.now_ms, update);
    }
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
    audit->answered |= bit;
    if (audit->foreign || !replica_vector_covers(&known, &audit->baseline))
        audit->dissent.lacks |= bit;
    else
        audit->dissent.lacks &= ~bit;
    update->again = true;
}
