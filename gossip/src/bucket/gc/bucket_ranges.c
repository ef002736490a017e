#include "bucket/gc/bucket_ranges.h"

#include "replica/merkle.h"

#include <stdlib.h>

#define RANGES_MAX (1u << 17) /* One step sorts them. */

/* An object with such an index has about 90 files. Leaf ids count as a part of the index too, but small
 * files are never packed into an object that has them (bucket_upload_pack.c). */
#define PACK_INDEX_MIN 4096

struct bucket_range {
    struct replica_id object;
    uint64_t offset, end;
};

void bucket_ranges_clear(struct bucket_ranges *ranges)
{
    free(ranges->items);
    *ranges = (struct bucket_ranges){.n = 0};
}

static int compare_starts(const void *a, const void *b)
{
    const struct bucket_range *x = a, *y = b;
    const int order = replica_id_compare(&x->object, &y->object);
    return order != 0 ? order : (x->offset > y->offset) - (x->offset < y->offset);
}

/* Sorts the ranges, and joins those that overlap or touch. */
static void join_ranges(struct bucket_ranges *ranges)
{
    struct bucket_range *last = ranges->items;
    if (ranges->n == 0)
        return;
    qsort(ranges->items, ranges->n, sizeof *last, compare_starts);
    for (const struct bucket_range *next = last + 1; next < ranges->items + ranges->n; next++)
        if (!replica_id_equal(&next->object, &last->object) || next->offset > last->end)
            *++last = *next;
        else if (next->end > last->end)
            last->end = next->end;
    ranges->n = (size_t)(last - ranges->items) + 1;
}

/* A claim and its verified location name the same bytes. */
static bool repeats_object(const struct bucket_group *group, const struct replica_location *location)
{
    const struct replica_location *first = group->locations;
    while (!replica_id_equal(&first->object, &location->object))
        first++;
    return first != location;
}

/* The terms of ranges add up to the term of the whole object only if they cover each byte exactly once. With a sum of sizes,
 * an overlap could hide a gap. */
static uint64_t term_of(uint64_t offset, uint64_t end)
{
    return gossip_mix(end) - gossip_mix(offset);
}

/* The small files of a pack are too many to be listed. They rarely overlap, and then the pack is repacked needlessly. */
static int add_part(struct bucket_ranges *ranges, struct bucket_census *census,
                    const struct bucket_group *group, const struct replica_location *location, uint32_t i)
{
    const struct replica_object_range part = replica_catalog_part(location, i);
    const struct bucket_range range = {part.object, part.offset, (uint64_t)part.offset + part.size};
    struct bucket_tally *tally = bucket_census_find(census, &part.object);
    if (tally == NULL)
        return 0;
    if (location->extent.content.length < REPLICA_CHUNK_SIZE && location->extent.prefix.n == 0 &&
        tally->index_size >= PACK_INDEX_MIN) {
        tally->covered_sum += repeats_object(group, location) ? 0 : term_of(range.offset, range.end);
        return 0;
    }
    if (replica_grow(&ranges->items, ranges->n, &ranges->capacity, sizeof range) != 0)
        return REPLICA_E_NOMEM;
    ranges->items[ranges->n++] = range;
    return 0;
}

int bucket_ranges_add(struct bucket_ranges *ranges, struct bucket_census *census,
                      const struct bucket_group *group)
{
    if (ranges->n + group->n > RANGES_MAX) {
        join_ranges(ranges);
        if (ranges->n > RANGES_MAX / 2)
            return REPLICA_E_TOOBIG;
    }
    int rv = 0;
    for (const struct replica_location *at = group->locations; at < group->locations + group->n; at++)
        for (uint32_t part = 0; rv == 0 && !at->extent.is_hole && part < replica_catalog_parts(at); part++)
            rv = add_part(ranges, census, group, at, part);
    return rv;
}

void bucket_ranges_decide(struct bucket_ranges *ranges, struct bucket_census *census)
{
    join_ranges(ranges);
    for (size_t i = 0; i < ranges->n; i++)
        bucket_census_find(census, &ranges->items[i].object)->covered_sum +=
            term_of(ranges->items[i].offset, ranges->items[i].end);
    REPLICA_SET_EACH (struct bucket_tally, tally, &census->tallies) {
        if (tally->is_listed && tally->fate == BUCKET_FATE_STAYS &&
            tally->covered_sum != term_of(tally->index_size, tally->size))
            tally->fate = BUCKET_FATE_REPACK;
    }
}
