/* The byte ranges of objects that referenced contents have. Versions of a file share ranges, so a sum of their sizes cannot
 * tell whether an object has an unreferenced byte. */
#ifndef GOSSIP_SRC_BUCKET_RANGES_H
#define GOSSIP_SRC_BUCKET_RANGES_H

#include "bucket/gc/bucket_census.h"

/* Caller-owned; a zeroed struct is empty. */
struct bucket_ranges {
    struct bucket_range *items;
    size_t n, capacity;
};
void bucket_ranges_clear(struct bucket_ranges *ranges);

/* Adds the locations of a referenced content that lie in the census's objects. Errors: TOOBIG (split the shard), NOMEM. */
int bucket_ranges_add(struct bucket_ranges *ranges, struct bucket_census *census,
                      const struct bucket_group *group);
/* After bucket_census_decide: an object stays only if the ranges cover all of its data. */
void bucket_ranges_decide(struct bucket_ranges *ranges, struct bucket_census *census);

#endif
