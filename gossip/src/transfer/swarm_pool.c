/* Nodes that fetch several large contents take turns at each other as if these were one. A receiver has one wish at such
 * a neighbour, for SWARM_ANY_CONTENT, and spends each turn on the rarest chunks of all contents.
 *
 * An *offer* is a holder that had a chunk to request when it was looked at last. It counts as `wished`, and waits in
 * its peer's pool, whether or not the peer has been told yet.
 *
 * Invariant: a peer is in swarm->pools exactly if it has offers. */
#include "replica/number.h"
#include "transfer/swarm.h"

#include <assert.h>

#define COMPARED_MAX 16 /* offers for one run */

bool swarm_pool_accepts(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    return swarm->is_job_shared && holder->turns && swarm_holder_is_neighbour(holder);
}

void swarm_pool_add(struct gossip_swarm *swarm, struct swarm_holder *holder)
{
    struct swarm_pool *pool = &holder->peer->pool;
    holder->wished_ms = swarm->now_ms;
    if (swarm_pool_has(holder))
        return;
    swarm_holder_set_wished(swarm, holder, true);
    replica_list_append(&pool->offers, &holder->offer);
    if (pool->offers.n == 1)
        replica_list_append(&swarm->pools, &pool->link);
}

void swarm_pool_remove(struct gossip_swarm *swarm, struct swarm_holder *holder)
{
    struct swarm_pool *pool = &holder->peer->pool;
    replica_list_remove(&pool->offers, &holder->offer);
    if (pool->offers.n == 0)
        replica_list_remove(&swarm->pools, &pool->link);
}

/* Choosing */

struct choice {
    struct swarm_holder *holder; /* NULL: nothing can be requested now */
    struct swarm_run run;
    uint32_t rank;
};

/* The lowest rank goes first. Of the chunks that only this peer has, its receivers have to take different ones. */
static uint32_t rank_of(struct gossip_swarm *swarm, const struct swarm_holder *offer, struct swarm_run run)
{
    uint32_t copies = 0;
    if (run.kind != REPLICA_PIECE_CHUNK)
        return 0;
    if (swarm_pick_count_copies(offer->fetch, run.index, &copies) &&
        (swarm_pace_is_starved(swarm, offer->fetch) || swarm_fetch_is_urgent(offer->fetch)))
        return 0;
    return copies << 8 | (uint8_t)(copies <= 1 ? gossip_random_next(&swarm->random) : 0);
}

/* The best run of the first `most` offers. Those that have nothing to request leave the pool. */
static struct choice choose(struct gossip_swarm *swarm, struct swarm_peer *peer, uint32_t length, size_t most)
{
    const bool has_place = swarm_pace_pool_may_take(swarm, peer);
    struct choice best = {.rank = UINT32_MAX};
    REPLICA_LIST_EACH (struct swarm_holder, holder, &peer->pool.offers, offer) {
        struct choice choice = {.holder = holder};
        if (!has_place && !swarm_pace_is_starved(swarm, holder->fetch))
            continue;
        if (!swarm_wish_can_take(swarm, holder) ||
            !swarm_pick(swarm, holder, SWARM_FROM_ANY,
                        (uint32_t)replica_min(length, swarm_pace_run_to_take(swarm, holder)), &choice.run)) {
            swarm_holder_set_wished(swarm, holder, false);
            continue;
        }
        choice.rank = rank_of(swarm, holder, choice.run);
        if (choice.rank < best.rank)
            best = choice;
        if (--most == 0)
            break;
    }
    return best;
}

/* Wishing */

static bool is_wished(const struct gossip_swarm *swarm, const struct swarm_pool *pool)
{
    return pool->is_wished && swarm->now_ms < pool->wished_ms + SWARM_WISH_MS;
}

/* The peer goes behind the others. */
static void send_wish(struct gossip_swarm *swarm, const struct swarm_holder *offer)
{
    struct swarm_pool *pool = &offer->peer->pool;
    pool->is_wished = true;
    pool->wished_ms = swarm->now_ms;
    replica_list_remove(&swarm->pools, &pool->link);
    replica_list_append(&swarm->pools, &pool->link);
    swarm_send_wish_for_any(swarm, offer);
}

void swarm_pool_hasten(struct gossip_swarm *swarm, const struct swarm_holder *offer)
{
    if (!is_wished(swarm, &offer->peer->pool) && swarm_pace_is_starved(swarm, offer->fetch))
        send_wish(swarm, offer);
}

void swarm_pool_wish(struct gossip_swarm *swarm)
{
    uint32_t wishes = swarm->pools.n == 0 ? 0 : swarm_pace_pool_free_wishes(swarm);
    REPLICA_LIST_EACH (struct swarm_peer, peer, &swarm->pools, pool.link) {
        const struct swarm_holder *offer;
        if (wishes == 0)
            return;
        if (is_wished(swarm, &peer->pool) || !swarm_pace_pool_may_take(swarm, peer) ||
            (offer = choose(swarm, peer, 1, 1).holder) == NULL)
            continue;
        send_wish(swarm, offer);
        wishes--;
    }
}

/* Taking a turn */

/* The news that came with the turn have made holders ready, which the pump has not seen yet. */
static void add_ready(struct gossip_swarm *swarm, struct swarm_peer *peer)
{
    size_t n = 0;
    for (size_t i = 0; i < 2; i++)
        REPLICA_LIST_EACH (struct swarm_holder, holder, &peer->ready[i], ready) {
            if (n++ == SWARM_WISHES_MAX || peer->wished_n >= SWARM_WISHES_MAX)
                return;
            if (!holder->wished && swarm_holder_is_neighbour(holder) && swarm_wish_can_take(swarm, holder))
                swarm_pool_add(swarm, holder);
        }
}

bool swarm_pool_take_turn(struct gossip_swarm *swarm, struct swarm_peer *peer, const struct swarm_turn *turn)
{
    uint32_t taken = 0;
    add_ready(swarm, peer);
    for (uint32_t share = 1; taken < turn->runs && taken < share; taken++) {
        const struct choice choice = choose(swarm, peer, turn->run, COMPARED_MAX);
        if (choice.holder == NULL || !swarm_wish_request(swarm, choice.holder, choice.run, turn))
            break;
        choice.holder->answers_for_any = true;
        share = swarm_pace_share(swarm, choice.holder->fetch, false);
    }
    peer->pool.is_wished = taken > 0 && choose(swarm, peer, 1, 1).holder != NULL;
    peer->pool.wished_ms = swarm->now_ms;
    REPLICA_LIST_EACH (struct swarm_holder, holder, &peer->pool.offers, offer)
        holder->wished_ms = swarm->now_ms;
    return taken > 0;
}
