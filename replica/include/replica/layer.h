/* layer: map records that turn a snapshot of a volume into a cut (replica/cut.h), for one view.
 *
 * A layer holds only what differs, under the keys of the map and at the snapshot's own place. A view reads it merged over
 * the map, so a cut is shown by the same rules as any other state. A view's overlay could not do that: it has no stamps,
 * and it hides what lives below a removed directory. A layer lives in the log kv, so that it is as durable as its view.
 *
 * It is built before its view is opened with REPLICA_VIEW_LAYERED, and erased once no view has its id. Pure. */
#ifndef REPLICA_LAYER_H
#define REPLICA_LAYER_H

#include "replica/cut.h"

/* A kv that reads a layer over the map. It cannot be written. Caller-owned, and needs no closing. */
struct replica_layer {
    struct replica_kv kv;
    struct replica_kv *log, *map; /* borrowed */
    struct replica_id view;
};
void replica_layer_init(struct replica_layer *layer, struct replica_kv *log, struct replica_kv *map,
                        const struct replica_id *view);

/* Set the first three fields, and zero the rest. */
struct replica_layer_build {
    struct replica_id view, volume;
    uint64_t snapshot;                      /* The map must keep this state whole until the view is opened. */
    uint8_t last[REPLICA_CUT_POSITION_MAX]; /* All targets up to this one are done. */
    size_t last_n;
    size_t offset; /* In the current part. */
    struct replica_map_run run;
};
/* Compares a bounded piece of an untrusted part of a cut's tree with the snapshot in `map`, and writes what differs. Returns
 * AGAIN until that part is done. Errors: MALFORMED, CORRUPT, IO, NOMEM. */
int replica_layer_build_add(struct replica_layer_build *build, struct replica_kv *map, const uint8_t *part,
                            size_t n, bool is_last, size_t *reads, struct replica_kv_batch *log);

/* Deletes a bounded piece of a layer, from `position` on (caller-owned, empty at first): AGAIN until 0. */
int replica_layer_erase(struct replica_kv *kv, const struct replica_id *view, struct replica_buffer *position,
                        size_t *reads, struct replica_kv_batch *log);
/* Finds the first layer whose view id is above `after`. Errors: NOTFOUND, CORRUPT, IO. */
int replica_layer_next(struct replica_kv *log, const struct replica_id *after, struct replica_id *ret_view);

/* Whether a layer of that volume (NULL: of any) references content. One seek. */
int replica_layer_refers(struct replica_kv *log, const struct replica_id *volume,
                         const struct replica_content_id *content, bool *ret_refers);
/* As replica_origin_find, in the volume's layers. */
struct replica_origin_object;
int replica_layer_find_origin(struct replica_kv *log, const struct replica_id *volume,
                              const struct replica_content_id *content,
                              struct replica_origin_object *ret_object);
/* Visits each volume of which a layer references content. A non-zero result of visit ends the walk and is returned. */
int replica_layer_each_volume(struct replica_kv *log, const struct replica_content_id *content,
                              int (*visit)(void *context, const struct replica_id *volume), void *context);

#endif
