/* FIPS 180-4, 6.2.2, with a vector of sixteen words wherever the standard has one. */
#include "data/merkle/merkle_wide.h"

#ifdef __x86_64__

#include "base/cpu.h"
#include "data/merkle/merkle_sha256.h"

#include <immintrin.h>

/* The thread sanitizer would watch each vector as if it were shared memory, which takes 170 times as long. */
#define WITH_AVX512 __attribute__((target("avx512f,avx512bw"), no_sanitize("thread")))
#define INLINE      static inline __attribute__((always_inline)) WITH_AVX512
/* Every index has to be a constant, or the vectors would lie in memory instead of registers. */
#define UNROLLED _Pragma("GCC unroll 16")

#define WORDS 16 /* of a block */
_Static_assert(WORDS == MERKLE_WIDE_LEAVES, "a block of each leaf makes a square of words");

/* Truth tables of three bits, for _mm512_ternarylogic_epi32. */
#define PARITY   0x96
#define CHOICE   0xca
#define MAJORITY 0xe8

/* Macros, since the instructions take their counts as constants. */
#define BIG_SIGMA(x, a, b, c)                                                                                \
    _mm512_ternarylogic_epi32(_mm512_ror_epi32(x, a), _mm512_ror_epi32(x, b), _mm512_ror_epi32(x, c), PARITY)
#define SMALL_SIGMA(x, a, b, c)                                                                              \
    _mm512_ternarylogic_epi32(_mm512_ror_epi32(x, a), _mm512_ror_epi32(x, b), _mm512_srli_epi32(x, c), PARITY)

INLINE __m512i add(__m512i a, __m512i b)
{
    return _mm512_add_epi32(a, b);
}

INLINE __m512i swap_bytes(__m512i words)
{
    return _mm512_shuffle_epi8(words, _mm512_set4_epi32(0x0c0d0e0f, 0x08090a0b, 0x04050607, 0x00010203));
}

/* Interleaving the upper half of the rows with the lower one rotates the eight bits of (row, column) by one.
 * After four times, rows and columns have changed places. */
INLINE void transpose(__m512i rows[WORDS])
{
    const __m512i low = _mm512_setr_epi32(0, 16, 1, 17, 2, 18, 3, 19, 4, 20, 5, 21, 6, 22, 7, 23);
    const __m512i high = add(low, _mm512_set1_epi32(WORDS / 2));
    UNROLLED
    for (int pass = 0; pass < 4; pass++) {
        __m512i mixed[WORDS];
        UNROLLED
        for (int i = 0; i < WORDS; i++)
            mixed[i] =
                _mm512_permutex2var_epi32(rows[i / 2], i % 2 == 0 ? low : high, rows[i / 2 + WORDS / 2]);
        UNROLLED
        for (int i = 0; i < WORDS; i++)
            rows[i] = mixed[i];
    }
}

/* What is hashed of a leaf is a zero and its bytes. So each word of the message is the last byte of the leaf's
 * word before, and three of the next. Returns the last word of the leaves that was read. */
INLINE __m512i load_blocks(const uint8_t *first, __m512i before, __m512i ret_words[WORDS])
{
    UNROLLED
    for (size_t leaf = 0; leaf < MERKLE_WIDE_LEAVES; leaf++)
        ret_words[leaf] = swap_bytes(_mm512_loadu_si512(first + leaf * REPLICA_LEAF_SIZE));
    transpose(ret_words);
    UNROLLED
    for (int i = 0; i < WORDS; i++) {
        __m512i word = ret_words[i];
        ret_words[i] = _mm512_or_si512(_mm512_slli_epi32(before, 24), _mm512_srli_epi32(word, 8));
        before = word;
    }
    return before;
}

/* Puts the message schedule's next word in the place of the one sixteen before it. */
INLINE void extend(__m512i words[WORDS], int i)
{
    words[i] = add(add(words[i], SMALL_SIGMA(words[(i + 1) % WORDS], 7, 18, 3)),
                   add(words[(i + 9) % WORDS], SMALL_SIGMA(words[(i + 14) % WORDS], 17, 19, 10)));
}

/* The working variables a to h stay where they are, and their names move on by one in each round. */
INLINE void add_round(__m512i variables[8], int round, __m512i word, uint32_t constant)
{
    __m512i *name[8], sum;
    UNROLLED
    for (int i = 0; i < 8; i++)
        name[i] = &variables[(i + 8 - round % 8) % 8];
    sum = add(
        add(*name[7], add(word, _mm512_set1_epi32((int)constant))),
        add(BIG_SIGMA(*name[4], 6, 11, 25), _mm512_ternarylogic_epi32(*name[4], *name[5], *name[6], CHOICE)));
    *name[3] = add(*name[3], sum);
    *name[7] = add(sum, add(BIG_SIGMA(*name[0], 2, 13, 22),
                            _mm512_ternarylogic_epi32(*name[0], *name[1], *name[2], MAJORITY)));
}

/* Adds one block of each leaf to its hash. The message schedule overwrites words. */
INLINE void add_blocks(__m512i hashes[8], __m512i words[WORDS])
{
    __m512i variables[8];
    UNROLLED
    for (int i = 0; i < 8; i++)
        variables[i] = hashes[i];
    UNROLLED
    for (int i = 0; i < WORDS; i++)
        add_round(variables, i, words[i], SHA256_K[i]);
    for (int done = WORDS; done < 64; done += WORDS) {
        UNROLLED
        for (int i = 0; i < WORDS; i++) {
            extend(words, i);
            add_round(variables, i, words[i], SHA256_K[done + i]);
        }
    }
    UNROLLED
    for (int i = 0; i < 8; i++)
        hashes[i] = add(hashes[i], variables[i]);
}

/* The last block has a leaf's last byte, the mark of the end, and the length in bits. */
WITH_AVX512 static void add_ends(__m512i hashes[8], __m512i before)
{
    __m512i words[WORDS] = {0};
    words[0] = _mm512_or_si512(_mm512_slli_epi32(before, 24), _mm512_set1_epi32(0x80 << 16));
    words[WORDS - 1] = _mm512_set1_epi32(8 * ((int)REPLICA_LEAF_SIZE + 1));
    add_blocks(hashes, words);
}

WITH_AVX512 static void store_ids(const __m512i hashes[8], struct replica_hash ret_ids[MERKLE_WIDE_LEAVES])
{
    __m512i rows[WORDS] = {0};
    for (int i = 0; i < 8; i++)
        rows[i] = swap_bytes(hashes[i]);
    transpose(rows);
    for (int leaf = 0; leaf < MERKLE_WIDE_LEAVES; leaf++)
        _mm256_storeu_si256((__m256i *)(void *)ret_ids[leaf].bytes, _mm512_castsi512_si256(rows[leaf]));
}

WITH_AVX512 void merkle_wide_hash(const uint8_t *leaves, struct replica_hash ret_ids[MERKLE_WIDE_LEAVES])
{
    __m512i hashes[8], before = _mm512_setzero_si512();
    for (int i = 0; i < 8; i++)
        hashes[i] = _mm512_set1_epi32((int)SHA256_BEGIN[i]);
    for (size_t at = 0; at < REPLICA_LEAF_SIZE; at += SHA256_BLOCK_SIZE) {
        __m512i words[WORDS];
        before = load_blocks(leaves + at, before, words);
        add_blocks(hashes, words);
    }
    add_ends(hashes, before);
    store_ids(hashes, ret_ids);
}

bool merkle_wide_is_there(void)
{
    return cpu_has(CPU_AVX512);
}

/* Only AMD's CPUs have SSE4a, and their SHA extensions are fast. */
bool merkle_wide_is_preferred(void)
{
    return merkle_wide_is_there() && !(cpu_has(CPU_SHA) && cpu_has(CPU_SSE4A));
}

#else

#include <stdlib.h>

bool merkle_wide_is_there(void)
{
    return false;
}

bool merkle_wide_is_preferred(void)
{
    return false;
}

void merkle_wide_hash(const uint8_t *leaves, struct replica_hash ret_ids[MERKLE_WIDE_LEAVES])
{
    (void)leaves, (void)ret_ids;
    abort(); /* it is not there */
}

#endif
