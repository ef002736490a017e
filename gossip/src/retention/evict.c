/* Eviction: frees space by deleting cached data, in the order that the policy gives (cache/cache.h, usage.c).
 *
 * Only data that the voters of its volume have is evicted: never pinned or uncommitted data, nor what this node keeps as
 * a voter (reasons.c). The size limit holds even while those voters are offline. Of a volume with a bucket, a voter keeps
 * only its backlog.
 *
 * A victim that cannot be evicted is parked. When the policy has no victim left, a *search* tries the last resorts, a few
 * entries per call:
 *
 *   KEPT ─▸ PINNED ─▸ BUSY ─▸ POOL ─▸ FORCED ─▸ the caller's answer
 *
 * Only a write or a read reaches the last two stages, which take the data of the pools' pins, and then that of open files.
 *
 * All of this runs in orders (orders.h). An order names bytes, not victims, because only the attempt shows whether a victim
 * is in use, and how much it frees.
 *
 * The search ends as soon as anything is freed. If a caller's batch runs out of time before that, timer steps continue
 * the work at once, and the caller finds the result when it asks again. */
#include "retention/retention.h"

#include "replica/contents_deferred.h"
#include "replica/error.h"
#include "replica/number.h"
#include "retention/bundles.h"

#define STEP_MS 20   /* between batches while the store exceeds its limit */
#define REST_MS 1000 /* after a search that found nothing */
/* A search visits every content, so a large store rests longer in the background. */
#define REST_CONTENTS_PER_MS 10

/* Each batch costs a sync of the log, so it frees more than is needed. */
#define SPARE_SHARE 64
#define SPARE_MAX   ((uint64_t)64 << 20)

#define REFUSAL_MS 100 /* The refusal of an order waits this long for its caller. */

#define EVICTABLE_SHARE_MIN 1024

/* The work of all batches of one step, in reads of the kv */
#define COST_MAX   (2 * GOSSIP_STEP_READS_MAX)
#define COST_KEPT  8
#define COST_EVICT 4

/* Parked entries that each batch examines again */
#define BUSY_PER_BATCH 64
#define KEPT_PER_BATCH 4 /* contents that still have to stay; those that need not are all unparked */

/* A store with at most this many contents is searched for every request, and a larger one once per REST_MS. */
#define SEARCH_ALWAYS_MAX 100
#define RESCAN_MS                                                                                            \
    60000 /* The search of a large store repeats the scan after this time, or if untracked data has grown. */

/* A fetch that lacks more than this share of the cache evicts only if that can free enough. */
#define SURVEY_SHARE 16

struct batch {
    struct gossip_retention *retention;
    struct gossip_update *update;
    enum retention_evict_purpose purpose;
    uint64_t freed;
    uint64_t unsynced; /* bytes of victims that can be evicted after the next sync */
    size_t cost;
    bool has_unparked; /* KEPT or PINNED had evictable entries, and may have more. */
    /* The last content that was examined. Its segments tend to follow each other. */
    struct retention_verdict verdict;
};

/* The policy's shares are of the space that a voter's data and pins leave. */
static uint64_t evictable_space(const struct gossip_retention *retention)
{
    const uint64_t limit = retention->evict.limit, least = limit / EVICTABLE_SHARE_MIN,
                   kept = retention->usage.untracked_bytes +
                          retention->usage.cache.table.lists[CACHE_KEPT].bytes +
                          retention->usage.cache.table.lists[CACHE_PINNED].bytes;
    const uint64_t space = kept < limit - least ? limit - kept : least;
    return retention->quota.bytes > 0 ? replica_min(space, retention->quota.bytes) : space;
}

void retention_evict_within(struct gossip_retention *retention, uint64_t limit_bytes)
{
    if (retention->evict.limit == 0)
        return;
    retention->evict.limit = limit_bytes > 0 ? limit_bytes : 1;
    gossip_swarm_set_cache_size(retention->swarm, retention->evict.limit);
    cache_resize(&retention->usage.cache, evictable_space(retention));
}

static uint64_t spare_of(uint64_t size)
{
    return size / SPARE_SHARE < SPARE_MAX ? size / SPARE_SHARE : SPARE_MAX;
}

bool retention_evict_is_oversize(const struct gossip_retention *retention, uint64_t bytes)
{
    return retention->evict.size > 0 && bytes > retention->evict.size - spare_of(retention->evict.size);
}

void retention_evict_reconsider(struct gossip_retention *retention)
{
    struct cache *cache = &retention->usage.cache;
    struct cache_entry *entry;

    /* Data that is still pinned would count toward a quota, so the quota's next scan unparks the rest. */
    while (retention->quota.bytes == 0 && (entry = cache_table_oldest(&cache->table, CACHE_PINNED)) != NULL)
        cache_unpark(cache, entry);
    retention->quota.review_ms = 0;

    if (cache->table.end >= cache->entries_max) /* Pinned data was left untracked. */
        retention_usage_rescan(retention);
    retention->evict.searched_ms = retention->evict.at_ms = 0;
    retention->evict.survey.next = 0;
    for (size_t i = 0; i < EVICT_PURPOSES; i++)
        retention->evict.orders[i].refusal = 0;
}

/* One victim */

static bool has_time(const struct batch *batch)
{
    return batch->update->reads + batch->cost < COST_MAX;
}

static int examine_as(struct batch *batch, enum retention_caller caller,
                      const struct replica_content_id *content)
{
    bool refers = true;
    int rv;
    batch->cost++;
    if (replica_content_id_equal(&batch->verdict.content, content) && batch->verdict.caller == caller)
        return 0;
    batch->cost += COST_KEPT;
    batch->verdict = (struct retention_verdict){.caller = caller, .content = *content};
    rv = retention_reasons_find(batch->retention, &batch->verdict);
    if (batch->verdict.reasons == RETENTION_UNVERSIONED)
        rv = retention_reasons_refer(batch->retention, NULL, content, &refers);
    batch->retention->evict.has_garbage = batch->retention->evict.has_garbage || !refers;
    return rv;
}

static int examine(struct batch *batch, const struct replica_content_id *content)
{
    return examine_as(batch, RETENTION_BY_EVICTION, content);
}

/* Now, or when its fetch has ended. */
static bool is_evictable(unsigned reasons)
{
    return reasons == 0 || reasons == RETENTION_WANTED;
}

static enum cache_list list_for(unsigned reasons)
{
    if (is_evictable(reasons))
        return CACHE_BUSY;
    if (reasons == RETENTION_PIN || reasons == RETENTION_POOL)
        return CACHE_PINNED;
    return CACHE_KEPT;
}

static void count_evicted(struct batch *batch, uint64_t bytes)
{
    batch->freed += bytes;
    batch->retention->evict.evictions++;
    batch->retention->evict.evicted_bytes += bytes;
}

/* Evicts a segment, or parks it. Either way the entry leaves the head of its list. stage: that of the search which has chosen
 * the entry; NONE for a victim of the policy. */
static int evict_entry(struct batch *batch, struct cache_entry *entry, enum retention_evict_stage stage)
{
    struct gossip_retention *retention = batch->retention;
    struct cache *cache = &retention->usage.cache;
    const struct cache_segment segment = entry->segment;
    const struct replica_range range = {segment.first, cache_segment_chunks(cache)};
    struct replica_evicted evicted;
    enum retention_caller caller = RETENTION_BY_EVICTION;

    if (stage >= EVICT_STAGE_POOL)
        caller |= RETENTION_BY_DEMAND;
    int rv = examine_as(batch, caller, &segment.content);
    if (rv != 0)
        return rv;

    if (batch->verdict.reasons == RETENTION_SEAT) {
        cache_remove(cache, entry);
        return 0;
    }
    cache_park(cache, entry, list_for(batch->verdict.reasons));
    if (batch->verdict.reasons != 0)
        return 0;
    if (batch->purpose == EVICT_FOR_POOL && retention_opened_has(retention, &segment.content))
        return 0;

    batch->cost += COST_EVICT;
    rv = retention_reasons_evict(retention, &batch->verdict, range, stage == EVICT_STAGE_FORCED, &evicted);
    if (rv == 0)
        count_evicted(batch, evicted.bytes);
    else if (rv == REPLICA_E_ABSENT)
        cache_remove(cache, entry);
    else if (rv == REPLICA_E_BUSY &&
             replica_contents_state(retention->contents, &segment.content) == REPLICA_CONTENTS_FILLED &&
             !replica_contents_deferred_is(retention->contents, &segment.content))
        batch->unsynced += segment.bytes;
    return rv == REPLICA_E_ABSENT || rv == REPLICA_E_BUSY ? 0 : rv;
}

/* A batch */

/* After a commit, its data must be back in the policy's order before any reused data is evicted. */
static int rotate_kept(struct batch *batch, enum cache_list list)
{
    struct cache *cache = &batch->retention->usage.cache;
    const size_t cost_max = batch->cost + COST_MAX / 4;
    size_t staying = 0;
    int rv = 0;
    for (uint32_t left = cache->table.lists[list].n;
         rv == 0 && left > 0 && staying <= KEPT_PER_BATCH && batch->cost < cost_max && has_time(batch);
         left--) {
        struct cache_entry *entry = cache_table_oldest(&cache->table, list);
        const bool is_other = !replica_content_id_equal(&batch->verdict.content, &entry->segment.content);
        rv = examine(batch, &entry->segment.content);
        if (is_evictable(batch->verdict.reasons)) {
            cache_unpark(cache, entry);
            batch->has_unparked = true;
        } else {
            cache_park(cache, entry, list);
            staying += is_other;
        }
    }
    return rv;
}

static int rotate_parked(struct batch *batch)
{
    struct cache *cache = &batch->retention->usage.cache;
    struct cache_entry *entry;
    int rv;
    for (size_t i = 0; i < BUSY_PER_BATCH && (entry = cache_table_oldest(&cache->table, CACHE_BUSY)) != NULL;
         i++)
        cache_unpark(cache, entry);
    rv = rotate_kept(batch, CACHE_KEPT);
    return rv != 0 ? rv : rotate_kept(batch, CACHE_PINNED);
}

static enum cache_reach smaller(enum cache_reach a, enum cache_reach b)
{
    return a < b ? a : b;
}

static enum cache_reach reach_of(const struct gossip_retention *retention, uint64_t needed, bool is_prefetch)
{
    struct replica_contents_totals totals;
    uint64_t free_bytes;
    replica_contents_totals(retention->contents, &totals);
    free_bytes = retention->evict.limit > totals.bytes ? retention->evict.limit - totals.bytes : 0;
    return is_prefetch ? cache_prefetch_reach(&retention->usage.cache, totals.reserved + free_bytes + needed)
                       : CACHE_REACH_ALL;
}

/* Data that the scan or the rotation has yet to find is colder than reused data. So while they are finding any, a batch
 * takes reused data only if it would otherwise free nothing. */
static enum cache_reach reach_now(const struct batch *batch, uint64_t needed)
{
    const uint64_t done = batch->freed + batch->unsynced;
    if (batch->retention->usage.is_scanning || batch->has_unparked)
        return done > 0 ? CACHE_REACH_ONCE : CACHE_REACH_REUSED;
    return done < needed ? CACHE_REACH_ALL : CACHE_REACH_REUSED;
}

/* Returns with *ret_is_exhausted set if the policy has no victim left that the caller may take. */
static int evict_in_order(struct batch *batch, uint64_t needed, enum cache_reach most, bool *ret_is_exhausted)
{
    struct retention_usage *usage = &batch->retention->usage;
    const uint64_t spare = spare_of(usage->cache.size);
    int rv = 0;
    *ret_is_exhausted = false;
    while (rv == 0 && batch->freed + batch->unsynced < needed + spare && has_time(batch)) {
        struct cache_entry *victim = cache_victim(&usage->cache, smaller(most, reach_now(batch, needed)));
        if (victim == NULL) {
            *ret_is_exhausted = !usage->is_scanning;
            break;
        }
        rv = evict_entry(batch, victim, EVICT_STAGE_NONE);
    }
    return rv;
}

static enum cache_list list_of(enum retention_evict_stage stage)
{
    if (stage == EVICT_STAGE_KEPT)
        return CACHE_KEPT;
    if (stage == EVICT_STAGE_PINNED || stage == EVICT_STAGE_POOL)
        return CACHE_PINNED;
    return CACHE_BUSY;
}

static void enter_stage(struct gossip_retention *retention, enum retention_evict_stage stage)
{
    retention->evict.stage = stage;
    retention->evict.left = retention->usage.cache.table.lists[list_of(stage)].n;
}

/* Makes sure that the policy will know all evictable data. */
static int scan_if_stale(struct batch *batch)
{
    struct gossip_retention *retention = batch->retention;
    struct replica_contents_totals totals;
    replica_contents_totals(retention->contents, &totals);
    if (!retention->usage.is_scanning &&
        (totals.count <= SEARCH_ALWAYS_MAX || retention_usage_has_untracked(retention) ||
         retention->usage.cache.now_ms >= retention->usage.scanned_ms + RESCAN_MS))
        retention_usage_rescan(retention);
    return retention_usage_scan(retention, batch->update);
}

static int begin_search(struct batch *batch)
{
    struct gossip_retention *retention = batch->retention;
    struct replica_contents_totals totals;
    replica_contents_totals(retention->contents, &totals);
    if (totals.count > SEARCH_ALWAYS_MAX && retention->evict.searched_ms != 0 &&
        !retention_usage_has_untracked(retention) &&
        retention->usage.cache.now_ms < retention->evict.searched_ms + REST_MS) {
        enter_stage(retention, EVICT_STAGE_BUSY);
        return 0;
    }
    retention->evict.has_garbage = false;
    batch->verdict.content = (struct replica_content_id){0};
    enter_stage(retention, EVICT_STAGE_KEPT);
    return scan_if_stale(batch);
}

/* The stage in hand has tried all its entries. */
static void leave_stage(const struct batch *batch)
{
    struct gossip_retention *retention = batch->retention;
    struct retention_evict *evict = &retention->evict;
    const bool needs_more = batch->purpose == EVICT_FOR_DEMAND && batch->freed + batch->unsynced == 0;

    if (evict->stage == EVICT_STAGE_KEPT) {
        enter_stage(retention, EVICT_STAGE_PINNED);
    } else if (evict->stage == EVICT_STAGE_PINNED) {
        evict->searched_ms = retention->usage.cache.now_ms;
        enter_stage(retention, EVICT_STAGE_BUSY);
    } else if (evict->stage == EVICT_STAGE_FORCED || !needs_more) {
        evict->stage = EVICT_STAGE_NONE;
    } else if (evict->stage == EVICT_STAGE_BUSY && retention->pins.pool_n > 0) {
        enter_stage(retention, EVICT_STAGE_POOL);
    } else {
        enter_stage(retention, EVICT_STAGE_FORCED);
    }
}

/* Continues the search. It has failed if its stage is NONE afterwards, and nothing was freed. */
static int search(struct batch *batch, uint64_t needed)
{
    struct gossip_retention *retention = batch->retention;
    struct retention_evict *evict = &retention->evict;
    int rv = evict->stage == EVICT_STAGE_NONE ? begin_search(batch) : 0;

    /* An earlier batch, for a demand, has left the search in a stage that this one may not use. */
    if (evict->stage >= EVICT_STAGE_POOL && batch->purpose != EVICT_FOR_DEMAND)
        enter_stage(retention, EVICT_STAGE_BUSY);

    while (rv == 0 && evict->stage != EVICT_STAGE_NONE && batch->freed + batch->unsynced < needed &&
           has_time(batch) && !retention->usage.is_scanning) {
        struct cache_entry *victim = cache_victim(&retention->usage.cache, CACHE_REACH_ALL);

        /* This counts even without a victim, because the space may be reserved for a pool's fetch, which has to end. */
        if (evict->stage >= EVICT_STAGE_POOL && retention->pins.pool_n > 0)
            evict->pool_yields++;

        if (victim != NULL) {
            rv = evict_entry(batch, victim, EVICT_STAGE_NONE);
            continue;
        }

        if (evict->left > 0) {
            evict->left--;
            victim = cache_table_oldest(&retention->usage.cache.table, list_of(evict->stage));
        }
        if (victim != NULL)
            rv = evict_entry(batch, victim, evict->stage);
        else
            leave_stage(batch);
    }
    return rv;
}

/* Returns 0 if something was freed, BUSY if another call may free something, and NOSPACE if nothing can be evicted now. */
static int evict_batch(struct gossip_retention *retention, uint64_t needed,
                       enum retention_evict_purpose purpose, struct gossip_update *update)
{
    struct batch batch = {.retention = retention, .update = update, .purpose = purpose};
    bool is_exhausted = false;
    int rv;
    if (!retention_kept_is_known_of_seats(retention))
        return REPLICA_E_BUSY;
    retention->evict.unfinished = purpose == EVICT_FOR_DEMAND ? 0 : retention->evict.unfinished;
    rv = retention_usage_scan(retention, update);
    cache_resize(&retention->usage.cache, evictable_space(retention));
    if (rv == 0)
        rv = rotate_parked(&batch);
    if (rv == 0)
        rv = evict_in_order(&batch, needed, reach_of(retention, needed, purpose == EVICT_FOR_PREFETCH),
                            &is_exhausted);
    if (rv == 0 && is_exhausted && batch.freed + batch.unsynced == 0 && purpose != EVICT_FOR_PREFETCH) {
        rv = search(&batch, needed);
        is_exhausted = retention->evict.stage == EVICT_STAGE_NONE;
    }
    update->reads += batch.cost;
    /* The disk gets the freed space back with the next sync. */
    update->sync = update->sync || batch.freed + batch.unsynced > 0;
    if (rv == 0 && batch.freed + batch.unsynced == 0 && !is_exhausted && purpose == EVICT_FOR_DEMAND) {
        retention->evict.unfinished = needed;
        retention->evict.progress++;
        update->again = true;
    }
    if (batch.freed > 0)
        retention->evict.stage = EVICT_STAGE_NONE;
    if (rv != 0 || batch.freed > 0)
        return rv;
    return is_exhausted && batch.unsynced == 0 ? REPLICA_E_NOSPACE : REPLICA_E_BUSY;
}

/* Whether space will be freed by itself: reads and fetches end. */
static bool is_worth_waiting(const struct gossip_retention *retention)
{
    struct replica_contents_totals totals;
    replica_contents_totals(retention->contents, &totals);
    return retention->usage.cache.table.lists[CACHE_BUSY].n > 0 || totals.reserved > 0;
}

/* A backlog becomes evictable as it is uploaded. An upload that stalls ends with an error, and so does this wait. */
static bool expects_archiving(struct gossip_retention *retention)
{
    const bool is_expected = retention->hurry_uploads(retention->bucket);
    retention->evict.progress += is_expected;
    return is_expected;
}

static int evict_now(struct gossip_retention *retention, uint64_t bytes, enum retention_evict_purpose purpose,
                     struct gossip_update *update)
{
    const int rv = evict_batch(retention, bytes, purpose, update);
    if (rv != REPLICA_E_NOSPACE || purpose != EVICT_FOR_DEMAND)
        return rv;
    if (retention_bundles_press(retention, update) || expects_archiving(retention))
        return REPLICA_E_BUSY;
    retention->evict.is_exhausted = true;
    if (is_worth_waiting(retention))
        return REPLICA_E_BUSY;
    retention_collect_soon(retention, update);
    return retention->evict.has_garbage ? REPLICA_E_BUSY : rv;
}

/* context: one of retention->evict.orders. */
static int run_for_callers(struct gossip_retention *retention, const struct retention_order *order,
                           struct gossip_update *update)
{
    struct retention_evict_order *asked = order->context;
    const enum retention_evict_purpose purpose =
        (enum retention_evict_purpose)(asked - retention->evict.orders);

    retention->evict.is_exhausted = false;
    const int rv = evict_now(retention, asked->bytes, purpose, update);
    *asked = (struct retention_evict_order){.refusal = rv,
                                            .is_exhausted = retention->evict.is_exhausted,
                                            .until_ms = retention->usage.cache.now_ms + REFUSAL_MS};

    /* Every fetch that lacks space now asks again. A later purpose cannot get what this one was refused, so its
     * refusal stays. Otherwise the two would take turns at ordering, and wake each other without a pause. */
    for (size_t later = purpose + 1; rv != 0 && later < EVICT_PURPOSES; later++)
        retention->evict.orders[later].is_told = false;

    gossip_swarm_note_space(retention->swarm);
    update->again = true;
    return 0;
}

int retention_evict_for(struct gossip_retention *retention, uint64_t bytes,
                        enum retention_evict_purpose purpose, struct gossip_update *update)
{
    struct retention_evict_order *asked = &retention->evict.orders[purpose];
    if (retention->running->failed != 0)
        return REPLICA_E_NOSPACE;
    if (retention->evict.limit == 0)
        return purpose == EVICT_FOR_DEMAND && retention_bundles_press(retention, update) ? REPLICA_E_BUSY
                                                                                         : REPLICA_E_NOSPACE;
    if (retention->orders.are_running)
        return evict_now(retention, bytes, purpose, update);
    if (asked->refusal != 0) {
        asked->is_told = true;
        retention->evict.is_exhausted = asked->is_exhausted;
        return asked->refusal;
    }
    if (asked->bytes == 0)
        retention_orders_add(retention, &(struct retention_order){run_for_callers, .context = asked}, update);
    if (bytes >= asked->bytes)
        asked->bytes = bytes > 0 ? bytes : 1;
    return REPLICA_E_AGAIN;
}

/* Adds up the data that no pin or seat keeps, until that is enough. The sum is kept while fetches go on asking. Errors:
 * BUSY (the survey is unfinished), NOSPACE, IO, NOMEM. */
static int survey_evictable(struct batch *batch, uint64_t needed)
{
    struct gossip_retention *retention = batch->retention;
    struct retention_survey *survey = &retention->evict.survey;
    const struct cache *cache = &retention->usage.cache;
    int rv = 0;
    if (survey->next == 0 || cache->now_ms >= survey->used_ms + REST_MS) {
        *survey = (struct retention_survey){.next = 1};
        rv = scan_if_stale(batch);
    } else if (survey->bytes < needed)
        rv = retention_usage_scan(retention, batch->update);
    survey->used_ms = cache->now_ms;
    for (; rv == 0 && survey->bytes < needed && survey->next <= cache->table.end && has_time(batch);
         survey->next++) {
        const struct cache_entry *entry = &cache->table.entries[survey->next];
        if (entry->list == CACHE_LISTS_N)
            continue;
        rv = examine(batch, &entry->segment.content);
        if (batch->verdict.reasons != RETENTION_PIN && batch->verdict.reasons != RETENTION_SEAT)
            survey->bytes += replica_contents_stored(
                retention->contents, &entry->segment.content,
                (struct replica_range){entry->segment.first, cache_segment_chunks(cache)});
    }
    batch->update->reads += batch->cost;
    if (rv != 0 || survey->bytes >= needed)
        return rv;
    if (survey->next <= cache->table.end || retention->usage.is_scanning) {
        retention->evict.progress++;
        return REPLICA_E_BUSY;
    }
    survey->next = 0;
    return REPLICA_E_NOSPACE;
}

/* Whether a fetch could empty the cache and still not fit. Beyond the policy's limit of entries that cannot be known. */
static bool needs_survey(const struct gossip_retention *retention, uint64_t bytes)
{
    return (retention->pins.n > 0 || retention->usage.seats_n > 0) && retention->evict.limit > 0 &&
           retention->running->failed == 0 && bytes > retention->evict.limit / SURVEY_SHARE &&
           retention->usage.cache.table.end < retention->usage.cache.entries_max &&
           retention_kept_is_known_of_seats(retention);
}

int retention_evict_for_fetch(struct gossip_retention *retention, uint64_t bytes,
                              enum retention_evict_purpose purpose, struct gossip_update *update)
{
    struct batch batch = {.retention = retention, .update = update};
    struct replica_contents_totals totals;
    int rv = 0;
    replica_contents_totals(retention->contents, &totals);
    if (bytes > totals.reserved && needs_survey(retention, bytes))
        rv = survey_evictable(&batch, bytes - totals.reserved);
    if (rv == REPLICA_E_NOSPACE && purpose == EVICT_FOR_DEMAND &&
        (retention_bundles_press(retention, update) || expects_archiving(retention)))
        return REPLICA_E_BUSY;
    if (rv == REPLICA_E_NOSPACE)
        retention_collect_soon(retention, update);
    return rv != 0 ? rv : retention_evict_for(retention, bytes, purpose, update);
}

static int run_unfinished(struct gossip_retention *retention, const struct retention_order *order,
                          struct gossip_update *update)
{
    const int rv = evict_batch(retention, order->bytes, EVICT_FOR_DEMAND, update);
    return rv == REPLICA_E_NOSPACE || rv == REPLICA_E_BUSY ? 0 : rv;
}

static uint64_t bytes_known_to_stay(const struct cache *cache)
{
    return cache->table.lists[CACHE_KEPT].bytes + cache->table.lists[CACHE_PINNED].bytes;
}

/* A victim that proves to be kept or pinned was no part of the excess, so it counts as evicted. */
static int evict_beyond_quota(struct batch *batch, uint64_t excess)
{
    struct cache *cache = &batch->retention->usage.cache;
    const uint64_t goal = bytes_known_to_stay(cache) + excess + spare_of(cache->size);
    int rv = 0;

    while (rv == 0 && bytes_known_to_stay(cache) + batch->freed + batch->unsynced < goal && has_time(batch)) {
        struct cache_entry *victim = cache_victim(cache, reach_now(batch, excess));
        if (victim == NULL)
            break;
        rv = evict_entry(batch, victim, EVICT_STAGE_NONE);
    }
    return rv;
}

int retention_evict_excess(struct gossip_retention *retention, uint64_t bytes, struct gossip_update *update)
{
    struct batch batch = {.retention = retention, .update = update, .purpose = EVICT_FOR_LIMIT};

    if (!retention_kept_is_known_of_seats(retention))
        return 0;

    int rv = retention_usage_scan(retention, update);
    if (rv == 0)
        rv = rotate_parked(&batch);
    if (rv == 0 && bytes > 0)
        rv = evict_beyond_quota(&batch, bytes);

    update->reads += batch.cost;
    update->sync = update->sync || batch.freed + batch.unsynced > 0;
    return rv;
}

static int run_for_limit(struct gossip_retention *retention, const struct retention_order *order,
                         struct gossip_update *update)
{
    struct retention_evict *evict = &retention->evict;
    struct replica_contents_totals totals;
    (void)order;
    replica_contents_totals(retention->contents, &totals);
    if (totals.bytes <= evict->limit) /* Earlier orders have freed enough. */
        return 0;
    const int rv = evict_batch(retention, totals.bytes - evict->limit, EVICT_FOR_LIMIT, update);
    evict->at_ms = retention->usage.cache.now_ms +
                   (rv == REPLICA_E_NOSPACE ? REST_MS + totals.count / REST_CONTENTS_PER_MS : STEP_MS);
    gossip_update_wake(update, evict->at_ms);
    return rv == REPLICA_E_NOSPACE || rv == REPLICA_E_BUSY ? 0 : rv;
}

void retention_evict(struct gossip_retention *retention, struct gossip_time time,
                     struct gossip_update *update)
{
    struct retention_evict *evict = &retention->evict;
    const bool has_budget = update->reads < GOSSIP_STEP_READS_MAX;
    struct replica_contents_totals totals;
    if (evict->unfinished > 0) {
        if (has_budget)
            retention_orders_add(
                retention, &(struct retention_order){run_unfinished, .bytes = evict->unfinished}, update);
        else
            update->again = true;
        evict->unfinished = has_budget ? 0 : evict->unfinished;
        return;
    }
    replica_contents_totals(retention->contents, &totals);
    if (evict->limit == 0 || totals.bytes <= evict->limit)
        return;
    if (time.now_ms >= evict->at_ms && has_budget)
        retention_orders_add(retention, &(struct retention_order){.run = run_for_limit}, update);
    else
        gossip_update_wake(update, evict->at_ms);
}
