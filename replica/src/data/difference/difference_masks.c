/* Compares 64 bytes at a time. This is the only part of the code that depends on the CPU. */
#include "data/difference/difference.h"

void difference_masks_portable(const uint8_t *a, const uint8_t *b, size_t stride, size_t n,
                               uint64_t *ret_masks)
{
    for (size_t i = 0; i < n; i++, a += DIFFERENCE_LANE, b += stride) {
        uint64_t mask = 0;
        for (size_t word = 0; word < DIFFERENCE_LANE; word += 8)
            if (memcmp(a + word, b + word, 8) != 0)
                for (size_t j = word; j < word + 8; j++)
                    mask |= (uint64_t)(a[j] != b[j]) << j;
        ret_masks[i] = mask;
    }
}

#ifdef __x86_64__

#include "base/cpu.h"

#include <immintrin.h>

__attribute__((target("avx2"))) static uint64_t equal_bits(const void *a, const void *b)
{
    return (uint32_t)_mm256_movemask_epi8(_mm256_cmpeq_epi8(_mm256_loadu_si256(a), _mm256_loadu_si256(b)));
}

__attribute__((target("avx2"))) static void masks_avx2(const uint8_t *a, const uint8_t *b, size_t stride,
                                                       size_t n, uint64_t *ret_masks)
{
    for (size_t i = 0; i < n; i++, a += DIFFERENCE_LANE, b += stride)
        ret_masks[i] = ~(equal_bits(a, b) | equal_bits(a + 32, b + 32) << 32);
}

void difference_masks(const uint8_t *a, const uint8_t *b, size_t stride, size_t n, uint64_t *ret_masks)
{
    (cpu_has(CPU_AVX2) ? masks_avx2 : difference_masks_portable)(a, b, stride, n, ret_masks);
}

#elif defined(__AARCH64EL__)

#include <arm_neon.h>

/* Each differing byte becomes its bit within a group of eight, so that pairwise sums collect the mask. */
static uint8x16_t differing_bits(const uint8_t *a, const uint8_t *b)
{
    return vbicq_u8(vreinterpretq_u8_u64(vdupq_n_u64(0x8040201008040201)),
                    vceqq_u8(vld1q_u8(a), vld1q_u8(b)));
}

void difference_masks(const uint8_t *a, const uint8_t *b, size_t stride, size_t n, uint64_t *ret_masks)
{
    for (size_t i = 0; i < n; i++, a += DIFFERENCE_LANE, b += stride) {
        const uint8x16_t sums =
            vpaddq_u8(vpaddq_u8(differing_bits(a, b), differing_bits(a + 16, b + 16)),
                      vpaddq_u8(differing_bits(a + 32, b + 32), differing_bits(a + 48, b + 48)));
        ret_masks[i] = vgetq_lane_u64(vreinterpretq_u64_u8(vpaddq_u8(sums, sums)), 0);
    }
}

#else

void difference_masks(const uint8_t *a, const uint8_t *b, size_t stride, size_t n, uint64_t *ret_masks)
{
    difference_masks_portable(a, b, stride, n, ret_masks);
}

#endif
