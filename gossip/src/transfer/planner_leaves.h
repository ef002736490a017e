/* Decides from the misses of one file whether they get leaves (gossip/leaves.h) or chunks.
 *
 * A leaf is wasted if its chunk is fetched later, and so is the round trip for it. The rules bound both
 * costs: they choose chunks where reads are long or close together, and for the whole file once it is likely
 * to be read completely. */
#ifndef GOSSIP_SRC_PLANNER_LEAVES_H
#define GOSSIP_SRC_PLANNER_LEAVES_H

#include "gossip/leaves.h"
#include "replica/merkle_proof.h"
#include "transfer/planner_random.h"
#include "transfer/planner_stride.h"

#define LEAVES_READ_MAX   (4 * REPLICA_LEAF_SIZE) /* A longer read uses enough of its chunks. */
#define LEAVES_RECENT_MAX 8                       /* concurrent readers that are told apart */

struct leaves_file;

/* Offsets, of which a new one replaces the oldest. */
struct leaves_recent {
    uint64_t offsets[LEAVES_RECENT_MAX];
    uint32_t next;
};

/* It starts as zeros. */
struct planner_leaves {
    uint64_t fetched; /* leaves; the module leaves counts them */
    struct planner_sample sample;
    uint64_t last_jump;
    uint64_t dense_end; /* of the last chunk that was chosen for reads close together */
    struct leaves_recent ends;
    struct planner_history history;
    bool has_read_end;
    /* The chunks from the lowest miss to the highest, and the first that a shuffled epoch may still lack. */
    uint32_t missed_first, missed_end, epoch_next;

    /* The kernel's read-around */
    struct leaves_recent declined_starts, declined_middles;
    uint32_t spared; /* further windows that are not declined */
    bool has_seen_window, is_declining, is_mapped;
};

/* Records a miss, and sets the results of `read`. The reads that are expected after an ACCEPTED one are in
 * *ret_stride. */
enum gossip_leaves_verdict planner_leaves_judge(const struct gossip_leaves *leaves, struct leaves_file *file,
                                                struct gossip_leaves_read *read,
                                                struct planner_stride *ret_stride);
/* Whether one more of those expected reads may be prefetched. */
bool planner_leaves_may_prefetch(const struct gossip_leaves *leaves, const struct leaves_file *file);
/* The leaves after which a file that fits into the cache is fetched in chunks. */
uint64_t planner_leaves_budget(uint64_t length);

#endif
