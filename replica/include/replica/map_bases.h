/* map_bases: guesses from names which stored contents resemble a file. In this order, they are
 *
 *   earlier versions of its path        model.pt
 *   its name in sibling directories     step-9/model.pt for step-10/model.pt, up to three levels above the file
 *   files of a similar length           step-9.pt for step-10.pt, also in those directories
 *
 * Removed files count as long as their versions are kept. No file data is read. Pure. */
#ifndef REPLICA_MAP_BASES_H
#define REPLICA_MAP_BASES_H

#include "replica/map.h"

struct replica_map_bases {
    const struct replica_map *map;
    struct replica_contents *contents;
    struct replica_content_id content; /* of the file; zero while it is being written */
    struct replica_content_id *ids;    /* borrowed; receives the candidates */
    size_t n, max;
    bool
        wants_namesakes; /* Only files of the same name from other commits count, whether they are stored or not. */
};

/* Adds the candidates for a path among the versions up to apply_seq. The number of reads is proportional to the file's length,
 * and bounded. An error of the kv only ends the search. */
void replica_map_bases_add(struct replica_map_bases *bases, struct replica_path path, uint64_t apply_seq);

#endif
