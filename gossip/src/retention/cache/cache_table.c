/* The entries of the eviction policy: one array, with a chained hash table and doubly linked lists inside it. */
#include "retention/cache/cache.h"

#include "gossip/step.h"

#include <assert.h>
#include <stdlib.h>

#define CAPACITY_MIN 64

_Static_assert(sizeof(struct cache_entry) == 80, "docs/reference/limits.md states the memory per entry");

uint64_t cache_table_hash(const struct cache_segment *segment, uint64_t seed)
{
    const uint64_t hash = gossip_mix(replica_u64_decode(segment->content.root) ^ seed);
    return gossip_mix(hash + replica_u64_decode(segment->content.root + 8) + segment->first);
}

static uint32_t *bucket_of(const struct cache_table *table, const struct cache_segment *segment)
{
    return &table->buckets[cache_table_hash(segment, table->seed) & (table->capacity - 1)];
}

static uint32_t index_of(const struct cache_table *table, const struct cache_entry *entry)
{
    return (uint32_t)(entry - table->entries);
}

static struct cache_entry *entry_at(const struct cache_table *table, uint32_t index)
{
    return index == 0 ? NULL : &table->entries[index];
}

void cache_table_close(struct cache_table *table)
{
    free(table->entries);
    free(table->buckets);
}

struct cache_entry *cache_table_find(const struct cache_table *table, const struct cache_segment *segment)
{
    struct cache_entry *entry = table->n == 0 ? NULL : entry_at(table, *bucket_of(table, segment));
    while (entry != NULL && (entry->segment.first != segment->first ||
                             !replica_content_id_equal(&entry->segment.content, &segment->content)))
        entry = entry_at(table, entry->chain);
    return entry;
}

struct cache_entry *cache_table_oldest(const struct cache_table *table, enum cache_list list)
{
    return entry_at(table, table->lists[list].oldest);
}

struct cache_entry *cache_table_newest(const struct cache_table *table, enum cache_list list)
{
    return entry_at(table, table->lists[list].newest);
}

static void link_between(struct cache_table *table, struct cache_entry *entry, enum cache_list list,
                         uint32_t older, uint32_t newer)
{
    struct cache_queue *queue = &table->lists[list];
    entry->list = (uint8_t)list;
    entry->older = older;
    entry->newer = newer;
    *(older == 0 ? &queue->oldest : &table->entries[older].newer) = index_of(table, entry);
    *(newer == 0 ? &queue->newest : &table->entries[newer].older) = index_of(table, entry);
    queue->n++;
    queue->bytes += entry->segment.bytes;
}

static void unlink_entry(struct cache_table *table, const struct cache_entry *entry)
{
    struct cache_queue *queue = &table->lists[entry->list];
    *(entry->older == 0 ? &queue->oldest : &table->entries[entry->older].newer) = entry->newer;
    *(entry->newer == 0 ? &queue->newest : &table->entries[entry->newer].older) = entry->older;
    queue->n--;
    queue->bytes -= entry->segment.bytes;
}

static void add_to_bucket(struct cache_table *table, struct cache_entry *entry)
{
    uint32_t *bucket = bucket_of(table, &entry->segment);
    entry->chain = *bucket;
    *bucket = index_of(table, entry);
}

static bool grow_table(struct cache_table *table)
{
    const uint32_t capacity = table->capacity == 0 ? CAPACITY_MIN : 2 * table->capacity;
    uint32_t *buckets = calloc(capacity, sizeof *buckets);
    struct cache_entry *entries =
        buckets == NULL ? NULL : reallocarray(table->entries, (size_t)capacity + 1, sizeof *entries);
    assert(table->free == 0);
    if (entries == NULL) {
        free(buckets);
        return false;
    }
    free(table->buckets);
    table->entries = entries;
    table->buckets = buckets;
    table->capacity = capacity;
    for (uint32_t i = 1; i <= table->end; i++)
        add_to_bucket(table, &entries[i]);
    return true;
}

struct cache_entry *cache_table_add(struct cache_table *table, const struct cache_segment *segment,
                                    enum cache_list list)
{
    struct cache_entry *entry = entry_at(table, table->free);
    if (entry != NULL)
        table->free = entry->chain;
    else if (table->end < table->capacity || grow_table(table))
        entry = &table->entries[++table->end];
    else
        return NULL;
    *entry = (struct cache_entry){.segment = *segment};
    add_to_bucket(table, entry);
    link_between(table, entry, list, table->lists[list].newest, 0);
    table->n++;
    return entry;
}

void cache_table_remove(struct cache_table *table, struct cache_entry *entry)
{
    uint32_t *at = bucket_of(table, &entry->segment);
    while (*at != index_of(table, entry))
        at = &table->entries[*at].chain;
    *at = entry->chain;
    unlink_entry(table, entry);
    *entry = (struct cache_entry){.chain = table->free, .list = CACHE_LISTS_N};
    table->free = index_of(table, entry);
    table->n--;
}

void cache_table_append(struct cache_table *table, struct cache_entry *entry, enum cache_list list)
{
    unlink_entry(table, entry);
    link_between(table, entry, list, table->lists[list].newest, 0);
}

void cache_table_prepend(struct cache_table *table, struct cache_entry *entry, enum cache_list list)
{
    unlink_entry(table, entry);
    link_between(table, entry, list, 0, table->lists[list].oldest);
}

void cache_table_set_bytes(struct cache_table *table, struct cache_entry *entry, uint32_t bytes)
{
    table->lists[entry->list].bytes -= entry->segment.bytes;
    table->lists[entry->list].bytes += bytes;
    entry->segment.bytes = bytes;
}

void cache_table_check_invariants(const struct cache_table *table)
{
    uint32_t total = 0;
    for (unsigned list = 0; list < CACHE_LISTS_N; list++) {
        const struct cache_queue *queue = &table->lists[list];
        uint32_t n = 0, older = 0;
        uint64_t bytes = 0;
        for (uint32_t i = queue->oldest; i != 0; older = i, i = table->entries[i].newer) {
            const struct cache_entry *entry = &table->entries[i];
            assert(entry->list == list);
            assert(entry->older == older);
            assert(cache_table_find(table, &entry->segment) == entry);
            bytes += entry->segment.bytes;
            n++;
        }
        assert(queue->newest == older);
        assert(queue->n == n);
        assert(queue->bytes == bytes);
        total += n;
    }
    assert(table->n == total);
}
