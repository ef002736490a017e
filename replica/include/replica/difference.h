/* difference: a lossless code for a chunk that resembles parts of another content, its base.
 *
 * The chunk is first *predicted* as a sequence of segments, each copied from the base or given literally. A list of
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

/* A chunk, and the means to read it and its bases. */
struct replica_difference_chunk {
    struct replica_content_id content;
    uint32_t index;
    /* Reads exactly n bytes, which lie within that content. */
    int (*read)(void *context, const struct replica_content_id *id, uint64_t offset, void *data, size_t n);
    void *context;
};

/* What the earlier chunks of a content have shown about one list of bases. It is zero at first. */
struct replica_difference_match {
    struct replica_content_id base; /* A length of 0: none has matched yet. */
    int64_t shift;                  /* Byte i of the content resembles byte i + shift of the base. */
    uint32_t misses;                /* chunks since the last difference */
};

/* Buffers of 6 MiB, of which sparse changes touch less than half. */
struct replica_difference_coder;
int replica_difference_coder_new(struct replica_difference_coder **ret_coder); /* Errors: NOMEM. */
void replica_difference_coder_destroy(struct replica_difference_coder **coder);

/* Chooses a base by samples, and encodes the chunk against it. After a few misses, most chunks are refused without any read.
 * *ret_data is borrowed from the coder until its next use. Errors: REFUSED (no base is similar enough, or a read has failed). */
int replica_difference_encode(struct replica_difference_coder *coder,
                              const struct replica_difference_chunk *chunk, const struct replica_bases *bases,
                              struct replica_difference_match *match, const uint8_t **ret_data,
                              size_t *ret_n);

/* Whether n bytes that have arrived for a piece are too few for a chunk, and so may be its difference. */
bool replica_difference_is_short(const struct replica_content_id *content, struct replica_piece piece,
                                 size_t n);
/* The base that n untrusted bytes refer to. Errors: MALFORMED (they are not a difference). */
int replica_difference_base(const uint8_t *data, size_t n, struct replica_content_id *ret_base);

/* Rebuilds the chunk from n untrusted bytes. It reads only the base, and at most a chunk's size of it. *ret_chunk is borrowed from
 * the coder until its next use. Errors: MALFORMED, those of `read`. */
int replica_difference_decode(struct replica_difference_coder *coder,
                              const struct replica_difference_chunk *chunk, const uint8_t *data, size_t n,
                              const uint8_t **ret_chunk);

#endif
