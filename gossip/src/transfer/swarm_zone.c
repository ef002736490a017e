/* Other zones. The links between zones are slow, or cost money, so that a content is to come into each about once.
 *
 * Two receivers of each zone bring it in, its importers: the best by rendezvous hashing of (receiver, content) among those
 * that were named to this node. All others wait for what these pass on. Each importer begins with its own share of the
 * chunks, and then takes what its zone still lacks: so one that is slow, or gone, holds up nobody. Zones share the work of a
 * complete holder in a similar way: each chunk goes to one of them first, and the others get it there. If nothing comes for a
 * while, a node waits for nobody, and asks other zones for whatever it lacks.
 *
 * A receiver with a slow link would hold up its zone, and others that wait for what comes to it first. Holders tell with each
 * turn how long a chunk usually takes; who waits much longer says that he takes no part, as if he had stopped, and the next best
 * bring the content in. */
#include "transfer/planner.h"
#include "transfer/swarm.h"

#include <assert.h>
#include <string.h>

/* Between questions who else imports: soon again at first, since those who begin together are not known yet. */
#define NAMED_MS_MIN 100
#define NAMED_MS_MAX 3000
/* Late runs after which a link counts as slow. A fast link needs more, because its runs also wait for new connections. */
#define LATE_MAX    2
#define LATE_MS_MIN 100 /* a disk that hesitates on a fast link is no slow link */

/* Importers and zones share a content in blocks. Small contents have smaller blocks, so that the shares stay even. */
#define BLOCK_CHUNKS_MAX 16
#define BLOCKS_MIN       256
/* Differences need the longest runs, and uneven shares of them cost little. */
#define DIFFERENCE_BLOCK_FACTOR (GOSSIP_RUN_MAX / BLOCK_CHUNKS_MAX)

uint64_t swarm_zone_of(const struct gossip_swarm *swarm, const struct replica_id *store)
{
    return swarm->directory.zone == NULL ? 0 : swarm->directory.zone(swarm->directory.context, store);
}

bool swarm_zone_is_far(const struct gossip_swarm *swarm, const struct replica_id *store)
{
    return swarm_zone_of(swarm, &swarm->self) != swarm_zone_of(swarm, store);
}

/* Somebody reads at a place from which all others of this zone are far: they have chunks, but none near it, and will not bring
 * them soon. */
static bool is_read_apart(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const struct swarm_large *large = fetch->large;
    const bool waits = swarm_fetch_is_urgent(fetch);
    const uint32_t at =
        waits ? REPLICA_ITEM(fetch->waiters.first, struct swarm_waiter, in_fetch)->cursor : large->read_at;
    size_t low = at < SWARM_AHEAD_MAX ? 0 : (at - SWARM_AHEAD_MAX) / 64, end = swarm_bit_words(large->chunks);
    bool begun = false;
    if (swarm_fetch_whole(fetch) || (!waits && swarm->now_ms >= large->reads_until_ms))
        return false;
    if (end > (at + SWARM_AHEAD_MAX) / 64)
        end = (at + SWARM_AHEAD_MAX) / 64 + 1;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch) {
        if (holder->far || holder->peer->dead || holder->state != SWARM_PARTIAL || holder->bits == NULL)
            continue;
        for (size_t word = low; word < end; word++)
            if (holder->bits[word] != 0)
                return false;
        begun = begun || holder->present > 0;
    }
    return begun;
}

/* Whether it waits for no others of its zone. In a cache group, each owner imports its own stripes. */
static bool is_hurried(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    uint64_t patience_ms = swarm_turn_patience_ms(swarm, swarm->taking, true);
    if (patience_ms < swarm->options.request_ms_min)
        patience_ms = swarm->options.request_ms_min;
    return swarm_route_is_active(fetch) || swarm->now_ms >= fetch->progress_ms + patience_ms ||
           is_read_apart(swarm, fetch);
}

/* A chunk from a holder that is as slow as this node comes in time, and says nothing. */
void swarm_zone_compare(struct gossip_swarm *swarm, const struct swarm_request *request)
{
    const uint64_t run_ms = swarm->now_ms - request->asked_ms, took_ms = run_ms / (request->following + 1);
    const uint32_t usual_ms = request->usual_ms,
                   most = LATE_MAX + swarm_pace_streams(&swarm->taking[request->far]);
    struct swarm_lag *lag = &swarm->lag;
    if (usual_ms == 0)
        return;
    if (run_ms >= LATE_MS_MIN + request->holder->peer->round_trip_ms &&
        took_ms > (uint64_t)SWARM_PATIENCE * usual_ms) {
        if (lag->late_n == 0 || usual_ms < lag->usual_ms)
            lag->usual_ms = usual_ms;
        lag->late_n += lag->late_n < most;
    } else if (lag->late_n > 0 && took_ms <= (uint64_t)SWARM_PATIENCE * lag->usual_ms) {
        lag->late_n--;
    }
    lag->slow = lag->late_n >= most || (lag->slow && lag->late_n > 0);
}

/* Importers */

uint64_t swarm_zone_rank(const struct replica_content_id *content, const struct replica_id *store)
{
    return gossip_mix(replica_u64_decode(content->root) ^ replica_u64_decode(store->bytes) ^
                      gossip_mix(replica_u64_decode(store->bytes + 8)));
}

/* As far as this node knows: it lives, and fetches all of the content. */
static bool may_import(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                       const struct replica_id *store)
{
    const struct swarm_holder *holder = swarm_holder_find(fetch, store);
    return !replica_id_is_zero(store) && !swarm_peer_is_gone(swarm, store) &&
           (holder == NULL || !holder->connected || holder->fetches);
}

static bool is_importer(const struct swarm_fetch *fetch, const struct replica_id *store)
{
    for (size_t i = 0; i < SWARM_IMPORTERS; i++)
        if (replica_id_equal(&fetch->large->importers[i], store))
            return true;
    return false;
}

/* Remembers it if it is among the best of this zone: they stand best first. Those that have gone leave their places. */
static void note_importer(const struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                          const struct replica_id *store)
{
    struct replica_id *importers = fetch->large->importers;
    uint64_t rank = swarm_zone_rank(&fetch->content, store);
    size_t n = 0, at = 0;
    if (swarm_zone_is_far(swarm, store) || !may_import(swarm, fetch, store) || is_importer(fetch, store))
        return;
    for (size_t i = 0; i < SWARM_IMPORTERS; i++)
        if (may_import(swarm, fetch, &importers[i]))
            importers[n++] = importers[i];
    memset(&importers[n], 0, (SWARM_IMPORTERS - n) * sizeof importers[0]);
    while (at < n && swarm_zone_rank(&fetch->content, &importers[at]) >= rank)
        at++;
    if (at == SWARM_IMPORTERS)
        return;
    memmove(&importers[at + 1], &importers[at], (SWARM_IMPORTERS - 1 - at) * sizeof importers[0]);
    importers[at] = *store;
}

/* Begins again with those that have said themselves that they fetch it; complete holders name others. */
static void find_others(const struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    memset(fetch->large->importers, 0, sizeof fetch->large->importers);
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (holder->connected && holder->state == SWARM_PARTIAL)
            note_importer(swarm, fetch, &holder->peer->store);
}

/* Decides whether this node brings the content in, or awaits it from others. Whoever begins to hurry has waited for them in vain, and
 * finds them anew. */
static void decide_who_imports(const struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct swarm_large *large = fetch->large;
    uint64_t self = swarm->lag.slow ? 0 : swarm_zone_rank(&fetch->content, &swarm->self);
    bool hurried = is_hurried(swarm, fetch);
    uint32_t better = 0;
    if (hurried && !large->hurried)
        find_others(swarm, fetch);
    for (size_t i = 0; i < SWARM_IMPORTERS; i++)
        better += may_import(swarm, fetch, &large->importers[i]) &&
                  swarm_zone_rank(&fetch->content, &large->importers[i]) > self;
    large->hurried = hurried;
    large->awaits = better == SWARM_IMPORTERS && !hurried;
}

/* The one who brings the content in beside this node; NULL: nobody. */
static const struct replica_id *other_importer(const struct gossip_swarm *swarm,
                                               const struct swarm_fetch *fetch)
{
    for (size_t i = 0; i < SWARM_IMPORTERS; i++)
        if (may_import(swarm, fetch, &fetch->large->importers[i]))
            return &fetch->large->importers[i];
    return NULL;
}

void swarm_zone_note(const struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                     const struct replica_id *store)
{
    if (fetch->large == NULL)
        return;
    note_importer(swarm, fetch, store);
    decide_who_imports(swarm, fetch);
}

void swarm_zone_heard(const struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                      const struct replica_id *store, bool fetches)
{
    struct swarm_holder *holder = swarm_holder_find(fetch, store);
    if (holder != NULL)
        holder->fetches = fetches;
    if (fetch->large == NULL)
        return;
    if (fetches)
        note_importer(swarm, fetch, store);
    else if (is_importer(fetch, store))
        find_others(swarm, fetch);
    decide_who_imports(swarm, fetch);
}

static bool has_other_zones(const struct swarm_fetch *fetch)
{
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (holder->far)
            return true;
    return false;
}

void swarm_zone_tell(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update)
{
    bool fetches = swarm_fetch_takes_part(swarm, fetch);
    if (fetch->large == NULL || !has_other_zones(fetch))
        return;
    REPLICA_LIST_EACH (struct swarm_holder, holder, &fetch->holders, in_fetch)
        if ((holder->connected || holder->told) && holder->told != fetches && !holder->peer->dead)
            swarm_send_connect(swarm, holder, update);
}

/* Sharing */

static bool is_other_zone(const struct swarm_holder *holder)
{
    return holder->far && !holder->peer->dead && holder->state == SWARM_PARTIAL && holder->fetches;
}

/* All pages are shared alike: so it costs little to draw anew whenever somebody comes or goes. */
static void draw(const struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                 const struct replica_id *other_importer)
{
    struct swarm_large *large = fetch->large;
    uint64_t self = swarm_zone_rank(&fetch->content, &swarm->self);
    uint64_t other = other_importer == NULL ? 0 : swarm_zone_rank(&fetch->content, other_importer);
    uint64_t zone = gossip_mix(swarm_zone_of(swarm, &swarm->self));
    uint32_t length = 1; /* of a block, which is shared as a whole so that it can be requested as a run */
    while (length < BLOCK_CHUNKS_MAX && large->chunks / length >= 2 * BLOCKS_MIN)
        length *= 2;
    length *= large->has_got_differences && length > 1 ? DIFFERENCE_BLOCK_FACTOR : 1;
    for (uint32_t chunk = 0; chunk < REPLICA_PAGE_CHUNKS; chunk++) {
        const uint32_t block = chunk / length;
        uint64_t first = gossip_mix(zone + block);
        bool is_first = true;
        REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
            if (is_other_zone(holder))
                is_first = is_first && gossip_mix(gossip_mix(holder->zone) + block) <= first;
        swarm_bit_set(large->firsts, chunk, is_first);
        swarm_bit_set(large->share, chunk, other_importer == NULL || block % 2 == (self > other));
    }
}

/* Those of the word that nobody of this zone has, as far as is known, and that are not on their way to this node. */
static uint64_t lacking(const struct swarm_fetch *fetch, size_t word)
{
    const struct swarm_large *large = fetch->large;
    uint64_t chunks = ~(large->have[word] | large->asked[word]);
    if (word == large->chunks / 64)
        chunks &= ((uint64_t)1 << large->chunks % 64) - 1;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch) {
        if (chunks == 0)
            break;
        if (holder->far || holder->peer->dead)
            continue;
        if (holder->state == SWARM_WHOLE)
            return 0;
        if (holder->state == SWARM_PARTIAL && holder->bits != NULL)
            chunks &= ~holder->bits[word];
    }
    return chunks;
}

/* Whether the zone has all of this node's share, so that it goes on with the other's. */
static bool share_is_done(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    const struct swarm_large *large = fetch->large;
    uint32_t low = large->page_low * REPLICA_PAGE_CHUNKS, end = swarm_pages_end(large) * REPLICA_PAGE_CHUNKS;
    if (!swarm_fetch_whole(fetch)) {
        low = large->read_at;
        end = planner_window_end(swarm, fetch);
        if (end <= low)
            end = low + 1;
    }
    for (uint32_t word = low / 64; word * 64 < end && word < swarm_bit_words(large->chunks); word++) {
        uint64_t chunks = lacking(fetch, word) & large->share[word % (REPLICA_PAGE_CHUNKS / 64)];
        if (word == low / 64)
            chunks &= UINT64_MAX << low % 64;
        if (word == end / 64)
            chunks &= ((uint64_t)1 << end % 64) - 1;
        if (chunks != 0)
            return false;
    }
    return true;
}

/* Complete holders know best who imports elsewhere: they are asked again from time to time. */
static void ask_for_importers(const struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct swarm_large *large = fetch->large;
    uint64_t wait_ms = (uint64_t)NAMED_MS_MIN << large->named_n;
    if (swarm->now_ms < large->named_ms + (wait_ms < NAMED_MS_MAX ? wait_ms : NAMED_MS_MAX))
        return;
    large->named_ms = swarm->now_ms;
    if (wait_ms < NAMED_MS_MAX)
        large->named_n++;
    REPLICA_LIST_EACH (struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (holder->far && holder->state == SWARM_WHOLE)
            holder->connected = false;
}

void swarm_zone_share(const struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct swarm_large *large = fetch->large;
    const struct replica_id *other;
    uint64_t drawn = large->has_got_differences ? 2 : 1;
    decide_who_imports(swarm, fetch);
    if (large->awaits)
        return;
    other = other_importer(swarm, fetch);
    ask_for_importers(swarm, fetch);
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        drawn += is_other_zone(holder) ? gossip_mix(holder->zone) | 1 : 0;
    drawn += other == NULL ? 0 : swarm_zone_rank(&fetch->content, other);
    if (drawn != large->drawn)
        draw(swarm, fetch, other);
    large->drawn = drawn;
    large->share_done = share_is_done(swarm, fetch);
}

uint64_t swarm_zone_imports(const struct swarm_holder *holder, size_t word)
{
    const struct swarm_large *large = holder->fetch->large;
    uint64_t chunks = UINT64_MAX;
    assert(holder->far);
    if (large->hurried)
        return chunks;
    if (large->awaits)
        return 0;
    if (!large->share_done)
        chunks &= large->share[word % (REPLICA_PAGE_CHUNKS / 64)];
    if (holder->state == SWARM_WHOLE)
        chunks &= large->firsts[word % (REPLICA_PAGE_CHUNKS / 64)];
    return chunks == 0 ? 0 : chunks & lacking(holder->fetch, word);
}

/* Receiving */

/* Other zones that may be asked for chunks. */
static uint32_t count_zones(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    uint32_t n = 0;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch) {
        const struct swarm_holder *before = REPLICA_ITEM(fetch->holders.first, struct swarm_holder, in_fetch);
        if (!holder->far || !swarm_holder_usable(swarm, holder))
            continue;
        while (before != holder && (before->zone != holder->zone || !swarm_holder_usable(swarm, before)))
            before = REPLICA_ITEM(before->in_fetch.next, struct swarm_holder, in_fetch);
        n += before == holder;
    }
    return n;
}

bool swarm_zone_has_place(const struct gossip_swarm *swarm, const struct swarm_holder *holder, uint32_t max)
{
    const struct swarm_fetch *fetch = holder->fetch;
    uint32_t zones = count_zones(swarm, fetch), sharers = 1, taking = 0, streams;
    assert(holder->far);
    REPLICA_LIST_EACH (const struct swarm_request, request, &fetch->requests, in_fetch)
        taking += request->turn && !request->slow && request->holder->zone == holder->zone;
    for (size_t i = 0; i < SWARM_IMPORTERS; i++)
        sharers += may_import(swarm, fetch, &fetch->large->importers[i]);
    if (sharers > SWARM_IMPORTERS)
        sharers = SWARM_IMPORTERS;
    /* The importers divide the base number of places. The part that follows the rate is measured by each of them. */
    streams = swarm_pace_streams(&swarm->taking[1]);
    max = ((max > streams ? max - streams : 0) / sharers + streams) / (zones > 0 ? zones : 1);
    return taking < (max > 0 ? max : 1);
}

bool swarm_zone_waits(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    if (is_hurried(swarm, fetch))
        return false;
    REPLICA_LIST_EACH (const struct swarm_holder, holder, &fetch->holders, in_fetch)
        if (holder->far && swarm_holder_usable(swarm, holder))
            return true;
    return false;
}
