#include "volume/replication/lean.h"

#include "replica/mutant.h"
#include "volume/replication/activity.h"

/* After a restart, the map may yet get trees that views showed before. */
bool lean_is_possible(const struct gossip_replication *replication, const struct attached_volume *attached)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    if (state->is_lean)
        return !lean_is_filling(attached);
    return !attached->wants_trees && state->totals.trees.inodes == 0 && !state->map_lost &&
           state->applied_seq >= attached->loaded_seq &&
           !gossip_control_has_seat(replication->control, &attached->id, &replication->self) &&
           !replica_lean_finds_trees(replica_volume_map(attached->volume));
}

bool lean_want_trees(struct attached_volume *attached, struct gossip_update *update)
{
    const bool is_lean = replica_volume_state(attached->volume)->is_lean;
    attached->wants_trees = true;
    if (is_lean && !attached->is_filling) {
        attached->is_filling = update->again = true;
        attached->quiet_until_ms = attached->pull_deadline_ms = 0;
        activity_mark(attached);
    }
    return is_lean;
}

bool lean_is_filling(const struct attached_volume *attached)
{
    return replica_volume_state(attached->volume)->is_lean &&
           (attached->is_filling || (attached->audit.seated && !REPLICA_MUTANT(LEAN_VOTER)));
}

bool lean_is_truncating(const struct attached_volume *attached)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    return lean_is_filling(attached) && state->base_seq < state->applied_seq;
}
