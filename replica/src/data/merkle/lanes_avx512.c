/* Sixteen lanes, for the Xeons that many GPU servers have: their SHA extensions are missing or slower. */
#include "data/merkle/lanes_kernel.h"

#ifdef __x86_64__

#include <immintrin.h>

#define WITH_AVX512 WITH("avx512f,avx512bw")
#define INLINE      static inline __attribute__((always_inline)) WITH_AVX512

typedef uint32_t vector __attribute__((vector_size(64)));

#define BY_TRUTH_TABLE(x, y, z, table)                                                                       \
    ((vector)_mm512_ternarylogic_epi32((__m512i)(x), (__m512i)(y), (__m512i)(z), table))

#define ROTATE(x, n)      ((vector)_mm512_ror_epi32((__m512i)(x), n))
#define PARITY(x, y, z)   BY_TRUTH_TABLE(x, y, z, 0x96)
#define CHOICE(x, y, z)   BY_TRUTH_TABLE(x, y, z, 0xca)
#define MAJORITY(x, y, z) BY_TRUTH_TABLE(x, y, z, 0xe8)

INLINE vector swap_bytes(vector words)
{
    return (vector)_mm512_shuffle_epi8((__m512i)words,
                                       _mm512_set4_epi32(0x0c0d0e0f, 0x08090a0b, 0x04050607, 0x00010203));
}

/* Interleaving the upper half of the rows with the lower one rotates the eight bits of (row, column) by one.
 * After four times, rows and columns have changed places. */
INLINE void load_blocks(const uint8_t *const *data, size_t at, vector rows[LANES_WORDS])
{
    const vector low = {0, 16, 1, 17, 2, 18, 3, 19, 4, 20, 5, 21, 6, 22, 7, 23}, high = low + 8;
    UNROLLED
    for (int i = 0; i < LANES_WORDS; i++)
        rows[i] = (vector)_mm512_loadu_si512(data[i] + at);
    UNROLLED
    for (int pass = 0; pass < 4; pass++) {
        __m512i mixed[LANES_WORDS];
        UNROLLED
        for (int i = 0; i < LANES_WORDS; i++)
            mixed[i] = _mm512_permutex2var_epi32((__m512i)rows[i / 2], (__m512i)(i % 2 == 0 ? low : high),
                                                 (__m512i)rows[i / 2 + 8]);
        UNROLLED
        for (int i = 0; i < LANES_WORDS; i++)
            rows[i] = (vector)mixed[i];
    }
}

#include "data/merkle/lanes_vector.h"

WITH_AVX512 void lanes_avx512_sha256(struct lanes_state *states, const uint8_t *const *data, size_t size)
{
    add_blocks(false, states, data, size);
}

WITH_AVX512 void lanes_avx512_md5(struct lanes_state *states, const uint8_t *const *data, size_t size)
{
    add_blocks(true, states, data, size);
}

#endif
