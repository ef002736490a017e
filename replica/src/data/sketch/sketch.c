#include "replica/sketch.h"

#include "base/cpu.h"
#include "replica/kv.h"
#include "replica/number.h"

#define ANCHOR_SIZE 32
/* Training mostly changes the lowest bits of a weight, so the hash ignores two bits of each byte. */
#define HASHED_BITS      UINT64_C(0xfcfcfcfcfcfcfcfc)
#define HASH_FACTOR      UINT64_C(0x9e3779b97f4a7c15)
#define FACTOR           40503
#define THRESHOLD        (INT16_MAX - 4) /* One place in 16,384 exceeds it, and zeros do not. */
#define BLOCK            64              /* places that are tested at once */
#define HEAD_CHUNKS      8
#define VALUES_PER_CHUNK 16

/* Anchors. Every byte that a node writes passes through here, while it is still in the CPU's cache. */

static bool is_anchor(const uint8_t *at)
{
    return (int16_t)((unsigned)(at[0] | at[1] << 8) * FACTOR + (unsigned)(at[2] | at[3] << 8)) > THRESHOLD;
}

/* Returns the first block from `at` on that has an anchor, or that does not end by `end`. */
static size_t skip_portably(const uint8_t *data, size_t at, size_t end)
{
    typedef uint16_t words __attribute__((vector_size(16), aligned(1), may_alias));
    typedef int16_t sums __attribute__((vector_size(16)));
    typedef uint64_t halves __attribute__((vector_size(16)));
    const volatile uint16_t opaque = FACTOR; /* GCC would replace the multiplication by many shifts. */
    const uint16_t factor = opaque;
    for (; at + BLOCK <= end; at += BLOCK) {
        sums hits = {0};
        for (const uint8_t *p = data + at; p < data + at + BLOCK; p += sizeof(words))
            hits |= ((sums)(*(const words *)p * factor + *(const words *)(p + 2)) > THRESHOLD) |
                    ((sums)(*(const words *)(p + 1) * factor + *(const words *)(p + 3)) > THRESHOLD);
        if ((((halves)hits)[0] | ((halves)hits)[1]) != 0)
            break;
    }
    return at;
}

#ifdef __x86_64__

#include <immintrin.h>

#define SUMS(p)                                                                                              \
    _mm256_add_epi16(                                                                                        \
        _mm256_mullo_epi16(_mm256_loadu_si256((const void *)(p)), _mm256_set1_epi16((int16_t)FACTOR)),       \
        _mm256_loadu_si256((const void *)((p) + 2)))
#define GREATEST(p)                                                                                          \
    _mm256_max_epi16(_mm256_max_epi16(SUMS(p), SUMS((p) + 1)),                                               \
                     _mm256_max_epi16(SUMS((p) + 32), SUMS((p) + 33)))

__attribute__((target("avx2"))) static size_t skip_avx2(const uint8_t *data, size_t at, size_t end)
{
    while (at + BLOCK <= end &&
           _mm256_movemask_epi8(_mm256_cmpgt_epi16(GREATEST(data + at), _mm256_set1_epi16(THRESHOLD))) == 0)
        at += BLOCK;
    return at;
}

#define WIDE_SUMS(p)                                                                                         \
    _mm512_add_epi16(_mm512_mullo_epi16(_mm512_loadu_si512(p), _mm512_set1_epi16((int16_t)FACTOR)),          \
                     _mm512_loadu_si512((p) + 2))

__attribute__((target("avx512f,avx512bw"))) static size_t skip_avx512(const uint8_t *data, size_t at,
                                                                      size_t end)
{
    while (at + BLOCK <= end &&
           _mm512_cmpgt_epi16_mask(_mm512_max_epi16(WIDE_SUMS(data + at), WIDE_SUMS(data + at + 1)),
                                   _mm512_set1_epi16(THRESHOLD)) == 0)
        at += BLOCK;
    return at;
}

#define SKIP (cpu_has(CPU_AVX512) ? skip_avx512 : cpu_has(CPU_AVX2) ? skip_avx2 : skip_portably)
#else
#define SKIP skip_portably
#endif

static uint64_t hash_anchor(const uint8_t *at)
{
    uint64_t hash = 0;
    for (size_t i = 0; i < ANCHOR_SIZE; i += 8) {
        hash = (hash ^ (replica_u64_decode(at + i) & HASHED_BITS)) * HASH_FACTOR;
        hash ^= hash >> 32;
    }
    return hash;
}

void replica_sketch_find_anchors(const uint8_t *data, size_t n, struct replica_anchors *ret_anchors)
{
    const size_t end = replica_excess(n + 1, ANCHOR_SIZE);
    size_t found = 0;
    for (size_t at = 0; at < end && found < REPLICA_ANCHORS_MAX;) {
        at = SKIP(data, at, end);
        for (const size_t stop = replica_min(at + BLOCK, end); at < stop && found < REPLICA_ANCHORS_MAX; at++)
            if (is_anchor(data + at)) {
                ret_anchors->offsets[found] = (uint32_t)at;
                ret_anchors->hashes[found++] = hash_anchor(data + at);
            }
    }
    ret_anchors->n = found;
}

/* Sketches */

/* Keeps the `max` smallest distinct values, in ascending order. */
static void keep_smallest(uint64_t *values, size_t *n, size_t max, uint64_t value)
{
    size_t at = *n;
    while (at > 0 && values[at - 1] > value)
        at--;
    if (at == max || (at > 0 && values[at - 1] == value))
        return;
    *n += *n < max;
    memmove(values + at + 1, values + at, (*n - at - 1) * sizeof *values);
    values[at] = value;
}

void replica_sketch_add(struct replica_sketcher *sketcher, uint32_t chunk,
                        const struct replica_anchors *anchors)
{
    for (size_t i = 0; i < anchors->n; i++) {
        keep_smallest(sketcher->all, &sketcher->all_n, REPLICA_SKETCH_MAX - REPLICA_SKETCH_HEAD,
                      anchors->hashes[i]);
        if (chunk < HEAD_CHUNKS)
            keep_smallest(sketcher->head, &sketcher->head_n, REPLICA_SKETCH_HEAD, anchors->hashes[i]);
    }
}

/* The smallest hashes have similar high halves, so a value is the low half. */
void replica_sketch_make(const struct replica_sketcher *sketcher, uint32_t chunks,
                         struct replica_sketch *ret_sketch)
{
    uint64_t values[REPLICA_SKETCH_MAX] = {0};
    ret_sketch->n = 0;
    for (size_t i = 0; i < sketcher->head_n; i++)
        keep_smallest(values, &ret_sketch->n, REPLICA_SKETCH_MAX, (uint32_t)sketcher->head[i]);
    for (size_t i = 0; i < replica_min(sketcher->all_n, (uint64_t)chunks * VALUES_PER_CHUNK); i++)
        keep_smallest(values, &ret_sketch->n, REPLICA_SKETCH_MAX, (uint32_t)sketcher->all[i]);
    for (size_t i = 0; i < ret_sketch->n; i++)
        ret_sketch->values[i] = (uint32_t)values[i];
}

void replica_sketch_code(struct replica_codec *c, struct replica_sketch *sketch)
{
    REPLICA_CODEC_EACH (c, i, &sketch->n, REPLICA_SKETCH_MAX) {
        replica_codec_uint(c, &sketch->values[i], UINT32_MAX);
        replica_codec_require(c, i == 0 || sketch->values[i - 1] < sketch->values[i]);
    }
}

/* Records */

struct replica_sketch_key replica_sketch_key(const struct replica_content_id *content)
{
    struct replica_sketch_key key = {.prefix = {'C', 'q'}};
    _Static_assert(sizeof key == 2 + REPLICA_CONTENT_ID_SIZE, "the key has no padding");
    replica_content_id_encode(content, key.content);
    return key;
}

void replica_sketch_code_record(struct replica_codec *c, struct replica_sketch_record *record)
{
    replica_codec_begin(c);
    replica_codec_id(c, &record->volume);
    replica_codec_uint(c, &record->seq, INT64_MAX);
    replica_sketch_code(c, &record->sketch);
    replica_codec_end(c);
}

void replica_sketch_save(struct replica_kv_batch *log, const struct replica_content_id *content,
                         const struct replica_sketch_record *record)
{
    const struct replica_sketch_key key = replica_sketch_key(content);
    struct replica_buffer value = {0};
    if (record == NULL) {
        replica_kv_batch_delete(log, &key, sizeof key);
        return;
    }
    REPLICA_ENCODE(&value, replica_sketch_code_record, record);
    if (!value.failed)
        replica_kv_batch_put(log, &key, sizeof key, value.data, value.size);
    replica_buffer_close(&value);
}
