/* Bounds on unsigned sizes and times. */
#ifndef REPLICA_NUMBER_H
#define REPLICA_NUMBER_H

#include <stdint.h>

static inline uint64_t replica_min(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static inline uint64_t replica_max(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

/* By how much a exceeds b, or 0. */
static inline uint64_t replica_excess(uint64_t a, uint64_t b)
{
    return a > b ? a - b : 0;
}

/* If low is above high, a value below low becomes low. */
static inline uint64_t replica_clamp(uint64_t value, uint64_t low, uint64_t high)
{
    return value < low ? low : replica_min(value, high);
}

#endif
