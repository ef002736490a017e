/* map_filter: a Bloom filter of targets. If it has seen every target that was written to a map, then an op for any other
 * target needs no lookup. A filter that is too small only saves fewer lookups. Pure. */
#ifndef REPLICA_SRC_MAP_FILTER_H
#define REPLICA_SRC_MAP_FILTER_H

#include "replica/map.h"

struct map_filter;

/* Makes an empty filter for about that many targets. Errors: NOMEM. */
int map_filter_new(uint64_t targets_n, struct map_filter **ret_filter);
/* *filter may be NULL, and becomes NULL. */
void map_filter_destroy(struct map_filter **filter);
/* Returns true only if the target was never added before. */
bool map_filter_add(struct map_filter *filter, const struct replica_target_name *name);

#endif
