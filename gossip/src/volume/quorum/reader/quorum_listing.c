#include "volume/quorum/reader/quorum_listing.h"

#include "gossip/origin.h"
#include "replica/origin.h"
#include "replica/origin_shown.h"

#include <stdio.h>

void quorum_listing_fail(struct gossip_quorum *quorum, struct reload *reload, struct gossip_update *update)
{
    const struct gossip_volume *volume = gossip_control_volume(quorum->control, &reload->volume);
    const char *name = volume != NULL ? volume->name : "";
    char reason[128 + 2 * GOSSIP_VOLUME_NAME_MAX];
    snprintf(reason, sizeof reason,
             "this node has no complete listing of the origin of volume %s; run `remora refresh %s`", name,
             name);
    quorum_reader_end_fail(quorum, reload, REPLICA_E_UNLISTED, reason, update);
}

bool quorum_listing_admit(struct gossip_quorum *quorum, struct reload *reload,
                          const struct replica_view_options *view, struct gossip_snapshot *target,
                          struct gossip_update *update)
{
    if (view->version.kind != REPLICA_VIEW_LATEST || (view->flags & REPLICA_VIEW_READ_ONLY) == 0 ||
        !gossip_origin_is(gossip_control_volume(quorum->control, &reload->volume)))
        return true;
    const struct replica_volume *volume = attached_volume_replica(quorum->table, &reload->volume);
    struct replica_origin_listing newest;
    const bool has_begun =
        replica_origin_listing(replica_volume_map(volume), target->apply_seq, &newest) == 0 &&
        newest.stamp.hlc != 0;
    const uint64_t seq = has_begun ? replica_origin_shown_seq(volume, target->apply_seq) : 0;
    if (seq != 0) {
        /* The vector of an earlier place is not known. That of the view claims no more than the place has. */
        if (seq != target->apply_seq)
            *target = (struct gossip_snapshot){
                .apply_seq = seq, .vector = reload->open ? (struct replica_vector){0} : view->vector};
        return true;
    }
    /* The node's own views are not lazy. They only bring the replica up to date, which must not wait for a refresh. */
    reload->awaits_listing =
        has_begun && reload->mode != GOSSIP_RELOAD_LOCAL && (!reload->open || view->is_lazy);
    if (!reload->awaits_listing)
        quorum_listing_fail(quorum, reload, update);
    return false;
}
