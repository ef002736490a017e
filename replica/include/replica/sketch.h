/* sketch: a few hashes that similar contents share, even after sparse changes, shifts and reordering.
 *
 * An *anchor* is a place that the data selects by its own bytes, about one in 16 KiB, with a hash of the 32 bytes from there. A
 * *sketch* has the anchors with the smallest hashes (Broder, 1997). It is only a hint, so a wrong one costs only traffic.
 * docs/internals/protocol-differences.md has the formulas. Pure. */
#ifndef REPLICA_SKETCH_H
#define REPLICA_SKETCH_H

#include "replica/codec.h"

#define REPLICA_ANCHORS_MAX 256 /* of one chunk: four times the usual number */
/* A base that has a tenth of the content is missed once in thousands of times. */
#define REPLICA_SKETCH_MAX 128
/* So many of those are from the first span, so that a file is recognized while it is being written. */
#define REPLICA_SKETCH_HEAD 16

struct replica_anchors {
    size_t n;
    uint32_t offsets[REPLICA_ANCHORS_MAX]; /* ascending */
    uint64_t hashes[REPLICA_ANCHORS_MAX];
};

struct replica_sketch {
    size_t n;                            /* 0: it is unknown, or the data has no anchors */
    uint32_t values[REPLICA_SKETCH_MAX]; /* strictly ascending */
};

/* It collects the anchors of a content's chunks, in any order. A zeroed struct is empty. */
struct replica_sketcher {
    size_t head_n, all_n;
    uint64_t head[REPLICA_SKETCH_HEAD], all[REPLICA_SKETCH_MAX - REPLICA_SKETCH_HEAD];
};

/* n is at most the size of a chunk. */
void replica_sketch_find_anchors(const uint8_t *data, size_t n, struct replica_anchors *ret_anchors);
void replica_sketch_add(struct replica_sketcher *sketcher, uint32_t chunk,
                        const struct replica_anchors *anchors);
/* A content of fewer chunks gets a shorter sketch. */
void replica_sketch_make(const struct replica_sketcher *sketcher, uint32_t chunks,
                         struct replica_sketch *ret_sketch);
void replica_sketch_code(struct replica_codec *c, struct replica_sketch *sketch);

/* A record of the log. The store writes it without a volume when it adds a content, and deletes it with the content. */
struct replica_sketch_record {
    struct replica_id volume;
    uint64_t seq; /* It orders the recent contents of a node. */
    struct replica_sketch sketch;
};
struct replica_sketch_key {
    uint8_t prefix[2], content[REPLICA_CONTENT_ID_SIZE];
};
struct replica_kv_batch;

struct replica_sketch_key replica_sketch_key(const struct replica_content_id *content);
void replica_sketch_code_record(struct replica_codec *c, struct replica_sketch_record *record);
/* Without a record, it deletes the stored one. */
void replica_sketch_save(struct replica_kv_batch *log, const struct replica_content_id *content,
                         const struct replica_sketch_record *record);

#endif
