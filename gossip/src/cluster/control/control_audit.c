/* A copy of the registry checks that it has the history of the log's members.
 *
 * It does not after all members were restored from an older snapshot. They then have a lower index than the
 * copy, or another registry at the same index, and incremental pulls never repair that. Each answer to a pull
 * is therefore compared with the copy, and once the dissent prevails (dissent.h) the next pull replaces the
 * copy.
 *
 * Within one history, all members but one can have a lower index too, because they learn of a commit after the
 * leader. But a leader never lacks an entry of its own term or an earlier one (control_serve.c), and after a
 * later term has committed an entry, no majority answers in the former term. So lacks count only within one term,
 * and only together with the leader's. That holds however late the answers arrive.
 *
 * A volume that was created after the snapshot then leaves the registry without having been deleted. It is
 * reported as lost, so that the node keeps what it has of it. */
#include "cluster/control/control.h"
#include "gossip/scope.h"

#include <string.h>

/* A member applies an entry a heartbeat after the leader, and a new member only after an election. */
#define LAG_ELECTIONS 3
/* Between two writes of the time at which the copy was current. */
#define CONFIRM_MS  (3600 * 1000)
#define CONFIRM_KEY "Vt"

uint64_t control_audit_fingerprint(const struct control_registry *registry,
                                   const struct gossip_principal *viewer)
{
    uint64_t hash = 0;
    for (size_t i = 0; i < registry->n; i++) {
        struct gossip_volume scratch;
        const struct gossip_volume *volume = gossip_scope_mask(viewer, registry->by_id[i], &scratch);
        hash = gossip_mix(hash ^ replica_u64_decode(volume->id.bytes));
        hash = gossip_mix(hash ^ volume->index);
        hash = gossip_mix(hash ^ volume->deleted ^ (uint64_t)volume->configuration.phase << 1 ^
                          volume->configuration.epoch << 8);
        hash = gossip_mix(hash ^ replica_vector_count(&volume->configuration.cut));
        for (size_t j = 0; j < volume->configuration.voters_n; j++)
            hash = gossip_mix(hash ^ replica_u64_decode(volume->configuration.voters[j].bytes));
        for (const char *at = volume->name; *at != '\0'; at++)
            hash = gossip_mix(hash ^ (uint8_t)*at);
    }
    return hash | 1;
}

int control_audit_load(struct gossip_control *control)
{
    struct replica_buffer value;
    int rv;
    replica_buffer_init(&value);
    rv = replica_kv_get(control->kv, CONFIRM_KEY, strlen(CONFIRM_KEY), &value);
    if (rv == 0 && value.size == 8)
        control->audit.confirmed_ms = replica_u64_decode(value.data);
    replica_buffer_close(&value);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* The copy is level with the source of the pull, which follows `leader`. */
static void confirm(struct gossip_control *control, const struct replica_id *leader,
                    struct gossip_update *update)
{
    uint8_t value[8];

    /* Any other member may have been offline for days, and still be catching up. */
    if (!replica_id_equal(&control->copy.source, leader))
        return;

    /* An answer is only as recent as its question, because this node may have been suspended in between. */
    control->audit.confirmed_ms = control->copy.asked_wall_ms;
    replica_u64_encode(control->audit.confirmed_ms, value);
    replica_kv_batch_put(&update->log, CONFIRM_KEY, strlen(CONFIRM_KEY), value, sizeof value);
}

/* Whether the dissent is more than the lag of followers. */
static bool is_conclusive(const struct gossip_control *control, const struct replica_id *leader)
{
    const struct dissent *dissent = &control->audit.dissent;
    const int seat = control_member_index(control, leader);

    if (gossip_configuration_decides(&control->members, dissent->contradicts))
        return true;
    return seat >= 0 && ((dissent->lacks | dissent->contradicts) >> seat & 1) != 0;
}

bool control_audit_hear(struct gossip_control *control, const struct replica_id *from,
                        const struct control_claim *claim, struct gossip_update *update)
{
    const struct control_registry *registry = &control->registry;
    struct dissent *dissent = &control->audit.dissent;
    const gossip_seat_set bit = (gossip_seat_set)1 << control_member_index(control, from);
    dissent->lacks &= ~bit;
    dissent->contradicts &= ~bit;
    if (replica_id_is_zero(&claim->leader))
        return false; /* a member without a leader may be far behind */

    if (claim->term != control->audit.term) {
        control->audit.term = claim->term;
        dissent->lacks = 0;
    }
    if (claim->index < registry->index)
        dissent->lacks |= bit;
    else if (claim->index == registry->index &&
             (claim->count != registry->n ||
              (claim->fingerprint != 0 && claim->fingerprint != control_audit_fingerprint(registry, NULL))))
        dissent->contradicts |= bit;
    else if (claim->index == registry->index && control->wall_ms - control->audit.confirmed_ms >= CONFIRM_MS)
        confirm(control, &claim->leader, update);
    if (dissent_is_majority(dissent, &control->members) || dissent->contradicts != 0)
        control->copy.news = true; /* the next pull comes soon */
    return dissent_prevails(dissent, &control->members, control->member,
                            (uint64_t)control->options.election_ms * LAG_ELECTIONS, control->now_ms) &&
           ((dissent->lacks | dissent->contradicts) & bit) != 0 && is_conclusive(control, &claim->leader);
}

/* A deleted volume stays in the registry for a day. A volume that was live more recently cannot have
 * expired, unless it is a PVC and the registry may have been full. */
void control_audit_removing(struct gossip_control *control, const struct gossip_volume *volume,
                            struct gossip_update *update)
{
    struct control_audit *audit = &control->audit;
    const uint64_t live_ms =
        volume->created_ms > audit->confirmed_ms ? volume->created_ms : audit->confirmed_ms;
    const bool may_have_expired =
        control->wall_ms >= live_ms + control->options.deleted_kept_ms ||
        (gossip_volume_is_pvc(volume) && control->copy.staged_n > GOSSIP_VOLUMES_MAX / 2);
    if (volume->deleted || (!control->copy.replaces && may_have_expired))
        return;
    if (replica_grow(&audit->lost, audit->lost_n, &audit->lost_capacity, sizeof *audit->lost) != 0) {
        update->failed = true;
        return;
    }
    audit->lost[audit->lost_n].id = volume->id;
    memcpy(audit->lost[audit->lost_n++].name, volume->name, sizeof volume->name);
    gossip_update_note(update, GOSSIP_NOTE_VOLUME_LOST, &volume->id, NULL, NULL);
}

void control_audit_taken_over(struct gossip_control *control, const struct replica_id *leader,
                              struct gossip_update *update)
{
    memset(&control->audit.dissent, 0, sizeof control->audit.dissent);
    confirm(control, leader, update);
}

const char *control_audit_lost_name(const struct gossip_control *control, const struct replica_id *volume)
{
    for (size_t i = 0; i < control->audit.lost_n; i++)
        if (replica_id_equal(&control->audit.lost[i].id, volume))
            return control->audit.lost[i].name;
    return "volume";
}
