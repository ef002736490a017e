/* What of a content is here: found when a fetch resumes, or arrived; and how a fetch ends. */
#include "transfer/swarm_import.h"

#include "gossip/answer.h"
#include "gossip/swarm_report.h"
#include "replica/error.h"
#include "replica/mutant.h"
#include "transfer/swarm_buffer.h"
#include "transfer/swarm_origin.h"

#include <assert.h>
#include <string.h>

#define DAMAGE_SAMPLES 256 /* Damage drops all chunks, and only a few can have arrived again since. */

/* Resuming: which pieces an earlier life left here, in slices. */

static void set_present(struct swarm_large *large, uint32_t chunk)
{
    if (swarm_bit(large->have, chunk))
        return;
    assert(large->present < large->chunks);
    swarm_bit_set(large->have, chunk, true);
    large->present++;
}

static bool page_is_complete(const struct swarm_fetch *fetch, uint32_t page)
{
    const struct swarm_large *large = fetch->large;
    uint32_t first = page * REPLICA_PAGE_CHUNKS, n = replica_merkle_page_chunks(fetch->content.length, page);
    if (!swarm_bit(large->pages_have, page))
        return false;
    for (uint32_t word = 0; word < n / 64; word++)
        if (large->have[first / 64 + word] != UINT64_MAX)
            return false;
    for (uint32_t chunk = first + n / 64 * 64; chunk < first + n; chunk++)
        if (!swarm_bit(large->have, chunk))
            return false;
    return true;
}

static void raise_page_low(struct swarm_fetch *fetch)
{
    while (fetch->large->ids_low < fetch->large->pages &&
           swarm_bit(fetch->large->pages_have, fetch->large->ids_low))
        fetch->large->ids_low++;
    if (fetch->large->ids_low == fetch->large->pages)
        fetch->large->is_heir = false;
    while (fetch->large->page_low < fetch->large->pages && page_is_complete(fetch, fetch->large->page_low))
        fetch->large->page_low++;
}

/* A page's ids are here: which of its chunks are (holes and shared chunks need no transfer). */
static void scan_page(struct gossip_swarm *swarm, struct swarm_fetch *fetch, uint32_t page)
{
    uint32_t first = page * REPLICA_PAGE_CHUNKS, n = replica_merkle_page_chunks(fetch->content.length, page);
    swarm_bit_set(fetch->large->pages_have, page, true);
    for (uint32_t chunk = first; chunk < first + n; chunk++)
        if (!swarm_bit(fetch->large->have, chunk) &&
            replica_contents_has(swarm->contents, &fetch->content,
                                 (struct replica_piece){REPLICA_PIECE_CHUNK, chunk}))
            set_present(fetch->large, chunk);
}

/* One page, or as many unknown ones as a page has chunks. True: all is known. */
static bool scan_slice(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    struct swarm_large *large = fetch->large;
    for (uint32_t looked = 0; looked < REPLICA_PAGE_CHUNKS && large->scan < large->pages; looked++) {
        uint32_t page = large->scan++;
        if (page == 0 && large->pages > 1 && fetch->origin == NULL)
            large->root = replica_contents_has(swarm->contents, &fetch->content,
                                               (struct replica_piece){REPLICA_PIECE_ROOT, 0});
        if (replica_contents_has(swarm->contents, &fetch->content,
                                 (struct replica_piece){REPLICA_PIECE_PAGE, page})) {
            scan_page(swarm, fetch, page);
            break;
        }
    }
    return large->scan == large->pages;
}

void swarm_arrival_scan_some(struct gossip_swarm *swarm, struct gossip_update *update)
{
    for (uint32_t slices = 0; slices < SWARM_SCAN_MAX / REPLICA_PAGE_CHUNKS && swarm->scanning.n > 0;
         slices++) {
        struct swarm_fetch *fetch = REPLICA_ITEM(swarm->scanning.first, struct swarm_fetch, timer);
        if (!scan_slice(swarm, fetch))
            continue;
        swarm_fetch_awake(swarm, fetch);
        raise_page_low(fetch);
        swarm_arrival_answer_ranges(swarm, fetch, update);
        if (!swarm_arrival_finish_if_filled(swarm, fetch, update) &&
            !swarm_fetch_destroy_unwanted(swarm, fetch, update))
            swarm_holder_begin_asking(swarm, fetch, update);
    }
}

void swarm_arrival_find_shared(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    for (uint32_t page = fetch->large->page_low; page < fetch->large->pages; page++)
        if (swarm_bit(fetch->large->pages_have, page))
            scan_page(swarm, fetch, page);
    raise_page_low(fetch);
}

void swarm_arrival_scan(struct gossip_swarm *swarm, struct swarm_fetch *fetch)
{
    assert(fetch->large != NULL);
    swarm_fetch_awake(swarm, fetch);
    fetch->large->scan = 0;
    fetch->scanning = true;
    SWARM_MOVE(fetch, timer, &swarm->scanning);
}

void swarm_arrival_restart(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                           struct gossip_update *update)
{
    struct swarm_large *large = fetch->large;
    swarm_fetch_release(swarm, fetch);
    fetch->begun = false;
    if (large == NULL) {
        swarm_holder_begin_asking(swarm, fetch, update);
        return;
    }
    memset(large->have, 0, swarm_bit_words(large->chunks) * sizeof(uint64_t));
    memset(large->pages_have, 0, swarm_bit_words(large->pages) * sizeof(uint64_t));
    large->root = large->pages == 1;
    large->present = large->page_low = large->ids_low = 0;
    swarm_origin_skip_ids(fetch);
    swarm_news_forget(large);
    large->follows = false;
    swarm_arrival_scan(swarm, fetch);
}

void swarm_arrival_note_damage(struct gossip_swarm *swarm, const struct replica_content_id *content,
                               struct gossip_update *update)
{
    struct swarm_fetch *fetch = swarm_fetch_find(swarm, content);
    if (fetch == NULL || fetch->large == NULL || REPLICA_MUTANT(FETCH_IGNORES_DAMAGE))
        return;
    for (uint32_t chunk = 0, sampled = 0; chunk < fetch->large->chunks && sampled < DAMAGE_SAMPLES; chunk++) {
        if (!swarm_bit(fetch->large->have, chunk))
            continue;
        sampled++;
        if (!replica_contents_has(swarm->contents, content,
                                  (struct replica_piece){REPLICA_PIECE_CHUNK, chunk})) {
            swarm_arrival_restart(swarm, fetch, update);
            return;
        }
    }
}

/* Ends */

static void answer_filled(const struct swarm_waiter *waiter, struct gossip_update *update)
{
    const struct gossip_progress progress = {.received_bytes = waiter->received_bytes};
    gossip_answer_give(update, waiter->token, &progress, sizeof progress, NULL, false);
}

bool swarm_arrival_finish_if_filled(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                                    struct gossip_update *update)
{
    /* This comes first, because the write may end at any time. */
    if (swarm_buffer_settle_small(swarm, fetch))
        return true;
    if (replica_contents_transfer_state(swarm->contents, &fetch->content) < REPLICA_CONTENTS_FILLED &&
        !(REPLICA_MUTANT(BUFFERED_IS_STORED) && fetch->large != NULL &&
          swarm_buffer_is_draining(swarm, fetch)))
        return false;
    REPLICA_LIST_EACH (struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        answer_filled(waiter, update);
    gossip_update_note(update, GOSSIP_NOTE_HAVE, &swarm->volumes[fetch->volume], NULL, &fetch->content);
    if (fetch->large != NULL)
        swarm_news_of_end(swarm, fetch);
    swarm_fetch_destroy(swarm, fetch);
    return true;
}

/* If no peer has the content, a failure of the bucket is the cause that the caller needs to know. */
static void answer_failed(struct gossip_swarm *swarm, const struct swarm_waiter *waiter, int code,
                          struct gossip_update *update)
{
    const bool has_reason = (code == REPLICA_E_ABSENT || code == REPLICA_E_UNAVAILABLE) &&
                            swarm_import_failure(waiter->fetch, &code) != NULL;
    if (has_reason)
        gossip_swarm_report_failure(swarm, &waiter->fetch->content, &swarm->payload);
    gossip_update_answer(update, waiter->token, code, has_reason ? &swarm->payload : NULL, false);
}

bool swarm_arrival_fail(struct gossip_swarm *swarm, struct swarm_fetch *fetch, int code, uint32_t patience_ms,
                        struct gossip_update *update)
{
    if (fetch->large != NULL)
        fetch->large->reads_until_ms = 0; /* nobody is there to get more from */
    REPLICA_LIST_EACH (struct swarm_waiter, waiter, &fetch->waiters, in_fetch) {
        uint64_t since = waiter->started_ms > fetch->progress_ms ? waiter->started_ms : fetch->progress_ms;
        if (swarm->now_ms < since + patience_ms)
            continue;
        answer_failed(swarm, waiter, code, update);
        swarm_fetch_waiter_free(swarm, waiter);
    }
    return swarm_fetch_destroy_unwanted(swarm, fetch, update);
}

void swarm_arrival_note_room(const struct swarm_fetch *fetch, int code, struct gossip_update *update)
{
    if (code == REPLICA_E_NOSPACE && fetch->wants > 0)
        gossip_update_note(update, GOSSIP_NOTE_NO_SPACE, NULL, NULL, &fetch->content);
}

/* Answers callers whose range is here. */
void swarm_arrival_answer_ranges(struct gossip_swarm *swarm, struct swarm_fetch *fetch,
                                 struct gossip_update *update)
{
    REPLICA_LIST_EACH (struct swarm_waiter, waiter, &fetch->waiters, in_fetch) {
        if (!waiter->range)
            continue;
        while (waiter->cursor < waiter->end && swarm_bit(fetch->large->have, waiter->cursor))
            waiter->cursor++;
        if (waiter->cursor == waiter->end) {
            fetch->large->reads_until_ms = swarm->now_ms + SWARM_READER_MS; /* he reads on only now */
            if (!waiter->is_prefetch) /* WAS_READ reports only the chunks that are read to their end. */
                replica_contents_buffer_consume(swarm->contents, &fetch->content,
                                                (struct replica_range){waiter->end - 1, 1});
            gossip_update_answer(update, waiter->token, 0, NULL, false);
            swarm_fetch_waiter_free(swarm, waiter);
        }
    }
}

/* With the last ids, any page may have inherited early data. A new CONNECT tells the holders about these chunks. */
static void find_inherited(struct gossip_swarm *swarm, struct swarm_fetch *fetch, bool is_heir)
{
    swarm_arrival_find_shared(swarm, fetch);
    fetch->large->has_inherited = is_heir;
    REPLICA_LIST_EACH (struct swarm_holder, holder, &fetch->holders, in_fetch)
        holder->connected = holder->connected && !is_heir;
}

/* The ids of a page's chunks are here, so that others may have them from this node. */
static void take_ids(struct gossip_swarm *swarm, struct swarm_fetch *fetch, uint32_t page,
                     struct gossip_update *update)
{
    uint32_t before = fetch->large->ids_low;
    const bool is_heir = fetch->large->is_heir;
    if (swarm_follow_decide(swarm, fetch))
        swarm_arrival_find_shared(swarm, fetch);
    scan_page(swarm, fetch, page);
    raise_page_low(fetch);
    if (is_heir && before < fetch->large->pages && fetch->large->ids_low == fetch->large->pages)
        find_inherited(swarm, fetch, is_heir);
    if (fetch->large->ids_low > before)
        swarm_news_of_ids(swarm, fetch, update);
}

static void cancel_others(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct swarm_run run)
{
    REPLICA_LIST_EACH (struct swarm_request, request, &fetch->requests, in_fetch)
        if (swarm_peer_request_fill(request, run))
            swarm_peer_request_release(swarm, request, true);
}

static void take_chunks(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct swarm_run run,
                        struct gossip_update *update)
{
    struct swarm_large *large = fetch->large;
    uint64_t fresh = 0;
    for (uint32_t i = 0; i <= run.following && run.index + i < large->chunks; i++) {
        const struct replica_piece chunk = {REPLICA_PIECE_CHUNK, run.index + i};
        if (!replica_contents_has(swarm->contents, &fetch->content, chunk))
            continue; /* It was evicted since it came. */
        if (swarm_bit(large->have, chunk.index))
            swarm->duplicate_bytes += replica_merkle_chunk_size(fetch->content.length, chunk.index);
        else
            fresh |= (uint64_t)1 << i;
        set_present(large, chunk.index);
    }
    if (fresh != 0)
        swarm_news_of_chunks(swarm, fetch, run.index, fresh, update);
}

void swarm_arrival_of_run(struct gossip_swarm *swarm, struct swarm_fetch *fetch, struct swarm_run run,
                          uint64_t bytes, struct gossip_update *update)
{
    struct swarm_large *large = fetch->large;
    fetch->progress_ms = swarm->now_ms;
    if (large != NULL && large->prefetch != NULL)
        swarm->prefetched_ms = swarm->now_ms;
    fetch->level = 0;
    fetch->has_retried = false;
    fetch->is_search_outdated = true;
    REPLICA_LIST_EACH (struct swarm_waiter, waiter, &fetch->waiters, in_fetch)
        waiter->received_bytes += run.kind == REPLICA_PIECE_CHUNK ? bytes : 0;
    if (fetch->wants > 0)
        gossip_update_note_piece(update, &fetch->content, bytes);
    if (fetch->searching) {
        swarm_fetch_awake(swarm, fetch);
        fetch->begun = true; /* there is space after all */
    }
    cancel_others(swarm, fetch, run);
    if (large != NULL && !fetch->scanning) {
        if (run.kind == REPLICA_PIECE_ROOT)
            large->root = true;
        else if (run.kind == REPLICA_PIECE_PAGE && run.index < large->pages)
            take_ids(swarm, fetch, run.index, update);
        else if (run.kind == REPLICA_PIECE_CHUNK)
            take_chunks(swarm, fetch, run, update);
        raise_page_low(fetch);
        swarm_arrival_answer_ranges(swarm, fetch, update);
        if (large->present < large->chunks || large->page_low < large->pages ||
            (swarm_buffer_is_draining(swarm, fetch) && !REPLICA_MUTANT(BUFFERED_IS_STORED))) {
            if (!swarm_fetch_destroy_unwanted(swarm, fetch, update)) {
                swarm_holder_ready_all(swarm, fetch);
                swarm_holder_look_later(swarm,
                                        fetch); /* all holders may be silent: this was the last word of one */
            }
            return;
        }
    }
    if (!swarm_arrival_finish_if_filled(swarm, fetch, update) && !fetch->scanning)
        swarm_arrival_restart(swarm, fetch, update); /* removed behind our back */
}
