#include "transfer/planner_stride.h"

#include "replica/merkle.h"
#include "replica/number.h"

#include <assert.h>
#include <string.h>

#define DISTANCE_MIN (4 * REPLICA_LEAF_SIZE) /* Closer reads get chunks. */
#define SLACK        (REPLICA_LEAF_SIZE / 4) /* for headers and index blocks among the records */
#define BETWEEN_MAX  8                       /* other reads between two of a series */
#define AHEAD_MAX    32

/* Follows the series of the newest read and of read `previous` back through the history. */
static struct planner_stride trace_series(const uint64_t offsets[PLANNER_HISTORY_MAX], size_t previous)
{
    uint64_t distance = offsets[0] - offsets[previous], hits = 0;

    for (size_t i = previous + 1; i < PLANNER_HISTORY_MAX && i <= previous + BETWEEN_MAX + 1; i++) {
        const uint64_t next = offsets[i] + distance;
        if (offsets[i] == 0 || next + SLACK < offsets[previous] || next > offsets[previous] + SLACK)
            continue;

        hits++;
        previous = i;
        distance = (offsets[0] - offsets[i]) / (hits + 1);
    }

    /* One hit is often a coincidence, whereas several hardly ever are. */
    return (struct planner_stride){distance, (uint32_t)replica_min(hits * hits, AHEAD_MAX)};
}

struct planner_stride planner_stride_follow(struct planner_history *history, uint64_t offset)
{
    uint64_t *offsets = history->offsets;
    struct planner_stride best = {.ahead = 0};

    assert(offset > 0);

    memmove(offsets + 1, offsets, (PLANNER_HISTORY_MAX - 1) * sizeof *offsets);
    offsets[0] = offset;

    for (size_t previous = 1; previous <= BETWEEN_MAX + 1; previous++) {
        if (offset < offsets[previous] + DISTANCE_MIN)
            continue;

        const struct planner_stride stride = trace_series(offsets, previous);
        if (stride.ahead > best.ahead)
            best = stride;
    }
    return best;
}
