/* difference: a lossless code for a chunk that resembles parts of other contents, its bases.
 *
 * The chunk is first *predicted* as a sequence of segments, each copied from a base or given literally. A list of
 * *changes* then adds a number to some 16-bit words of the prediction. A training step moves a few weights to a neighbouring
 * value, which takes about nine bits each. No file format is parsed. docs/internals/protocol-differences.md has the format.
 *
 * A difference is always shorter than its chunk. It has no checksum: the caller verifies the rebuilt chunk by its id.
 *
 * Pure. A coder is used by one thread at a time. */
#ifndef REPLICA_DIFFERENCE_H
#define REPLICA_DIFFERENCE_H

#include "replica/bases.h"
#include "replica/contents.h"

/* Keeps the encoder's index of each base from one chunk to the next. An index has at most the size of a chunk. */
struct replica_difference_indexes {
    /* Copies the index, and returns its size; 0: there is none. Other takers of that base wait until `give`. */
    size_t (*take)(struct replica_difference_indexes *indexes, const struct replica_content_id *base,
                   uint8_t *ret_index);
    /* n is 0 if the index is unchanged. */
    void (*give)(struct replica_difference_indexes *indexes, const struct replica_content_id *base,
                 const uint8_t *index, size_t n);
};

/* A chunk, and the means to read it and its bases. */
struct replica_difference_chunk {
    struct replica_content_id content;
    uint32_t index;
    /* Reads exactly n bytes, which lie within that content. */
    int (*read)(void *context, const struct replica_content_id *id, uint64_t offset, void *data, size_t n);
    void *context;
    struct replica_difference_indexes
        *indexes; /* borrowed; NULL: the encoder indexes the bases for each chunk */
};

/* What the earlier chunks of a content have shown about one list of bases. It is zero at first. */
struct replica_difference_match {
    struct replica_content_id base; /* A length of 0: none has matched yet. */
    int64_t shift;                  /* Byte i of the content resembles byte i + shift of the base. */
    uint32_t misses;                /* chunks since the last difference */
    bool is_reordered;              /* Anchors have found data that had moved. */
};

/* Buffers of 6 MiB, of which sparse changes touch less than half. */
struct replica_difference_coder;
int replica_difference_coder_new(struct replica_difference_coder **ret_coder); /* Errors: NOMEM. */
void replica_difference_coder_destroy(struct replica_difference_coder **coder);

/* Chooses a base by samples, and encodes the chunk against it. After a few misses, most chunks are refused without any read.
 * Only matched bases are searched all over, and only then can a difference have several bases, which release 0.3 cannot read.
 * *ret_data is borrowed from the coder until its next use. Errors: REFUSED (no base is similar enough, or a read has failed). */
int replica_difference_encode(struct replica_difference_coder *coder,
                              const struct replica_difference_chunk *chunk, const struct replica_bases *bases,
                              struct replica_difference_match *match, const uint8_t **ret_data,
                              size_t *ret_n);

/* Whether n bytes that have arrived for a piece are too few for a chunk, and so may be its difference. */
bool replica_difference_is_short(const struct replica_content_id *content, struct replica_piece piece,
                                 size_t n);
/* The bases that n untrusted bytes refer to. Errors: MALFORMED (they are not a difference). */
int replica_difference_bases(const uint8_t *data, size_t n, struct replica_bases *ret_bases);

/* Rebuilds the chunk from n untrusted bytes. It reads only the bases, and at most a chunk's size of them. *ret_chunk is borrowed from
 * the coder until its next use. Errors: MALFORMED, those of `read`. */
int replica_difference_decode(struct replica_difference_coder *coder,
                              const struct replica_difference_chunk *chunk, const uint8_t *data, size_t n,
                              const uint8_t **ret_chunk);

#endif
