#include "services/bench/rate.h"

#include <stdio.h>

#define UNITS_N 4

/* Scales *value to below 1000, and returns the index of its unit. */
static int scale(double *value, double base)
{
    int unit = 0;
    for (*value /= base; *value >= 999.5 && unit < UNITS_N - 1; unit++)
        *value /= base;
    return unit;
}

/* For three significant digits. */
static int decimals(double value)
{
    return value < 9.995 ? 2 : value < 99.95 ? 1 : 0;
}

struct node_bench_rate node_bench_rate_format(uint64_t bytes_per_second)
{
    double bytes = (double)bytes_per_second, bits = 8 * bytes;
    const char bytes_unit = "KMGT"[scale(&bytes, 1024)], bits_unit = "kMGT"[scale(&bits, 1000)];
    struct node_bench_rate rate;
    snprintf(rate.text, sizeof rate.text, "%.*f %ciB/s (%.*f %cbit/s)", decimals(bytes), bytes, bytes_unit,
             decimals(bits), bits, bits_unit);
    return rate;
}
