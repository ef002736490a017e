#include "services/overview/rarest.h"

#include <stdlib.h>

static size_t words_of(const struct overview_rarest *rarest)
{
    return ((size_t)rarest->bits + 63) / 64;
}

void overview_rarest_init(struct overview_rarest *rarest, uint32_t bits)
{
    *rarest = (struct overview_rarest){.bits = bits};
}

void overview_rarest_close(struct overview_rarest *rarest)
{
    for (size_t k = 0; k < OVERVIEW_PLANES; k++)
        free(rarest->planes[k]);
    *rarest = (struct overview_rarest){.bits = 0};
}

static void add_word(struct overview_rarest *rarest, size_t at, uint64_t carry)
{
    for (size_t k = 0; carry != 0 && k < OVERVIEW_PLANES; k++) {
        uint64_t both;
        if (rarest->planes[k] == NULL)
            rarest->planes[k] = calloc(words_of(rarest), sizeof *rarest->planes[k]);
        if (rarest->planes[k] == NULL)
            return;
        both = rarest->planes[k][at] & carry;
        rarest->planes[k][at] ^= carry;
        carry = both;
    }
    for (size_t k = 0; carry != 0 && k < OVERVIEW_PLANES; k++) /* those stay at the most there is */
        rarest->planes[k][at] |= carry;
}

void overview_rarest_add_words(struct overview_rarest *rarest, const uint64_t *words)
{
    for (size_t i = 0; i < words_of(rarest); i++)
        add_word(rarest, i, words[i]);
}

void overview_rarest_add_bytes(struct overview_rarest *rarest, const uint8_t *bytes, size_t n)
{
    for (size_t i = 0; i < words_of(rarest) && i * 8 < n; i++) {
        uint64_t word = 0;
        for (size_t k = 0; k < 8 && i * 8 + k < n; k++)
            word |= (uint64_t)bytes[i * 8 + k] << (8 * k);
        add_word(rarest, i, word);
    }
}

uint32_t overview_rarest_fewest(const struct overview_rarest *rarest)
{
    uint32_t fewest = rarest->bits == 0 ? 0 : UINT32_MAX;
    for (size_t i = 0; i < words_of(rarest) && fewest > 0; i++) {
        uint32_t left = rarest->bits - (uint32_t)i * 64, count = 0;
        uint64_t lowest = left >= 64 ? UINT64_MAX : ((uint64_t)1 << left) - 1; /* bits that may have it */
        for (size_t k = OVERVIEW_PLANES; k-- > 0;) {
            uint64_t without = rarest->planes[k] == NULL ? lowest : lowest & ~rarest->planes[k][i];
            if (without != 0)
                lowest = without;
            else
                count |= (uint32_t)1 << k;
        }
        if (count < fewest)
            fewest = count;
    }
    return fewest;
}
