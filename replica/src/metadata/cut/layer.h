/* The records of layers in the log kv:
 *   z view map-key                         a record that is read in place of the map's
 *   z view ff                              a fence, which keeps cursors from passing over deleted records
 *   Z content volume target-key 00 view    the layer's version of that target references the content */
#ifndef REPLICA_SRC_LAYER_H
#define REPLICA_SRC_LAYER_H

#include "metadata/cut/cut.h"
#include "replica/layer.h"

#define LAYER_FENCE "\xff"

/* A map key is at most a prefix, two ids, a target-key and a place, so it fits behind the layer's own prefix. */
void layer_key(const struct replica_id *view, const void *map_key, size_t n, struct map_key *ret_key);
/* key is the map key of a version. False: the version references no content. */
bool layer_reference_key(const struct replica_id *view, const uint8_t *key, size_t n,
                         const struct replica_version *version, struct map_key *ret_key);

#endif
