/* partial: a layer (replica/layer.h) that stands in for a map which this node does not have yet.
 *
 * A partial layer holds slices of one snapshot (replica/slice.h), and knows which ranges of keys they cover. A cursor that
 * leaves those ranges fails with UNAVAILABLE, as it would with IO on a bad disk. No reader can therefore mistake a missing
 * range for an empty one. Ranges are only ever added. All records are at place 0, so they are read at any apply_seq.
 *
 * Views share a partial layer, and it may outlive them. It is purged and erased like any other layer. Pure. */
#ifndef REPLICA_PARTIAL_H
#define REPLICA_PARTIAL_H

#include "replica/slice.h"

/* What a layer shows. Without this record, the rest of the layer is garbage. */
struct replica_partial {
    struct replica_id id, volume;
    struct replica_slice_snapshot snapshot;
    uint64_t used; /* It is higher in a layer that was opened more recently. */
};
void replica_partial_save(const struct replica_partial *layer, struct replica_kv_batch *log);
void replica_partial_drop(const struct replica_partial *layer, struct replica_kv_batch *log);
/* Replaces *layer by the one with the next higher id. Errors: NOTFOUND, CORRUPT, IO, NOMEM. */
int replica_partial_next(struct replica_kv *log, struct replica_partial *layer);
/* Finds a complete layer of a tag's tree that is not older than the map's purges at apply_seq. Errors: the same. */
int replica_partial_find_tree(struct replica_kv *log, const struct replica_map *map, uint64_t apply_seq,
                              const char *tag, const struct replica_id *tree, struct replica_id *ret_layer);

/* Adds an untrusted slice. Slices may overlap, and come in any order. kv must show the batch. Errors: MALFORMED (nothing was
 * written), CORRUPT, IO, NOMEM. */
int replica_partial_add(struct replica_kv *kv, const struct replica_partial *layer,
                        const struct replica_slice *slice, struct replica_kv_batch *log);
/* Finds the first key that the layer lacks, apart from the catalog. Errors: NOTFOUND (it is complete), CORRUPT, IO, NOMEM. */
int replica_partial_find_gap(struct replica_kv *log, const struct replica_id *layer,
                             struct replica_slice_key *ret_key);

/* A read-only kv over a layer. Caller-owned, zero at first, and needs no closing. */
struct replica_partial_kv {
    struct replica_kv kv;
    struct replica_kv *log; /* borrowed */
    struct replica_id layer;
    bool is_catalog;     /* It shows the catalog in place of the tree. */
    bool has_references; /* It also finds names by their content, but only those that it has. */
    struct replica_slice_key
        *missed; /* If this is not NULL and is empty, a cursor that fails notes its key here. */
};
/* Sets the first three fields. The map borrows kv. */
struct replica_map replica_partial_kv_map(struct replica_partial_kv *kv, struct replica_kv *log,
                                          const struct replica_id *layer, const struct replica_id *volume);

#endif
