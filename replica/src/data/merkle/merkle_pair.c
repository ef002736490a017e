#include "data/merkle/merkle_pair.h"

#ifdef __x86_64__

#include "base/cpu.h"
#include "data/merkle/merkle_sha256.h"

#include <immintrin.h>
#include <string.h>

#define WITH_SHA __attribute__((target("sha,sse4.1,ssse3")))
#define INLINE   static inline __attribute__((always_inline)) WITH_SHA

/* One leaf's hash so far, as the instructions want it, and the words of the block in hand, of which they need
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

INLINE void add_quarters(struct lane lanes[2], const uint8_t *one, const uint8_t *other, int i)
{
    add_quarter(&lanes[0], one, i);
    add_quarter(&lanes[1], other, i);
}

INLINE void add_blocks(struct lane lanes[2], const uint8_t *one, const uint8_t *other, size_t n)
{
    struct lane a = lanes[0], b = lanes[1];
    for (; n > 0; n--, one += SHA256_BLOCK_SIZE, other += SHA256_BLOCK_SIZE) {
        struct lane now[2] = {a, b};
        add_quarters(now, one, other, 0);
        add_quarters(now, one, other, 1);
        add_quarters(now, one, other, 2);
        add_quarters(now, one, other, 3);
        add_quarters(now, one, other, 4);
        add_quarters(now, one, other, 5);
        add_quarters(now, one, other, 6);
        add_quarters(now, one, other, 7);
        add_quarters(now, one, other, 8);
        add_quarters(now, one, other, 9);
        add_quarters(now, one, other, 10);
        add_quarters(now, one, other, 11);
        add_quarters(now, one, other, 12);
        add_quarters(now, one, other, 13);
        add_quarters(now, one, other, 14);
        add_quarters(now, one, other, 15);
        a.abef = _mm_add_epi32(a.abef, now[0].abef);
        a.cdgh = _mm_add_epi32(a.cdgh, now[0].cdgh);
        b.abef = _mm_add_epi32(b.abef, now[1].abef);
        b.cdgh = _mm_add_epi32(b.cdgh, now[1].cdgh);
    }
    lanes[0] = a;
    lanes[1] = b;
}

static int word(const uint32_t *words, int i)
{
    return (int)words[i];
}

WITH_SHA static void begin(struct lane *lane)
{
    memset(lane, 0, sizeof *lane);
    lane->abef = _mm_set_epi32(word(SHA256_BEGIN, 0), word(SHA256_BEGIN, 1), word(SHA256_BEGIN, 4),
                               word(SHA256_BEGIN, 5));
    lane->cdgh = _mm_set_epi32(word(SHA256_BEGIN, 2), word(SHA256_BEGIN, 3), word(SHA256_BEGIN, 6),
                               word(SHA256_BEGIN, 7));
}

WITH_SHA static void end(const struct lane *lane, struct replica_hash *ret_id)
{
    __m128i feba = _mm_shuffle_epi32(lane->abef, 0x1b), dchg = _mm_shuffle_epi32(lane->cdgh, 0x1b);
    __m128i abcd = _mm_unpacklo_epi64(feba, dchg), efgh = _mm_unpackhi_epi64(feba, dchg);
    _mm_storeu_si128((__m128i *)(void *)ret_id->bytes, swap_bytes(abcd));
    _mm_storeu_si128((__m128i *)(void *)(ret_id->bytes + 16), swap_bytes(efgh));
}

/* What is hashed of a leaf is a zero and its bytes: so the first block has one byte less of it, and the last
 * one a single byte, the mark of the end, and the length in bits. */
static void make_ends(const uint8_t *leaf, uint8_t ret_first[SHA256_BLOCK_SIZE],
                      uint8_t ret_last[SHA256_BLOCK_SIZE])
{
    const uint64_t bits = 8 * (REPLICA_LEAF_SIZE + 1);
    memset(ret_last, 0, SHA256_BLOCK_SIZE);
    ret_first[0] = 0;
    memcpy(ret_first + 1, leaf, SHA256_BLOCK_SIZE - 1);
    ret_last[0] = leaf[REPLICA_LEAF_SIZE - 1];
    ret_last[1] = 0x80;
    for (int i = 0; i < 8; i++)
        ret_last[SHA256_BLOCK_SIZE - 1 - i] = (uint8_t)(bits >> (8 * i));
}

WITH_SHA void merkle_pair_hash(const uint8_t *one, const uint8_t *other, struct replica_hash ret_ids[2])
{
    uint8_t first[2][SHA256_BLOCK_SIZE], last[2][SHA256_BLOCK_SIZE];
    struct lane lanes[2];
    begin(&lanes[0]);
    begin(&lanes[1]);
    make_ends(one, first[0], last[0]);
    make_ends(other, first[1], last[1]);
    add_blocks(lanes, first[0], first[1], 1);
    add_blocks(lanes, one + SHA256_BLOCK_SIZE - 1, other + SHA256_BLOCK_SIZE - 1,
               REPLICA_LEAF_SIZE / SHA256_BLOCK_SIZE - 1);
    add_blocks(lanes, last[0], last[1], 1);
    end(&lanes[0], &ret_ids[0]);
    end(&lanes[1], &ret_ids[1]);
}

bool merkle_pair_is_there(void)
{
    return cpu_has(CPU_SHA);
}

#else

#include <stdlib.h>

bool merkle_pair_is_there(void)
{
    return false;
}

void merkle_pair_hash(const uint8_t *one, const uint8_t *other, struct replica_hash ret_ids[2])
{
    (void)one, (void)other, (void)ret_ids;
    abort(); /* it is not there */
}

#endif
