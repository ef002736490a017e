#include "replica/hlc.h"

#include "replica/mutant.h"

#include <assert.h>

#define DISPLACED ((uint64_t)1 << (REPLICA_HLC_COUNTER_BITS - 1))
/* The counter of a disputed stamp has the bits 01, then 6 for the logarithm of the possible error in ms, and 8 that count. */
#define DISPUTED      (DISPLACED >> 1)
#define ERROR_SHIFT   8
#define ERROR_LOG_MAX 63

uint64_t replica_hlc_from_ms(uint64_t ms)
{
    return ms << REPLICA_HLC_COUNTER_BITS;
}

uint64_t replica_hlc_to_ms(uint64_t hlc)
{
    return hlc >> REPLICA_HLC_COUNTER_BITS;
}

bool replica_hlc_is_displaced(uint64_t hlc)
{
    return (hlc & DISPLACED) != 0;
}

uint64_t replica_hlc_stamp(uint64_t highest, uint64_t own_ms, uint64_t *clocks_ms, size_t n)
{
    uint64_t clock;
    assert(n >= 1);
    for (size_t i = 1; i < n; i++) /* insertion sort: n is the number of voters */
        for (size_t j = i; j > 0 && clocks_ms[j - 1] > clocks_ms[j]; j--) {
            uint64_t swap = clocks_ms[j];
            clocks_ms[j] = clocks_ms[j - 1];
            clocks_ms[j - 1] = swap;
        }
    clock = clocks_ms[(n - 1) / 2];
    if (own_ms < clock)
        clock = own_ms;
    clock = replica_hlc_from_ms(clock);
    if (highest < UINT64_MAX) /* the end of time: nothing can be ordered after it, and wrapping round would
                                 order before everything */
        highest++;
    const uint64_t latest_ms = own_ms > clocks_ms[n - 1] ? own_ms : clocks_ms[n - 1];
    if (replica_hlc_to_ms(highest) > latest_ms + REPLICA_HLC_SKEW_MS && !replica_hlc_is_displaced(highest) &&
        !REPLICA_MUTANT(STAMP_NEVER_DISPLACED))
        highest = replica_hlc_from_ms(replica_hlc_to_ms(highest)) | DISPLACED;
    return highest > clock ? highest : clock;
}

uint64_t replica_hlc_dispute(uint64_t hlc, uint64_t other_ms)
{
    const uint64_t ms = replica_hlc_to_ms(hlc) + 1;
    uint64_t error_log = 0;
    if (other_ms <= ms + REPLICA_HLC_SKEW_MS || ms > replica_hlc_to_ms(UINT64_MAX))
        return hlc;
    while (error_log < ERROR_LOG_MAX && (other_ms - ms) >> error_log != 0)
        error_log++;
    return replica_hlc_from_ms(ms) | DISPUTED | error_log << ERROR_SHIFT;
}

uint64_t replica_hlc_latest_ms(uint64_t hlc)
{
    const bool is_disputed = (hlc & (DISPLACED | DISPUTED)) == DISPUTED;
    return replica_hlc_to_ms(hlc) + (is_disputed ? (uint64_t)1 << (hlc >> ERROR_SHIFT & ERROR_LOG_MAX) : 0);
}
