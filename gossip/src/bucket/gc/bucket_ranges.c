#include "bucket/gc/bucket_ranges.h"

#include <stdlib.h>

#define RANGES_MAX (1u << 20) /* 32 MiB of memory, which one step sorts */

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

int bucket_ranges_add(struct bucket_ranges *ranges, const struct bucket_census *census,
                      const struct bucket_group *group)
{
    if (ranges->n + group->n > RANGES_MAX) {
        join_ranges(ranges);
        if (ranges->n > RANGES_MAX / 2)
            return REPLICA_E_TOOBIG;
    }
    for (const struct replica_location *at = group->locations; at < group->locations + group->n; at++) {
        if (at->extent.is_hole || bucket_census_find(census, &at->object) == NULL)
            continue;
        if (replica_grow(&ranges->items, ranges->n, &ranges->capacity, sizeof *ranges->items) != 0)
            return REPLICA_E_NOMEM;
        ranges->items[ranges->n++] = (struct bucket_range){
            at->object, at->extent.offset, at->extent.offset + replica_extent_size(&at->extent)};
    }
    return 0;
}

static bool is_covered(const struct bucket_ranges *ranges, const struct bucket_tally *tally)
{
    const struct bucket_range data = {tally->id, tally->index_size, tally->size};
    const struct bucket_range *found =
        ranges->n == 0 ? NULL : bsearch(&data, ranges->items, ranges->n, sizeof data, compare_starts);
    return data.offset == data.end || (found != NULL && found->end >= data.end);
}

void bucket_ranges_decide(struct bucket_ranges *ranges, struct bucket_census *census)
{
    join_ranges(ranges);
    for (size_t i = 0; i < census->capacity; i++) {
        struct bucket_tally *tally = &census->tallies[i];
        if (tally->is_listed && tally->fate == BUCKET_FATE_STAYS && !is_covered(ranges, tally))
            tally->fate = BUCKET_FATE_REPACK;
    }
}
