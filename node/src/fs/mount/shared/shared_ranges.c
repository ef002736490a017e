#include "fs/mount/shared/shared_ranges.h"

#include "replica/array.h"
#include "replica/error.h"

#include <stdlib.h>
#include <string.h>

bool mount_shared_ranges_begin_write(struct mount_shared_ranges *ranges, struct mount_shared_range range)
{
    range.state = RANGE_WRITING;
    range.changed = ++ranges->changes;
    return ranges->n < MOUNT_SHARED_RANGES_MAX &&
           replica_array_insert(&ranges->items, &ranges->n, &ranges->capacity, sizeof range, ranges->n,
                                &range) == 0;
}

/* Sequential and repeated writes make one range. One that a merge has copied does not grow, so that it is not copied again. */
static void join_previous(struct mount_shared_ranges *ranges, size_t i)
{
    struct mount_shared_range *range = &ranges->items[i], *previous = range - 1;
    if (previous->state != RANGE_WRITTEN || previous->changed <= ranges->copied ||
        range->is_mapped != previous->is_mapped || range->offset < previous->offset ||
        range->offset > previous->end)
        return;
    previous->end = range->end > previous->end ? range->end : previous->end;
    replica_array_remove(ranges->items, &ranges->n, sizeof *range, i);
}

void mount_shared_ranges_end_write(struct mount_shared_ranges *ranges, struct mount_shared_range written)
{
    for (size_t i = ranges->n; i-- > 0;) {
        struct mount_shared_range *range = &ranges->items[i];
        if (range->state != RANGE_WRITING || range->offset != written.offset || range->end != written.end ||
            range->is_mapped != written.is_mapped)
            continue;
        range->state = RANGE_WRITTEN;
        range->changed = ++ranges->changes;
        if (i > 0)
            join_previous(ranges, i);
        return;
    }
}

int mount_shared_ranges_copy(struct mount_shared_ranges *ranges, struct mount_shared_ranges *copy)
{
    struct mount_shared_range *items = calloc(ranges->n + 1, sizeof *items);
    if (items == NULL)
        return REPLICA_E_NOMEM;
    if (ranges->n > 0)
        memcpy(items, ranges->items, ranges->n * sizeof *items);
    free(copy->items);
    *copy = (struct mount_shared_ranges){.items = items, .n = ranges->n, .changes = ranges->changes};
    ranges->copied = ranges->changes;
    return 0;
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
