/* quantity: sizes and durations as people write them, for settings and for the command line. Any thread. */
#ifndef NODE_QUANTITY_H
#define NODE_QUANTITY_H

#include <stdint.h>

#define NODE_SECOND_MS UINT64_C(1000)
#define NODE_DAY_MS    (86400 * NODE_SECOND_MS)

/* "1000", "10G", "10gb", "10 GiB", "1.5T". K, M, G, T and P are powers of 1024 however they are spelled. A fraction
 * needs one of them, and is rounded down to bytes. Errors: INVALID. */
int node_quantity_parse_size(const char *text, uint64_t *ret_bytes);

/* "90s", "1.5h", "10 min", "7 days", "1h30m", "250ms", "2w". A bare number counts in unit_ms, and is refused if that is
 * 0. Errors: INVALID, also for more than 10,000 years. */
int node_quantity_parse_duration(const char *text, uint64_t unit_ms, uint64_t *ret_ms);

#endif
