#include "gossip/access.h"

#include "cluster/control/control.h"

/* What voters do to keep the volume safe, as opposed to what they do for their users. */
static bool is_replication(const struct gossip_volume *volume, const struct gossip_access *access)
{
    if (!gossip_configuration_has_seat(&volume->configuration, access->peer))
        return false;
    return access->kind == GOSSIP_ACCESS_COMMIT ? access->proposal->tag.action == REPLICA_TAG_CATALOG
                                                : access->kind != GOSSIP_ACCESS_COPY;
}

int gossip_access_check(const struct gossip_control *control, const struct gossip_access *access)
{
    const struct gossip_volume *volume =
        control == NULL ? NULL : gossip_control_volume(control, access->volume);
    bool is_unrecorded = false;
    if (volume != NULL && (volume->safeguards & GOSSIP_SAFEGUARD_AUDIT) != 0) {
        const bool is_exempt = is_replication(volume, access);
        if (control->auditor != NULL && !(is_exempt && replica_id_equal(access->peer, &control->self)))
            is_unrecorded = control->auditor(control->auditor_context, volume, access) != 0 && !is_exempt;
    }
    if (access->is_denied)
        return REPLICA_E_DENIED;
    return is_unrecorded ? REPLICA_E_IO : 0;
}

int gossip_access_check_metadata(const struct gossip_control *control, const struct replica_id *volume,
                                 const struct replica_id *peer, bool is_permitted)
{
    const struct gossip_access access = {
        .kind = GOSSIP_ACCESS_METADATA, .volume = volume, .peer = peer, .is_denied = !is_permitted};
    return gossip_access_check(control, &access);
}

int gossip_access_check_request(const struct gossip_control *control, const struct replica_id *volume,
                                const struct replica_id *peer, const char *action, bool is_permitted)
{
    const struct gossip_access access = {.kind = GOSSIP_ACCESS_REQUEST,
                                         .volume = volume,
                                         .peer = peer,
                                         .action = action,
                                         .is_denied = !is_permitted};
    return gossip_access_check(control, &access);
}

int gossip_access_check_copy(const struct gossip_control *control, const struct replica_id *volume,
                             const struct replica_id *peer, const struct replica_id *target)
{
    const struct gossip_access access = {
        .kind = GOSSIP_ACCESS_COPY, .volume = volume, .peer = peer, .id = target};
    return replica_id_equal(volume, target) ? 0 : gossip_access_check(control, &access);
}

void gossip_access_set_auditor(struct gossip_control *control, gossip_auditor_fn auditor, void *context)
{
    control->auditor = auditor;
    control->auditor_context = context;
}
