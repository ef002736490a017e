/* Where the targets that a lean replica omits lie among the map's keys. */
#ifndef REPLICA_SRC_MAP_LEAN_H
#define REPLICA_SRC_MAP_LEAN_H

#include "metadata/map/map.h"
#include "replica/lean.h"

/* If a scan of the winners is at an omitted target, this makes it continue after that range of targets, and returns true. */
bool lean_skip_trees(struct replica_scan *scan);
/* Sets the trees' share of the totals at seq, by a scan of all trees. Errors: CORRUPT, IO, NOMEM. */
int lean_count_trees(const struct replica_map *map, uint64_t seq, struct replica_totals *totals);

#endif
