/* Open addressing with linear probing, at most half full. */
#include "replica/set.h"

#include "replica/table.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define CAPACITY_MIN 16

void replica_set_close(struct replica_set *set)
{
    free(set->items);
    *set = (struct replica_set){0};
}

static void *item_at(const struct replica_set *set, size_t slot)
{
    return (char *)set->items + slot * set->item_size;
}

/* Where the key is, or would be. */
static size_t slot_of(const struct replica_set *set, const void *key)
{
    const size_t mask = set->capacity - 1;
    size_t slot = (size_t)replica_table_hash(0, key, set->key_size) & mask;
    assert(set->n < set->capacity); /* Otherwise the search would not end. */
    while (set->is_used[slot] && memcmp(item_at(set, slot), key, set->key_size) != 0)
        slot = (slot + 1) & mask;
    return slot;
}

void *replica_set_find(const struct replica_set *set, const void *key)
{
    const size_t slot = set->n == 0 ? 0 : slot_of(set, key);
    return set->n > 0 && set->is_used[slot] ? item_at(set, slot) : NULL;
}

/* Copies n bytes, which begin with a key that the set lacks, into a free slot. */
static void *place(struct replica_set *set, const void *item, size_t n)
{
    const size_t slot = slot_of(set, item);
    set->is_used[slot] = true;
    return memmove(item_at(set, slot), item, n);
}

static bool grow(struct replica_set *set)
{
    struct replica_set larger = *set;
    larger.capacity = set->capacity == 0 ? CAPACITY_MIN : 2 * set->capacity;
    larger.items = calloc(larger.capacity, set->item_size + sizeof(bool));
    if (larger.items == NULL)
        return false;
    larger.is_used = item_at(&larger, larger.capacity);
    REPLICA_SET_EACH (const void, item, set)
        place(&larger, item, set->item_size);
    free(set->items);
    *set = larger;
    return true;
}

void *replica_set_add(struct replica_set *set, const void *key, size_t key_size, size_t item_size)
{
    assert(key_size <= item_size);
    assert(set->capacity == 0 || (set->key_size == key_size && set->item_size == item_size));
    void *item = replica_set_find(set, key);
    if (item != NULL)
        return item;
    set->key_size = key_size;
    set->item_size = item_size;
    if (2 * set->n >= set->capacity && !grow(set))
        return NULL;
    set->n++;
    return place(set, key, key_size);
}

/* The items behind it are placed again, so that searches that passed over it still find them. */
bool replica_set_remove(struct replica_set *set, const void *key)
{
    size_t slot = set->n == 0 ? 0 : slot_of(set, key);
    if (set->n == 0 || !set->is_used[slot])
        return false;
    set->n--;
    for (bool is_kept = false; set->is_used[slot]; slot = (slot + 1) & (set->capacity - 1), is_kept = true) {
        void *item = item_at(set, slot);
        set->is_used[slot] = false;
        if (!is_kept || place(set, item, set->item_size) != item)
            memset(item, 0, set->item_size);
    }
    return true;
}

void *replica_set_seek(const struct replica_set *set, size_t *slot)
{
    while (*slot < set->capacity && !set->is_used[*slot])
        ++*slot;
    return *slot < set->capacity ? item_at(set, *slot) : NULL;
}

void *replica_set_next(const struct replica_set *set, const void *after)
{
    size_t slot =
        after == NULL ? 0 : (size_t)((const char *)after - (const char *)set->items) / set->item_size + 1;
    return replica_set_seek(set, &slot);
}
