/* The one rule for "this is random access, so fetch everything". */
#ifndef GOSSIP_SRC_PLANNER_RANDOM_H
#define GOSSIP_SRC_PLANNER_RANDOM_H

#include <stdbool.h>
#include <stdint.h>

/* What a program jumps between, and what it gets if the rule applies. */
enum planner_scale {
    PLANNER_SMALL_FILES, /* the files of a tree: that tree */
    PLANNER_RECORDS,     /* short reads in a large file: the chunks between them */
    PLANNER_TENSORS,     /* long ranges: each file that has one */
    PLANNER_SHARDS,      /* long ranges that are spread over a model's shards: all shards */
    PLANNER_SCALES
};

/* The misses that did not continue an earlier read. It starts as zeros. */
struct planner_sample {
    uint64_t jumps, jumps_back;
    uint64_t bytes; /* that were read after them; only long ranges count these */
};

void planner_random_count(struct planner_sample *sample, bool goes_back);

/* Whether the program is expected to read all of something that has so many files, chunks or ranges. */
bool planner_random_reads_all(const struct planner_sample *sample, enum planner_scale scale, uint64_t units);

#endif
