#include "volume/quorum/voter/quorum_origin.h"

#include "gossip/origin.h"
#include "replica/mutant.h"

int quorum_origin_check(const struct gossip_volume *volume, const struct replica_closure *closure,
                        bool is_voter)
{
    const struct replica_closure_origin *seen = &closure->origin;
    const bool may_list = is_voter || REPLICA_MUTANT(ORIGIN_LISTED_BY_ANYONE);
    if (!gossip_origin_is(volume)) {
        if (seen->has_ids && !REPLICA_MUTANT(ORIGIN_ID_IN_ANY_VOLUME))
            return REPLICA_E_MALFORMED;
        return seen->has_marker ? REPLICA_E_READONLY : 0;
    }
    if (seen->has_forgery && !REPLICA_MUTANT(ORIGIN_ID_UNCHECKED))
        return REPLICA_E_MALFORMED;
    if (seen->has_other_data)
        return REPLICA_E_READONLY;
    if (!closure->scanned || (!seen->has_marker && !seen->touches_tree))
        return 0;
    /* Programs on a voter cannot write the marker or the record of a purge, because both are reserved. */
    return may_list && (seen->has_marker || closure->touches_purges) ? 0 : REPLICA_E_READONLY;
}
