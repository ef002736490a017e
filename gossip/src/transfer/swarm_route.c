/* A reader's side of a cache group: where each stripe comes from.
 *
 * A small content has one stripe, whose source is simply its first holder. A large content has a *route* for each of the
 * stripes that it needs next. Their sources are not in the fetch's list of holders, because a group may have hundreds of members.
 * They are asked for single chunks, without CONNECT or turns.
 *
 *   through the group ──the source refuses, times out, dies, or loads the content itself──▸ direct
 *
 * Invariant: while routes are active, voters are asked only for the wanted chunks of direct routes. */
#include "transfer/planner.h"
#include "transfer/swarm.h"

#include "replica/error.h"
#include "replica/number.h"

#include <assert.h>
#include <stdlib.h>

/* Routes of one fetch: so many for stripes of other members, and as many for this node's own. The latter must never wait for
 * the former, because other members may be waiting for them. */
#define ROUTES_MAX 32
/* Prefetching leaves the other routes to readers that wait. */
#define AHEAD_ROUTES_MAX 24
/* If this many other nodes load the same content at once, it spreads as an ordinary swarm. All of them would otherwise wait for
 * the link of the same owner. */
#define CROWD 6
/* A member that has timed out is skipped for one deadline, and for twice as long after each further timeout. */
#define SKIP_DOUBLINGS_MAX 5
/* Deadlines that one chunk may take from a member that sends others: without a WAIT, and in all. */
#define SLOW_DEADLINES 2
#define DEADLINES_MAX  8

_Static_assert(64 % GOSSIP_GROUP_STRIPE == 0, "a stripe lies within one word of a bitmap");

struct route {
    uint32_t first;              /* chunk */
    bool is_foreign;             /* another member owns the stripe */
    uint64_t wanted;             /* as bits of the stripe's word in the fetch's bitmaps */
    struct swarm_holder *source; /* NULL, or no longer usable: the route is direct */
};

struct swarm_routes {
    bool is_active;
    uint32_t n, foreign_n;
    struct route items[2 * ROUTES_MAX];
};

/* Choosing a member */

/* Commits and voters want contents without a token. Those come from the holders that are known to have them. */
static bool uses_group(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const struct replica_id *volume = &swarm->volumes[fetch->volume];
    return swarm->member != NULL && gossip_group_size(swarm->member) > 1 && fetch->wants == 0 &&
           swarm->directory.caches != NULL && swarm->directory.caches(swarm->directory.context, volume) &&
           !swarm_serve_derives(swarm, volume, &fetch->content);
}

static bool is_skipped(const struct gossip_swarm *swarm, const struct replica_id *store)
{
    const struct swarm_peer *peer = swarm_peer_find(swarm, store);
    struct gossip_member_record record;
    if (!gossip_member_find(swarm->member, store, &record) || record.state != GOSSIP_MEMBER_ALIVE ||
        !swarm_holder_is_alive(swarm, store))
        return true;
    return peer != NULL && (swarm->now_ms < peer->group.skipped_until_ms ||
                            (peer->dead && swarm->now_ms < peer->dead_ms + swarm->options.request_ms_min) ||
                            (peer->bad >= SWARM_BAD_MAX && swarm->now_ms < peer->bad_until_ms));
}

struct choice {
    struct replica_id store;
    bool is_foreign;
};

static struct choice choose(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch, uint32_t chunk)
{
    const struct gossip_group_rank rank = gossip_group_rank(swarm->member, &fetch->content, chunk);
    const bool is_foreign = !replica_id_equal(&rank.owner, &swarm->self);
    return (struct choice){is_foreign ? rank.owner : rank.deputy, is_foreign};
}

static void make_member(struct swarm_holder *holder, bool is_owner)
{
    holder->is_member = holder->connected = true;
    holder->reads_through = is_owner;
    holder->far = false;
    holder->peer->dead = false;
}

void swarm_route_small(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct swarm_holder *holder = NULL;
    struct choice choice;
    if (fetch->holders.n > 0 || !uses_group(swarm, fetch))
        return;
    choice = choose(swarm, fetch, 0);
    if (!is_skipped(swarm, &choice.store))
        holder = swarm_holder_add(swarm, fetch, &choice.store, fetch->volume, SWARM_WHOLE);
    if (holder != NULL)
        make_member(holder, choice.is_foreign);
    else
        swarm->group.status.fallbacks += choice.is_foreign;
}

/* Routes */

static struct swarm_routes *routes_of(const struct swarm_fetch *fetch)
{
    return fetch->large == NULL ? NULL : fetch->large->routes;
}

static struct route *find_route(const struct swarm_fetch *fetch, uint32_t chunk)
{
    struct swarm_routes *routes = routes_of(fetch);
    for (uint32_t i = 0; routes != NULL && i < routes->n; i++)
        if (chunk - routes->items[i].first < GOSSIP_GROUP_STRIPE)
            return &routes->items[i];
    return NULL;
}

static bool is_direct(const struct route *route)
{
    return route->source == NULL || route->source->state != SWARM_WHOLE;
}

static uint64_t missing_of(const struct swarm_fetch *fetch, const struct route *route)
{
    return route->wanted & ~fetch->large->have[route->first / 64];
}

/* Returns NULL if the fetch has `most` routes of that kind. */
static struct route *add_route(struct gossip_swarm *swarm, struct swarm_fetch *fetch, uint32_t first,
                               uint32_t most)
{
    struct swarm_routes *routes = fetch->large->routes;
    const struct choice choice = choose(swarm, fetch, first);
    struct swarm_holder *source = NULL;
    if ((choice.is_foreign ? routes->foreign_n : routes->n - routes->foreign_n) >= most)
        return NULL;
    if (!is_skipped(swarm, &choice.store))
        source = swarm_holder_new(swarm, fetch, &choice.store, SWARM_WHOLE);
    if (source != NULL) {
        source->volume = fetch->volume;
        make_member(source, choice.is_foreign);
        /* The member may also have the ids of the chunks, which matters while the voters are unreachable. */
        if (routes->n == 0 && !swarm_bit(fetch->large->pages_have, first / REPLICA_PAGE_CHUNKS))
            swarm_holder_add(swarm, fetch, &choice.store, fetch->volume, SWARM_UNKNOWN);
    } else {
        swarm->group.status.fallbacks += choice.is_foreign;
    }
    routes->foreign_n += choice.is_foreign;
    routes->items[routes->n] =
        (struct route){.first = first, .is_foreign = choice.is_foreign, .source = source};
    return &routes->items[routes->n++];
}

static void remove_route(struct gossip_swarm *swarm, struct swarm_routes *routes, struct route *route)
{
    if (route->source != NULL)
        swarm_holder_free(swarm, route->source);
    routes->foreign_n -= route->is_foreign;
    *route = routes->items[--routes->n];
}

static void remove_finished(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct swarm_routes *routes = fetch->large->routes;
    for (uint32_t i = routes->n; i-- > 0;) {
        struct route *route = &routes->items[i];
        if (missing_of(fetch, route) == 0 && (route->source == NULL || !swarm_holder_is_asked(route->source)))
            remove_route(swarm, routes, route);
    }
}

/* A node does not say when it stops loading a content, but its news cease. */
static bool is_loading(const struct gossip_swarm *swarm, const struct swarm_holder *holder)
{
    return holder->fetches && !holder->peer->dead && swarm->now_ms < holder->heard_ms + SWARM_READER_MS;
}

/* An owner that loads the same content gets its stripes in any case. The swarm then spreads them better than the owner's link. */
static bool is_left_to_swarm(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                             const struct route *route)
{
    const struct swarm_holder *owner =
        route->is_foreign ? swarm_holder_find(fetch, &route->source->peer->store) : NULL;
    return owner != NULL && is_loading(swarm, owner) && owner->state == SWARM_PARTIAL &&
           !swarm_holder_has(owner, route->first);
}

/* Routes the missing chunks in [low, end) in order, until a limit is reached. */
static void want(struct gossip_swarm *swarm, struct swarm_fetch *fetch, uint32_t low, uint32_t end,
                 uint32_t most)
{
    const struct swarm_large *large = fetch->large;
    for (uint32_t first = low - low % GOSSIP_GROUP_STRIPE; first < end; first += GOSSIP_GROUP_STRIPE) {
        const size_t word = first / 64;
        const uint64_t missing = ~large->have[word] & swarm_bit_range(word, low, end) &
                                 swarm_bit_range(word, first, first + GOSSIP_GROUP_STRIPE);
        struct route *route;
        if (missing == 0)
            continue;
        route = find_route(fetch, first);
        if (route == NULL && (route = add_route(swarm, fetch, first, most)) == NULL)
            return;
        if (!is_direct(route) &&
            (!swarm_holder_usable(swarm, route->source) || is_left_to_swarm(swarm, fetch, route)))
            route->source->state = SWARM_LACKS;
        if (!is_direct(route) && (missing & ~route->wanted & ~large->asked[word]) != 0)
            swarm_holder_ready(swarm, route->source);
        route->wanted |= missing;
    }
}

static void want_all(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    const struct swarm_large *large = fetch->large;
    const uint32_t ahead_to = planner_window_end(swarm, fetch),
                   pages_end = swarm_pages_end(large) * REPLICA_PAGE_CHUNKS;
    REPLICA_LIST_EACH (const struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        if (waiter->range)
            want(swarm, fetch, waiter->cursor, waiter->end, ROUTES_MAX);
    if (ahead_to > 0)
        want(swarm, fetch, large->read_at, ahead_to, AHEAD_ROUTES_MAX);
    if (swarm_fetch_whole(fetch))
        want(swarm, fetch, large->page_low * REPLICA_PAGE_CHUNKS,
             pages_end < large->chunks ? pages_end : large->chunks, AHEAD_ROUTES_MAX);
}

static bool is_in_crowd(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    uint32_t n = 0;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        n += is_loading(swarm, holder);
    return n >= CROWD && swarm_fetch_takes_part(swarm, fetch);
}

void swarm_route_plan(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct swarm_routes *routes = fetch->large->routes;
    const bool is_active = uses_group(swarm, fetch) && !is_in_crowd(swarm, fetch);
    if (fetch->scanning || !fetch->begun || (routes == NULL && !is_active))
        return;
    if (routes == NULL && (routes = fetch->large->routes = calloc(1, sizeof *routes)) == NULL) {
        swarm->no_memory = true;
        return;
    }
    remove_finished(swarm, fetch);
    for (uint32_t i = 0; i < routes->n; i++)
        routes->items[i].wanted = 0;
    routes->is_active = is_active;
    if (is_active)
        want_all(swarm, fetch);
}

void swarm_route_cancel_stale(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    const struct swarm_routes *routes = fetch->large->routes;
    if (routes == NULL)
        return;
    for (uint32_t i = 0; i < routes->n; i++)
        if (!is_direct(&routes->items[i]) && is_skipped(swarm, &routes->items[i].source->peer->store))
            routes->items[i].source->state = SWARM_LACKS;
    REPLICA_LIST_EACH (struct swarm_request, request, &fetch->requests, in_fetch)
        if (request->holder->is_member &&
            (!routes->is_active || is_skipped(swarm, &request->holder->peer->store)))
            swarm_peer_request_release(swarm, request, true);
}

void swarm_route_close(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct swarm_routes *routes = routes_of(fetch);
    assert(fetch->requests.n == 0);
    if (routes == NULL)
        return;
    while (routes->n > 0)
        remove_route(swarm, routes, &routes->items[0]);
    free(routes);
    fetch->large->routes = NULL;
}

/* Picking */

bool swarm_route_is_active(const struct swarm_fetch *fetch)
{
    return routes_of(fetch) != NULL && fetch->large->routes->is_active;
}

bool swarm_route_is_queued(const struct swarm_fetch *fetch)
{
    const struct swarm_routes *routes = routes_of(fetch);
    for (uint32_t i = 0; routes != NULL && i < routes->n; i++)
        if (!is_direct(&routes->items[i]) && replica_list_is_linked(&routes->items[i].source->ready))
            return true;
    return false;
}

static uint64_t find_wanted(const struct swarm_fetch *fetch, size_t word, bool is_any_route)
{
    const struct swarm_routes *routes = fetch->large->routes;
    uint64_t chunks = 0;
    if (routes == NULL || !routes->is_active)
        return UINT64_MAX;
    for (uint32_t i = 0; i < routes->n; i++)
        if (routes->items[i].first / 64 == word && (is_any_route || is_direct(&routes->items[i])))
            chunks |= routes->items[i].wanted;
    return chunks;
}

/* Nodes that load the same content at once exchange any chunks. */
uint64_t swarm_route_allowed(const struct swarm_holder *holder, size_t word)
{
    return find_wanted(holder->fetch, word, holder->fetches);
}

uint64_t swarm_route_direct(const struct swarm_fetch *fetch, size_t word)
{
    return find_wanted(fetch, word, false);
}

bool swarm_route_pick(const struct swarm_holder *source, struct swarm_run *ret_run)
{
    const struct swarm_large *large = source->fetch->large;
    const struct route *route = large->routes->items;
    uint64_t chunks;
    while (route->source != source)
        route++;
    chunks = missing_of(source->fetch, route) & ~large->asked[route->first / 64];
    if (chunks == 0 || !swarm_bit(large->pages_have, route->first / REPLICA_PAGE_CHUNKS))
        return false;
    *ret_run = (struct swarm_run){REPLICA_PIECE_CHUNK,
                                  route->first - route->first % 64 + (uint32_t)__builtin_ctzll(chunks), 0};
    return true;
}

struct swarm_holder *swarm_route_source(const struct swarm_fetch *fetch, const struct replica_id *store,
                                        uint32_t chunk)
{
    const struct route *route = find_route(fetch, chunk);
    return route != NULL && route->source != NULL && replica_id_equal(&route->source->peer->store, store)
               ? route->source
               : NULL;
}

/* Requests */

void swarm_route_count(struct gossip_swarm *swarm, const struct swarm_request *request, bool is_added)
{
    struct swarm_group_peer *owner = &request->holder->peer->group;
    uint64_t bytes;
    if (!request->holder->reads_through)
        return;
    bytes = swarm_piece_size(&request->holder->fetch->content, request->kind, request->index);
    assert(is_added || owner->asked_bytes >= bytes);
    owner->asked = is_added ? owner->asked + 1 : owner->asked - 1;
    owner->asked_bytes = is_added ? owner->asked_bytes + bytes : owner->asked_bytes - bytes;
    swarm->group.asked_bytes = is_added ? swarm->group.asked_bytes + bytes : swarm->group.asked_bytes - bytes;
}

/* These deadlines do not adapt to a slow member, because the voters are an alternative. */
bool swarm_route_is_expired(const struct gossip_swarm *swarm, const struct swarm_request *request)
{
    const struct swarm_peer *peer = request->holder->peer;
    const uint64_t deadline_ms = swarm->options.request_ms_min;
    return swarm->now_ms >= replica_max(request->asked_ms, peer->progress_ms) + deadline_ms ||
           swarm->now_ms >=
               replica_max(request->asked_ms, peer->group.wait_heard_ms) + SLOW_DEADLINES * deadline_ms ||
           swarm->now_ms >= request->asked_ms + DEADLINES_MAX * deadline_ms;
}

static void make_direct(struct gossip_swarm *swarm, struct swarm_holder *source)
{
    swarm->group.status.fallbacks += source->reads_through && source->state == SWARM_WHOLE;
    if (source->state != SWARM_BAD)
        source->state = SWARM_LACKS;
}

void swarm_route_give_up(struct gossip_swarm *swarm, struct swarm_holder *source)
{
    struct swarm_group_peer *member = &source->peer->group;
    const uint64_t deadline_ms = swarm->options.request_ms_min;
    make_direct(swarm, source);
    if (swarm->now_ms < member->skipped_until_ms)
        return;
    if (swarm->now_ms >= member->skipped_until_ms + (deadline_ms << SKIP_DOUBLINGS_MAX))
        member->timeouts = 0;
    member->skipped_until_ms = swarm->now_ms + (deadline_ms << member->timeouts);
    member->timeouts += member->timeouts < SKIP_DOUBLINGS_MAX;
    swarm->group.status.timeouts++;
}

/* An owner that refuses late has tried in vain, and would delay the next request as long. */
void swarm_route_on_refused(struct gossip_swarm *swarm, const struct swarm_request *request)
{
    if (swarm->now_ms >= request->asked_ms + swarm->options.request_ms_min)
        swarm_route_give_up(swarm, request->holder);
    else
        make_direct(swarm, request->holder);
}

void swarm_route_on_piece(struct gossip_swarm *swarm, const struct gossip_swarm_event *event)
{
    if (event->code != 0 || swarm->member == NULL || gossip_group_size(swarm->member) == 0)
        return;
    swarm->group.arrival_ms = swarm->now_ms;
    if (gossip_group_has(swarm->member, &event->source))
        swarm->group.status.received_bytes += event->bytes - event->saved_bytes;
}

void swarm_route_on_wait(struct gossip_swarm *swarm, const struct replica_id *from)
{
    struct swarm_peer *peer = swarm_peer_find(swarm, from);
    swarm_peer_heard(swarm, from, true);
    if (peer != NULL)
        peer->group.wait_heard_ms = swarm->now_ms;
}
