/* Hybrid logical clock values (Kulkarni et al. 2014): milliseconds since 1970 in the upper 48 bits, a counter
 * in the lower 16. Pure arithmetic; the caller brings the clock. */
#ifndef REPLICA_HLC_H
#define REPLICA_HLC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define REPLICA_HLC_COUNTER_BITS 16
/* A stamp that is further ahead of a clock than this is not explained by ordinary skew. */
#define REPLICA_HLC_SKEW_MS 5000

/* The smallest value of that millisecond. */
uint64_t replica_hlc_from_ms(uint64_t ms);
uint64_t replica_hlc_to_ms(uint64_t hlc);

/* The stamp rule of a commit: max(highest + 1, min(own clock, median of the answering clocks)), so that it
 * orders after whatever a majority has seen, and one fast clock cannot drag a volume ahead. clocks_ms: n ≥ 1
 * values, reordered in place; the lower median is taken. highest and the result are hlc values, clocks are
 * milliseconds. If highest is ahead of all these clocks, the result is also displaced. */
uint64_t replica_hlc_stamp(uint64_t highest, uint64_t own_ms, uint64_t *clocks_ms, size_t n);

/* Whether a stamp only orders its commit, and does not tell its time, because a wrong clock had moved the volume's stamps
 * into the future. The counter of such a stamp is in its upper half, which ordinary commits never reach. */
bool replica_hlc_is_displaced(uint64_t hlc);

/* Another clock, which is as likely to be right, says that the commit is made at other_ms. If that is much later, this returns
 * a slightly higher stamp that is marked as *disputed*, and otherwise hlc. */
uint64_t replica_hlc_dispute(uint64_t hlc, uint64_t other_ms);
/* The latest time at which the stamp's commit may have been made. A dispute is rounded up to a power of two. */
uint64_t replica_hlc_latest_ms(uint64_t hlc);

#endif
