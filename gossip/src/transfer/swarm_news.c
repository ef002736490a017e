/* When other receivers hear which chunks have arrived here (HAVE).
 *
 * There are ten receivers or more to tell, and a message for each chunk to each of them would be most of all
 * messages. So the chunks are gathered as *news*, which are looked at in rounds. In a round a receiver is told
 * only if it seems to know of no chunk that it could get here, since then it will not ask for a turn. Otherwise
 * it is told just before its turn, when it chooses. Everybody is told after two chunks' time at the latest: they
 * judge by it which chunks are rare, and what they seem to know is a guess from their own late news.
 *
 * The contents of a shared job have their rounds together, and any batch to a peer carries the news of all of them.
 *
 * Invariant: each chunk that arrives while a holder hears news has been told to it, or is in large->news from
 * holder->news_told on. While there are any news, another round is due. */
#include "replica/number.h"
#include "replica/span.h"
#include "transfer/swarm.h"
#include "transfer/swarm_wire.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* News that are of no use to a receiver at present wait for so many times what a chunk takes. */
#define LOSS_SHARE       1024 /* A MAP that tells of evicted chunks costs at most this part of their bytes. */
#define IDLE_NEWS_CHUNKS 2

/* Half of the time that a chunk needs from being asked for until it is here: later news would keep links waiting. */
static uint64_t round_ms(const struct gossip_swarm *swarm)
{
    uint64_t wait_ms = swarm->taking[0].ms / 2;
    return wait_ms > SWARM_HAVE_MS ? wait_ms : SWARM_HAVE_MS;
}

/* Another run might not fit into the message. */
static bool is_full(const struct swarm_large *large)
{
    return large->news_n > SWARM_HAVE_MAX - GOSSIP_RUN_MAX;
}

static bool hears_news(const struct swarm_holder *holder)
{
    return !holder->peer->dead &&
           ((holder->state == SWARM_PARTIAL && holder->present < holder->fetch->large->chunks) ||
            holder->connecting);
}

static bool is_told_all(const struct swarm_holder *holder)
{
    const struct swarm_large *large = holder->fetch->large;
    return holder->news_told == large->news_n && holder->ids_told >= large->ids_low;
}

static void count_as_told(const struct gossip_swarm *swarm, struct swarm_holder *holder)
{
    holder->news_told = holder->fetch->large->news_n;
    holder->ids_told = holder->fetch->large->ids_low;
    holder->news_ms = swarm->now_ms;
}

static void tell(struct gossip_swarm *swarm, struct swarm_holder *holder, struct gossip_update *update)
{
    const struct swarm_large *large = holder->fetch->large;
    uint32_t n = large->news_n - holder->news_told;
    swarm_send_have(swarm, holder, n == 0 ? NULL : &large->news[holder->news_told], n, update);
    count_as_told(swarm, holder);
}

/* Chunks that it lacks, and was not told of. */
static uint32_t count_untold(const struct swarm_holder *holder)
{
    const struct swarm_large *large = holder->fetch->large;
    uint32_t n = 0;
    for (uint32_t i = holder->news_told; i < large->news_n; i++)
        n += !swarm_holder_has(holder, large->news[i]);
    return n;
}

/* Whether it lacks more than n of the chunks here, among those that are chosen from at present. */
static bool lacks_more(const struct swarm_holder *holder, uint32_t n)
{
    const struct swarm_large *large = holder->fetch->large;
    const size_t page_words = REPLICA_PAGE_CHUNKS / 64, low = large->page_low * page_words;
    for (size_t word = low;
         word < swarm_pages_end(large) * page_words && word < swarm_bit_words(large->chunks); word++)
        for (uint64_t lacked = large->have[word] & ~holder->bits[word]; lacked != 0; lacked &= lacked - 1)
            if (n-- == 0)
                return true;
    return false;
}

/* Whether its news can wait for a later round. They never do for a node that takes no turns, for other zones,
 * which divide the chunks among them, or while somebody reads here: then others are likely to read, too, and
 * need certain chunks. */
static bool can_wait(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    const struct swarm_fetch *fetch = holder->fetch;
    uint32_t untold;
    if (!holder->turns || holder->far || holder->state != SWARM_PARTIAL || holder->bits == NULL ||
        swarm_reader_is_particular(swarm, fetch))
        return false;
    if (holder->ids_told < fetch->large->ids_low || is_full(fetch->large) ||
        swarm->now_ms >= replica_max(holder->news_ms, holder->peer->news_ms) +
                             (uint64_t)IDLE_NEWS_CHUNKS * swarm->taking[0].ms)
        return false;
    untold = count_untold(holder);
    return untold == 0 || swarm_turn_is_wished(holder->peer, &fetch->content) || lacks_more(holder, untold);
}

static void drop_news(struct swarm_large *large, uint32_t first, uint32_t n)
{
    assert(first + n <= large->news_n);
    if (n == 0)
        return;
    large->news_n -= n;
    memmove(&large->news[first], &large->news[first + n], (large->news_n - first) * sizeof large->news[0]);
    REPLICA_LIST_EACH (struct swarm_holder, holder, &large->fetch->holders, in_fetch)
        if (holder->news_told > first)
            holder->news_told = holder->news_told > first + n ? holder->news_told - n : first;
}

/* Differences arrive in few, long runs, so waiting for a common round would save few messages. */
static bool has_own_rounds(const struct gossip_swarm *swarm, const struct swarm_large *large)
{
    return !swarm->is_job_shared || large->gets_differences;
}

static void tell_later(struct gossip_swarm *swarm, struct swarm_large *large)
{
    if (replica_list_is_linked(&large->telling))
        return;
    if (has_own_rounds(swarm, large) || swarm->round_at_ms <= swarm->now_ms)
        swarm->round_at_ms = swarm->now_ms + round_ms(swarm);
    large->tell_at_ms = swarm->round_at_ms;
    replica_list_append(&swarm->telling, &large->telling);
}

/* Tells those whose news cannot wait, and drops what all have been told. If many chunks have gone, everybody gets
 * a MAP instead, which replaces what he believes. */
static void tell_round(struct gossip_swarm *swarm, struct swarm_large *large, struct gossip_update *update)
{
    const bool maps = large->lost_n > large->chunks / 8 / LOSS_SHARE;
    uint32_t told = large->news_n;
    REPLICA_LIST_EACH (struct swarm_holder, holder, &large->fetch->holders, in_fetch) {
        if (!hears_news(holder)) {
            holder->news_told = large->news_n;
        } else if (maps) {
            swarm_send_map(swarm, &holder->peer->store,
                           &(struct swarm_holdings){.content = large->fetch->content, .state = SWARM_PARTIAL},
                           update);
            count_as_told(swarm, holder);
        } else if (!is_told_all(holder) && !can_wait(swarm, holder)) {
            tell(swarm, holder, update);
        }
        if (holder->news_told < told)
            told = holder->news_told;
    }
    if (maps)
        large->lost_n = 0;
    drop_news(large, 0, told);
    large->told_ms = swarm->now_ms;
    replica_list_remove(&swarm->telling, &large->telling);
    if (large->news_n > 0)
        tell_later(swarm, large);
}

static void tell_soon(struct gossip_swarm *swarm, struct swarm_large *large, struct gossip_update *update)
{
    if (is_full(large) || (has_own_rounds(swarm, large) && swarm->now_ms >= large->told_ms + round_ms(swarm)))
        tell_round(swarm, large, update);
    else
        tell_later(swarm, large);
}

void swarm_news_of_chunks(struct gossip_swarm *swarm, struct swarm_fetch *fetch, uint32_t first,
                          uint64_t chunks, struct gossip_update *update)
{
    struct swarm_large *large = fetch->large;
    if (large->news == NULL)
        large->news = malloc(SWARM_HAVE_MAX * sizeof large->news[0]);
    if (large->news == NULL) {
        swarm->no_memory = true;
        return;
    }
    assert(!is_full(large));
    swarm_turn_offer(swarm, fetch, first + (uint32_t)__builtin_ctzll(chunks));
    for (; chunks != 0; chunks &= chunks - 1)
        large->news[large->news_n++] = first + (uint32_t)__builtin_ctzll(chunks);
    tell_soon(swarm, large, update);
}

void swarm_news_of_ids(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update)
{
    tell_soon(swarm, fetch->large, update);
}

static void forget_completed(struct gossip_swarm *swarm, struct swarm_peer *peer)
{
    peer->untold.n = 0;
    replica_list_remove(&swarm->untold, &peer->untold.link);
    swarm_peer_drop(swarm, peer);
}

/* A content may have been evicted since. */
static void tell_completed(struct gossip_swarm *swarm, struct swarm_peer *peer)
{
    for (const struct replica_content_id *id = peer->untold.completed;
         id < peer->untold.completed + peer->untold.n; id++)
        if (replica_contents_transfer_state(swarm->contents, id) >= REPLICA_CONTENTS_FILLED)
            swarm_send_completed(swarm, &peer->store, id);
    if (peer->untold.n > 0)
        forget_completed(swarm, peer);
}

/* While other contents arrive, this waits for a round like any other news. */
void swarm_news_of_end(struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const bool may_wait = swarm->wanted_chunks > fetch->large->chunks && !replica_span_is(&fetch->content);
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch) {
        struct swarm_untold *untold = &holder->peer->untold;
        if (!hears_news(holder))
            continue;
        if (!may_wait || !swarm_pool_accepts(swarm, holder) || untold->n == SWARM_UNTOLD_MAX) {
            swarm_send_completed(swarm, &holder->peer->store, &fetch->content);
            continue;
        }
        if (untold->n == 0) {
            swarm_peer_hold(swarm, holder->peer);
            untold->due_ms = swarm->now_ms + round_ms(swarm);
            replica_list_append(&swarm->untold, &untold->link);
        }
        untold->completed[untold->n++] = fetch->content;
    }
}

void swarm_news_close(struct gossip_swarm *swarm)
{
    REPLICA_LIST_EACH (struct swarm_peer, peer, &swarm->untold, untold.link)
        forget_completed(swarm, peer);
}

/* Its news are withdrawn, so that nobody is offered a chunk that is not here. */
void swarm_news_of_loss(struct gossip_swarm *swarm, struct swarm_large *large, uint32_t chunk)
{
    large->lost_n++;
    for (uint32_t i = large->news_n; i-- > 0;)
        if (large->news[i] == chunk)
            drop_news(large, i, 1);
    tell_later(swarm, large);
}

void swarm_news_forget(struct swarm_large *large)
{
    drop_news(large, 0, large->news_n);
    REPLICA_LIST_EACH (struct swarm_holder, holder, &large->fetch->holders, in_fetch)
        holder->ids_told = 0;
}

void swarm_news_tell_rest(struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                          struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (hears_news(holder) && count_untold(holder) > 0)
            tell(swarm, holder, update);
}

void swarm_news_take(struct gossip_swarm *swarm, const struct replica_id *store,
                     const struct replica_content_id *content, struct swarm_news *ret_news)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);
    struct swarm_holder *holder =
        fetch == NULL || fetch->large == NULL ? NULL : swarm_holder_find(fetch, store);
    ret_news->n = 0;
    if (holder == NULL || !hears_news(holder))
        return;
    assert(fetch->large->news_n - holder->news_told <= SWARM_HAVE_MAX);
    while (holder->news_told < fetch->large->news_n)
        ret_news->chunks[ret_news->n++] = fetch->large->news[holder->news_told++];
    holder->news_ms = swarm->now_ms;
}

void swarm_news_tell_peer(struct gossip_swarm *swarm, struct swarm_peer *peer)
{
    size_t n = 0;
    tell_completed(swarm, peer);
    REPLICA_LIST_EACH (const struct swarm_large, large, &swarm->telling, telling) {
        struct swarm_holder *holder = swarm_holder_find(large->fetch, &peer->store);
        if (n++ == SWARM_BATCH_PARTS_MAX)
            return;
        if (holder != NULL && hears_news(holder) && !is_told_all(holder))
            tell(swarm, holder, swarm->update);
    }
    peer->news_ms = swarm->now_ms;
}

void swarm_news_tell_due(struct gossip_swarm *swarm, struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct swarm_peer, peer, &swarm->untold, untold.link) {
        if (peer->untold.due_ms > swarm->now_ms) {
            gossip_update_wake(update, peer->untold.due_ms);
            break;
        }
        tell_completed(swarm, peer);
    }
    for (size_t n = 0; n < SWARM_WORK_MAX && swarm->telling.n > 0; n++) {
        struct swarm_large *large = REPLICA_ITEM(swarm->telling.first, struct swarm_large, telling);
        if (large->tell_at_ms > swarm->now_ms)
            return;
        tell_round(swarm, large, update);
    }
}
