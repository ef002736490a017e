/* Space for what is fetched. Nothing is requested before the store has reserved space for it: all that is missing if the
 * content is wanted whole, and otherwise the chunks in flight. The directory evicts cached data for a reservation, which
 * may include chunks of contents that are being read, so a file of any size can pass through the cache.
 *
 * A refusal is noted while a run is picked, when the fetch must not end. The next look at the fetch reports it. */
#include "transfer/swarm_import.h"

#include "replica/error.h"
#include "transfer/swarm_budget.h"
#include "transfer/swarm_buffer.h"
#include "transfer/swarm_origin.h"

/* A sequential reader's prefetch window takes at most this part of the cache, because several files are read at once. */
#define WINDOW_SHARE 32
#define WINDOW_MIN   2
#define BUSY_MS      1000 /* A caller is told that the space is in use after it has waited this long. */

static void size_cache(struct gossip_swarm *swarm)
{
    swarm->cache_bytes = swarm->store_bytes;
    if (swarm->quota_bytes > 0 && swarm->quota_bytes < swarm->store_bytes)
        swarm->cache_bytes = swarm->quota_bytes;
}

void gossip_swarm_set_cache_size(struct gossip_swarm *swarm, uint64_t bytes)
{
    swarm->store_bytes = bytes;
    size_cache(swarm);
}

void gossip_swarm_set_quota(struct gossip_swarm *swarm, uint64_t bytes)
{
    swarm->quota_bytes = bytes;
    size_cache(swarm);
}

uint32_t gossip_swarm_window_chunks(uint64_t cache_bytes)
{
    const uint64_t chunks = cache_bytes / WINDOW_SHARE / REPLICA_CHUNK_SIZE;
    return cache_bytes == 0 || chunks > UINT32_MAX ? UINT32_MAX
           : chunks < WINDOW_MIN                   ? WINDOW_MIN
                                                   : (uint32_t)chunks;
}

bool swarm_space_is_transient(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    return fetch->large != NULL && !swarm_fetch_is_wanted_whole(fetch) &&
           (fetch->large->has_lost || swarm_buffer_is_short(swarm) ||
            (swarm->cache_bytes > 0 && fetch->content.length >= swarm->cache_bytes));
}

/* Reserving */

/* Whether the bytes would be lacking even if the store were empty. */
static bool is_hopeless(const struct gossip_swarm *swarm, uint64_t lacking)
{
    struct replica_contents_totals totals;
    replica_contents_totals(swarm->contents, &totals);
    return lacking > totals.bytes;
}

/* Whether anybody but the pin of a pool needs the whole content. */
static bool has_other_demand(const struct swarm_fetch *fetch)
{
    REPLICA_LIST_EACH (const struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        if (!waiter->range && !waiter->is_prefetch && !waiter->is_for_pool)
            return true;
    return fetch->wants > 0;
}

/* AGAIN is no refusal: data is evicted after this step, and the fetch is then due again. */
static int reserve(struct gossip_swarm *swarm, const struct swarm_fetch *fetch, uint64_t bytes,
                   bool is_prefetch, bool evicts)
{
    uint64_t lacking = 0;
    int rv = replica_contents_reserve(swarm->contents, &fetch->content, bytes, &lacking);
    if (rv != REPLICA_E_NOSPACE || !evicts || swarm->directory.make_space == NULL ||
        (bytes == REPLICA_CONTENTS_ALL && is_hopeless(swarm, lacking)))
        return rv;

    const struct gossip_swarm_directory *directory = &swarm->directory;
    if (fetch->wants > 0 && directory->make_space_for_commit != NULL &&
        fetch->wants > directory->count_doubtful_wants(directory->context, &fetch->content))
        return directory->make_space_for_commit(directory->context, lacking, swarm->update);
    if (bytes == REPLICA_CONTENTS_ALL && !is_prefetch && !has_other_demand(fetch) &&
        directory->make_space_for_pool != NULL)
        return directory->make_space_for_pool(directory->context, lacking, swarm->update);
    return directory->make_space(directory->context, lacking, is_prefetch, swarm->update);
}

bool swarm_space_is_demanded_whole(const struct swarm_fetch *fetch)
{
    REPLICA_LIST_EACH (const struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        if (!waiter->range && !waiter->is_prefetch)
            return true;
    return fetch->wants > 0;
}

bool swarm_space_is_demanded(const struct swarm_fetch *fetch, uint32_t chunk)
{
    REPLICA_LIST_EACH (const struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        if (waiter->range && !waiter->is_prefetch && chunk >= waiter->cursor && chunk < waiter->end)
            return true;
    return false;
}

int swarm_space_begin(struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    int rv = replica_contents_begin(swarm->contents, &fetch->content);
    if (rv == 0)
        rv = swarm_origin_expect(swarm, fetch);
    if (rv != 0 || fetch->large != NULL)
        return rv;
    swarm_buffer_begin_small(swarm, fetch);
    return reserve(swarm, fetch, REPLICA_CONTENTS_ALL, !swarm_space_is_demanded_whole(fetch), true);
}

/* A voter that was offline may want data that the others have freed. Its reservations would keep out the current data. */
void swarm_space_release(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    uint64_t lacking;
    (void)replica_contents_reserve(swarm->contents, &fetch->content, 0, &lacking);
    if (fetch->large == NULL && fetch->begun) {
        fetch->begun = false;
        fetch->is_released = true;
    }
}

static uint64_t bytes_in_flight(const struct gossip_swarm *swarm, const struct swarm_fetch *fetch)
{
    uint64_t bytes = swarm_import_bytes_in_flight(swarm, fetch);
    REPLICA_LIST_EACH (const struct swarm_request, request, &fetch->requests, in_fetch)
        if (request->kind == REPLICA_PIECE_CHUNK)
            bytes += swarm_bit_count(&request->missing, 64) * REPLICA_CHUNK_SIZE;
    return bytes;
}

static void note_refusal(struct swarm_fetch *fetch, bool is_range, bool is_prefetch, int code)
{
    if (code == REPLICA_E_AGAIN)
        return;
    REPLICA_LIST_EACH (struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        if (waiter->range == is_range && (waiter->is_prefetch || !is_prefetch))
            waiter->refusal = code;
    if (!is_range)
        fetch->large->refusal = code;
}

/* While ids are on their way, the store's estimate may be far too high, so nothing is evicted for it. */
static int admit_whole(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    const bool is_prefetch = !swarm_space_is_demanded_whole(fetch);
    const bool knows = swarm_bit_count(fetch->large->pages_asked, fetch->large->pages) == 0;
    const int rv = reserve(swarm, fetch, REPLICA_CONTENTS_ALL, is_prefetch, knows);
    if (rv == 0 || knows)
        note_refusal(fetch, false, is_prefetch, rv);
    return rv;
}

/* The space of chunks in flight can be evicted once they were read, so a refusal counts only if there are none. */
static int admit_run(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct swarm_run *run)
{
    const bool is_prefetch = !swarm_space_is_demanded(fetch, run->index);
    const uint64_t in_flight = bytes_in_flight(swarm, fetch);
    int rv = reserve(swarm, fetch, in_flight + (run->following + 1) * REPLICA_CHUNK_SIZE, is_prefetch, true);
    if (rv != 0 && rv != REPLICA_E_AGAIN && run->following > 0 && !is_prefetch) {
        run->following = 0;
        rv = reserve(swarm, fetch, in_flight + REPLICA_CHUNK_SIZE, false, true);
    }
    if (rv == 0 || in_flight == 0)
        note_refusal(fetch, true, is_prefetch, rv);
    return rv;
}

static int admit(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct swarm_run *run)
{
    if (!swarm_fetch_is_wanted_whole(fetch))
        return admit_run(swarm, fetch, run);
    if (fetch->large->follows && !swarm_fetch_is_urgent(fetch))
        return REPLICA_E_BUSY;

    const int rv = admit_whole(swarm, fetch);
    const bool is_refused = rv != 0 && rv != REPLICA_E_ABSENT && rv != REPLICA_E_AGAIN;
    return is_refused && swarm_space_is_demanded(fetch, run->index) ? admit_run(swarm, fetch, run) : rv;
}

/* Returns whether the run may be requested. */
static bool note_admission(struct gossip_swarm *swarm, struct swarm_fetch *fetch, int rv)
{
    if (rv == REPLICA_E_ABSENT) /* The content was removed. The piece's arrival restarts the fetch. */
        rv = 0;
    fetch->large->lacks_space = rv != 0;
    if (rv != 0)
        swarm_holder_look_later(swarm, fetch);
    return rv == 0;
}

bool swarm_space_admits(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct swarm_run *run)
{
    if (!swarm_buffer_admits(swarm, fetch, run))
        return note_admission(swarm, fetch, REPLICA_E_AGAIN);
    return note_admission(swarm, fetch, admit(swarm, fetch, run));
}

bool swarm_space_admits_leased(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct swarm_run *run)
{
    if (!swarm_buffer_admits(swarm, fetch, run))
        return note_admission(swarm, fetch, REPLICA_E_AGAIN);

    /* A refused eviction is reported only in the step that follows it, and a lease arrives in a later one. So if a
     * leased run has to wait for the second time in a row, its first chunk goes alone, even if the content is wanted
     * whole. The import would otherwise ask for the lease and for the eviction in turns, without end. */
    int rv = admit(swarm, fetch, run);
    if (rv == REPLICA_E_AGAIN && fetch->large->awaits_eviction &&
        reserve(swarm, fetch, bytes_in_flight(swarm, fetch) + REPLICA_CHUNK_SIZE, false, false) == 0) {
        run->following = 0;
        rv = 0;
    }

    fetch->large->awaits_eviction = rv == REPLICA_E_AGAIN;
    return note_admission(swarm, fetch, rv);
}

/* Refusals */

static void answer_refused(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                           struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct swarm_waiter, waiter, &fetch->waiters, in_fetch) {
        if (waiter->refusal == 0 || waiter->refusal == REPLICA_E_ABSENT ||
            (waiter->refusal == REPLICA_E_BUSY && !waiter->is_prefetch &&
             swarm->now_ms < waiter->started_ms + BUSY_MS))
            continue;
        gossip_update_answer(update, waiter->token, waiter->refusal, NULL, false);
        swarm_fetch_waiter_free(swarm, waiter);
    }
}

bool swarm_space_report(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update)
{
    const int refusal = fetch->large->refusal;
    answer_refused(swarm, fetch, update);
    fetch->large->refusal = 0;
    if (refusal == 0 || refusal == REPLICA_E_BUSY || refusal == REPLICA_E_ABSENT || fetch->wants == 0)
        return false;
    swarm_arrival_note_room(fetch, refusal, update);
    if (fetch->waiters.n > 0)
        return false;
    swarm_fetch_release(swarm, fetch);
    fetch->begun = false; /* so that it takes no turns, which others could have */
    swarm_holder_search_later(swarm, fetch);
    return true;
}

/* Other programs may have filled the disk since the reservation, or a piece that was cancelled has used it up. */
bool swarm_space_retries(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct gossip_update *update)
{
    uint64_t lacking;
    if (fetch->has_retried || fetch->scanning)
        return false;
    fetch->has_retried = true;
    fetch->begun = false;
    swarm_fetch_release(swarm, fetch);
    (void)replica_contents_reserve(swarm->contents, &fetch->content, 0, &lacking);
    swarm_holder_begin_asking(swarm, fetch, update);
    return true;
}

/* Eviction */

/* The lists are sorted by the time that is due, so a fetch that is due now moves to the front. */
static void hasten_waiting(struct replica_list *list)
{
    REPLICA_LIST_EACH (struct swarm_fetch, fetch, list, timer) {
        if (fetch->searching ? !fetch->awaits_space : !fetch->large->lacks_space)
            continue;
        fetch->due_ms = 0;
        replica_list_remove(list, &fetch->timer);
        replica_list_prepend(list, &fetch->timer);
    }
}

void gossip_swarm_note_space(struct gossip_swarm *swarm)
{
    hasten_waiting(&swarm->dry);
    for (size_t level = 0; level < SWARM_SEARCH_LEVELS; level++)
        hasten_waiting(&swarm->searching[level]);
}

bool gossip_swarm_is_wanted_whole(const struct gossip_swarm *swarm, const struct replica_content_id *content)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);
    return fetch != NULL && swarm_fetch_is_wanted_whole(fetch);
}

void gossip_swarm_note_evicted(struct gossip_swarm *swarm, const struct replica_content_id *content,
                               struct replica_range range)
{
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);
    struct swarm_large *large = fetch == NULL ? NULL : fetch->large;

    swarm_budget_note_evicted(swarm->budget, content, range);
    for (uint32_t chunk = range.first;
         large != NULL && chunk < large->chunks && chunk - range.first < range.count; chunk++) {
        if (!swarm_bit(large->have, chunk) ||
            replica_contents_has(swarm->contents, content,
                                 (struct replica_piece){REPLICA_PIECE_CHUNK, chunk}))
            continue;
        swarm_bit_set(large->have, chunk, false);
        large->present--;
        if (large->page_low > chunk / REPLICA_PAGE_CHUNKS)
            large->page_low = chunk / REPLICA_PAGE_CHUNKS;
        large->has_lost = true;
        large->is_read_all_over = false; /* It would fetch the chunk again at once. */
        swarm_news_of_loss(swarm, large, chunk);
    }
}
