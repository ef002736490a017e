/* The contents that are in memory. An item is loaded from its records when it is first needed, and each of its pages
 * likewise, so opening a large content costs one record. */
#include "data/store/store.h"

#include "replica/contents_origin.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define ITEM_CHUNKS 8 /* An item takes as much memory as this many chunks of a page. */

/* The table */

static uint64_t hash_of(const struct replica_content_id *id)
{
    return replica_u64_decode(id->root); /* A root is a hash already. */
}

struct store_item *store_item_find(const struct store *store, const struct replica_content_id *id)
{
    REPLICA_TABLE_MATCHES (struct store_item, item, &store->items, slot, hash_of(id))
        if (replica_content_id_equal(&item->id, id))
            return item;
    return NULL;
}

static void free_page(struct store *store, struct store_page **page)
{
    if (*page != NULL)
        store->loaded_chunks -= (*page)->n;
    free(*page);
    *page = NULL;
}

void store_item_free_pages(struct store *store, struct store_item *item)
{
    for (uint32_t i = 0; i < replica_merkle_pages(item->id.length); i++)
        free_page(store, &item->pages[i]);
    free(item->page_ids);
    free(item->awaited);
    free(item->provenance);
    item->page_ids = NULL;
    item->awaited = NULL;
    item->provenance = NULL;
}

static void destroy(struct store *store, struct store_item *item)
{
    replica_table_remove(&store->items, &item->slot);
    store->loaded_chunks -= ITEM_CHUNKS;
    store_space_set_reserved(store, item, 0);
    store_trust_detach(store, item);
    store_item_free_pages(store, item);
    free(item);
}

void store_item_close_all(struct store *store)
{
    REPLICA_TABLE_EACH (struct store_item, item, &store->items, slot)
        destroy(store, item);
    replica_table_close(&store->items);
    replica_table_close(&store->lazy_readers);
    store_trust_close(store);
}

/* References */

static int load(struct store *store, const struct replica_content_id *id, struct store_item **ret_item)
{
    struct store_item *item;
    struct store_head head;
    int rv = id->length > REPLICA_CONTENT_SIZE_MAX ? REPLICA_E_TOOBIG
                                                   : store_record_read_head(store, id, &store->value, &head);
    if (rv != 0)
        return rv;
    item = calloc(1, sizeof *item + replica_merkle_pages(id->length) * sizeof(struct store_page *));
    if (item == NULL || replica_table_add(&store->items, &item->slot, hash_of(id)) != 0) {
        free(item);
        return REPLICA_E_NOMEM;
    }
    item->id = *id;
    item->head = head;
    item->is_recorded = head.state != REPLICA_CONTENTS_ABSENT;
    item->is_listed = head.foreign > 0 && id->length > REPLICA_CHUNK_SIZE;
    store->loaded_chunks += ITEM_CHUNKS;
    store_trust_attach(store, item);
    *ret_item = item;
    return 0;
}

int store_item_get(struct store *store, const struct replica_content_id *id, struct store_item **ret_item)
{
    struct store_item *item = store_item_find(store, id);
    const int rv = item != NULL ? 0 : load(store, id, &item);
    if (rv != 0)
        return rv;
    item->references++;
    *ret_item = item;
    return 0;
}

static bool is_idle(const struct store_item *item)
{
    return item->references == 0 && !item->is_open && !item->is_marked && item->buffered == 0;
}

/* A partly cached content stays while memory allows, so that its chunks are not verified again for each reader. */
void store_item_put(struct store *store, struct store_item *item)
{
    assert(item->references > 0);
    item->references--;
    if (is_idle(item) && (item->head.state != REPLICA_CONTENTS_PARTIAL || !item->is_recorded ||
                          store->loaded_chunks > STORE_LOADED_CHUNKS_MAX))
        destroy(store, item);
}

int store_item_enter(struct store *store, const struct replica_content_id *id, struct store_item **ret_item)
{
    int rv;
    pthread_mutex_lock(&store->lock);
    rv = store_item_get(store, id, ret_item);
    if (rv != 0)
        pthread_mutex_unlock(&store->lock);
    return rv;
}

void store_item_leave(struct store *store, struct store_item *item)
{
    assert(store->batch.count == 0);
    store_item_put(store, item);
    pthread_mutex_unlock(&store->lock);
}

/* Takes the lock. An item leaves the table only once its record is written, so the record is read without the lock. */
int store_item_head(struct store *store, const struct replica_content_id *id, struct store_head *ret_head)
{
    const struct store_item *item;
    struct replica_buffer value;
    int rv;
    pthread_mutex_lock(&store->lock);
    item = store_item_find(store, id);
    if (item != NULL)
        *ret_head = item->head;
    pthread_mutex_unlock(&store->lock);
    if (item != NULL)
        return 0;
    replica_buffer_init(&value);
    rv = store_record_read_head(store, id, &value, ret_head);
    replica_buffer_close(&value);
    return rv;
}

/* Pages */

int store_item_add_page(struct store *store, struct store_item *item, uint32_t index,
                        const struct replica_hash *ids, struct store_page **ret_page)
{
    const uint32_t n = replica_merkle_page_chunks(item->id.length, index);
    struct store_page *page =
        calloc(1, sizeof *page + n * (sizeof page->places[0] + sizeof *page->checksums + sizeof *ids));
    assert(item->pages[index] == NULL);
    if (page == NULL)
        return REPLICA_E_NOMEM;
    page->index = index;
    page->n = n;
    page->checksums = (uint64_t *)&page->places[n];
    page->ids = (struct replica_hash *)&page->checksums[n];
    memcpy(page->ids, ids, n * sizeof *ids);
    store->loaded_chunks += n;
    *ret_page = item->pages[index] = page;
    return 0;
}

static int load_page(struct store *store, struct store_item *item, uint32_t index)
{
    const bool is_single = item->id.length <= REPLICA_CHUNK_SIZE && !replica_contents_origin_is(&item->id);
    struct store_page *page = NULL;
    int rv = is_single
                 ? 0
                 : store_record_read_ids(store, &item->id, (struct replica_piece){REPLICA_PIECE_PAGE, index});
    if (rv == 0)
        rv = store_item_add_page(store, item, index,
                                 (const struct replica_hash *)(is_single ? item->id.root : store->value.data),
                                 &page);
    if (rv == 0)
        rv = store_record_read_places(store, &item->id, index, page->places);
    if (rv == 0)
        store_checksums_load(store, item, page);
    if (rv == REPLICA_E_ABSENT && (page != NULL || item->head.known == item->id.length))
        rv = store_record_missing_error(store);
    if (rv != 0)
        free_page(store, &item->pages[index]);
    return rv;
}

int store_item_page(struct store *store, struct store_item *item, uint32_t index,
                    struct store_page **ret_page)
{
    int rv = 0;
    assert(index < replica_merkle_pages(item->id.length));
    if (item->pages[index] == NULL)
        rv = item->is_recorded ? load_page(store, item, index) : REPLICA_E_ABSENT;
    if (rv == 0)
        *ret_page = item->pages[index];
    return rv;
}

int store_item_each_page(struct store *store, struct store_item *item, struct replica_range range,
                         store_page_visit *visit, void *context)
{
    const uint64_t end = (uint64_t)range.first + range.count;
    int rv = 0;
    for (uint32_t index = range.first / REPLICA_PAGE_CHUNKS;
         rv == 0 && index < replica_merkle_pages(item->id.length) && index * REPLICA_PAGE_CHUNKS < end;
         index++) {
        struct store_page *page;
        rv = store_item_page(store, item, index, &page);
        if (rv == 0)
            rv = visit(store, item, page, context);
        else if (rv == REPLICA_E_ABSENT)
            rv = 0;
    }
    return rv;
}

int store_item_load_root(struct store *store, struct store_item *item)
{
    const size_t size = replica_merkle_pages(item->id.length) * sizeof *item->page_ids;
    const bool is_single = size == sizeof *item->page_ids;
    int rv;
    if (item->page_ids != NULL)
        return 0;
    rv = is_single ? 0
                   : store_record_read_ids(store, &item->id, (struct replica_piece){REPLICA_PIECE_ROOT, 0});
    if (rv != 0)
        return rv;
    item->page_ids = malloc(size);
    if (item->page_ids == NULL)
        return REPLICA_E_NOMEM;
    memcpy(item->page_ids, is_single ? item->id.root : store->value.data, size);
    return 0;
}

static bool is_clean(const struct store_page *page)
{
    for (uint32_t i = 0; i < page->n; i++)
        if (page->places[i].flags & (STORE_UNSYNCED | STORE_WRITING))
            return false;
    return !page->is_changed && !page->is_deferred;
}

void store_item_trim(struct store *store)
{
    REPLICA_TABLE_EACH (struct store_item, item, &store->items, slot) {
        if (store->loaded_chunks <= STORE_LOADED_CHUNKS_MAX / 2)
            break;
        for (uint32_t page = 0; item->is_recorded && page < replica_merkle_pages(item->id.length); page++)
            if (item->pages[page] != NULL && item->buffered == 0 && is_clean(item->pages[page]))
                free_page(store, &item->pages[page]);
        if (is_idle(item))
            destroy(store, item);
    }
}
