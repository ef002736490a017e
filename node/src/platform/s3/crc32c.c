#include "platform/s3/crc32c.h"

#include <stdlib.h>
#include <string.h>

/* In these polynomials, the highest bit is the coefficient of x^0. */
#define POLYNOMIAL   0x82f63b78u
#define STRIPE_SHIFT 0xbf455269u /* x^(8 * STRIPE_SIZE), modulo POLYNOMIAL */
#define BLOCK_SHIFT  0x59726915u /* x^(8 * S3_CRC32C_BLOCK_SIZE), likewise */

#define STRIPE_SIZE ((size_t)16 * 1024) /* Joining stripes of this size takes a few percent of the time. */

#if defined(__x86_64__)

#include <cpuid.h>

bool s3_crc32c_is_supported(void)
{
    unsigned eax, ebx, ecx, edx;

    return __get_cpuid(1, &eax, &ebx, &ecx, &edx) != 0 && (ecx & bit_SSE4_2) != 0;
}

static uint32_t add_word(uint32_t remainder, uint64_t word)
{
    uint64_t wide = remainder;

    __asm__("crc32q %1, %0" : "+r"(wide) : "r"(word));
    return (uint32_t)wide;
}

#elif defined(__AARCH64EL__)

#include <sys/auxv.h>

bool s3_crc32c_is_supported(void)
{
    return (getauxval(AT_HWCAP) & HWCAP_CRC32) != 0;
}

static uint32_t add_word(uint32_t remainder, uint64_t word)
{
    __asm__(".arch_extension crc\n\tcrc32cx %w0, %w0, %x1" : "+r"(remainder) : "r"(word));
    return remainder;
}

#else

bool s3_crc32c_is_supported(void)
{
    return false;
}

static uint32_t add_word(uint32_t remainder, uint64_t word)
{
    (void)remainder;
    (void)word;
    abort();
}

#endif

static uint64_t load_word(const uint8_t *data)
{
    uint64_t word;

    memcpy(&word, data, sizeof word);
    return word;
}

static uint32_t multiply_by_x(uint32_t remainder)
{
    return (remainder >> 1) ^ ((remainder & 1) * POLYNOMIAL);
}

static uint32_t add_byte(uint32_t remainder, uint8_t byte)
{
    remainder ^= byte;
    for (int bit = 0; bit < 8; bit++)
        remainder = multiply_by_x(remainder);
    return remainder;
}

/* Returns the remainder after the zeros that `shift` stands for. */
static uint32_t skip_zeros(uint32_t remainder, uint32_t shift)
{
    uint32_t product = 0;

    for (int bit = 0; bit < 32; bit++)
        product = multiply_by_x(product) ^ ((remainder >> bit & 1) * shift);
    return product;
}

/* The instruction takes three cycles, but one can start in each cycle. A CRC is linear, so the stripes can be
 * computed independently and joined afterwards. */
static uint32_t add_three_stripes(uint32_t remainder, const uint8_t *data)
{
    uint32_t first = remainder;
    uint32_t second = 0;
    uint32_t third = 0;

    for (size_t at = 0; at < STRIPE_SIZE; at += sizeof(uint64_t)) {
        first = add_word(first, load_word(data + at));
        second = add_word(second, load_word(data + STRIPE_SIZE + at));
        third = add_word(third, load_word(data + 2 * STRIPE_SIZE + at));
    }

    return skip_zeros(skip_zeros(first, STRIPE_SHIFT) ^ second, STRIPE_SHIFT) ^ third;
}

uint32_t s3_crc32c_add(uint32_t crc, const uint8_t *data, size_t n)
{
    uint32_t remainder = ~crc;
    size_t at = 0;

    for (; n - at >= 3 * STRIPE_SIZE; at += 3 * STRIPE_SIZE)
        remainder = add_three_stripes(remainder, data + at);
    for (; n - at >= sizeof(uint64_t); at += sizeof(uint64_t))
        remainder = add_word(remainder, load_word(data + at));
    for (; at < n; at++)
        remainder = add_byte(remainder, data[at]);

    return ~remainder;
}

/* The inversion at the end of the message cancels the one at the start of the block. */
uint32_t s3_crc32c_add_block(uint32_t crc, uint32_t block_crc)
{
    return skip_zeros(crc, BLOCK_SHIFT) ^ block_crc;
}
