/* What the policy keeps across a restart: a Bloom filter of the reused segments. A start loads only the filter, and
 * cache_adopt consults it as stored segments are found.
 *
 * Record: u8 log2 of the chunks per segment, then the bits. */
#include "retention/cache/cache.h"

#include <stdlib.h>

#define HASHES          3
#define BYTES_PER_ENTRY 2 /* 0.5 % false positives */
#define SIZE_MIN        64
#define SIZE_MAX_BYTES  ((size_t)768 << 10) /* 6 % false positives with CACHE_ENTRIES_MAX entries */
#define SHIFT_MAX       31

static size_t bit_of(const struct cache_segment *segment, unsigned i, size_t size)
{
    return (size_t)(cache_table_hash(segment, i) % (size * 8));
}

static bool is_reused(const struct cache_entry *entry)
{
    return entry->list != CACHE_LISTS_N && entry->home == CACHE_REUSED;
}

void cache_filter_save(const struct cache *cache, struct replica_buffer *record)
{
    const struct cache_table *table = &cache->table;
    const size_t wanted = SIZE_MIN + (size_t)table->n * BYTES_PER_ENTRY,
                 size = wanted < SIZE_MAX_BYTES ? wanted : SIZE_MAX_BYTES;
    const uint8_t shift = (uint8_t)cache->shift;
    uint8_t *bits = calloc(size, 1);
    if (bits == NULL) {
        record->failed = true;
        return;
    }
    for (uint32_t at = 1; at <= table->end; at++)
        for (unsigned i = 0; i < HASHES && is_reused(&table->entries[at]); i++) {
            const size_t bit = bit_of(&table->entries[at].segment, i, size);
            bits[bit / 8] |= (uint8_t)(1u << bit % 8);
        }
    replica_buffer_append(record, &shift, 1);
    replica_buffer_append(record, bits, size);
    free(bits);
}

void cache_filter_load(struct cache *cache, const uint8_t *record, size_t size)
{
    uint8_t *bits = size < 2 || size - 1 > SIZE_MAX_BYTES || record[0] > SHIFT_MAX ? NULL : malloc(size - 1);
    cache_filter_close(cache);
    if (bits == NULL)
        return;
    memcpy(bits, record + 1, size - 1);
    cache->filter = (struct cache_filter){.bits = bits, .size = size - 1, .shift = record[0]};
}

bool cache_filter_has(const struct cache *cache, const struct cache_segment *segment)
{
    const struct cache_filter *filter = &cache->filter;
    struct cache_segment saved = *segment;
    if (filter->size == 0)
        return false;
    saved.first = segment->first >> filter->shift << filter->shift; /* The cache may have had another size. */
    for (unsigned i = 0; i < HASHES; i++) {
        const size_t bit = bit_of(&saved, i, filter->size);
        if ((filter->bits[bit / 8] >> bit % 8 & 1) == 0)
            return false;
    }
    return true;
}

void cache_filter_close(struct cache *cache)
{
    free(cache->filter.bits);
    cache->filter = (struct cache_filter){0};
}
