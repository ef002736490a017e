#include "replica/hlc.h"

#include "replica/mutant.h"

#include <assert.h>

#define DISPLACED ((uint64_t)1 << (REPLICA_HLC_COUNTER_BITS - 1))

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
