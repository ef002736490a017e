/* Eviction of ranges, removal of contents, and the holds that prevent both. Who decides what goes is the caller. */
#include "data/store/store.h"

#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>

/* Holds */

int replica_contents_hold(struct replica_contents *contents, const struct replica_content_id *id,
                          struct replica_range range, struct replica_contents_hold **ret_hold)
{
    struct store *store = store_of(contents);
    struct replica_contents_hold *hold = malloc(sizeof *hold);
    struct store_item *item;
    const int rv = hold == NULL ? REPLICA_E_NOMEM : store_item_enter(store, id, &item);
    if (rv != 0) {
        free(hold);
        return rv;
    }
    *hold = (struct replica_contents_hold){.store = store, .item = item, .range = range};
    replica_list_append(&item->holds, &hold->link);
    *ret_hold = hold;
    pthread_mutex_unlock(&store->lock); /* The hold keeps the reference. */
    return 0;
}

void replica_contents_unhold(struct replica_contents_hold **hold)
{
    struct replica_contents_hold *gone = *hold;
    if (gone == NULL)
        return;
    pthread_mutex_lock(&gone->store->lock);
    replica_list_remove(&gone->item->holds, &gone->link);
    store_item_leave(gone->store, gone->item);
    free(gone);
    *hold = NULL;
}

bool store_evict_is_held(const struct store_item *item, uint32_t chunk)
{
    REPLICA_LIST_EACH (const struct replica_contents_hold, hold, &item->holds, link)
        if (store_range_has(hold->range, chunk) && !REPLICA_MUTANT(EVICT_HELD_CHUNKS))
            return true;
    return false;
}

/* Removal */

static int unindex_page(struct store *store, struct store_item *item, struct store_page *page, void *context)
{
    (void)context;
    store_share_index(store, item, page, false);
    return 0;
}

/* A COMPLETE content that has lost a chunk must be recorded as PARTIAL in the same batch. */
static void demote(struct store_item *item)
{
    if (item->head.missing > 0) {
        item->head.state = REPLICA_CONTENTS_PARTIAL;
        item->head.inode = item->head.mtime_ns = 0;
    }
}

static void note_eviction(struct store *store, const struct store_item *item)
{
    if (item->id.length > REPLICA_CONTENTS_PACKED_MAX)
        *store_evicted_slot(store, &item->id) = ++store->evictions;
}

int store_evict_item(struct store *store, struct store_item *item)
{
    int rv;
    assert(item->head.state == REPLICA_CONTENTS_PARTIAL || item->head.state == REPLICA_CONTENTS_COMPLETE);
    note_eviction(store, item);
    if (!REPLICA_MUTANT(REMOVE_KEEPS_BUFFERED))
        store_buffer_drop_all(store, item);
    rv = store_map_drop_all(store, item);
    if (rv == 0)
        rv = store_item_each_page(store, item, REPLICA_RANGE_ALL, unindex_page, NULL);
    if (rv != 0) {
        demote(item);
        return store_record_finish(store, item, rv);
    }
    store_record_delete(store, item);
    store_item_free_pages(store, item);
    store_trust_forget(item);
    store_space_set_reserved(store, item, 0);
    item->head = (struct store_head){.state = REPLICA_CONTENTS_ABSENT};
    item->is_open = item->leads = false;
    return store_record_commit(store, 0);
}

int store_evict_remove(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct store *store = store_of(contents);
    struct store_item *item;
    int rv = store_item_enter(store, id, &item);
    if (rv != 0)
        return rv == REPLICA_E_TOOBIG ? REPLICA_E_ABSENT : rv;
    if (reader_is_open(store, item) || item->holds.n > 0 || item->writing > 0 ||
        item->head.state == REPLICA_CONTENTS_FILLED)
        rv = REPLICA_E_BUSY;
    else
        rv = item->head.state == REPLICA_CONTENTS_ABSENT ? REPLICA_E_ABSENT : store_evict_item(store, item);
    store_item_leave(store, item);
    return rv;
}

int store_evict_erase(struct replica_contents *contents, const struct replica_content_id *id)
{
    const struct store_key damaged = store_key(STORE_TAG_DAMAGED, id);
    struct store *store = store_of(contents);
    struct store_item *item;
    int rv = store_item_enter(store, id, &item);
    if (rv != 0)
        return rv == REPLICA_E_TOOBIG ? 0 : rv;
    if (store_damage_is_known(store, id))
        store_record_set(store, &damaged, false);
    if (item->bases > 0 || item->writing > 0 || item->head.state == REPLICA_CONTENTS_FILLED)
        rv = REPLICA_E_BUSY;
    else if (item->head.state != REPLICA_CONTENTS_ABSENT)
        rv = store_evict_item(store, item);
    rv = store_record_commit(store, rv);
    store_item_leave(store, item);
    return rv;
}

/* Eviction */

struct eviction {
    struct replica_range range;
    bool is_forced;
    uint64_t file;     /* whose chunks all go together */
    bool has_skipped;  /* Something stays that could go later. */
    uint32_t low, end; /* of the chunks that went */
    uint64_t buffered; /* their bytes that were in the buffer */
};

static void widen(struct eviction *eviction, uint32_t chunk)
{
    eviction->low = chunk < eviction->low ? chunk : eviction->low;
    eviction->end = chunk >= eviction->end ? chunk + 1 : eviction->end;
}

static void evict_buffered(struct store *store, const struct store_item *item, uint32_t chunk,
                           struct eviction *eviction)
{
    struct store_buffered *buffered = store_buffer_find(store, item, chunk);
    if (buffered == NULL)
        return;
    const bool is_being_written = store_is_small(item) ? item->writing > 0 : !buffered->is_reserved;
    if (is_being_written || store_evict_is_held(item, chunk)) {
        eviction->has_skipped = true;
        return;
    }
    eviction->buffered += buffered->size;
    store_buffer_drop(store, buffered);
    widen(eviction, chunk);
}

static int drop(struct store *store, struct store_item *item, struct store_page *page,
                const struct store_bits *chunks, struct eviction *eviction)
{
    for (uint32_t i = 0; i < page->n; i++)
        if (store_bit(chunks, i))
            widen(eviction, store_chunk(page, i));
    note_eviction(store, item);
    return store_map_drop(store, item, page, chunks);
}

static int find_held_in_file(struct store *store, struct store_item *item, struct store_page *page,
                             void *context)
{
    const struct eviction *eviction = context;
    (void)store;
    for (uint32_t i = 0; i < page->n; i++)
        if (page->places[i].file == eviction->file && store_evict_is_held(item, store_chunk(page, i)))
            return REPLICA_E_BUSY;
    return 0;
}

static int drop_file(struct store *store, struct store_item *item, struct store_page *page, void *context)
{
    struct eviction *eviction = context;
    struct store_bits chunks = {0};
    for (uint32_t i = 0; i < page->n; i++)
        store_set_bit(&chunks, i, page->places[i].file == eviction->file);
    return drop(store, item, page, &chunks, eviction);
}

/* Single chunks of a file that cannot be punched would free nothing. */
static int evict_file(struct store *store, struct store_item *item, const struct store_file *file,
                      struct eviction *eviction)
{
    int rv = file->is_exposed && item->readers > 0 && !eviction->is_forced ? REPLICA_E_BUSY : 0;
    eviction->file = file->number;
    if (rv == 0 && item->holds.n > 0)
        rv = store_item_each_page(store, item, REPLICA_RANGE_ALL, find_held_in_file, eviction);
    if (rv == 0)
        return store_item_each_page(store, item, REPLICA_RANGE_ALL, drop_file, eviction);
    eviction->has_skipped = true;
    return rv == REPLICA_E_BUSY ? 0 : rv;
}

static int evict_in_page(struct store *store, struct store_item *item, struct store_page *page, void *context)
{
    struct eviction *eviction = context;
    struct store_bits chunks = {0};
    struct store_file file = {0};
    bool by_chunks = false;
    int rv = 0;
    for (uint32_t i = 0; rv == 0 && i < page->n; i++) {
        const struct store_place place = page->places[i];
        if (!store_range_has(eviction->range, store_chunk(page, i)))
            continue;
        evict_buffered(store, item, store_chunk(page, i), eviction);
        if (place.file == 0)
            continue;
        if (place.file != file.number) {
            rv = store_file_get(store, place.file, &file);
            by_chunks = rv == 0 && (place.flags & STORE_PACKED || store_file_may_punch(store, &file));
            if (rv == 0 && !by_chunks)
                rv = evict_file(store, item, &file, eviction);
        }
        if (by_chunks && store_evict_is_held(item, store_chunk(page, i)))
            eviction->has_skipped = true;
        else if (by_chunks)
            store_set_bit(&chunks, i, true);
    }
    return rv != 0 || replica_is_zero((const uint8_t *)&chunks, sizeof chunks)
               ? rv
               : drop(store, item, page, &chunks, eviction);
}

/* Ids without chunks are kept only for whoever is about to fetch more. */
static bool is_useless(const struct store_item *item)
{
    return item->head.stored == 0 && item->buffered == 0 && !item->is_open &&
           (item->id.length <= REPLICA_CHUNK_SIZE || (item->readers == 0 && item->holds.n == 0));
}

/* The first punch changes the file's time, after which nothing would show that somebody else has touched it. */
static bool is_touched(struct store *store, const struct store_item *item)
{
    const struct store_head *head = &item->head;
    struct replica_disk_status status;
    return head->state == REPLICA_CONTENTS_COMPLETE && head->own != 0 &&
           store_file_status(store, head->own, &status) == 0 &&
           (status.inode != head->inode || status.mtime_ns != head->mtime_ns);
}

/* A deferred content goes whole, and need never reach the disk. A remainder would be flushed at once. */
static int evict_deferred(struct store *store, struct store_item *item, struct eviction *eviction)
{
    if (item->holds.n > 0 || item->readers > 0 || item->writing > 0)
        return REPLICA_E_BUSY;

    eviction->low = 0;
    eviction->end = replica_merkle_chunks(item->id.length);
    store_deferred_cancel(store, item);
    return store_evict_item(store, item);
}

static int evict(struct store *store, struct store_item *item, struct eviction *eviction)
{
    int rv;
    if (item->head.state == REPLICA_CONTENTS_ABSENT)
        return REPLICA_E_ABSENT;
    if (item->deferred != NULL)
        return evict_deferred(store, item, eviction);
    if (item->head.state == REPLICA_CONTENTS_FILLED || (item->bases > 0 && !eviction->is_forced))
        return REPLICA_E_BUSY;
    if (is_touched(store, item))
        eviction->range = REPLICA_RANGE_ALL;
    rv = store_item_each_page(store, item, eviction->range, evict_in_page, eviction);
    if (eviction->end == 0)
        return rv != 0 ? rv : eviction->has_skipped ? REPLICA_E_BUSY : REPLICA_E_ABSENT;
    demote(item);
    if (rv == 0 && is_useless(item))
        return store_evict_item(store, item);
    return item->is_recorded ? store_record_finish(store, item, rv) : store_record_commit(store, rv);
}

int store_evict(struct replica_contents *contents, const struct replica_content_id *id,
                struct replica_range range, bool is_forced, struct replica_evicted *ret_evicted)
{
    struct store *store = store_of(contents);
    struct eviction eviction = {.range = range, .is_forced = is_forced, .low = UINT32_MAX};
    struct store_item *item;
    uint64_t before;
    int rv = store_item_enter(store, id, &item);
    if (rv != 0)
        return rv;
    before = store->totals.bytes + store->unsaved;
    rv = evict(store, item, &eviction);
    if (rv == 0)
        *ret_evicted = (struct replica_evicted){.range = {eviction.low, eviction.end - eviction.low},
                                                .bytes = eviction.buffered + before - store->totals.bytes -
                                                         store->unsaved};
    store_item_leave(store, item);
    return rv;
}
