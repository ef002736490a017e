/* Two lanes with SHA extensions. A round waits for the result of the one before, and the other lane uses that time. */
#include "data/merkle/lanes_kernel.h"

#ifdef __x86_64__

#include <immintrin.h>

#define WITH_SHA WITH("sha,sse4.1,ssse3")
#define INLINE   static inline __attribute__((always_inline)) WITH_SHA

/* One message's hash so far, as the instructions want it, and the words of the block in hand, of which they need
 * the last sixteen. */
struct lane {
    __m128i abef, cdgh, words[4];
};

INLINE __m128i swap_bytes(__m128i words)
{
    return _mm_shuffle_epi8(words, _mm_set_epi8(12, 13, 14, 15, 8, 9, 10, 11, 4, 5, 6, 7, 0, 1, 2, 3));
}

/* Four rounds; i is a constant wherever it is inlined. */
INLINE void add_quarter(struct lane *lane, const uint8_t *block, int i)
{
    __m128i *words = lane->words, sum;
    if (i < 4)
        words[i] = swap_bytes(_mm_loadu_si128((const __m128i *)(const void *)(block + 16 * i)));
    else {
        __m128i seventh = _mm_alignr_epi8(words[(i + 3) % 4], words[(i + 2) % 4], 4);
        words[i % 4] = _mm_sha256msg2_epu32(
            _mm_add_epi32(_mm_sha256msg1_epu32(words[i % 4], words[(i + 1) % 4]), seventh),
            words[(i + 3) % 4]);
    }
    sum = _mm_add_epi32(words[i % 4], _mm_loadu_si128((const __m128i *)(const void *)&SHA256_K[4 * i]));
    lane->cdgh = _mm_sha256rnds2_epu32(lane->cdgh, lane->abef, sum);
    lane->abef = _mm_sha256rnds2_epu32(lane->abef, lane->cdgh, _mm_shuffle_epi32(sum, 0x0e));
}

INLINE struct lane load_state(const struct lanes_state *state)
{
    const __m128i abcd = _mm_loadu_si128((const void *)state->words),
                  efgh = _mm_loadu_si128((const void *)(state->words + 4));
    return (struct lane){.abef = _mm_shuffle_epi32(_mm_unpacklo_epi64(abcd, efgh), 0x1b),
                         .cdgh = _mm_shuffle_epi32(_mm_unpackhi_epi64(abcd, efgh), 0x1b)};
}

INLINE void store_state(const struct lane *lane, struct lanes_state *ret_state)
{
    const __m128i feba = _mm_shuffle_epi32(lane->abef, 0x1b), hgdc = _mm_shuffle_epi32(lane->cdgh, 0x1b);
    _mm_storeu_si128((void *)ret_state->words, _mm_unpacklo_epi64(feba, hgdc));
    _mm_storeu_si128((void *)(ret_state->words + 4), _mm_unpackhi_epi64(feba, hgdc));
}

WITH_SHA void lanes_pair_sha256(struct lanes_state *states, const uint8_t *const *data, size_t size)
{
    struct lane a = load_state(&states[0]), b = load_state(&states[1]);
    for (size_t at = 0; at < size; at += LANES_BLOCK_SIZE) {
        struct lane now[2] = {a, b};
        UNROLLED
        for (int i = 0; i < 16; i++) {
            add_quarter(&now[0], data[0] + at, i);
            add_quarter(&now[1], data[1] + at, i);
        }
        a.abef = _mm_add_epi32(a.abef, now[0].abef);
        a.cdgh = _mm_add_epi32(a.cdgh, now[0].cdgh);
        b.abef = _mm_add_epi32(b.abef, now[1].abef);
        b.cdgh = _mm_add_epi32(b.cdgh, now[1].cdgh);
    }
    store_state(&a, &states[0]);
    store_state(&b, &states[1]);
}

#endif
