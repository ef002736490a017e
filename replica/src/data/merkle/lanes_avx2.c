/* Eight lanes. */
#include "data/merkle/lanes_kernel.h"

#ifdef __x86_64__

#include <immintrin.h>

#define WITH_AVX2 WITH("avx2")
#define INLINE    static inline __attribute__((always_inline)) WITH_AVX2

typedef uint32_t vector __attribute__((vector_size(32)));

#define ROTATE(x, n)      ((x) >> (n) | (x) << (32 - (n)))
#define PARITY(x, y, z)   ((x) ^ (y) ^ (z))
#define CHOICE(x, y, z)   ((((y) ^ (z)) & (x)) ^ (z))
#define MAJORITY(x, y, z) ((((x) ^ (y)) & ((y) ^ (z))) ^ (y))

INLINE vector swap_bytes(vector words)
{
    const __m128i order = _mm_set_epi32(0x0c0d0e0f, 0x08090a0b, 0x04050607, 0x00010203);
    return (vector)_mm256_shuffle_epi8((__m256i)words, _mm256_set_m128i(order, order));
}

INLINE __m256i interleave(const __m256i rows[4], int i)
{
    return i % 2 == 0 ? _mm256_unpacklo_epi32(rows[i / 2], rows[i / 2 + 2])
                      : _mm256_unpackhi_epi32(rows[i / 2], rows[i / 2 + 2]);
}

/* Each half of four registers gets four words of four lanes. Interleaving twice transposes these squares. */
INLINE void load_blocks(const uint8_t *const *data, size_t at, vector ret_words[LANES_WORDS])
{
    UNROLLED
    for (int first = 0; first < LANES_WORDS; first += 4, at += sizeof(__m128i)) {
        __m256i rows[4], mixed[4];
        UNROLLED
        for (int i = 0; i < 4; i++)
            rows[i] = _mm256_loadu2_m128i((const void *)(data[i + 4] + at), (const void *)(data[i] + at));
        UNROLLED
        for (int i = 0; i < 4; i++)
            mixed[i] = interleave(rows, i);
        UNROLLED
        for (int i = 0; i < 4; i++)
            ret_words[first + i] = (vector)interleave(mixed, i);
    }
}

#include "data/merkle/lanes_vector.h"

WITH_AVX2 void lanes_avx2_sha256(struct lanes_state *states, const uint8_t *const *data, size_t size)
{
    add_blocks(false, states, data, size);
}

WITH_AVX2 void lanes_avx2_md5(struct lanes_state *states, const uint8_t *const *data, size_t size)
{
    add_blocks(true, states, data, size);
}

#endif
