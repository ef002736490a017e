/* The inside of the difference code. */
#ifndef REPLICA_SRC_DIFFERENCE_H
#define REPLICA_SRC_DIFFERENCE_H

#include "replica/codec.h"
#include "replica/difference.h"
#include "replica/merkle.h"
#include "replica/number.h"
#include "replica/sketch.h"

#include <zstd.h>

#define DIFFERENCE_SEGMENTS_MAX 256                /* Each costs the decoder one read. */
#define DIFFERENCE_LANE         ((size_t)64)       /* bytes that one mask describes */
#define DIFFERENCE_SAMPLE       ((size_t)256)      /* bytes by which a place in the base is recognized */
#define DIFFERENCE_REACH        ((size_t)64 << 10) /* of a search, in each direction */
#define DIFFERENCE_WINDOW       (2 * DIFFERENCE_REACH + DIFFERENCE_SAMPLE)
/* Lanes and words may extend beyond the end of a chunk. */
#define DIFFERENCE_BUFFER (REPLICA_CHUNK_SIZE + 2 * DIFFERENCE_LANE)

enum difference_stream { DIFFERENCE_LITERALS, DIFFERENCE_GAPS, DIFFERENCE_VALUES, DIFFERENCE_STREAMS };

struct difference_segment {
    uint32_t size;
    bool is_literal;
    uint8_t base;    /* its position in the record */
    uint64_t offset; /* in that base */
};

struct difference_record {
    struct replica_bases bases;
    size_t segments_n;
    struct difference_segment segments[DIFFERENCE_SEGMENTS_MAX];
    const uint8_t *frames[DIFFERENCE_STREAMS]; /* the compressed streams */
    size_t frames_n[DIFFERENCE_STREAMS];
};

/* Where the anchors of the chunk in hand are in its bases. */
struct difference_places {
    bool are_known;
    bool is_incomplete; /* A base is not fully indexed yet. */
    struct replica_anchors anchors;
    const struct replica_content_id *bases[REPLICA_ANCHORS_MAX]; /* NULL: in none */
    int64_t shifts[REPLICA_ANCHORS_MAX];
};

struct replica_difference_coder {
    ZSTD_CCtx *compressor;
    ZSTD_DCtx *decompressor;
    struct replica_buffer encoded;
    struct difference_record record;
    struct difference_places places;
    size_t streams_n[DIFFERENCE_STREAMS];
    uint8_t streams[DIFFERENCE_STREAMS][DIFFERENCE_BUFFER];
    uint8_t actual[DIFFERENCE_BUFFER], predicted[DIFFERENCE_BUFFER];
    uint8_t window[DIFFERENCE_WINDOW];
};

static inline size_t difference_size(const struct replica_difference_chunk *chunk)
{
    return replica_merkle_chunk_size(chunk->content.length, chunk->index);
}

/* A difference that saves less than a quarter is not worth its CPU time. */
static inline size_t difference_size_max(size_t chunk_size)
{
    return chunk_size / 4 * 3;
}

/* difference_masks.c. Bit j of mask i is set if a[64 i + j] differs from b[stride i + j]. */
void difference_masks(const uint8_t *a, const uint8_t *b, size_t stride, size_t n, uint64_t *ret_masks);
void difference_masks_portable(const uint8_t *a, const uint8_t *b, size_t stride, size_t n,
                               uint64_t *ret_masks);

/* difference_locate.c. Fills in the places for `actual`, unless they are known. */
void difference_locate(struct replica_difference_coder *coder, const struct replica_difference_chunk *chunk,
                       const struct replica_bases *bases);

/* difference_align.c */
/* Sets the base and the shift of `match` to those that resemble a part of the chunk, and reads `actual`. False: none does. */
bool difference_align_choose(struct replica_difference_coder *coder,
                             const struct replica_difference_chunk *chunk, const struct replica_bases *bases,
                             struct replica_difference_match *match);
/* Fills in the segments, the literals and `predicted` for `actual`, and updates the shift. False: too little is in the base. */
bool difference_align_predict(struct replica_difference_coder *coder,
                              const struct replica_difference_chunk *chunk, const struct replica_bases *bases,
                              struct replica_difference_match *match);

/* difference_changes.c; n is the size of the chunk. */
/* Fills in the gaps and values that turn `predicted` into `actual`. False: the changes are too dense. */
bool difference_changes_find(struct replica_difference_coder *coder, size_t n);
/* Applies them to `predicted`. False: they are malformed. */
bool difference_changes_apply(struct replica_difference_coder *coder, size_t n);

#endif
