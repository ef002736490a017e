/* rate: a rate as text, in the unit of files and in the unit of networks. Pure; the command line uses it too. */
#ifndef NODE_BENCH_RATE_H
#define NODE_BENCH_RATE_H

#include <stdint.h>

struct node_bench_rate {
    char text[48];
};
/* "1.16 GiB/s (10.0 Gbit/s)" */
struct node_bench_rate node_bench_rate_format(uint64_t bytes_per_second);

#endif
