#include "replica/origin_shown.h"

#include "replica/mutant.h"
#include "replica/origin.h"

#define PARTS_MAX 256 /* incomplete commits that are passed over; the largest refresh has fewer */

uint64_t replica_origin_shown_seq(const struct replica_volume *volume, uint64_t apply_seq)
{
    const struct replica_map *map = replica_volume_map(volume);
    struct replica_origin_listing listing;
    if (replica_origin_listing(map, apply_seq, &listing) != 0 || listing.stamp.hlc == 0 ||
        REPLICA_MUTANT(ORIGIN_SHOW_INCOMPLETE))
        return apply_seq;
    for (size_t i = 0; !listing.is_complete; i++) {
        const struct replica_stamp base = listing.base;
        if (i == PARTS_MAX || listing.apply_seq <= replica_volume_state(volume)->swept_seq)
            return 0;
        apply_seq = listing.apply_seq - 1;
        /* An image may have skipped a complete listing, and an earlier one would be stale. */
        if (replica_origin_listing(map, apply_seq, &listing) != 0 ||
            replica_stamp_compare(&listing.stamp, &base) != 0)
            return 0;
    }
    return apply_seq;
}
