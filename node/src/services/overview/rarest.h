/* rarest: of many bitmaps, how many have the bit that the fewest have. Counts 64 bits at once: plane k holds bit k of
 * each count, and a bitmap is added as one adds by hand, with carries. */
#ifndef NODE_OVERVIEW_RAREST_H
#define NODE_OVERVIEW_RAREST_H

#include <stddef.h>
#include <stdint.h>

#define OVERVIEW_PLANES 16 /* counts stop at 65,535 */

struct overview_rarest {
    uint32_t bits;
    uint64_t *planes[OVERVIEW_PLANES]; /* each made when a count reaches it */
};

/* bits: of each bitmap; 0: nothing is counted. rarest is {0} otherwise. */
void overview_rarest_init(struct overview_rarest *rarest, uint32_t bits);
void overview_rarest_close(struct overview_rarest *rarest);
/* Bit i is in word i / 64, bit i % 64. What there is no memory for is not counted. */
void overview_rarest_add_words(struct overview_rarest *rarest, const uint64_t *words);
/* Bit i is in byte i / 8, bit i % 8. After n bytes there are only zeros. */
void overview_rarest_add_bytes(struct overview_rarest *rarest, const uint8_t *bytes, size_t n);
uint32_t overview_rarest_fewest(const struct overview_rarest *rarest);

#endif
