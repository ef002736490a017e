/* Ghosts: when evicted segments were last used. A ghost has only a hash of its segment and a coarse clock, so it is
 * occasionally wrong, which costs one wrong admission. */
#include "retention/cache/cache.h"

#include <stdlib.h>

#define WAYS        8
#define SETS_MIN    256
#define SETS_MAX    (2 * CACHE_ENTRIES_MAX / WAYS)
#define CLOCK_SHIFT 16
/* The table grows rather than forget a use within the last reads of this many times the cache's size. */
#define HORIZON_SIZES 8

struct cache_ghost {
    uint32_t tag; /* 0: The slot is free. */
    uint32_t used, previous;
};

static uint32_t tag_of(const struct cache *cache, const struct cache_entry *entry)
{
    const uint32_t tag = (uint32_t)(cache_table_hash(&entry->segment, cache->table.seed) >> 32);
    return tag == 0 ? 1 : tag;
}

static struct cache_ghost *set_of(const struct cache_ghosts *ghosts, uint32_t tag)
{
    return &ghosts->slots[(size_t)(tag & (ghosts->sets - 1)) * WAYS];
}

/* The coarse clock wraps, so it is read as a distance from now. */
static uint64_t age_of(const struct cache *cache, uint32_t coarse)
{
    return (uint64_t)((uint32_t)(cache->clock >> CLOCK_SHIFT) - coarse) << CLOCK_SHIFT;
}

static uint64_t clock_of(const struct cache *cache, uint32_t coarse)
{
    const uint64_t age = age_of(cache, coarse);
    return coarse == 0 || age > cache->clock ? 0 : cache->clock - age;
}

/* The slot with that tag, or else a free slot, or else the oldest. A set is filled from its start. */
static struct cache_ghost *slot_for(const struct cache *cache, uint32_t tag)
{
    struct cache_ghost *set = set_of(&cache->ghosts, tag), *oldest = set;
    for (size_t i = 0; i < WAYS; i++) {
        if (set[i].tag == tag || set[i].tag == 0)
            return &set[i];
        if (age_of(cache, set[i].used) > age_of(cache, oldest->used))
            oldest = &set[i];
    }
    return oldest;
}

static void grow_ghosts(struct cache *cache)
{
    const struct cache_ghosts old = cache->ghosts;
    const uint32_t sets = old.sets == 0 ? SETS_MIN : 2 * old.sets;
    struct cache_ghost *slots = sets > SETS_MAX ? NULL : calloc((size_t)sets * WAYS, sizeof *slots);
    if (slots == NULL)
        return;
    cache->ghosts = (struct cache_ghosts){slots, sets};
    for (size_t i = 0; i < (size_t)old.sets * WAYS; i++)
        if (old.slots[i].tag != 0)
            *slot_for(cache, old.slots[i].tag) = old.slots[i];
    free(old.slots);
}

static bool needs_more_slots(const struct cache *cache, uint32_t tag)
{
    const struct cache_ghost *slot = cache->ghosts.sets == 0 ? NULL : slot_for(cache, tag);
    return slot == NULL ||
           (slot->tag != 0 && slot->tag != tag && age_of(cache, slot->used) / HORIZON_SIZES < cache->size);
}

void cache_ghost_add(struct cache *cache, const struct cache_entry *entry)
{
    const uint32_t tag = tag_of(cache, entry);
    if (needs_more_slots(cache, tag))
        grow_ghosts(cache);
    if (cache->ghosts.sets > 0)
        *slot_for(cache, tag) = (struct cache_ghost){tag, (uint32_t)(entry->used >> CLOCK_SHIFT),
                                                     (uint32_t)(entry->previous >> CLOCK_SHIFT)};
}

void cache_ghost_recall(const struct cache *cache, struct cache_entry *entry)
{
    const uint32_t tag = tag_of(cache, entry);
    const struct cache_ghost *slot = cache->ghosts.sets == 0 ? NULL : slot_for(cache, tag);
    const bool is_known = slot != NULL && slot->tag == tag;
    entry->used = is_known ? clock_of(cache, slot->used) : 0;
    entry->previous = is_known ? clock_of(cache, slot->previous) : 0;
}
