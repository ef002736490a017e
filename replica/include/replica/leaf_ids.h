/* leaf_ids: the ids of a chunk's leaves, as a writer keeps them and a bucket stores them. */
#ifndef REPLICA_LEAF_IDS_H
#define REPLICA_LEAF_IDS_H

#include "replica/merkle_proof.h"

/* Nobody keeps the leaf ids of a content of at most this length, because it is always read in chunks. */
#define REPLICA_LEAF_IDS_SMALL_MAX (4 * REPLICA_CHUNK_SIZE)

/* Zeros follow those of a short chunk. */
struct replica_leaf_ids {
    struct replica_hash ids[REPLICA_CHUNK_LEAVES];
};
_Static_assert(sizeof(struct replica_leaf_ids) == 512, "an object has 512 bytes for each chunk");

#endif
