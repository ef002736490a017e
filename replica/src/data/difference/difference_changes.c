/* The changes between a chunk and its prediction, as two streams of bytes: gaps and values.
 *
 * A change is the little-endian word that begins at a differing byte, so tensors at odd offsets cost no more than others. Gaps are
 * counted in bytes. Within a tensor of 16-bit numbers they are all even, and the entropy coder removes the unused bit. */
#include "data/difference/difference.h"

#define GAP_ONLY   254 /* From this gap on, no change follows. It is even, like the gaps that it splits. */
#define VALUE_WIDE 255 /* The value is in the next two bytes. */
#define BLOCK      ((size_t)4096) /* The masks and positions of a block stay in the first-level cache. */
/* Changes in a lane that are listed without a branch, which would be mispredicted in every second lane. */
#define UNROLLED 3
/* A change counts as this many literal bytes: it takes up to four, and the time of many more. */
#define CHANGE_COST 4

static uint16_t word_at(const uint8_t *bytes)
{
    return (uint16_t)(bytes[0] | bytes[1] << 8);
}

/* Lists the differing bytes of a block. Returns their number. */
static size_t list_positions(const uint8_t *a, const uint8_t *b, size_t n, uint16_t ret_positions[BLOCK + 1])
{
    const size_t lanes = (n + DIFFERENCE_LANE - 1) / DIFFERENCE_LANE;
    uint64_t masks[BLOCK / DIFFERENCE_LANE];
    size_t count = 0;
    difference_masks(a, b, DIFFERENCE_LANE, lanes, masks);
    for (size_t lane = 0; lane < lanes; lane++) {
        uint64_t mask = masks[lane];
        do {
#pragma GCC unroll 3
            for (int i = 0; i < UNROLLED; i++) {
                ret_positions[count] =
                    (uint16_t)(lane * DIFFERENCE_LANE + (size_t)__builtin_ctzll(mask | (uint64_t)1 << 63));
                count += mask != 0;
                mask &= mask - 1;
            }
        } while (mask != 0);
    }
    return count;
}

static uint8_t *put_gap(uint8_t *out, size_t gap)
{
    for (; gap >= GAP_ONLY; gap -= GAP_ONLY)
        *out++ = GAP_ONLY;
    *out++ = (uint8_t)gap;
    return out;
}

static uint8_t *put_value(uint8_t *out, uint16_t added)
{
    const uint16_t zigzag = (uint16_t)(added << 1 ^ -(added >> 15));
    if (zigzag >= VALUE_WIDE) {
        *out++ = VALUE_WIDE;
        *out++ = (uint8_t)(zigzag >> 8);
    }
    *out++ = (uint8_t)zigzag;
    return out;
}

bool difference_changes_find(struct replica_difference_coder *coder, size_t n)
{
    const size_t gaps_max =
        replica_excess(difference_size_max(n), coder->streams_n[DIFFERENCE_LITERALS]) / CHANGE_COST;
    uint8_t *gaps = coder->streams[DIFFERENCE_GAPS], *values = coder->streams[DIFFERENCE_VALUES];
    uint16_t positions[BLOCK + 1];
    size_t next = 0;
    memset(coder->actual + n, 0, DIFFERENCE_LANE);
    memset(coder->predicted + n, 0, DIFFERENCE_LANE);
    for (size_t block = 0; block < n; block += BLOCK) {
        const size_t count = list_positions(coder->actual + block, coder->predicted + block,
                                            replica_min(BLOCK, n - block), positions);
        for (size_t i = 0; i < count; i++) {
            const size_t at = block + positions[i];
            if (at < next)
                continue; /* It is the high byte of the previous change. */
            gaps = put_gap(gaps, at - next);
            values =
                put_value(values, (uint16_t)(word_at(coder->actual + at) - word_at(coder->predicted + at)));
            next = at + 2;
        }
        /* This also keeps both streams within their buffers. */
        if ((size_t)(gaps - coder->streams[DIFFERENCE_GAPS]) > gaps_max)
            return false;
    }
    coder->streams_n[DIFFERENCE_GAPS] = (size_t)(gaps - coder->streams[DIFFERENCE_GAPS]);
    coder->streams_n[DIFFERENCE_VALUES] = (size_t)(values - coder->streams[DIFFERENCE_VALUES]);
    return true;
}

bool difference_changes_apply(struct replica_difference_coder *coder, size_t n)
{
    const uint8_t *gap = coder->streams[DIFFERENCE_GAPS], *gaps_end = gap + coder->streams_n[DIFFERENCE_GAPS];
    const uint8_t *value = coder->streams[DIFFERENCE_VALUES],
                  *values_end = value + coder->streams_n[DIFFERENCE_VALUES];
    coder->predicted[n] = 0;
    for (size_t at = 0; gap < gaps_end; gap++) {
        unsigned zigzag, word;
        at += *gap;
        if (*gap >= GAP_ONLY)
            continue;
        if (at >= n || value == values_end)
            return false;
        zigzag = *value++;
        if (zigzag == VALUE_WIDE) {
            if (values_end - value < 2)
                return false;
            zigzag = (unsigned)value[0] << 8 | value[1];
            value += 2;
        }
        word = word_at(coder->predicted + at) + (zigzag >> 1 ^ -(zigzag & 1));
        coder->predicted[at++] = (uint8_t)word;
        coder->predicted[at++] = (uint8_t)(word >> 8);
    }
    return value == values_end;
}
