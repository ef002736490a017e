/* Space is limited by the store's capacity, and by the floor of free space on the disk. A reservation counts against the
 * capacity and against other reservations. It takes nothing from the disk, so every chunk checks the floor again. */
#include "data/store/store.h"

/* Released space that may wait for the next sync: this part of the capacity. Beyond it, writers reclaim it themselves. */
#define RELEASING_SHARE 16

static uint64_t excess(uint64_t needed, uint64_t available)
{
    return needed > available ? needed - available : 0;
}

static uint64_t lacking_capacity(const struct store *store, uint64_t bytes)
{
    const uint64_t capacity = atomic_load(&store->capacity);
    return capacity == 0 ? 0
                         : excess(store->totals.bytes + store->unsaved + store->reserved + bytes, capacity);
}

int store_space_check_capacity(struct store *store, uint64_t bytes)
{
    return bytes > 0 && !store->options.is_cache && lacking_capacity(store, bytes) > 0 ? REPLICA_E_NOSPACE
                                                                                       : 0;
}

bool store_space_is_exceeded(const struct store *store)
{
    return lacking_capacity(store, 0) > 0;
}

void replica_contents_set_capacity(struct replica_contents *contents, uint64_t bytes)
{
    atomic_store(&store_of(contents)->capacity, bytes);
}

int store_space_check_disk(struct store *store, uint64_t bytes)
{
    const uint64_t needed = store->options.kept_free + bytes, releasing = atomic_load(&store->releasing),
                   capacity = atomic_load(&store->capacity);
    uint64_t space;
    int rv = store->disk->ops->free_bytes(store->disk, &space);
    if (rv == 0 && releasing > 0 &&
        (space < needed || (capacity > 0 && releasing > capacity / RELEASING_SHARE)) &&
        replica_contents_reclaim(&store->base) == 0)
        rv = store->disk->ops->free_bytes(store->disk, &space);
    return rv == 0 && space < needed ? REPLICA_E_NOSPACE : rv;
}

int store_space_check(struct store *store, uint64_t bytes)
{
    int rv;
    pthread_mutex_lock(&store->lock);
    rv = store_space_check_capacity(store, bytes);
    pthread_mutex_unlock(&store->lock);
    return rv != 0 ? rv : store_space_check_disk(store, bytes);
}

void store_space_set_copying(struct store *store, uint64_t *remaining, uint64_t bytes)
{
    pthread_mutex_lock(&store->lock);
    store->copying += bytes - *remaining;
    *remaining = bytes;
    pthread_mutex_unlock(&store->lock);
}

void store_space_note_copied(struct store *store, uint64_t *remaining, uint64_t bytes)
{
    pthread_mutex_lock(&store->lock);
    store->copying -= *remaining - excess(*remaining, bytes);
    *remaining = excess(*remaining, bytes);
    pthread_mutex_unlock(&store->lock);
}

void store_space_set_reserved(struct store *store, struct store_item *item, uint64_t bytes)
{
    store->reserved += bytes - item->reserved;
    item->reserved = bytes;
}

int store_space_take(struct store *store, struct store_item *item, uint64_t bytes)
{
    if (bytes > item->reserved && lacking_capacity(store, bytes - item->reserved) > 0)
        return REPLICA_E_NOSPACE;
    store_space_set_reserved(store, item, excess(item->reserved, bytes));
    store->unsaved += bytes;
    store->writing += bytes;
    return 0;
}

void store_space_end_write(struct store *store, uint64_t bytes)
{
    store->unsaved -= bytes;
    store->writing -= bytes;
}

/* Pages whose ids are unknown are expected to have the same share of holes and shared chunks as the known ones. */
static uint64_t still_needed(const struct store_item *item)
{
    const struct store_head *head = &item->head;
    const double share =
        head->known == 0 ? 1 : (double)(head->missing + head->stored - head->foreign) / (double)head->known;
    return excess(head->missing, item->writing) + (uint64_t)(share * (double)head->unknown);
}

static int reserve(struct store *store, struct store_item *item, uint64_t bytes, uint64_t *ret_lacking)
{
    const uint64_t more = excess(bytes, item->reserved);
    uint64_t space, on_disk, in_capacity;
    int rv;
    if (more > 0) {
        rv = store->disk->ops->free_bytes(store->disk, &space);
        if (rv != 0)
            return rv;
        on_disk = excess(store->options.kept_free + store->reserved + store->copying + more,
                         space + atomic_load(&store->releasing));
        in_capacity = lacking_capacity(store, more);
        *ret_lacking = on_disk > in_capacity ? on_disk : in_capacity;
        if (*ret_lacking > 0)
            return REPLICA_E_NOSPACE;
    }
    store_space_set_reserved(store, item, bytes);
    return 0;
}

int store_space_reserve(struct replica_contents *contents, const struct replica_content_id *id,
                        uint64_t bytes, uint64_t *ret_lacking)
{
    struct store *store = store_of(contents);
    struct store_item *item;
    int rv = store_item_enter(store, id, &item);
    if (rv != 0)
        return rv;
    if (item->head.state == REPLICA_CONTENTS_PARTIAL && item->is_open)
        rv = reserve(store, item, bytes < still_needed(item) ? bytes : still_needed(item), ret_lacking);
    else if (item->head.state < REPLICA_CONTENTS_FILLED)
        rv = REPLICA_E_ABSENT;
    store_item_leave(store, item);
    return rv;
}
