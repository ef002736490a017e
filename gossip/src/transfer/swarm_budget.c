/* The accounts of gossip/budget.h, and the record of which prefetched chunks are still unread.
 *
 * Nothing but speed depends on this state. So a lack of memory only leaves chunks unrecorded, and a record is
 * identified by a hash alone. */
#include "transfer/swarm_budget.h"

#include "replica/number.h"
#include "transfer/planner.h"
#include "transfer/swarm_import.h"

#include <assert.h>
#include <stdlib.h>

#define MIB ((uint64_t)1 << 20)

#define ACCOUNTS_MAX 16         /* The account that was used longest ago makes way for a new one. */
#define IDLE_MS      30000      /* After this pause, the next reader is probably another program. */
#define SPANS_MAX    (1u << 19) /* They take 44 MiB. Beyond that, the oldest count as unread for good. */
#define SPAN_CHUNKS  64

#define COST_MIN    (MIB / 16)
#define DEBT_MAX    (8 * MIB) /* One bad guess must not end prefetching for long. */
#define CACHE_SHARE 4         /* Credit never exceeds this part of the cache. */
/* An eviction undoes the gain of so many reads, which bounds the waste in a cache that is too small. */
#define EVICTION_READS 16
/* During the round trip of a miss, a fast link carries about this many files of 100 KB. */
#define EPOCH_GAIN 128

enum size_class { SMALL, LARGE, SIZE_CLASSES };
enum source { NEAR, BILLED, SOURCES };

static const struct terms {
    uint64_t start, most; /* credit; `most` bounds what is fetched after a reader has gone */
    uint64_t read_gain[SOURCES];
    uint64_t miss_percent[SOURCES];
} TERMS[SIZE_CLASSES] = {
    [SMALL] = {.start = MIB,
               .most = 64 * MIB,
               .read_gain = {[NEAR] = 16, [BILLED] = 1},
               .miss_percent = {[NEAR] = 6400, [BILLED] = 20}},
    /* One sequential reader never runs out of credit, because its window grows no faster than this. */
    [LARGE] = {.start = SWARM_AHEAD_MAX * MIB,
               .most = 16384 * MIB,
               .read_gain = {[NEAR] = SWARM_AHEAD_FACTOR, [BILLED] = 2},
               .miss_percent = {[NEAR] = 20, [BILLED] = 10}},
};

struct account {
    uint64_t serial; /* 0: the account is unused */
    struct replica_id volume;
    enum size_class size_class;
    enum source source; /* of the latest arrival */
    int64_t credit;
    uint64_t used_ms;
};

/* SPAN_CHUNKS aligned chunks of one content, with a bit for each. At least one bit is set. */
struct span {
    struct replica_slot slot;
    struct replica_link link;
    uint64_t unread;
    uint64_t read_early; /* A chunk can be read once it is written, before its arrival is reported. */
    uint64_t payer;      /* the serial of an account */
};

struct gossip_budget {
    const struct gossip_swarm *swarm;
    struct account accounts[ACCOUNTS_MAX];
    uint64_t last_serial;
    uint64_t seed;
    struct replica_table spans;
    struct replica_list spans_by_age;
    struct gossip_budget_status status;
};

/* Accounts */

static enum size_class size_class_of(const struct replica_content_id *content)
{
    return content->length > GOSSIP_SWARM_SMALL_MAX ? LARGE : SMALL;
}

static uint64_t fit_to_cache(const struct gossip_budget *budget, uint64_t credit)
{
    if (budget->swarm->cache_bytes == 0)
        return credit;
    return replica_min(credit, budget->swarm->cache_bytes / CACHE_SHARE);
}

static bool is_open(const struct gossip_budget *budget, const struct account *account)
{
    return account->serial != 0 && budget->swarm->now_ms < account->used_ms + IDLE_MS;
}

/* Returns ACCOUNTS_MAX if there is none. */
static size_t find_account(const struct gossip_budget *budget, const struct replica_id *volume,
                           enum size_class size_class)
{
    for (size_t i = 0; i < ACCOUNTS_MAX; i++) {
        const struct account *account = &budget->accounts[i];
        if (is_open(budget, account) && account->size_class == size_class &&
            replica_id_equal(&account->volume, volume))
            return i;
    }
    return ACCOUNTS_MAX;
}

/* NULL: the account has been closed. */
static struct account *find_payer(struct gossip_budget *budget, const struct span *span)
{
    for (struct account *account = budget->accounts; account < budget->accounts + ACCOUNTS_MAX; account++)
        if (account->serial == span->payer && is_open(budget, account))
            return account;
    return NULL;
}

static struct account *open_account(struct gossip_budget *budget, const struct replica_id *volume,
                                    enum size_class size_class)
{
    const size_t at = find_account(budget, volume, size_class);
    if (at < ACCOUNTS_MAX)
        return &budget->accounts[at];

    struct account *oldest = budget->accounts;
    for (struct account *account = budget->accounts; account < budget->accounts + ACCOUNTS_MAX; account++)
        if (account->used_ms < oldest->used_ms)
            oldest = account;

    *oldest = (struct account){.serial = ++budget->last_serial,
                               .volume = *volume,
                               .size_class = size_class,
                               .source = BILLED,
                               .credit = (int64_t)fit_to_cache(budget, TERMS[size_class].start),
                               .used_ms = budget->swarm->now_ms};
    return oldest;
}

static void earn(const struct gossip_budget *budget, struct account *account, uint64_t bytes)
{
    const int64_t most = (int64_t)fit_to_cache(budget, TERMS[account->size_class].most);

    account->used_ms = budget->swarm->now_ms;
    account->credit += (int64_t)bytes;
    if (account->credit > most)
        account->credit = most;
}

static void charge(struct account *account, uint64_t bytes)
{
    account->credit -= (int64_t)bytes;
    if (account->credit < -(int64_t)DEBT_MAX)
        account->credit = -(int64_t)DEBT_MAX;
}

static uint64_t gain_of_read(const struct account *account, uint64_t bytes)
{
    return gossip_budget_cost(bytes) * TERMS[account->size_class].read_gain[account->source];
}

static uint64_t gain_of_miss(const struct account *account, uint64_t bytes)
{
    return gossip_budget_cost(bytes) * TERMS[account->size_class].miss_percent[account->source] / 100;
}

uint64_t gossip_budget_cost(uint64_t bytes)
{
    return replica_max(bytes, COST_MIN);
}

uint64_t gossip_budget_credit(const struct gossip_budget *budget, const struct replica_id *volume,
                              const struct replica_content_id *content)
{
    const size_t at = find_account(budget, volume, size_class_of(content));
    if (at == ACCOUNTS_MAX)
        return fit_to_cache(budget, TERMS[size_class_of(content)].start);

    const int64_t credit = budget->accounts[at].credit;
    return credit > 0 ? (uint64_t)credit : 0;
}

void gossip_budget_note_miss(struct gossip_budget *budget, const struct replica_id *volume,
                             const struct replica_content_id *content, bool is_epoch)
{
    assert(size_class_of(content) == SMALL);

    struct account *account = open_account(budget, volume, SMALL);
    earn(budget, account, gain_of_miss(account, content->length));
    if (is_epoch)
        earn(budget, account, gossip_budget_cost(content->length) * EPOCH_GAIN);
}

void swarm_budget_note_foreseen(struct gossip_budget *budget, const struct replica_id *volume,
                                const struct replica_content_id *content, uint32_t chunk)
{
    struct account *account = open_account(budget, volume, size_class_of(content));

    earn(budget, account, gain_of_read(account, replica_merkle_chunk_size(content->length, chunk)));
}

/* Spans */

static uint64_t bit_of(uint32_t chunk)
{
    return (uint64_t)1 << chunk % SPAN_CHUNKS;
}

static uint64_t hash_of(const struct gossip_budget *budget, const struct replica_content_id *content,
                        uint32_t chunk)
{
    const uint32_t number = chunk / SPAN_CHUNKS;
    const uint64_t hash = replica_table_hash(budget->seed, content->root, sizeof content->root);
    return replica_table_hash(hash, &number, sizeof number);
}

static struct span *find_span(const struct gossip_budget *budget, const struct replica_content_id *content,
                              uint32_t chunk)
{
    struct replica_slot *slot = replica_table_match(&budget->spans, NULL, hash_of(budget, content, chunk));
    return REPLICA_ITEM(slot, struct span, slot);
}

static void free_span(struct gossip_budget *budget, struct span *span)
{
    replica_table_remove(&budget->spans, &span->slot);
    replica_list_remove(&budget->spans_by_age, &span->link);
    free(span);
}

static void free_span_if_empty(struct gossip_budget *budget, struct span *span)
{
    if (span->unread == 0 && span->read_early == 0)
        free_span(budget, span);
}

/* NULL: there is no memory. */
static struct span *open_span(struct gossip_budget *budget, const struct replica_content_id *content,
                              uint32_t chunk)
{
    struct span *span = find_span(budget, content, chunk);
    if (span != NULL)
        return span;

    if (budget->spans.n == SPANS_MAX)
        free_span(budget, REPLICA_ITEM(budget->spans_by_age.first, struct span, link));

    span = calloc(1, sizeof *span);
    if (span == NULL ||
        replica_table_add(&budget->spans, &span->slot, hash_of(budget, content, chunk)) != 0) {
        free(span);
        return NULL;
    }
    replica_list_append(&budget->spans_by_age, &span->link);
    return span;
}

static uint32_t end_of(const struct replica_content_id *content, struct replica_range range)
{
    return (uint32_t)replica_min((uint64_t)range.first + range.count, replica_merkle_chunks(content->length));
}

/* Reads and evictions */

typedef void settle_fn(struct gossip_budget *budget, struct span *span,
                       const struct replica_content_id *content, uint32_t chunk);

static void settle_read(struct gossip_budget *budget, struct span *span,
                        const struct replica_content_id *content, uint32_t chunk)
{
    const uint64_t bytes = replica_merkle_chunk_size(content->length, chunk);
    assert(span->unread & bit_of(chunk));

    span->unread &= ~bit_of(chunk);
    budget->status.unread_bytes = replica_excess(budget->status.unread_bytes, bytes);

    struct account *payer = find_payer(budget, span);
    if (payer != NULL)
        earn(budget, payer, gossip_budget_cost(bytes) + gain_of_read(payer, bytes));
}

static void settle_evicted(struct gossip_budget *budget, struct span *span,
                           const struct replica_content_id *content, uint32_t chunk)
{
    const uint64_t bytes = replica_merkle_chunk_size(content->length, chunk);
    const struct replica_piece piece = {REPLICA_PIECE_CHUNK, chunk};
    assert(span->unread & bit_of(chunk));

    if (replica_contents_has(budget->swarm->contents, content, piece))
        return;
    span->unread &= ~bit_of(chunk);
    budget->status.evicted_bytes += bytes;

    struct account *payer = find_payer(budget, span);
    if (payer != NULL)
        charge(payer, gain_of_read(payer, bytes) * EVICTION_READS);
}

/* Calls `settle` for each unread chunk of the range. */
static void settle_range(struct gossip_budget *budget, const struct replica_content_id *content,
                         struct replica_range range, settle_fn *settle)
{
    if (budget->spans.n == 0 || content->length > REPLICA_CONTENT_SIZE_MAX)
        return;

    const uint32_t end = end_of(content, range);
    for (uint32_t first = range.first - range.first % SPAN_CHUNKS; first < end; first += SPAN_CHUNKS) {
        struct span *span = find_span(budget, content, first);
        if (span == NULL)
            continue;

        uint64_t chunks = span->unread & swarm_bit_range(first / SPAN_CHUNKS, range.first, end);
        for (; chunks != 0; chunks &= chunks - 1)
            settle(budget, span, content, first + (uint32_t)__builtin_ctzll(chunks));
        free_span_if_empty(budget, span);
    }
}

static bool has_arrived(const struct swarm_fetch *fetch, uint32_t chunk)
{
    return fetch->large != NULL && swarm_bit(fetch->large->have, chunk);
}

static void mark_early_reads(struct gossip_budget *budget, const struct swarm_fetch *fetch,
                             struct replica_range range)
{
    for (uint32_t chunk = range.first; chunk < end_of(&fetch->content, range); chunk++) {
        if (has_arrived(fetch, chunk))
            continue;

        struct span *span = open_span(budget, &fetch->content, chunk);
        if (span != NULL)
            span->read_early |= bit_of(chunk);
    }
}

void gossip_budget_note_read(struct gossip_budget *budget, const struct gossip_cache_read *read)
{
    if (read->is_open || read->n == 0)
        return;

    const uint32_t first = (uint32_t)(read->offset / REPLICA_CHUNK_SIZE);
    const struct replica_range range = {first, replica_merkle_chunks(read->offset + read->n) - first};
    settle_range(budget, &read->content, range, settle_read);

    const struct swarm_fetch *fetch = swarm_fetch_find(budget->swarm, &read->content);
    if (fetch != NULL && !fetch->scanning)
        mark_early_reads(budget, fetch, range);
}

void swarm_budget_note_evicted(struct gossip_budget *budget, const struct replica_content_id *content,
                               struct replica_range range)
{
    settle_range(budget, content, range, settle_evicted);
}

/* Arrivals */

static enum source source_of(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch,
                             const struct replica_id *sender)
{
    /* Nodes that load a file together pay for one copy, and each needs chunks to give to the others. */
    if (size_class_of(&fetch->content) == LARGE && swarm_reader_has_company(fetch))
        return NEAR;

    /* Even if a peer had this chunk, the next one may come from the bucket. */
    if (fetch->origin != NULL || swarm_import_is_active(fetch) || swarm_zone_is_far(swarm, sender))
        return BILLED;
    return NEAR;
}

static bool is_prefetched(const struct swarm_fetch *fetch, uint32_t chunk)
{
    if (size_class_of(&fetch->content) == LARGE)
        return !swarm_space_is_demanded_whole(fetch) && !swarm_space_is_demanded(fetch, chunk);

    REPLICA_LIST_EACH (const struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        if (waiter->is_prefetch)
            return true;
    return false;
}

/* A reader that is faster than the link waits for chunks of its window, which were good guesses too. */
static void earn_for_awaited(const struct gossip_budget *budget, struct account *account,
                             const struct swarm_fetch *fetch)
{
    if (planner_window_end(budget->swarm, fetch) > fetch->large->read_at + 1)
        earn(budget, account, gain_of_read(account, REPLICA_CHUNK_SIZE));
    else
        earn(budget, account, gain_of_miss(account, REPLICA_CHUNK_SIZE));
}

static void note_chunk(struct gossip_budget *budget, struct account *account, const struct swarm_fetch *fetch,
                       uint32_t chunk)
{
    const uint64_t bytes = replica_merkle_chunk_size(fetch->content.length, chunk);
    struct span *span = open_span(budget, &fetch->content, chunk);
    if (span == NULL)
        return;

    if (is_prefetched(fetch, chunk)) {
        budget->status.fetched_bytes += bytes;
        budget->status.unread_bytes += bytes;
        span->unread |= bit_of(chunk);
        span->payer = account->serial;
        charge(account, gossip_budget_cost(bytes));
        if (span->read_early & bit_of(chunk))
            settle_read(budget, span, &fetch->content, chunk);
    } else if (account->size_class == LARGE) {
        earn_for_awaited(budget, account, fetch);
    }

    span->read_early &= ~bit_of(chunk);
    free_span_if_empty(budget, span);
}

static void note_arrival(struct gossip_budget *budget, const struct gossip_swarm_event *event)
{
    const struct gossip_swarm *swarm = budget->swarm;
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, &event->content);
    if (fetch == NULL || event->code != 0 || event->piece.kind != REPLICA_PIECE_CHUNK)
        return;

    const struct replica_id *volume = &swarm->volumes[fetch->volume];
    struct account *account = open_account(budget, volume, size_class_of(&fetch->content));
    account->source = source_of(swarm, fetch, &event->source);

    const struct replica_range run = {event->piece.index, event->following + 1};
    for (uint32_t chunk = run.first; chunk < end_of(&fetch->content, run); chunk++)
        if (!has_arrived(fetch, chunk))
            note_chunk(budget, account, fetch, chunk);
}

void swarm_budget_note_event(struct gossip_budget *budget, const struct gossip_swarm_event *event)
{
    const bool is_demand = event->kind == GOSSIP_SWARM_EVENT_WANT_RANGE && !event->is_prefetch;

    if (event->kind == GOSSIP_SWARM_EVENT_PIECE)
        note_arrival(budget, event);
    else if (is_demand || event->kind == GOSSIP_SWARM_EVENT_WAS_READ)
        settle_range(budget, &event->content, (struct replica_range){event->first, event->count},
                     settle_read);
}

/* Leaves */

void swarm_budget_note_leaves(struct gossip_budget *budget, const struct replica_id *volume, uint64_t bytes)
{
    budget->status.fetched_bytes += bytes;
    budget->status.unread_bytes += bytes;
    charge(open_account(budget, volume, LARGE), gossip_budget_cost(bytes));
}

void swarm_budget_note_leaves_read(struct gossip_budget *budget, const struct replica_id *volume,
                                   uint64_t bytes)
{
    struct account *account = open_account(budget, volume, LARGE);

    budget->status.unread_bytes = replica_excess(budget->status.unread_bytes, bytes);
    earn(budget, account, gossip_budget_cost(bytes) + gain_of_read(account, bytes));
}

/* The module */

struct gossip_budget *swarm_budget_new(const struct gossip_swarm *swarm, uint64_t seed)
{
    struct gossip_budget *budget = malloc(sizeof *budget);
    if (budget != NULL)
        *budget = (struct gossip_budget){.swarm = swarm, .seed = seed};
    return budget;
}

void swarm_budget_destroy(struct gossip_budget **budget)
{
    REPLICA_LIST_EACH (struct span, span, &(*budget)->spans_by_age, link)
        free_span(*budget, span);
    replica_table_close(&(*budget)->spans);
    free(*budget);
    *budget = NULL;
}

struct gossip_budget *gossip_budget_of(const struct gossip_swarm *swarm)
{
    return swarm->budget;
}

struct gossip_budget_status gossip_budget_status(const struct gossip_budget *budget)
{
    return budget->status;
}
