/* Finds reads at equal distances, as of a slice of an array. Other reads may come between them, such as those
 * of an index or of a second array. */
#ifndef GOSSIP_SRC_PLANNER_STRIDE_H
#define GOSSIP_SRC_PLANNER_STRIDE_H

#include <stdint.h>

#define PLANNER_HISTORY_MAX 32

/* The offsets of a file's last reads, the newest first. It starts as zeros, which stand for no read. */
struct planner_history {
    uint64_t offsets[PLANNER_HISTORY_MAX];
};

struct planner_stride {
    uint64_t distance;
    uint32_t ahead; /* further reads that are likely enough to be prefetched */
};

/* Records a read, and returns the stride of the longest series that it continues. */
struct planner_stride planner_stride_follow(struct planner_history *history, uint64_t offset);

#endif
