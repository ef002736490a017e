/* map_time: the mtimes of directories.
 *
 * A directory's mtime changes with its names. An op on the directory's entry would make all writers in it conflict, so the map
 * keeps that time beside the entry: it is the latest of the times that the ops have reported (struct replica_op_times). A maximum
 * does not depend on the order of the ops, or on their repetition. It is no part of the state hash, so replicas that keep no
 * times still agree with those that do. A directory without a time shows the mtime of its entry. Pure. */
#ifndef REPLICA_MAP_TIME_H
#define REPLICA_MAP_TIME_H

#include "replica/map.h"

/* The directory's time at apply_seq, or zero. Errors: CORRUPT, IO, NOMEM; UNAVAILABLE in a partial layer. */
int replica_map_time_get(const struct replica_map *map, struct replica_path dir, uint64_t apply_seq,
                         struct replica_directory_time *ret_time);

/* The times of an op whose writer has given none. Its commit was made at time_ms. */
struct replica_op_times replica_map_time_estimate(const struct replica_op *op, uint64_t time_ms);

#endif
