#include "bucket/gc/bucket_ranges.h"

#include "replica/merkle.h"

#include <stdlib.h>

#define RANGES_MAX (1u << 17) /* One step sorts them. */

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

int bucket_ranges_add(struct bucket_ranges *ranges, struct bucket_census *census,
                      const struct bucket_group *group)
{
    if (ranges->n + group->n > RANGES_MAX) {
        join_ranges(ranges);
        if (ranges->n > RANGES_MAX / 2)
            return REPLICA_E_TOOBIG;
    }
    for (const struct replica_location *at = group->locations; at < group->locations + group->n; at++) {
        struct bucket_tally *tally = bucket_census_find(census, &at->object);
        if (at->extent.is_hole || tally == NULL)
            continue;
        if (at->extent.content.length < REPLICA_CHUNK_SIZE) { /* No other content can share its only chunk. */
            tally->covered_bytes += repeats_object(group, at) ? 0 : at->extent.content.length;
            continue;
        }
        if (replica_grow(&ranges->items, ranges->n, &ranges->capacity, sizeof *ranges->items) != 0)
            return REPLICA_E_NOMEM;
        ranges->items[ranges->n++] = (struct bucket_range){
            at->object, at->extent.offset, at->extent.offset + replica_extent_size(&at->extent)};
    }
    return 0;
}

void bucket_ranges_decide(struct bucket_ranges *ranges, struct bucket_census *census)
{
    join_ranges(ranges);
    for (size_t i = 0; i < ranges->n; i++)
        bucket_census_find(census, &ranges->items[i].object)->covered_bytes +=
            ranges->items[i].end - ranges->items[i].offset;
    REPLICA_SET_EACH (struct bucket_tally, tally, &census->tallies) {
        if (tally->is_listed && tally->fate == BUCKET_FATE_STAYS &&
            tally->covered_bytes != tally->size - tally->index_size)
            tally->fate = BUCKET_FATE_REPACK;
    }
}
