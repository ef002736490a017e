/* A program that reads everything in random order begins exactly like one that takes a sample. Waiting costs
 * the first a round trip for each jump, and fetching everything costs the second the whole transfer. So the
 * planner waits until the jumps amount to a fixed part of the whole, which bounds both losses. */
#include "transfer/planner_random.h"

#include "replica/merkle.h"
#include "replica/number.h"

#include <assert.h>

/* Half of all random jumps go back, whereas a scan that skips goes forward. */
#define BACK_PART 3

static const struct terms {
    uint64_t jumps;       /* So many may be a sample of any size, … */
    uint64_t part;        /* … and one more for so many units. */
    uint64_t range_bytes; /* The jumps must be followed by this much on average. */
} TERMS[PLANNER_SCALES] = {
    /* A tree counts its jumps only from its 17th miss on. */
    [PLANNER_SMALL_FILES] = {.part = 32},
    /* Programs often look up some dozens of rows in a table of any size. */
    [PLANNER_RECORDS] = {.jumps = 100, .part = 16},
    /* Shorter ranges of one file may be a few frames of a video or of an array. */
    [PLANNER_TENSORS] = {.jumps = 3, .part = 64, .range_bytes = 4 * REPLICA_CHUNK_SIZE},
    /* Hardly any program but a model's loader reads so. A single page fault reads one mebibyte. */
    [PLANNER_SHARDS] = {.jumps = 2, .part = 1024, .range_bytes = REPLICA_CHUNK_SIZE * 5 / 4},
};

void planner_random_count(struct planner_sample *sample, bool goes_back)
{
    sample->jumps++;
    if (goes_back)
        sample->jumps_back++;
}

bool planner_random_reads_all(const struct planner_sample *sample, enum planner_scale scale, uint64_t units)
{
    assert(scale < PLANNER_SCALES);

    const struct terms *terms = &TERMS[scale];

    /* The first jump has no direction. */
    if (sample->jumps_back == 0 || sample->jumps_back * BACK_PART + 1 < sample->jumps)
        return false;
    if (sample->bytes < sample->jumps * terms->range_bytes)
        return false;
    return sample->jumps >= replica_min(terms->jumps + units / terms->part, units);
}
