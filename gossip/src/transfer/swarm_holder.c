/* Who may have a content, and what they have of it. */
#include "transfer/swarm_holder.h"

#include "transfer/planner.h"
#include "transfer/swarm_import.h"

#include "gossip/rpc.h"
#include "replica/error.h"
#include "transfer/swarm_buffer.h"
#include "transfer/swarm_crowd.h"
#include "transfer/swarm_slow.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define PLACES_FAR 6     /* holders of other zones for which those of this one leave places */
#define DEAD_MS    10000 /* then one that did not answer may be asked anew, if membership takes it for alive */
#define QUIET_MS   SWARM_READER_MS /* without news; a reader who pauses for so long connects anew */

bool swarm_holder_is_alive(const struct gossip_swarm *swarm, const struct replica_id *store)
{
    return swarm->member == NULL || gossip_member_reaches(swarm->member, store);
}

bool swarm_holder_is_responsive(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    const struct replica_id *store = &holder->peer->store;

    /* Membership may not know a new node yet. */
    return swarm->rpc == NULL || !swarm_holder_is_alive(swarm, store) ||
           gossip_rpc_is_responsive(swarm->rpc, store);
}

void swarm_holder_note_silence(struct gossip_swarm *swarm, const struct swarm_holder *holder,
                               uint64_t since_ms)
{
    if (swarm->rpc != NULL)
        gossip_rpc_silence_note(swarm->rpc, &holder->peer->store, &swarm->volumes[holder->volume], since_ms);
}

struct swarm_holder *swarm_holder_find(const struct swarm_fetch *fetch, const struct replica_id *store)
{
    REPLICA_LIST_EACH (struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (replica_id_equal(&holder->peer->store, store))
            return holder;
    return NULL;
}

static bool may_have_all(const struct swarm_holder *holder)
{
    if (holder->state == SWARM_PARTIAL)
        return holder->present == replica_merkle_chunks(holder->fetch->content.length);
    return holder->state != SWARM_LACKS && holder->state != SWARM_BAD;
}

bool swarm_holder_may_have(const struct gossip_swarm *swarm, const struct replica_content_id *content,
                           const struct replica_id *store)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);
    const struct swarm_holder *holder = fetch == NULL ? NULL : swarm_holder_find(fetch, store);
    return holder != NULL && may_have_all(holder);
}

bool swarm_holder_do_live_ones_lack(const struct gossip_swarm *swarm,
                                    const struct replica_content_id *content)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);
    if (fetch == NULL)
        return false;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (may_have_all(holder) && swarm_holder_is_alive(swarm, &holder->peer->store))
            return false;
    return true;
}

/* It has sent wrong bytes of several contents. */
static bool is_distrusted(const struct gossip_swarm *swarm, const struct swarm_peer *peer)
{
    return peer->bad >= SWARM_BAD_MAX && swarm->now_ms < peer->bad_until_ms;
}

bool swarm_holder_usable(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    if (holder->peer->dead || is_distrusted(swarm, holder->peer))
        return false;
    if (holder->state == SWARM_UNKNOWN)
        return holder->fetch->large == NULL; /* of a large one it must say first what it has */
    return holder->state == SWARM_PARTIAL || holder->state == SWARM_WHOLE;
}

bool swarm_holder_is_neighbour(const struct swarm_holder *holder)
{
    return holder->state == SWARM_PARTIAL && !holder->far && !holder->peer->dead;
}

/* Whether it keeps others from its place. One of another zone that has stopped fetching does not. */
static bool will_help(const struct swarm_holder *holder)
{
    if (holder->state == SWARM_PARTIAL && holder->far)
        return holder->fetches;
    return holder->state != SWARM_LACKS && holder->state != SWARM_SILENT;
}

static bool is_connected(const struct swarm_holder *holder)
{
    return holder->connecting || (holder->connected && will_help(holder));
}

/* Who comes is told of those who came before, so the first are asked by most others. If all opened as many
 * connections as they have places, the first would have none left: each would know only who came just before
 * and after him, and a chunk would reach thousands one after the other, not within a few hops. So it is only
 * once a chunk is here, and all have come, that those who know few others open more. A few receivers, of whom
 * a holder names all, are no crowd. */
static bool may_open(const struct swarm_fetch *fetch, uint64_t zone)
{
    size_t receivers = 0, opened = 0;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (holder->zone == zone && holder->state != SWARM_WHOLE) {
            receivers++;
            opened += holder->opened && is_connected(holder);
        }
    return opened < SWARM_OPENED || receivers < SWARM_OTHERS_MAX || fetch->large->present > 0;
}

bool swarm_holder_needs_connect(const struct swarm_holder *holder)
{
    size_t connected = 0;
    bool near = false;
    if (holder->fetch->large == NULL || holder->connected || holder->connecting || holder->peer->dead ||
        holder->state == SWARM_LACKS || holder->state == SWARM_SILENT || holder->state == SWARM_BAD ||
        (holder->far && holder->fetch->large->awaits))
        return false;
    if (holder->is_lessee)
        return true;
    REPLICA_LIST_EACH (const struct swarm_holder, other, &holder->fetch->holders, in_fetch) {
        near = near || !other->far;
        connected += other->zone == holder->zone && is_connected(other) && !other->refers;
    }
    if (holder->far && near)
        return connected < SWARM_DEGREE_FAR;
    return connected < SWARM_DEGREE &&
           (holder->state == SWARM_WHOLE || may_open(holder->fetch, holder->zone));
}

bool swarm_holder_has(const struct swarm_holder *holder, uint32_t chunk)
{
    return holder->state == SWARM_WHOLE ||
           (holder->state == SWARM_PARTIAL && holder->bits != NULL && swarm_bit(holder->bits, chunk));
}

void swarm_holder_set_wished(struct gossip_swarm *swarm, struct swarm_holder *holder, bool wished)
{
    if (holder->wished == wished)
        return;
    holder->wished = wished;
    if (wished) {
        holder->peer->wished_n++;
    } else {
        assert(holder->peer->wished_n > 0);
        holder->peer->wished_n--;
        swarm_pool_remove(swarm, holder);
        swarm_peer_dirty(swarm, holder->peer); /* the next may wish */
    }
}

void swarm_holder_free(struct gossip_swarm *swarm, struct swarm_holder *holder)
{
    assert(!holder->connecting); /* a request would go on naming it */
    swarm_holder_set_wished(swarm, holder, false);
    SWARM_MOVE(holder, ready, NULL);
    replica_list_remove(&holder->fetch->holders, &holder->in_fetch);
    swarm_peer_drop(swarm, holder->peer);
    free(holder->bits);
    free(holder);
}

bool swarm_holder_is_asked(const struct swarm_holder *holder)
{
    REPLICA_LIST_EACH (const struct swarm_request, request, &holder->fetch->requests, in_fetch)
        if (request->holder == holder)
            return true;
    return false;
}

static uint32_t count_far(const struct swarm_fetch *fetch)
{
    uint32_t n = 0;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        n += holder->far;
    return n;
}

static bool has_what_lacks_here(const struct swarm_holder *holder)
{
    const struct swarm_large *large = holder->fetch->large;
    for (size_t word = 0; holder->bits != NULL && word < swarm_bit_words(large->chunks); word++)
        if ((holder->bits[word] & ~large->have[word]) != 0)
            return true;
    return false;
}

/* A receiver does not say that it has stopped, as one does where only the beginning was read. It shows in that it is far
 * behind, and yet takes no turns and has had no news for a while. */
static bool has_ceased(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    if (holder->state != SWARM_PARTIAL)
        return false;
    return holder->peer->dead ||
           (holder->present + swarm_lead(holder->fetch->large) <= holder->fetch->large->present &&
            holder->peer->wishes.n == 0 && swarm->now_ms >= holder->heard_ms + QUIET_MS &&
            !has_what_lacks_here(holder));
}

/* Whether there is a place for another one of this zone, or of others. If need be, one is dropped that is of
 * no use now, or one that was only named: for one of the other kind, or for one that is known to have or
 * fetch the content. A bad one stays, lest it come back. */
static bool make_place(struct gossip_swarm *swarm, struct swarm_fetch *fetch, bool far, bool known)
{
    uint32_t far_n = count_far(fetch);
    bool crowded = !far && far_n > 0 && fetch->holders.n - far_n >= GOSSIP_SWARM_SOURCES_MAX - PLACES_FAR;
    if (!crowded && fetch->holders.n < GOSSIP_SWARM_SOURCES_MAX)
        return true;
    REPLICA_LIST_EACH (struct swarm_holder, holder, &fetch->holders, in_fetch) {
        bool idle = holder->state == SWARM_UNKNOWN ? (holder->far == far ? known : !far || far_n < PLACES_FAR)
                                                   : known && has_ceased(swarm, holder);
        if ((will_help(holder) && !idle) || (crowded && holder->far) || holder == fetch->current ||
            swarm_holder_is_asked(holder))
            continue;
        swarm_holder_free(swarm, holder);
        return true;
    }
    return false;
}

struct swarm_holder *swarm_holder_new(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                                      const struct replica_id *store, enum swarm_holding state)
{
    struct swarm_holder *holder;
    struct swarm_peer *peer;
    peer = swarm_peer_take(swarm, store);
    if (peer == NULL)
        return NULL;
    holder = calloc(1, sizeof *holder);
    if (holder == NULL) {
        swarm_peer_drop(swarm, peer);
        swarm->no_memory = true;
        return NULL;
    }
    holder->fetch = fetch;
    holder->peer = peer;
    holder->state = (uint8_t)state;
    holder->far = swarm_zone_is_far(swarm, store);
    holder->zone = swarm_zone_of(swarm, store);
    return holder;
}

static void insert_holder(struct swarm_fetch *fetch, struct swarm_holder *holder)
{
    assert(fetch->holders.n < GOSSIP_SWARM_SOURCES_MAX);
    if (holder->state == SWARM_WHOLE) /* a sure one goes first */
        replica_list_prepend(&fetch->holders, &holder->in_fetch);
    else
        replica_list_append(&fetch->holders, &holder->in_fetch);
}

struct swarm_holder *swarm_holder_add(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                                      const struct replica_id *store, uint16_t volume,
                                      enum swarm_holding state)
{
    struct swarm_holder *holder = swarm_holder_find(fetch, store);
    if (holder == NULL) {
        if (make_place(swarm, fetch, swarm_zone_is_far(swarm, store), state != SWARM_UNKNOWN))
            holder = swarm_holder_new(swarm, fetch, store, state);
        if (holder == NULL)
            return NULL;
        holder->volume = volume;
        insert_holder(fetch, holder);
    } else if (state == SWARM_WHOLE && holder->state != SWARM_BAD) {
        /* A writer offers a content before it can serve it, so its first MAP may have lacked the sketch and the bases. */
        holder->connected &= holder->state != SWARM_LACKS;
        holder->state = SWARM_WHOLE;
    }
    if (state == SWARM_WHOLE ||
        (swarm->now_ms >= holder->peer->dead_ms + DEAD_MS && swarm_holder_is_alive(swarm, store)))
        holder->peer->dead = false;
    return holder;
}

void swarm_holder_learn(struct gossip_swarm *swarm, struct swarm_holder *holder, enum swarm_holding state,
                        const uint8_t *bitmap, size_t n, uint32_t ids)
{
    const struct swarm_large *large = holder->fetch->large;
    if (holder->state == SWARM_BAD || large == NULL)
        return;
    holder->state = (uint8_t)state;
    holder->ids = ids;
    holder->heard_ms = swarm->now_ms;
    if (state != SWARM_PARTIAL)
        return;
    if (holder->bits == NULL)
        holder->bits = malloc(swarm_bit_words(large->chunks) * sizeof(uint64_t));
    if (holder->bits == NULL) {
        swarm->no_memory = true;
        return;
    }
    memset(holder->bits, 0, swarm_bit_words(large->chunks) * sizeof(uint64_t));
    for (size_t i = 0; i < n && i * 8 < large->chunks; i++)
        holder->bits[i / 8] |= (uint64_t)bitmap[i] << (i % 8 * 8);
    if (large->chunks % 64 != 0) /* bits past the end mean nothing */
        holder->bits[large->chunks / 64] &= ((uint64_t)1 << (large->chunks % 64)) - 1;
    holder->present = swarm_bit_count(holder->bits, large->chunks);
}

void swarm_holder_set_chunk(struct swarm_holder *holder, uint32_t chunk, bool has)
{
    if (swarm_bit(holder->bits, chunk) == has)
        return;
    swarm_bit_set(holder->bits, chunk, has);
    holder->present = has ? holder->present + 1 : holder->present - 1;
}

bool swarm_fetch_is_urgent(const struct swarm_fetch *fetch)
{
    return fetch->waiters.n > 0 && REPLICA_ITEM(fetch->waiters.first, struct swarm_waiter, in_fetch)->range;
}

void swarm_holder_ready(struct gossip_swarm *swarm, struct swarm_holder *holder)
{
    const bool is_urgent = holder->fetch->is_awaited || swarm_fetch_is_urgent(holder->fetch);
    if (holder->fetch->scanning || !holder->fetch->begun)
        return;
    if (!swarm_holder_usable(swarm, holder) && !swarm_holder_needs_connect(holder))
        return;
    if (is_urgent || !replica_list_is_linked(&holder->ready)) {
        struct replica_list *queues = holder->reads_through ? holder->peer->group.ready : holder->peer->ready;
        SWARM_MOVE(holder, ready, &queues[is_urgent ? 0 : 1]);
    }
    swarm_peer_dirty(swarm, holder->peer);
}

void swarm_holder_ready_all(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    if (fetch->large != NULL) {
        swarm_route_plan(swarm, fetch);
        swarm_import_reconsider(swarm, fetch);
        REPLICA_LIST_EACH (struct swarm_holder, holder, &fetch->holders, in_fetch)
            swarm_holder_ready(swarm, holder);
    } else if (fetch->current != NULL) {
        swarm_holder_ready(swarm, fetch->current);
    }
}

/* Beginning */

static void add_stores(struct gossip_swarm *swarm, struct swarm_fetch *fetch, const struct replica_id *stores,
                       size_t n)
{
    for (size_t i = 0; i < n; i++) {
        struct swarm_holder *holder;
        if (replica_id_equal(&stores[i], &swarm->self))
            continue;
        holder = swarm_holder_add(swarm, fetch, &stores[i], fetch->volume, SWARM_UNKNOWN);
        if (holder != NULL && holder->is_member && holder->state == SWARM_LACKS) {
            /* A voter that has failed as a member of the group is asked again as a voter. */
            holder->is_member = holder->reads_through = false;
            holder->state = SWARM_UNKNOWN;
        }
        if (holder != NULL && holder->state == SWARM_UNKNOWN && !swarm_holder_is_alive(swarm, &stores[i]))
            holder->state = SWARM_SILENT;
    }
}

static void add_directory(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct replica_id stores[GOSSIP_SWARM_SOURCES_MAX];
    size_t n = swarm->directory.sources == NULL
                   ? 0
                   : swarm->directory.sources(swarm->directory.context, &fetch->content, stores,
                                              GOSSIP_SWARM_SOURCES_MAX);
    if (n == 0)
        n = swarm->directory.holders(swarm->directory.context, &swarm->volumes[fetch->volume], stores,
                                     GOSSIP_SWARM_SOURCES_MAX);
    if (swarm_serve_derives(swarm, &swarm->volumes[fetch->volume], &fetch->content))
        swarm_holder_add(swarm, fetch, &swarm->self, fetch->volume, SWARM_WHOLE);
    add_stores(swarm, fetch, stores, n);
    fetch->searched = true;
}

/* The neighbours of a node in a crowd will want the same content. Those that lack it now connect back later. If
 * the import fails, the next search asks the voters. */
static void add_first_stores(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    const struct replica_id *neighbours = NULL;
    const size_t n = swarm_crowd_neighbours(swarm, fetch, &neighbours);

    if (n == 0) {
        add_directory(swarm, fetch);
        return;
    }
    add_stores(swarm, fetch, neighbours, n);
    fetch->searched = true;
}

/* Once in each search. False: there is nobody more to ask. */
static bool add_former(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct replica_id stores[GOSSIP_SWARM_SOURCES_MAX];
    size_t n;
    if (fetch->searched_former || swarm->directory.former == NULL)
        return false;
    n = swarm->directory.former(swarm->directory.context, &swarm->volumes[fetch->volume], stores,
                                GOSSIP_SWARM_SOURCES_MAX);
    add_stores(swarm, fetch, stores, n);
    fetch->searched_former = true;
    return n > 0;
}

static bool is_prompt(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    return swarm_holder_usable(swarm, holder) && swarm_holder_is_responsive(swarm, holder) &&
           !swarm_slow_is(swarm, holder->peer);
}

/* Any holder that passes the test, so that many contents from several holders come from all of them. A sure
 * one goes first. */
static struct swarm_holder *draw_holder(struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                                        bool (*passes)(const struct gossip_swarm *,
                                                       const struct swarm_holder *))
{
    struct swarm_holder *chosen = NULL;
    size_t n = 0;
    REPLICA_LIST_EACH (struct swarm_holder, holder, &fetch->holders, in_fetch) {
        if (!passes(swarm, holder))
            continue;
        if (holder->state == SWARM_WHOLE)
            return holder;
        if (gossip_random_below(&swarm->random, ++n) == 0)
            chosen = holder;
    }
    return chosen;
}

static struct swarm_holder *first_choice(struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    struct swarm_holder *chosen = draw_holder(swarm, fetch, is_prompt);

    return chosen != NULL ? chosen : draw_holder(swarm, fetch, swarm_holder_usable);
}

/* Whether it may have the content, although nothing comes from it. */
static bool is_unreached(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    if (holder->state == SWARM_LACKS || holder->state == SWARM_BAD)
        return false;
    if (holder->state == SWARM_SILENT || holder->peer->dead)
        return true;

    /* It is too busy to give a turn, or has not been asked yet because it counted as dead until just now. */
    return may_have_all(holder) && !is_distrusted(swarm, holder->peer);
}

/* Whether a caller would fail because of a store that lacked the content earlier, and may have it by now. */
static bool needs_new_search(const struct swarm_fetch *fetch)
{
    int code = 0;

    if (!fetch->is_search_outdated || fetch->waiters.n == 0)
        return false;

    /* A search would repeat the download from the bucket, whose attempts have taken seconds already. */
    if (swarm_import_failure(fetch, &code) != NULL)
        return false;

    /* A holder that has sent a damaged chunk has not refused, and may send it again until it has found the damage. */
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (holder->state == SWARM_LACKS && !holder->rotten)
            return true;
    return false;
}

/* Nobody can be asked for anything now: a verdict for those who wait, and a search later. */
static void exhausted(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update)
{
    bool any_unreached = false, hopeful = false;
    uint32_t patience_ms = 0;
    int code = 0;
    if (swarm_import_resume(swarm, fetch, update))
        return;
    if (add_former(swarm, fetch)) {
        swarm_holder_begin_asking(swarm, fetch, update);
        return;
    }
    if (needs_new_search(fetch)) {
        swarm_holder_search_later(swarm, fetch);
        return;
    }
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch) {
        const bool unreached = is_unreached(swarm, holder);
        any_unreached = any_unreached || unreached;
        /* It may yet answer, or get what it lacks itself. */
        hopeful = hopeful || (unreached ? swarm_holder_is_alive(swarm, &holder->peer->store)
                                        : holder->state == SWARM_PARTIAL);
    }
    /* Other receivers will not get what is missing or wrong in the bucket either. */
    if (swarm_import_failure(fetch, &code) != NULL && code != REPLICA_E_UNAVAILABLE)
        hopeful = false;
    if (hopeful)
        patience_ms = swarm->options.stalled_ms;
    else if (any_unreached)
        patience_ms = swarm->options.request_ms_min; /* membership may be late to know it */
    if (!swarm_arrival_fail(swarm, fetch, any_unreached ? REPLICA_E_UNAVAILABLE : REPLICA_E_ABSENT,
                            patience_ms, update)) {
        if (!hopeful)
            swarm_space_release(swarm, fetch);
        swarm_holder_search_later(swarm, fetch);
    }
}

static void start_small(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update)
{
    if (fetch->requests.n > 0)
        return;
    swarm_route_small(swarm, fetch);
    fetch->current = first_choice(swarm, fetch);
    if (fetch->current == NULL && swarm_import_begin(swarm, fetch))
        return;
    if (fetch->current == NULL && !fetch->searched) {
        add_directory(swarm, fetch);
        fetch->current = first_choice(swarm, fetch);
    }
    if (fetch->current == NULL)
        exhausted(swarm, fetch, update);
    else
        swarm_holder_ready(swarm, fetch->current);
}

void swarm_holder_ask_directory(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                                struct gossip_update *update)
{
    add_directory(swarm, fetch);
    swarm_holder_begin_asking(swarm, fetch, update);
}

void swarm_holder_begin_asking(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                               struct gossip_update *update)
{
    swarm_fetch_awake(swarm, fetch);
    if (!fetch->begun) {
        const int rv = swarm_space_begin(swarm, fetch);
        fetch->awaits_space = rv == REPLICA_E_BUSY || rv == REPLICA_E_AGAIN;
        fetch->is_released = false;
        if (rv != 0) {
            swarm->no_memory = swarm->no_memory || rv == REPLICA_E_NOMEM;
            swarm_arrival_note_room(fetch, rv, update);
            if (rv == REPLICA_E_AGAIN || !swarm_arrival_fail(swarm, fetch, rv, 0, update))
                swarm_holder_search_later(swarm, fetch);
            return;
        }
        fetch->begun = true;
    }
    if (fetch->large == NULL) {
        start_small(swarm, fetch, update);
        return;
    }
    if (!fetch->searched) {
        (void)swarm_import_begin(swarm, fetch);
        add_first_stores(swarm, fetch);
    }
    swarm_holder_ready_all(swarm, fetch);
    swarm_holder_look_later(swarm, fetch); /* looks soon whether anybody could be asked at all */
}

/* Trouble */

static void advance_small(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update)
{
    struct swarm_holder *holder = fetch->current;
    if (fetch->requests.n > 0)
        return;
    for (size_t i = 0; holder != NULL && i < fetch->holders.n; i++) {
        holder = REPLICA_ITEM(holder->in_fetch.next != NULL ? holder->in_fetch.next : fetch->holders.first,
                              struct swarm_holder, in_fetch);
        if (is_prompt(swarm, holder)) {
            fetch->current = holder;
            swarm_holder_ready(swarm, holder);
            return;
        }
    }
    start_small(swarm, fetch, update);
}

void swarm_holder_try_next(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                           struct gossip_update *update)
{
    if (fetch->scanning || fetch->searching)
        return;
    if (fetch->large == NULL) {
        advance_small(swarm, fetch, update);
        return;
    }
    swarm_holder_ready_all(swarm, fetch);
    swarm_holder_look_later(swarm, fetch);
}

/* Queues in time */

void swarm_fetch_awake(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    assert(!fetch->searching || swarm->searching_n > 0);
    if (fetch->searching)
        swarm->searching_n--;
    fetch->searching = fetch->scanning = false;
    SWARM_MOVE(fetch, timer, NULL);
}

void swarm_holder_search_later(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    static const uint8_t factors[SWARM_SEARCH_LEVELS] = {1, 2, 4, 8, 10};
    uint8_t level = fetch->waiters.n == 0 ? fetch->level : 0; /* callers are told soon */
    swarm_fetch_awake(swarm, fetch);
    fetch->searching = true;
    fetch->due_ms = swarm->now_ms + (uint64_t)swarm->options.search_ms * factors[level];
    SWARM_MOVE(fetch, timer, &swarm->searching[level]);
    swarm->searching_n++;
    if (fetch->level + 1 < SWARM_SEARCH_LEVELS)
        fetch->level++;
}

void swarm_holder_search(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update)
{
    if (swarm_arrival_finish_if_filled(swarm, fetch, update))
        return;
    REPLICA_LIST_EACH (struct swarm_holder, holder, &fetch->holders, in_fetch) {
        if (holder->state == SWARM_LACKS || holder->state == SWARM_SILENT)
            holder->state = swarm_holder_is_alive(swarm, &holder->peer->store) ? SWARM_UNKNOWN : SWARM_SILENT;
        if (holder->state != SWARM_SILENT && swarm_holder_is_alive(swarm, &holder->peer->store))
            holder->peer->dead = false; /* it may have been started again, with all that it had */
        holder->connected = false; /* what it told may be out of date, or may have been lost on the way */
    }
    if (fetch->large != NULL)
        fetch->large->awaits = false; /* nobody is known who brings it into this zone */
    fetch->searched = fetch->searched_former = false;
    fetch->is_search_outdated = false;
    swarm_import_reset(fetch);
    swarm_holder_begin_asking(swarm, fetch, update);
}

/* Whoever wanted it may have gone without taking that back: its delta was overtaken, or never came to be. */
static bool is_needed(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    return fetch->waiters.n > 0 || swarm->directory.needed == NULL ||
           swarm->directory.needed(swarm->directory.context, &fetch->content);
}

void swarm_holder_search_due(struct gossip_swarm *swarm, struct gossip_update *update)
{
    size_t n = 0;
    for (size_t level = 0; level < SWARM_SEARCH_LEVELS; level++)
        while (swarm->searching[level].n > 0) {
            struct swarm_fetch *fetch =
                REPLICA_ITEM(swarm->searching[level].first, struct swarm_fetch, timer);
            if (fetch->due_ms > swarm->now_ms)
                break;
            if (n++ == SWARM_WORK_MAX) {
                update->again = true;
                return;
            }
            if (is_needed(swarm, fetch))
                swarm_holder_search(swarm, fetch, update);
            else
                swarm_fetch_destroy(swarm, fetch);
        }
}

void swarm_holder_look_later(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    if (fetch->large == NULL || fetch->searching || fetch->scanning || replica_list_is_linked(&fetch->timer))
        return;
    fetch->due_ms = swarm->now_ms + SWARM_DRY_MS;
    SWARM_MOVE(fetch, timer, &swarm->dry);
}

static bool is_connecting(const struct swarm_fetch *fetch)
{
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (holder->connecting)
            return true;
    return false;
}

/* A live holder knows that this node would take chunks, and will say when. */
static bool is_wishing(const struct swarm_fetch *fetch)
{
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (holder->wished && !holder->peer->dead &&
            (holder->state == SWARM_PARTIAL || holder->state == SWARM_WHOLE))
            return true;
    return false;
}

/* Nothing comes, and no turn either: perhaps they are gone, or know nothing of the wish. They are asked again what
 * they have, and who else is there. */
static void doubt_wishes(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    REPLICA_LIST_EACH (struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (holder->wished && swarm->now_ms >= holder->wished_ms + SWARM_WISH_MS) {
            swarm_holder_set_wished(swarm, holder, false);
            holder->connected = false;
        }
}

/* It will have its turn at a peer that is busy with others. */
static bool is_queued(const struct swarm_fetch *fetch)
{
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (replica_list_is_linked(&holder->ready) && !holder->peer->dead)
            return true;
    return false;
}

static void look_again(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update)
{
    struct swarm_large *large = fetch->large;
    bool asked = fetch->requests.n > 0;
    assert(large != NULL);
    SWARM_MOVE(fetch, timer, NULL);
    large->looks++;
    /* A file that waits behind the others of its series is not stalled. */
    if (swarm_fetch_position(fetch) > 0 && !swarm_fetch_is_urgent(fetch) &&
        fetch->progress_ms < swarm->prefetched_ms)
        fetch->progress_ms = swarm->prefetched_ms;
    if (swarm_follow_look(swarm, fetch, update) || swarm_space_report(swarm, fetch, update) ||
        swarm_fetch_destroy_unwanted(swarm, fetch, update))
        return;
    swarm_zone_tell(swarm, fetch, update);
    swarm_route_cancel_stale(swarm, fetch);
    if (!asked && is_queued(fetch) && !swarm_import_is_active(fetch))
        return;
    if (swarm_buffer_check(swarm, fetch)) {
        swarm_holder_look_later(swarm, fetch);
        return;
    }
    if (planner_window_is_filled(swarm, fetch)) {
        if (planner_window_end(swarm, fetch) >= large->read_at + SWARM_AHEAD_FACTOR)
            large->slow_until_ms = swarm->now_ms + SWARM_READER_MS;
        swarm_holder_look_later(swarm, fetch);
        return;
    }
    if (!asked)
        doubt_wishes(swarm, fetch);
    if (!asked && !is_connecting(fetch) && !is_wishing(fetch) && !swarm_route_is_queued(fetch) &&
        !swarm_zone_waits(swarm, fetch) && !large->lacks_space && !large->follows &&
        !swarm_import_is_active(fetch)) {
        if (swarm_arrival_finish_if_filled(swarm, fetch, update))
            return;
        if (++large->dry_rounds > 2) { /* the second look let it ask for everything */
            large->dry_rounds = 0;
            exhausted(swarm, fetch, update);
            return;
        }
    }
    large->lacks_space = false; /* until the next pick finds it again */
    swarm_deadline_take_over(swarm, fetch);
    swarm_holder_ready_all(swarm, fetch);
    swarm_holder_look_later(swarm, fetch);
}

void swarm_holder_look_due(struct gossip_swarm *swarm, struct gossip_update *update)
{
    for (size_t n = 0; n < SWARM_WORK_MAX && swarm->dry.n > 0; n++) {
        struct swarm_fetch *fetch = REPLICA_ITEM(swarm->dry.first, struct swarm_fetch, timer);
        if (fetch->due_ms > swarm->now_ms)
            return;
        look_again(swarm, fetch, update);
    }
}
