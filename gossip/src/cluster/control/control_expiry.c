/* How deleted volumes leave the registry.
 *
 *   deleted ── EXPIRE ──────────────────────────────────▶ removed
 *      └── EXPIRE, if scheduled ──▶ erasing ── DROP ────────▲
 *
 *   deleted ── FREE ────────────────────────────────────▶ freed ── EXPIRE ──▶ removed
 *      └── FREE, if scheduled ────▶ erasing ── DROP ────────▲
 *
 * Outside of this module, a freed volume is gone. Its record stays until its day ends, because a node that has missed the
 * deletion would otherwise take the volume for lost (control_audit.c), and would keep its data.
 *
 * A volume expires after a day. The oldest deleted PVCs expire earlier if a new volume finds the registry almost full.
 * All members must apply an entry identically, so these constants are part of the protocol. */
#include "cluster/control/control.h"

#include "replica/mutant.h"

#include <assert.h>

/* Room is made before the registry is full, because an erasure takes time. It is made for several volumes, because each
 * removal makes all copies pull the whole registry. */
#define ROOM_MIN       32
#define ROOM_MAX       64
#define ERASURE_MS_MAX (30 * GOSSIP_DELETED_KEPT_MS) /* The bucket itself may be gone. */

static bool is_expired(const struct gossip_control *control, const struct gossip_volume *volume,
                       uint64_t time_ms)
{
    const uint64_t kept_ms =
        volume->bucket.erasure == GOSSIP_ERASURE_RUNNING ? ERASURE_MS_MAX : control->options.deleted_kept_ms;
    return volume->deleted && time_ms >= volume->deleted_ms && time_ms - volume->deleted_ms >= kept_ms;
}

/* Returns the oldest deleted PVC, or NULL if the registry will have `room` once the running erasures have ended. */
static const struct gossip_volume *find_victim(const struct control_registry *registry, size_t room)
{
    const struct gossip_volume *oldest = NULL;
    size_t staying_n = registry->n;
    for (size_t i = 0; i < registry->n && staying_n + room > GOSSIP_VOLUMES_MAX; i++) {
        const struct gossip_volume *volume = registry->by_id[i];
        if (volume->bucket.erasure == GOSSIP_ERASURE_RUNNING)
            staying_n--;
        else if (volume->deleted && gossip_volume_is_pvc(volume) &&
                 (oldest == NULL || volume->deleted_ms < oldest->deleted_ms))
            oldest = volume;
    }
    return staying_n + room > GOSSIP_VOLUMES_MAX ? oldest : NULL;
}

void control_expiry_remove(struct gossip_control *control, struct replica_id id, struct gossip_update *update)
{
    control_registry_erase_volume(&id, update);
    control_registry_remove(&control->registry, &id);
}

const struct gossip_volume *control_expiry_apply(struct gossip_control *control,
                                                 const struct control_proposal *proposal,
                                                 struct gossip_update *update)
{
    const struct gossip_volume *next = NULL;
    for (size_t i = control->registry.n; i > 0; i--) {
        const struct gossip_volume *volume = control->registry.by_id[i - 1];
        if (!is_expired(control, volume, proposal->time_ms))
            continue;
        if (volume->bucket.erasure == GOSSIP_ERASURE_SCHEDULED)
            next = volume;
        else
            control_expiry_remove(control, volume->id, update);
    }
    if (next != NULL || proposal->features == 0)
        return next;
    while ((next = find_victim(&control->registry, ROOM_MAX)) != NULL &&
           next->bucket.erasure == GOSSIP_ERASURE_NONE)
        control_expiry_remove(control, next->id, update);
    return next;
}

/* The leader */

void control_expiry_propose(struct gossip_control *control, struct gossip_update *update)
{
    for (size_t i = 0; i < control->registry.n && control->registry.index == control_log_last(&control->log);
         i++)
        if (is_expired(control, control->registry.by_id[i], control->wall_ms))
            control_replicate_append(control, &(struct control_proposal){.kind = CONTROL_EXPIRE}, update);
}

/* The leader decides this before it appends the entry, because members of 0.4 would apply it regardless. Its
 * log has every entry that will precede the new one. */
bool control_expiry_is_outdated(const struct gossip_control *control, const struct control_proposal *proposal)
{
    assert(control->role == CONTROL_LEADING);

    if (proposal->kind != CONTROL_DELETE || proposal->epoch == 0 || REPLICA_MUTANT(IDLE_DELETES_CHANGED))
        return false;

    const struct gossip_volume *volume = control_registry_find(&control->registry, &proposal->volume);
    if (volume == NULL || volume->index != proposal->epoch)
        return true;

    for (uint64_t index = control_log_last(&control->log); index > control->registry.index; index--) {
        const enum control_kind kind = control_log_at(&control->log, index)->kind;

        if (kind != CONTROL_DECIDE && kind != CONTROL_LOOKUP) /* It may change the record. */
            return true;
    }
    return false;
}

void control_expiry_make_room(struct gossip_control *control, struct gossip_update *update)
{
    struct control_proposal proposal = {.kind = CONTROL_EXPIRE, .features = GOSSIP_FEATURE_DISPOSAL};
    const size_t unapplied_n = (size_t)(control_log_last(&control->log) - control->registry.index);
    struct replica_id older;
    if (find_victim(&control->registry, ROOM_MIN + unapplied_n) != NULL &&
        control_feature_check(control, &proposal, &older) == 0)
        control_replicate_append(control, &proposal, update);
}
