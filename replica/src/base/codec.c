#include "replica/codec.h"

#include "replica/vector.h"

#include <assert.h>

#define SHORT_ARRAY_MAX   15 /* items of a MessagePack array whose header is one byte */
#define LONG_HEADER_EXTRA 2  /* further bytes in the header of a longer array */

bool replica_codec_require(struct replica_codec *c, bool is_valid)
{
    if (!replica_codec_is_decoding(c))
        return true;
    c->reader->failed |= !is_valid;
    return !c->reader->failed;
}

bool replica_codec_count(struct replica_codec *c, size_t n)
{
    struct replica_codec_level *level = &c->levels[c->depth];
    level->done += n;
    replica_codec_require(c, c->depth == 0 || level->done <= level->n);
    return replica_codec_is_decoding(c);
}

/* Opens an array, and returns its length. n is the length to encode. */
static size_t open_array(struct replica_codec *c, size_t n, size_t max)
{
    struct replica_codec_level level = {.n = n};
    assert(c->depth < REPLICA_CODEC_DEPTH_MAX);
    if (replica_codec_count(c, 1)) {
        replica_pack_read_array(c->reader, max, &level.n);
    } else {
        level.header = c->out->size;
        replica_pack_array(c->out, n);
    }
    c->levels[++c->depth] = level;
    return level.n;
}

void replica_codec_begin(struct replica_codec *c)
{
    open_array(c, 0, REPLICA_CODEC_FIELDS_MAX);
}

void replica_codec_begin_up_to(struct replica_codec *c, size_t fields_max)
{
    open_array(c, 0, fields_max);
}

/* Replaces the header of an empty array, which replica_codec_begin wrote, now that the fields are counted. */
static void rewrite_header(struct replica_buffer *out, const struct replica_codec_level *level)
{
    const size_t extra = level->done > SHORT_ARRAY_MAX ? LONG_HEADER_EXTRA : 0;
    const size_t fields = level->header + 1, end = out->size;
    assert(level->done <= REPLICA_CODEC_FIELDS_MAX);
    if (out->failed || replica_buffer_reserve(out, extra) == NULL)
        return;
    if (extra > 0)
        memmove(out->data + fields + extra, out->data + fields, end - fields);
    out->size = level->header;
    replica_pack_array(out, level->done);
    assert(out->size == fields + extra);
    out->size = end + extra;
}

void replica_codec_end(struct replica_codec *c)
{
    assert(c->depth > 0);
    if (!replica_codec_is_decoding(c))
        rewrite_header(c->out, &c->levels[c->depth]);
    while (replica_codec_has_more(c, false) && replica_codec_count(c, 1))
        replica_pack_skip(c->reader);
    c->depth--;
}

void replica_codec_end_exact(struct replica_codec *c)
{
    replica_codec_require(c, !replica_codec_has_more(c, false));
    replica_codec_end(c);
}

bool replica_codec_has_more(const struct replica_codec *c, bool is_written)
{
    const struct replica_codec_level *level = &c->levels[c->depth];
    if (!replica_codec_is_decoding(c))
        return is_written;
    if (c->depth == 0)
        return replica_pack_peek(c->reader) != REPLICA_PACK_END;
    return !c->reader->failed && level->done < level->n;
}

bool replica_codec_has_value(struct replica_codec *c, bool is_written)
{
    if (replica_codec_is_decoding(c) ? replica_pack_peek(c->reader) != REPLICA_PACK_NIL : is_written)
        return true;
    if (replica_codec_count(c, 1))
        replica_pack_skip(c->reader);
    else
        replica_pack_nil(c->out);
    return false;
}

void replica_codec_list(struct replica_codec *c, size_t *n, size_t max, size_t width)
{
    assert(width > 0);
    assert(max <= SIZE_MAX / width);
    if (replica_codec_is_decoding(c))
        *n = open_array(c, 0, max * width) / width;
    else
        open_array(c, *n * width, SIZE_MAX);
}

bool replica_codec_next(struct replica_codec *c, size_t i, size_t n)
{
    const struct replica_codec_level *level = &c->levels[c->depth];
    assert(c->depth > 0);
    if (i < n)
        return true;
    if (replica_codec_is_decoding(c))
        replica_codec_require(c, level->done == level->n);
    else
        assert(level->done == level->n);
    c->depth--;
    return false;
}

static uint64_t load_unsigned(const void *value, size_t size)
{
    switch (size) {
    case sizeof(uint8_t):
        return *(const uint8_t *)value;
    case sizeof(uint16_t):
        return *(const uint16_t *)value;
    case sizeof(uint32_t):
        return *(const uint32_t *)value;
    default:
        assert(size == sizeof(uint64_t));
        return *(const uint64_t *)value;
    }
}

static void store_unsigned(void *value, size_t size, uint64_t number)
{
    switch (size) {
    case sizeof(uint8_t):
        *(uint8_t *)value = (uint8_t)number;
        break;
    case sizeof(uint16_t):
        *(uint16_t *)value = (uint16_t)number;
        break;
    case sizeof(uint32_t):
        *(uint32_t *)value = (uint32_t)number;
        break;
    default:
        assert(size == sizeof(uint64_t));
        *(uint64_t *)value = number;
    }
}

void replica_codec_unsigned(struct replica_codec *c, void *value, size_t size, uint64_t max)
{
    if (replica_codec_count(c, 1)) {
        const uint64_t width_max = UINT64_MAX >> (64 - 8 * size);
        uint64_t number;
        replica_pack_read_uint(c->reader, max < width_max ? max : width_max, &number);
        store_unsigned(value, size, number);
    } else {
        replica_pack_uint(c->out, load_unsigned(value, size));
    }
}

void replica_codec_constant(struct replica_codec *c, uint64_t value)
{
    uint64_t found = value;
    replica_codec_uint(c, &found, UINT64_MAX);
    replica_codec_require(c, found == value);
}

void replica_codec_bin_copy(struct replica_codec *c, void *data, size_t *n, size_t capacity)
{
    const uint8_t *found = data;
    replica_codec_bin(c, &found, n, capacity);
    if (replica_codec_is_decoding(c) && *n > 0)
        memcpy(data, found, *n);
}

void replica_codec_bytes(struct replica_codec *c, void *data, size_t n)
{
    const uint8_t *found = data;
    size_t found_n = n;
    replica_codec_bin(c, &found, &found_n, n);
    if (!replica_codec_require(c, found_n == n))
        memset(data, 0, n);
    else if (replica_codec_is_decoding(c))
        memcpy(data, found, n);
}

void replica_codec_text(struct replica_codec *c, char *text, size_t capacity)
{
    const char *found;
    size_t n;
    assert(capacity > 0);
    if (!replica_codec_count(c, 1)) {
        replica_pack_cstr(c->out, text);
        return;
    }
    replica_pack_read_str(c->reader, capacity - 1, &found, &n);
    if (!replica_codec_require(c, memchr(found, '\0', n) == NULL))
        n = 0;
    memcpy(text, found, n);
    text[n] = '\0';
}

void replica_codec_raw(struct replica_codec *c, const uint8_t **data, size_t *n)
{
    if (replica_codec_count(c, 1)) {
        const size_t start = c->reader->offset;
        *data = c->reader->data + start;
        *n = replica_pack_skip(c->reader) == 0 ? c->reader->offset - start : 0;
    } else {
        replica_buffer_append(c->out, *data, *n);
    }
}

void replica_codec_int(struct replica_codec *c, int64_t *value)
{
    if (replica_codec_count(c, 1))
        replica_pack_read_int(c->reader, value);
    else
        replica_pack_int(c->out, *value);
}

void replica_codec_bool(struct replica_codec *c, bool *value)
{
    if (replica_codec_count(c, 1))
        replica_pack_read_bool(c->reader, value);
    else
        replica_pack_bool(c->out, *value);
}

void replica_codec_bin(struct replica_codec *c, const uint8_t **data, size_t *n, size_t max)
{
    if (replica_codec_count(c, 1))
        replica_pack_read_bin(c->reader, max, data, n);
    else
        replica_pack_bin(c->out, *data, *n);
}

void replica_codec_str(struct replica_codec *c, const char **text, size_t *n, size_t max)
{
    if (replica_codec_count(c, 1))
        replica_pack_read_str(c->reader, max, text, n);
    else
        replica_pack_str(c->out, *text, *n);
}

void replica_codec_id(struct replica_codec *c, struct replica_id *id)
{
    if (replica_codec_count(c, 1))
        replica_pack_read_id(c->reader, id);
    else
        replica_pack_id(c->out, id);
}

void replica_codec_content_id(struct replica_codec *c, struct replica_content_id *id)
{
    if (replica_codec_count(c, 1))
        replica_pack_read_content_id(c->reader, id);
    else
        replica_pack_content_id(c->out, id);
}

void replica_codec_stamp(struct replica_codec *c, struct replica_stamp *stamp)
{
    if (replica_codec_count(c, 1))
        replica_pack_read_stamp(c->reader, stamp);
    else
        replica_pack_stamp(c->out, stamp);
}

void replica_codec_dot(struct replica_codec *c, struct replica_dot *dot)
{
    if (replica_codec_count(c, 2))
        replica_pack_read_dot(c->reader, dot);
    else
        replica_pack_dot(c->out, dot);
}

void replica_codec_vector(struct replica_codec *c, struct replica_vector *vector)
{
    if (replica_codec_count(c, 1))
        replica_vector_read(c->reader, vector);
    else
        replica_vector_pack(c->out, vector);
}
