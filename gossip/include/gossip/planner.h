/* planner: decides from the misses of programs what a node fetches, beyond the bytes that they wait for.
 *
 * A miss names its view and its path, so the planner prefetches the neighbours that the program sees. This
 * header has what the planner needs from its surroundings. transfer/planner.h describes its parts. */
#ifndef GOSSIP_PLANNER_H
#define GOSSIP_PLANNER_H

#include "replica/map.h"

/* Where a program reads. */
struct gossip_planner_place {
    struct replica_id view;
    uint64_t snapshot;        /* It is equal for views that show the same files at the same paths. */
    struct replica_path path; /* from the root of the volume; borrowed */
    size_t root_size;         /* The view's root is this prefix of the path. */
    bool is_distant; /* It reads the start of the file, from sources whose connections gain speed slowly. */
};

/* One page of a walk over the files of a view's snapshot, as of replica_map_files. Pointers are borrowed. */
struct gossip_planner_walk {
    struct replica_id view;
    struct replica_path directory;
    struct replica_path first;       /* where a new walk begins; empty: at the first file */
    struct replica_buffer *position; /* empty for a new walk */
    size_t max;
    replica_map_file_fn visit;
    void *context;
};

/* How many bytes of files count as fitting into a cache of that size. A size of 0 is unlimited. */
uint64_t gossip_planner_capacity(uint64_t cache_bytes);

/* A hash that is equal for names that differ only in their digits, as those of a model's shards do. */
uint64_t gossip_planner_name_pattern(struct replica_path name);

/* Whether the path names a model's weights, whose loaders read whole tensors or map the file. */
bool gossip_planner_is_model(struct replica_path path);

#endif
