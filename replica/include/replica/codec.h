/* One description per record: the same function encodes a struct as MessagePack and decodes it.
 *
 *     static void code_offer(struct replica_codec *c, struct offer *offer)
 *     {
 *         replica_codec_begin(c);
 *         replica_codec_id(c, &offer->volume);
 *         REPLICA_CODEC_EACH (c, i, &offer->contents_n, CONTENTS_MAX)
 *             replica_codec_content_id(c, &offer->contents[i]);
 *         if (replica_codec_has_more(c, offer->ttl_ms != 0))
 *             replica_codec_uint(c, &offer->ttl_ms, TTL_MS_MAX);
 *         replica_codec_end(c);
 *     }
 *
 *     REPLICA_ENCODE(out, code_offer, &offer);
 *     rv = REPLICA_DECODE(bytes, size, code_offer, &offer);
 *
 * The codec counts the fields. Encoding never writes to the struct, and reports a lack of memory in
 * out->failed. Decoding enforces the limits and allocates nothing. After its first error, every field reads
 * as zero or empty, so a description needs no error handling. Fields that it does not visit keep their values. */
#ifndef REPLICA_CODEC_H
#define REPLICA_CODEC_H

#include "replica/error.h"
#include "replica/pack.h"

#define REPLICA_CODEC_DEPTH_MAX  8  /* of nested records and lists in one description */
#define REPLICA_CODEC_FIELDS_MAX 64 /* of a record, including those that a newer version appends */

struct replica_vector;

struct replica_codec {
    struct replica_buffer *out;         /* borrowed; NULL while decoding */
    struct replica_pack_reader *reader; /* borrowed; NULL while encoding */
    size_t depth;                       /* 0: a sequence of items without a header, as in a message */
    struct replica_codec_level {
        size_t done, n; /* items so far, and in all */
        size_t header;  /* its offset in out */
    } levels[REPLICA_CODEC_DEPTH_MAX + 1];
};

/* Entry points. `code` is a description, and `value` points to its struct. */

/* Appends the value, which may be const, to a buffer. The comma operator drops the qualifier from the type. */
#define REPLICA_ENCODE(buffer, code, value)                                                                  \
    code(&(struct replica_codec){.out = (buffer)}, (__typeof__((void)0, *(value)) *)(value))

/* Decodes the next items of a replica_pack_reader. Errors: MALFORMED; the value is then partly overwritten. */
#define REPLICA_READ(from, code, value)                                                                      \
    __extension__({                                                                                          \
        struct replica_codec codec_ = {.reader = (from)};                                                    \
        code(&codec_, value);                                                                                \
        codec_.reader->failed ? REPLICA_E_MALFORMED : 0;                                                     \
    })

/* Decodes exactly n bytes. Errors: as REPLICA_READ. */
#define REPLICA_DECODE(bytes, n, code, value)                                                                \
    __extension__({                                                                                          \
        struct replica_pack_reader reader_ = {.data = (const uint8_t *)(bytes), .size = (n)};                \
        code(&(struct replica_codec){.reader = &reader_}, value);                                            \
        replica_pack_reader_finish(&reader_);                                                                \
    })

static inline bool replica_codec_is_decoding(const struct replica_codec *c)
{
    return c->reader != NULL;
}

/* Makes decoding fail unless is_valid. Returns false if decoding has failed, now or earlier. Encoding checks
 * nothing, so that tests can produce invalid records. */
bool replica_codec_require(struct replica_codec *c, bool is_valid);

/* Structure */

/* A record is an array of fields. `end` skips the fields of a newer version, and `end_exact` refuses them. */
void replica_codec_begin(struct replica_codec *c);
void replica_codec_begin_up_to(struct replica_codec *c,
                               size_t fields_max); /* instead of REPLICA_CODEC_FIELDS_MAX */
void replica_codec_end(struct replica_codec *c);
void replica_codec_end_exact(struct replica_codec *c);

/* Whether optional fields follow: is_written while encoding, and otherwise whether the input has more. */
bool replica_codec_has_more(const struct replica_codec *c, bool is_written);

/* For a field that may be nil: returns true if the caller has to code its value, and otherwise codes the nil. */
bool replica_codec_has_value(struct replica_codec *c, bool is_written);

/* A list is an array of *n elements, at most max, of `width` items each. Call `next` before element i, and
 * until it returns false. */
void replica_codec_list(struct replica_codec *c, size_t *n, size_t max, size_t width);
bool replica_codec_next(struct replica_codec *c, size_t i, size_t n);

/* Declares the index i, and runs the body for each element of a list. The body must not leave the loop. */
#define REPLICA_CODEC_EACH(c, i, n, max) REPLICA_CODEC_EACH_OF (c, i, n, max, 1)
#define REPLICA_CODEC_EACH_OF(c, i, n, max, width)                                                           \
    for (size_t i = (replica_codec_list(c, n, max, width), 0); replica_codec_next(c, i, *(n)); i++)

/* Fields */

/* An unsigned integer or an enum of any width. Decoding refuses a value above max or beyond that width. */
#define replica_codec_uint(c, value, max) replica_codec_unsigned(c, value, sizeof *(value), max)
void replica_codec_unsigned(struct replica_codec *c, void *value, size_t size, uint64_t max);
/* A number that must have this value, such as a version. */
void replica_codec_constant(struct replica_codec *c, uint64_t value);
void replica_codec_int(struct replica_codec *c, int64_t *value);
void replica_codec_bool(struct replica_codec *c, bool *value);

/* At most max bytes. Decoded bytes are borrowed from the input. */
void replica_codec_bin(struct replica_codec *c, const uint8_t **data, size_t *n, size_t max);
void replica_codec_str(struct replica_codec *c, const char **text, size_t *n, size_t max);
/* A binary of *n bytes in an array of `capacity` bytes. */
void replica_codec_bin_copy(struct replica_codec *c, void *data, size_t *n, size_t capacity);
/* A binary of exactly n bytes. */
void replica_codec_bytes(struct replica_codec *c, void *data, size_t n);
/* A C string in an array of `capacity` bytes. Decoding refuses a NUL inside the string. */
void replica_codec_text(struct replica_codec *c, char *text, size_t capacity);
/* One item of any type, as its encoded bytes. Decoded bytes are borrowed from the input. */
void replica_codec_raw(struct replica_codec *c, const uint8_t **data, size_t *n);

void replica_codec_id(struct replica_codec *c, struct replica_id *id);
void replica_codec_content_id(struct replica_codec *c, struct replica_content_id *id);
void replica_codec_stamp(struct replica_codec *c, struct replica_stamp *stamp);
void replica_codec_dot(struct replica_codec *c, struct replica_dot *dot); /* two items */
void replica_codec_vector(struct replica_codec *c, struct replica_vector *vector);

/* For a new type of field: counts n items, which the caller then reads from c->reader if the result is true,
 * and otherwise writes to c->out. */
bool replica_codec_count(struct replica_codec *c, size_t n);

#endif
