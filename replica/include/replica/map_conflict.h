/* map_conflict: the conflicts that a batch of the map has just recorded, as map.h defines lost versions. Pure. */
#ifndef REPLICA_MAP_CONFLICT_H
#define REPLICA_MAP_CONFLICT_H

#include "replica/map.h"

/* Two commits have written a path, and neither writer had seen the other's version. */
struct replica_map_conflict {
    struct replica_id volume;
    struct replica_path path;        /* borrowed */
    uint64_t apply_seq;              /* of the commit that was applied later */
    uint64_t time_ms;                /* of the later of the two commits, by its writer's clock */
    struct replica_id lost_commit;   /* that wrote the lost version */
    struct replica_id loser, winner; /* the stores of the two writers */
};
typedef void replica_map_conflict_fn(void *context, const struct replica_map_conflict *conflict);

/* Visits those in which the store `writer` has won or lost. The batch must have been written to kv. The cost does not
 * depend on the length of a path's history, unless the file has hard links. Errors: CORRUPT, IO, NOMEM. */
int replica_map_conflict_each_new(struct replica_kv *kv, const struct replica_kv_batch *batch,
                                  const struct replica_id *writer, replica_map_conflict_fn *visit,
                                  void *context);

#endif
