#include "fs/mount/shared_ranges.h"

#include "replica/array.h"

bool mount_shared_ranges_begin_write(struct mount_shared_ranges *ranges, uint64_t offset, uint64_t n)
{
    const struct mount_shared_range range = {offset, offset + n, RANGE_WRITING};
    ranges->changes++;
    return ranges->n < MOUNT_SHARED_RANGES_MAX &&
           replica_array_insert(&ranges->items, &ranges->n, &ranges->capacity, sizeof range, ranges->n,
                                &range) == 0;
}

/* Sequential and repeated writes make one range. */
static void join_previous(struct mount_shared_ranges *ranges, size_t i)
{
    struct mount_shared_range *range = &ranges->items[i], *previous = range - 1;
    if (previous->state != RANGE_WRITTEN || range->offset < previous->offset || range->offset > previous->end)
        return;
    previous->end = range->end > previous->end ? range->end : previous->end;
    replica_array_remove(ranges->items, &ranges->n, sizeof *range, i);
}

void mount_shared_ranges_end_write(struct mount_shared_ranges *ranges, uint64_t offset, uint64_t n)
{
    ranges->changes++;
    for (size_t i = ranges->n; i-- > 0;) {
        struct mount_shared_range *range = &ranges->items[i];
        if (range->state != RANGE_WRITING || range->offset != offset || range->end != offset + n)
            continue;
        range->state = RANGE_WRITTEN;
        if (i > 0)
            join_previous(ranges, i);
        return;
    }
}

void mount_shared_ranges_begin_commit(struct mount_shared_ranges *ranges)
{
    for (size_t i = 0; i < ranges->n; i++)
        if (ranges->items[i].state == RANGE_WRITTEN)
            ranges->items[i].state = RANGE_COMMITTING;
}

void mount_shared_ranges_committed(struct mount_shared_ranges *ranges)
{
    size_t kept = 0;
    for (size_t i = 0; i < ranges->n; i++)
        if (ranges->items[i].state != RANGE_COMMITTING)
            ranges->items[kept++] = ranges->items[i];
    ranges->n = kept;
}
