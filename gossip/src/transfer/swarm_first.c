/* The first chunk of a reader who comes while others fetch.
 *
 * All links are full then. Like any other chunk, his would wait for a turn, and then share a link with five others
 * over a connection that is new. So he asks one receiver that is far ahead for the ids, and then the same one for the
 * chunk, without a turn. That one gives no turns meanwhile, so that its link runs empty while the ids are on their way.
 *
 *   ids asked ──chunk asked──▶ asked ──it has left, or the time is up──▶ over
 *       └──WISH (nobody reads there), or the time is up────────────────────▲
 *
 * Invariant: a welcome lasts for WELCOME_MS_MAX at most, and all of them for one part in WELCOME_EVERY of the time.
 * No message says any of this. Each end goes by what it sees, so that either may be of an older version. */
#include "transfer/swarm.h"

/* A reader waits for the MAPs of other receivers until his fetch was looked at so often. The first look may come just
 * after they were asked, and the second comes SWARM_DRY_MS later. */
#define LOOKS 2
/* A welcome lasts as long as a chunk usually takes. Receivers can make that seem long, by telling of their chunks late. */
#define WELCOME_MS_MAX 1000
/* Times as long from one welcome to the next: whoever keeps saying that he has nothing slows the others down by no more. */
#define WELCOME_EVERY 16

/* Reading */

static bool waits_for_first(const struct swarm_fetch *fetch)
{
    return swarm_fetch_is_urgent(fetch) && fetch->large->present == 0;
}

/* It is far ahead, and has the chunk that is waited for. */
static bool would_welcome(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    const struct swarm_waiter *waiter =
        REPLICA_ITEM(holder->fetch->waiters.first, struct swarm_waiter, in_fetch);
    return swarm_holder_is_neighbour(holder) && swarm_holder_usable(swarm, holder) &&
           holder->present >= SWARM_LEAD_CHUNKS && swarm_holder_has(holder, waiter->cursor);
}

/* A complete holder is passed over, too: its link is the fullest, and it does not know who has come late. */
bool swarm_first_passes_over(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    const struct swarm_fetch *fetch = holder->fetch;
    if (!waits_for_first(fetch) || fetch->large->looks >= LOOKS || would_welcome(swarm, holder))
        return false;
    REPLICA_LIST_EACH (const struct swarm_holder, other, &fetch->holders, in_fetch)
        if (other != holder && !other->far &&
            ((other->connecting && fetch->large->others_named) || would_welcome(swarm, other)))
            return true;
    return false;
}

bool swarm_first_needs_no_turn(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    return holder->gave_ids && waits_for_first(holder->fetch) && would_welcome(swarm, holder) &&
           holder->peer->asked == 0;
}

/* Giving */

static bool is_welcomed(const struct gossip_swarm *swarm, const struct replica_id *store)
{
    return swarm->now_ms < swarm->welcome.until_ms && replica_id_equal(&swarm->welcome.store, store);
}

static bool has_come_late(const struct gossip_swarm *swarm, const struct swarm_upload *upload)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, &upload->content);
    const struct swarm_holder *receiver =
        fetch == NULL ? NULL : swarm_holder_find(fetch, &upload->peer->store);
    return receiver != NULL && receiver->state == SWARM_PARTIAL && receiver->present == 0 && !receiver->far &&
           fetch->large->present >= SWARM_LEAD_CHUNKS;
}

void swarm_first_on_asked(struct gossip_swarm *swarm, const struct swarm_upload *upload)
{
    const uint64_t known_ms = swarm->giving[0].ms > 0 ? swarm->giving[0].ms : swarm->taking[0].ms;
    const uint64_t usual_ms = known_ms < WELCOME_MS_MAX ? known_ms : WELCOME_MS_MAX;
    if (upload->piece.kind == REPLICA_PIECE_CHUNK)
        swarm->welcome.asked = swarm->welcome.asked || is_welcomed(swarm, &upload->peer->store);
    else if (swarm->now_ms >= swarm->welcome.next_ms && has_come_late(swarm, upload))
        swarm->welcome = (struct swarm_welcome){.store = upload->peer->store,
                                                .until_ms = swarm->now_ms + usual_ms,
                                                .next_ms = swarm->now_ms + WELCOME_EVERY * usual_ms};
}

void swarm_first_on_given(struct gossip_swarm *swarm, const struct swarm_upload *upload)
{
    if (upload->piece.kind == REPLICA_PIECE_CHUNK && is_welcomed(swarm, &upload->peer->store))
        swarm->welcome.until_ms = 0;
}

void swarm_first_on_wish(struct gossip_swarm *swarm, const struct replica_id *store)
{
    if (is_welcomed(swarm, store) && !swarm->welcome.asked)
        swarm->welcome.until_ms = 0;
}
