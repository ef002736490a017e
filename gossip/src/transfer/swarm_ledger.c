/* A holder's ledger of a content that it gives: who asked about it lately, and which chunks it has given.
 *
 * Each chunk is given once before any is given twice. So a complete holder's link carries each of them once, and its
 * receivers pass them on. Other zones have rounds of their own, as what one of them gets it passes on to the next. */
#include "transfer/swarm.h"

#include "replica/mutant.h"
#include "transfer/swarm_crowd.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define OTHERS_OF_ZONE 6 /* named first, of the asker's zone; what is left is for others */
/* Receivers that are given ids of chunks before those who were refused ask again. For a thousand the ids are
 * as much as 3 % of the content, and its chunks would wait for them. But a page of ids is through a link in a
 * 32nd of a chunk's time: so a few who pass it on bring it to all others within some chunks' time. */
#define IDS_AT_ONCE 16
#define WAVE_MS     60000 /* who asks after such a pause belongs to others than those before */

/* A content that has waited this long for others is given a run, so that its fetch makes progress. */
#define STARVED_MS 2000

#define EXPIRED_AT_ONCE 16 /* Each ledger costs a read, and a lookup for each of its receivers. */

struct round {
    uint64_t
        *given; /* a bit for each chunk that was requested, or is named in an open turn; NULL: none yet */
    uint64_t *asked;   /* those that were requested; in the same allocation */
    uint32_t low;      /* all before were given */
    bool repeats;      /* an earlier round has given every chunk to this wave of receivers */
    uint64_t named_ms; /* when chunks were named last */
};

struct swarm_ledger {
    struct replica_slot node;
    struct replica_link used; /* longest unused first */
    struct replica_content_id content;
    struct replica_id stores[SWARM_LEDGER_PEERS]; /* they will have it soon */
    bool fetches[SWARM_LEDGER_PEERS];             /* … all of it */
    size_t n;
    uint64_t asked; /* how many asked in this wave: each has the same chance to be among the stores */
    uint64_t asked_ms;
    uint64_t renewed_ms;                   /* when it went to the end of ledgers_used */
    struct replica_id ids_to[IDS_AT_ONCE]; /* who was given ids since ids_ms */
    size_t ids_n;
    uint64_t ids_ms;
    uint64_t turn_ms;       /* of the next importer that asks */
    struct round rounds[2]; /* this zone's, the others' */
};

static struct swarm_ledger *find_ledger(const struct gossip_swarm *swarm,
                                        const struct replica_content_id *content)
{
    REPLICA_TABLE_MATCHES (struct swarm_ledger, ledger, &swarm->ledgers, node,
                           replica_u64_decode(content->root))
        if (replica_content_id_equal(&ledger->content, content))
            return ledger;
    return NULL;
}

static void free_ledger(struct gossip_swarm *swarm, struct swarm_ledger *ledger)
{
    replica_list_remove(&swarm->ledgers_used, &ledger->used);
    free(ledger->rounds[0].given);
    free(ledger->rounds[1].given);
    replica_table_remove(&swarm->ledgers, &ledger->node);
    free(ledger);
}

static struct swarm_ledger *make_ledger(struct gossip_swarm *swarm, const struct replica_content_id *content)
{
    struct swarm_ledger *ledger;
    if (swarm->ledgers.n == SWARM_LEDGERS_MAX)
        free_ledger(swarm, REPLICA_ITEM(swarm->ledgers_used.first, struct swarm_ledger, used));
    ledger = calloc(1, sizeof *ledger);
    if (ledger == NULL ||
        replica_table_add(&swarm->ledgers, &ledger->node, replica_u64_decode(content->root)) != 0) {
        free(ledger);
        swarm->no_memory = true;
        return NULL;
    }
    ledger->content = *content;
    return ledger;
}

static void renew(struct gossip_swarm *swarm, struct swarm_ledger *ledger)
{
    ledger->renewed_ms = swarm->now_ms;
    replica_list_remove(&swarm->ledgers_used, &ledger->used);
    replica_list_append(&swarm->ledgers_used, &ledger->used);
}

/* Whether a later reader of the content could still be referred to a receiver. */
static bool is_useful(const struct gossip_swarm *swarm, const struct swarm_ledger *ledger)
{
    if (replica_contents_transfer_state(swarm->contents, &ledger->content) == REPLICA_CONTENTS_ABSENT)
        return false;
    for (size_t i = 0; i < ledger->n; i++)
        if (swarm_holder_is_alive(swarm, &ledger->stores[i]))
            return true;
    return false;
}

void swarm_ledger_expire(struct gossip_swarm *swarm)
{
    for (size_t i = 0; i < EXPIRED_AT_ONCE && swarm->ledgers_used.n > 0; i++) {
        struct swarm_ledger *ledger = REPLICA_ITEM(swarm->ledgers_used.first, struct swarm_ledger, used);
        if (swarm->now_ms < ledger->renewed_ms + SWARM_IDLE_MS || REPLICA_MUTANT(KEEP_IDLE_LEDGERS))
            return;
        if (is_useful(swarm, ledger))
            renew(swarm, ledger);
        else
            free_ledger(swarm, ledger);
    }
}

static bool is_named(const struct replica_id *named, size_t n, const struct replica_id *store)
{
    for (size_t i = 0; i < n; i++)
        if (replica_id_equal(&named[i], store))
            return true;
    return false;
}

/* Reservoir sampling (Vitter 1985), so that of thousands who ask within a moment not only the last are named
 * to each other. Returns its place, or SWARM_LEDGER_PEERS. */
static size_t keep_some(struct gossip_swarm *swarm, struct swarm_ledger *ledger,
                        const struct replica_id *store)
{
    uint64_t place = ledger->asked++;
    if (place >= SWARM_LEDGER_PEERS)
        place = gossip_random_below(&swarm->random, ledger->asked);
    if (place >= SWARM_LEDGER_PEERS)
        return SWARM_LEDGER_PEERS;
    assert(place <= ledger->n);
    ledger->stores[place] = *store;
    ledger->n += place == ledger->n;
    return (size_t)place;
}

void swarm_ledger_remember(struct gossip_swarm *swarm, const struct replica_content_id *content,
                           const struct replica_id *store, bool fetches)
{
    struct swarm_ledger *ledger = find_ledger(swarm, content);
    size_t place = 0;
    if (ledger == NULL)
        ledger = make_ledger(swarm, content);
    if (ledger == NULL)
        return;
    renew(swarm, ledger);
    if (swarm->now_ms >= ledger->asked_ms + WAVE_MS) {
        ledger->asked = 0;
        ledger->rounds[0].repeats = ledger->rounds[1].repeats = false;
    }
    ledger->asked_ms = swarm->now_ms;
    while (place < ledger->n && !replica_id_equal(&ledger->stores[place], store))
        place++;
    if (place == ledger->n)
        place = keep_some(swarm, ledger, store);
    if (place < SWARM_LEDGER_PEERS)
        ledger->fetches[place] = fetches;
}

uint64_t swarm_ledger_count(const struct gossip_swarm *swarm, const struct replica_content_id *content)
{
    const struct swarm_ledger *ledger = find_ledger(swarm, content);
    return ledger == NULL ? 0 : ledger->asked;
}

uint32_t swarm_ledger_give_turn(struct gossip_swarm *swarm, const struct replica_content_id *content)
{
    struct swarm_ledger *ledger = find_ledger(swarm, content);
    return ledger == NULL ? 0 : swarm_crowd_give_turn(&ledger->turn_ms, swarm->now_ms);
}

bool swarm_ledger_gives_ids(struct gossip_swarm *swarm, const struct replica_content_id *content,
                            const struct replica_id *store)
{
    struct swarm_ledger *ledger = find_ledger(swarm, content);
    if (ledger == NULL)
        return true;
    if (swarm->now_ms >= ledger->ids_ms + SWARM_PAUSE_MS) {
        ledger->ids_ms = swarm->now_ms;
        ledger->ids_n = 0;
    }
    if (is_named(ledger->ids_to, ledger->ids_n, store))
        return true;
    if (ledger->ids_n == IDS_AT_ONCE)
        return false;
    ledger->ids_to[ledger->ids_n++] = *store;
    return true;
}

/* Rounds */

void swarm_ledger_note(struct gossip_swarm *swarm, const struct replica_content_id *content, bool far,
                       uint32_t first, uint32_t n, bool given)
{
    struct swarm_ledger *ledger = find_ledger(swarm, content);
    uint32_t chunks = replica_merkle_chunks(content->length);
    struct round *round = ledger == NULL ? NULL : &ledger->rounds[far];
    if (round == NULL || round->given == NULL || n == 0 || first >= chunks)
        return;
    /* A chunk that one receiver declines may have been requested by another meanwhile. */
    for (uint32_t i = 0; i < n && i < chunks - first; i++) {
        if (given)
            swarm_bit_set(round->asked, first + i, true);
        swarm_bit_set(round->given, first + i, swarm_bit(round->asked, first + i));
    }
    if (!given && first < round->low)
        round->low = first;
}

static bool allocate_round(struct round *round, uint32_t chunks)
{
    if (round->given == NULL &&
        (round->given = calloc(2 * swarm_bit_words(chunks), sizeof(uint64_t))) != NULL)
        round->asked = round->given + swarm_bit_words(chunks);
    return round->given != NULL;
}

void swarm_ledger_note_inherited(struct gossip_swarm *swarm, const struct replica_content_id *content,
                                 bool far, const uint8_t *bitmap, size_t n)
{
    struct swarm_ledger *ledger = find_ledger(swarm, content);
    const uint32_t chunks = replica_merkle_chunks(content->length);
    struct round *round = ledger == NULL ? NULL : &ledger->rounds[far];
    if (round == NULL || round->repeats || !allocate_round(round, chunks))
        return;
    for (size_t i = 0; i < n && 8 * i < chunks; i++) {
        round->asked[i / 8] |= (uint64_t)bitmap[i] << i % 8 * 8;
        round->given[i / 8] |= round->asked[i / 8];
    }
}

/* Finds the first chunk that was not given. */
static bool seek(struct round *round, uint32_t chunks)
{
    while (round->low < chunks && swarm_bit(round->given, round->low))
        round->low += round->low % 64 == 0 && round->given[round->low / 64] == UINT64_MAX ? 64 : 1;
    return round->low < chunks;
}

/* Whether any of it is on its way in turns, and its receiver not too slow to wait for. */
static bool is_under_way(const struct gossip_swarm *swarm, const struct swarm_ledger *ledger, bool far)
{
    const struct replica_list *lists[] = {&swarm->uploading, &swarm->unheard};
    uint64_t patience_ms = swarm_turn_patience_ms(swarm, swarm->giving, far);
    for (size_t i = 0; i < 2; i++)
        REPLICA_LIST_EACH (const struct swarm_upload, upload, lists[i], link)
            if (upload->turn && !upload->slow && upload->far == far &&
                replica_content_id_equal(&upload->content, &ledger->content))
                return true;
    REPLICA_LIST_EACH (const struct swarm_wish, wish, &swarm->turns_given, in_turns)
        if (wish->far == far && swarm->now_ms < wish->given_ms + patience_ms &&
            replica_content_id_equal(&wish->content, &ledger->content))
            return true;
    return false;
}

/* Not while the last chunks of a round are on their way: the others would ask for these, not knowing that they will be
 * passed on to them. */
static bool begin_round(const struct gossip_swarm *swarm, struct swarm_ledger *ledger, bool far)
{
    struct round *round = &ledger->rounds[far];
    assert(round->given != NULL);
    if (is_under_way(swarm, ledger, far))
        return false;
    memset(round->given, 0,
           2 * swarm_bit_words(replica_merkle_chunks(ledger->content.length)) * sizeof(uint64_t));
    round->low = 0;
    round->repeats = true;
    return true;
}

uint32_t swarm_ledger_next(struct gossip_swarm *swarm, const struct replica_content_id *content, bool far,
                           uint32_t runs, uint32_t run, uint32_t *ret_first)
{
    struct swarm_ledger *ledger = find_ledger(swarm, content);
    uint32_t chunks = replica_merkle_chunks(content->length), taken = 0;
    struct round *round = ledger == NULL ? NULL : &ledger->rounds[far];
    assert(runs > 0);
    *ret_first = 0;
    if (content->length == 0)
        return runs * run;
    if (round == NULL || !allocate_round(round, chunks))
        return run; /* not remembered: any will do */
    if (!seek(round, chunks) && !begin_round(swarm, ledger, far))
        return 0;
    *ret_first = round->low;
    round->named_ms = swarm->now_ms;
    for (;
         taken < runs * run - *ret_first % run && round->low < chunks && !swarm_bit(round->given, round->low);
         taken++)
        swarm_bit_set(round->given, round->low++, true);
    assert(taken > 0); /* 0 would mean that all are on their way */
    return taken;
}

/* A content in its first round goes before one whose chunks are being repeated. Among equals, prefetched
 * contents come last and in their order. Of the others, the one with the shortest rest of its round goes first. */
uint64_t swarm_ledger_rank(const struct gossip_swarm *swarm, const struct swarm_wish *wish)
{
    const struct swarm_ledger *ledger = find_ledger(swarm, &wish->content);
    const struct round *round = ledger == NULL ? NULL : &ledger->rounds[wish->far];
    const uint32_t chunks = replica_merkle_chunks(wish->content.length);
    if (round == NULL || (wish->position == 0 && swarm->now_ms >= round->named_ms + STARVED_MS))
        return 1;
    if (round->low >= chunks)
        return UINT64_MAX;
    return ((uint64_t)round->repeats << 48) + ((uint64_t)wish->position << 32) + 1 + chunks - round->low;
}

/* Naming others */

/* Adds stores of the asker's zone, or of others, until there are max. Spread over all: who came at the same time would
 * otherwise know only each other. */
static size_t name_some(struct gossip_swarm *swarm, const struct swarm_ledger *ledger,
                        const struct replica_id *asker, bool far, size_t max, struct replica_id *ret,
                        size_t n)
{
    size_t step = ledger->n / SWARM_OTHERS_MAX + 1;
    size_t start = (size_t)gossip_random_below(&swarm->random, ledger->n);
    for (size_t offset = 0; offset < step; offset++)
        for (size_t i = offset; i < ledger->n && n < max; i += step) {
            const struct replica_id *store = &ledger->stores[(start + i) % ledger->n];
            bool apart = swarm_zone_of(swarm, asker) != swarm_zone_of(swarm, store);
            if (apart == far && !replica_id_equal(store, asker) && !is_named(ret, n, store) &&
                !swarm_peer_is_gone(swarm, store))
                ret[n++] = *store;
        }
    return n;
}

/* The contents of a batch are to have the same neighbours, in whichever order their receivers have asked. So these are
 * chosen by a hash of the pair. */
static size_t name_near(struct gossip_swarm *swarm, const struct swarm_ledger *ledger,
                        const struct replica_id *asker, size_t max, struct replica_id *ret, size_t n)
{
    const uint64_t zone = swarm_zone_of(swarm, asker), own = replica_u64_decode(asker->bytes);
    if (!swarm->answers_batch)
        return name_some(swarm, ledger, asker, false, max, ret, n);
    for (; n < max; n++) {
        uint64_t best = 0;
        for (const struct replica_id *store = ledger->stores; store < ledger->stores + ledger->n; store++) {
            const uint64_t hash = gossip_mix(own ^ replica_u64_decode(store->bytes));
            if (hash > best && !replica_id_equal(store, asker) && !is_named(ret, n, store) &&
                swarm_zone_of(swarm, store) == zone && !swarm_peer_is_gone(swarm, store)) {
                best = hash;
                ret[n] = *store;
            }
        }
        if (best == 0)
            break;
    }
    return n;
}

/* The best of the asker's zone that is not named yet, and not the asker; NULL: nobody. */
static const struct replica_id *find_importer(const struct gossip_swarm *swarm,
                                              const struct swarm_ledger *ledger,
                                              const struct replica_id *asker, const struct replica_id *named,
                                              size_t n)
{
    uint64_t zone = swarm_zone_of(swarm, asker);
    const struct replica_id *best = NULL;
    uint64_t best_rank = 0;
    for (size_t i = 0; i < ledger->n; i++) {
        const struct replica_id *store = &ledger->stores[i];
        uint64_t rank = swarm_zone_rank(&ledger->content, store);
        if (!ledger->fetches[i] || (best != NULL && rank <= best_rank) ||
            swarm_zone_of(swarm, store) != zone || replica_id_equal(store, asker) ||
            is_named(named, n, store) || swarm_peer_is_gone(swarm, store))
            continue;
        best = store;
        best_rank = rank;
    }
    return best;
}

/* Adds the best of each zone but the asker's, until there are OTHERS_OF_ZONE; of this node's own zone anybody, since all there soon
 * have what is given here. One walk finds them all, since looking up whether a store is alive is what costs: of a zone that has
 * ended there may be hundreds. */
static size_t name_further_zones(struct gossip_swarm *swarm, const struct swarm_ledger *ledger,
                                 const struct replica_id *asker, size_t start,
                                 struct replica_id ret[SWARM_OTHERS_MAX], size_t n)
{
    uint64_t zones[OTHERS_OF_ZONE], asking = swarm_zone_of(swarm, asker),
                                    own = swarm_zone_of(swarm, &swarm->self);
    size_t first = n;
    for (size_t i = 0; i < ledger->n; i++) {
        const struct replica_id *store = &ledger->stores[(start + i) % ledger->n];
        uint64_t zone = swarm_zone_of(swarm, store);
        size_t at = first;
        while (at < n && zones[at] != zone)
            at++;
        if (zone == asking || at == OTHERS_OF_ZONE || swarm_peer_is_gone(swarm, store))
            continue;
        if (at < n && (zone == own || swarm_zone_rank(&ledger->content, store) <=
                                          swarm_zone_rank(&ledger->content, &ret[at])))
            continue;
        zones[at] = zone;
        ret[at] = *store;
        n += at == n;
    }
    return n;
}

/* To somebody of another zone: who brings the content in there, so that all receivers agree on them (swarm_zone.c). If the
 * asker is one of them, also some of those of further zones, as they give each other what they have. */
static size_t name_importers(struct gossip_swarm *swarm, const struct swarm_ledger *ledger,
                             const struct replica_id *asker, struct replica_id ret[SWARM_OTHERS_MAX])
{
    const struct replica_id *store = NULL;
    size_t n = 0, start = (size_t)gossip_random_below(&swarm->random, ledger->n);
    while (n < SWARM_IMPORTERS && (store = find_importer(swarm, ledger, asker, ret, n)) != NULL)
        ret[n++] = *store;
    if (store != NULL &&
        swarm_zone_rank(&ledger->content, asker) < swarm_zone_rank(&ledger->content, &ret[n - 1]))
        return n;
    return name_further_zones(swarm, ledger, asker, start, ret, n);
}

size_t swarm_ledger_others(struct gossip_swarm *swarm, const struct replica_content_id *content,
                           const struct replica_id *asker, struct replica_id ret[SWARM_OTHERS_MAX])
{
    const struct swarm_ledger *ledger = find_ledger(swarm, content);
    size_t n = 0;
    if (ledger == NULL)
        return 0;
    if (swarm_zone_is_far(swarm, asker))
        n = name_importers(swarm, ledger, asker, ret);
    n = name_near(swarm, ledger, asker, OTHERS_OF_ZONE, ret, n);
    n = name_some(swarm, ledger, asker, true, SWARM_OTHERS_MAX, ret, n);
    n = name_near(swarm, ledger, asker, SWARM_OTHERS_MAX, ret, n);
    assert(n <= SWARM_OTHERS_MAX);
    return n;
}

void swarm_ledger_close_all(struct gossip_swarm *swarm)
{
    while (swarm->ledgers_used.n > 0)
        free_ledger(swarm, REPLICA_ITEM(swarm->ledgers_used.first, struct swarm_ledger, used));
}
