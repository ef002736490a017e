/* The chunks that wait in memory for the disk. The map shows them as absent, so syncs, records and recovery know nothing of
 * them. An item with such chunks stays in memory, with all its pages. */
#include "data/store/store.h"

#include "replica/number.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define CAPACITY_SHARE 8 /* The buffer reserves at most this part of the cache, or two chunks. */
#define SPARE_FACTOR   4
#define BOTTLENECK_US  500000 /* A shorter backlog may be a pause of a fast disk. */
#define CONSUMED_SHARE 2      /* Consumed chunks may keep this part of the buffer. */
#define HEADROOM_SHARE 8      /* The buffer is nearly full if less than this part is free. */
#define RECENT_SHARE   8      /* Consumed chunks then keep only this part. */

static uint64_t hash_chunk(const struct store_item *item, uint32_t chunk)
{
    return replica_u64_decode(item->id.root) + chunk * UINT64_C(0x9e3779b97f4a7c15);
}

struct store_buffered *store_buffer_find(const struct store *store, const struct store_item *item,
                                         uint32_t chunk)
{
    if (item == NULL || item->buffered == 0)
        return NULL;
    REPLICA_TABLE_MATCHES (struct store_buffered, buffered, &store->buffer.chunks, slot,
                           hash_chunk(item, chunk))
        if (buffered->item == item && buffered->chunk == chunk)
            return buffered;
    return NULL;
}

static struct replica_list *queue_of(struct store *store, enum replica_write_mode mode)
{
    return mode == REPLICA_WRITE_BEHIND ? &store->buffer.others : &store->buffer.awaited;
}

/* Memory */

static uint64_t limit_of(const struct store *store)
{
    const uint64_t capacity = atomic_load(&store->capacity), limit = store->behind.options.limit;
    return capacity == 0 ? limit
                         : replica_min(limit, replica_max(capacity / CAPACITY_SHARE, 2 * REPLICA_CHUNK_SIZE));
}

bool store_buffer_is_full(const struct store *store)
{
    return store->buffer.used >= limit_of(store) / REPLICA_CHUNK_SIZE;
}

/* Allocations are reused, or each arena of the allocator could grow to the limit. They are freed as the buffer shrinks. */
static void end_use(struct store *store, struct store_buffered *buffered)
{
    struct store_buffer *buffer = &store->buffer;
    if (--buffered->users > 0)
        return;
    replica_list_prepend(&buffer->spares, &buffered->link);
    pthread_cond_broadcast(&store->changed);
    if (--buffer->used == 0) {
        buffer->is_in_use = false;
        buffer->behind_us += store_behind_now_us(store) - buffer->since_us;
    }
    while (buffer->spares.n > SPARE_FACTOR * buffer->used)
        free(REPLICA_ITEM(replica_list_pop(&buffer->spares), struct store_buffered, link));
}

static struct store_buffered *allocate_chunk(struct store *store)
{
    struct store_buffer *buffer = &store->buffer;
    struct store_buffered *buffered =
        REPLICA_ITEM(replica_list_pop(&buffer->spares), struct store_buffered, link);
    if (buffered == NULL && (buffered = malloc(sizeof *buffered + REPLICA_CHUNK_SIZE)) == NULL)
        return NULL;
    *buffered = (struct store_buffered){.users = 1};
    if (buffer->used++ == 0)
        buffer->since_us = store_behind_now_us(store);
    buffer->is_in_use = true;
    return buffered;
}

/* Adding and removing */

/* The chunk takes its part of the item's reservation along, because the fetch may end before the chunk is written. */
static int insert_chunk(struct store *store, struct store_item *item, struct store_buffered *buffered)
{
    struct store_page *page;
    int rv = store_item_page(store, item, buffered->chunk / REPLICA_PAGE_CHUNKS, &page);
    if (rv != 0 || store_has_chunk(store, item, page, buffered->chunk % REPLICA_PAGE_CHUNKS))
        return rv;
    rv = store_space_take(store, item, buffered->size);
    if (rv != 0)
        return rv;
    store_space_end_write(store, buffered->size);
    if (replica_table_add(&store->buffer.chunks, &buffered->slot, hash_chunk(item, buffered->chunk)) != 0)
        return REPLICA_E_NOMEM;
    replica_list_append(queue_of(store, item->mode), &buffered->link);
    replica_list_append(&store->buffer.unread, &buffered->unread);
    buffered->arrived_at = store->buffer.reads;
    buffered->item = item;
    buffered->users++;
    buffered->is_reserved = true;
    item->buffered += buffered->size;
    store->buffer.reserved += buffered->size;
    store->reserved += buffered->size;
    return 0;
}

int store_buffer_add(struct store *store, struct store_item *item, uint32_t chunk, const void *data)
{
    struct store_buffered *buffered = allocate_chunk(store);
    if (buffered == NULL)
        return REPLICA_E_NOMEM;
    buffered->chunk = chunk;
    buffered->size = replica_merkle_chunk_size(item->id.length, chunk);
    pthread_mutex_unlock(&store->lock);
    memcpy(buffered->data, data, buffered->size);
    pthread_mutex_lock(&store->lock);
    const int rv = insert_chunk(store, item, buffered);
    end_use(store, buffered);
    return rv;
}

uint64_t store_buffer_unreserve(struct store *store, struct store_buffered *buffered)
{
    if (buffered == NULL || !buffered->is_reserved)
        return 0;
    buffered->is_reserved = false;
    store->buffer.reserved -= buffered->size;
    store->reserved -= buffered->size;
    return buffered->size;
}

static void remove_chunk(struct store *store, struct store_buffered *buffered, uint64_t *total)
{
    (void)store_buffer_unreserve(store, buffered);
    replica_table_remove(&store->buffer.chunks, &buffered->slot);
    replica_list_remove(queue_of(store, buffered->item->mode), &buffered->link);
    replica_list_remove(&store->buffer.consumed, &buffered->consumed);
    replica_list_remove(&store->buffer.unread, &buffered->unread);
    *total += buffered->size;
    buffered->item->buffered -= buffered->size;
    buffered->item = NULL;
}

void store_buffer_drop(struct store *store, struct store_buffered *buffered)
{
    remove_chunk(store, buffered, &store->buffer.dropped);
    end_use(store, buffered);
}

void store_buffer_drop_all(struct store *store, const struct store_item *item)
{
    if (item != NULL && item->buffered == 0)
        return;
    REPLICA_TABLE_EACH (struct store_buffered, buffered, &store->buffer.chunks, slot)
        if (item == NULL || buffered->item == item)
            store_buffer_drop(store, buffered);
}

/* Reading and writing */

int store_buffer_read(struct store *store, const struct store_item *item, uint32_t chunk, size_t skip,
                      void *data, size_t n)
{
    struct store_buffered *buffered = store_buffer_find(store, item, chunk);
    if (buffered == NULL)
        return REPLICA_E_ABSENT;
    assert(skip + n <= buffered->size);
    buffered->users++;
    pthread_mutex_unlock(&store->lock);
    memcpy(data, buffered->data + skip, n);
    pthread_mutex_lock(&store->lock);
    end_use(store, buffered);
    return 0;
}

struct replica_written store_buffer_write_next(struct store *store)
{
    struct store_buffer *buffer = &store->buffer;
    struct replica_list *queue = buffer->awaited.n > 0 ? &buffer->awaited : &buffer->others;
    struct store_buffered *buffered = REPLICA_ITEM(replica_list_pop(queue), struct store_buffered, link);
    assert(buffered != NULL);
    struct store_item *item = buffered->item;
    struct replica_written written = {.chunk = {item->id, buffered->chunk}};
    item->references++;
    buffered->users++;
    written.code = store_write_own(store, item, buffered->chunk, buffered->data, true);
    written.is_filled = item->head.state >= REPLICA_CONTENTS_FILLED;
    if (buffered->item != NULL) {
        remove_chunk(store, buffered, written.code == 0 ? &buffer->written : &buffer->dropped);
        buffered->users--;
    }
    end_use(store, buffered);
    store_item_put(store, item);
    return written;
}

/* Operations */

static struct replica_buffer_status get_buffer_status(struct replica_contents *contents)
{
    struct store *store = store_of(contents);
    const struct store_buffer *buffer = &store->buffer;
    pthread_mutex_lock(&store->lock);
    const uint64_t age_us = buffer->used == 0 ? 0 : store_behind_now_us(store) - buffer->since_us;
    const struct replica_buffer_status status = {.is_bottleneck = age_us >= BOTTLENECK_US,
                                                 .limit = limit_of(store),
                                                 .bytes = buffer->used * REPLICA_CHUNK_SIZE,
                                                 .consumed = buffer->consumed.n * REPLICA_CHUNK_SIZE,
                                                 .awaited = buffer->awaited.n * REPLICA_CHUNK_SIZE,
                                                 .disk_rate = store_behind_disk_rate(store),
                                                 .written = buffer->written,
                                                 .dropped = buffer->dropped,
                                                 .behind_ms = (buffer->behind_us + age_us) / 1000};
    pthread_mutex_unlock(&store->lock);
    return status;
}

void store_buffer_set_mode(struct store *store, struct store_item *item, enum replica_write_mode mode)
{
    struct replica_list *from = queue_of(store, item->mode), *to = queue_of(store, mode);
    item->mode = mode;
    if (from == to || item->buffered == 0)
        return;
    REPLICA_LIST_EACH (struct store_buffered, buffered, from, link)
        if (buffered->item == item) {
            replica_list_remove(from, &buffered->link);
            replica_list_append(to, &buffered->link);
        }
}

static void set_write_mode(struct replica_contents *contents, const struct replica_content_id *id,
                           enum replica_write_mode mode)
{
    struct store *store = store_of(contents);
    pthread_mutex_lock(&store->lock);
    struct store_item *item = store_item_find(store, id);
    if (item != NULL)
        store_buffer_set_mode(store, item, mode);
    pthread_mutex_unlock(&store->lock);
}

/* A chunk that half a buffer of others has overtaken was prefetched in vain, and counts as consumed too. */
static void consume_chunk(struct store *store, struct store_buffered *buffered)
{
    struct store_buffer *buffer = &store->buffer;
    buffer->reads += replica_list_is_linked(&buffered->unread);
    replica_list_remove(&buffer->unread, &buffered->unread);
    replica_list_remove(&buffer->consumed, &buffered->consumed);
    replica_list_append(&buffer->consumed, &buffered->consumed);
    REPLICA_LIST_EACH (struct store_buffered, oldest, &buffer->unread, unread) {
        if ((buffer->reads - oldest->arrived_at) * REPLICA_CHUNK_SIZE <= limit_of(store) / 2)
            break;
        replica_list_remove(&buffer->unread, &oldest->unread);
        if (oldest->item->mode == REPLICA_WRITE_BEHIND)
            replica_list_append(&buffer->consumed, &oldest->consumed);
    }
}

static uint64_t visit_range(struct replica_contents *contents, const struct replica_content_id *id,
                            struct replica_range range, bool consumes)
{
    struct store *store = store_of(contents);
    uint64_t bytes = 0;
    if (!store->buffer.is_in_use)
        return 0;
    pthread_mutex_lock(&store->lock);
    const struct store_item *item = store_item_find(store, id);
    const uint32_t end = item == NULL || item->buffered == 0 ? 0 : replica_merkle_chunks(id->length);
    for (uint32_t chunk = range.first; chunk < end && store_range_has(range, chunk); chunk++) {
        struct store_buffered *buffered = store_buffer_find(store, item, chunk);
        bytes += buffered == NULL ? 0 : buffered->size;
        if (buffered != NULL && consumes)
            consume_chunk(store, buffered);
    }
    pthread_mutex_unlock(&store->lock);
    return bytes;
}

/* Whether a consumed chunk should be dropped. A chunk that a reader waits for is always requested, so unread chunks can
 * exceed their share, and consumed ones must then make room. The most recent ones stay, because a chunk counts as
 * consumed as soon as its reader is woken, which is before the reader has copied it. */
static bool has_excess(const struct store *store)
{
    const uint64_t limit = limit_of(store) / REPLICA_CHUNK_SIZE;
    const bool is_nearly_full = store->buffer.used > limit - limit / HEADROOM_SHARE;
    return store->buffer.consumed.n > limit / (is_nearly_full ? RECENT_SHARE : CONSUMED_SHARE);
}

static bool drop_consumed(struct replica_contents *contents, struct replica_chunk_name *ret_chunk)
{
    struct store *store = store_of(contents);
    bool is_found = false;
    if (!store->buffer.is_in_use)
        return false;
    pthread_mutex_lock(&store->lock);
    REPLICA_LIST_EACH (struct store_buffered, buffered, &store->buffer.consumed, consumed) {
        if (is_found || !has_excess(store))
            break;
        is_found = buffered->users == 1 && buffered->item->bases == 0 &&
                   !store_evict_is_held(buffered->item, buffered->chunk);
        if (is_found) {
            *ret_chunk = (struct replica_chunk_name){buffered->item->id, buffered->chunk};
            store_buffer_drop(store, buffered);
        }
    }
    pthread_mutex_unlock(&store->lock);
    return is_found;
}

const struct replica_buffer_ops store_buffer_ops = {
    .status = get_buffer_status, .set_mode = set_write_mode, .visit = visit_range, .drop = drop_consumed};
