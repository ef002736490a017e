/* A takeover (gossip/takeover.h): whether this node may take over, what that costs, and what it keeps of each volume. */
#include "gossip/takeover.h"

#include "bucket/backlog/bucket_backlog.h"
#include "cluster/control/control.h"
#include "peer/peer.h"
#include "replica/history.h"

/* The commits that survive: all that this store shows, and all that it has acknowledged. */
static struct replica_vector find_kept(const struct replica_volume_state *state)
{
    struct replica_vector kept = state->held;
    (void)replica_vector_join(&kept, &state->applied);
    return kept;
}

/* The dots of `vector` that `other` lacks. */
static uint64_t count_beyond(const struct replica_vector *vector, const struct replica_vector *other)
{
    uint64_t n = 0;
    for (size_t i = 0; i < vector->n; i++) {
        const uint64_t seq = replica_vector_get(other, &vector->entries[i].actor);
        n += vector->entries[i].seq > seq ? vector->entries[i].seq - seq : 0;
    }
    return n;
}

static enum gossip_takeover_action choose_action(const struct gossip_peer *peer,
                                                 const struct gossip_volume *entry)
{
    const struct replica_volume *volume = gossip_peer_volume(peer, &entry->id);
    if (control_takeover_has_majority(peer->control, &entry->configuration))
        return GOSSIP_TAKEOVER_HEALTHY;
    /* A voter that has not applied the history of earlier voters would have to cut below what is already final. */
    return volume != NULL && gossip_configuration_counts(&entry->configuration, &peer->self) &&
                   !replica_volume_state(volume)->map_lost &&
                   replica_vector_covers(&replica_volume_state(volume)->applied, &entry->configuration.cut)
               ? GOSSIP_TAKEOVER_TAKEN
               : GOSSIP_TAKEOVER_ELSEWHERE;
}

static void pack_volume(const struct gossip_peer *peer, const struct gossip_volume *entry,
                        struct replica_buffer *out)
{
    const enum gossip_takeover_action action = choose_action(peer, entry);
    const struct replica_volume_state none = {.applied_seq = 0},
                                      *state =
                                          action == GOSSIP_TAKEOVER_TAKEN
                                              ? replica_volume_state(gossip_peer_volume(peer, &entry->id))
                                              : &none;
    const struct replica_vector kept = find_kept(state);
    const struct gossip_takeover_volume volume = {.id = entry->id,
                                                  .action = action,
                                                  .last_commit_ms = state->last_commit_ms,
                                                  .lost = count_beyond(&state->committed, &kept),
                                                  .incomplete = count_beyond(&state->applied, &state->held)};
    replica_buffer_append(out, &volume, sizeof volume);
}

static void pack_report(const struct gossip_peer *peer, struct replica_buffer *out)
{
    const struct gossip_control *control = peer->control;
    struct gossip_takeover report = {0};
    for (size_t i = 0; i < control->seats.n; i++)
        if ((int)i != control->self_index)
            report.lost.stores[report.lost.n++] = control->seats.stores[i];
    replica_buffer_append(out, &report, sizeof report);
    for (size_t i = 0; i < gossip_control_volumes(control); i++)
        pack_volume(peer, gossip_control_volume_at(control, i), out);
}

static bool is_applying(const struct gossip_peer *peer)
{
    for (size_t i = 0; i < peer->table.n; i++)
        if (replica_volume_is_applying(peer->table.items[i]->volume))
            return true;
    return false;
}

/* Returns 0, or the error and its reason. */
static int check_takeover(const struct gossip_peer *peer, uint64_t now_ms, const char **ret_reason)
{
    const struct gossip_control *control = peer->control;
    /* Voters that have just died still seem alive, so a leader must be known too. */
    const bool has_majority = control_takeover_has_majority(control, &control->members);
    struct gossip_control_status status;
    gossip_control_status(control, &status);
    *ret_reason =
        "only a storage node whose credential covers all volumes can recover the cluster; run the command on "
        "the surviving voter";
    if (peer->principal.role != GOSSIP_ROLE_VOTER || !peer->principal.every_volume ||
        (!control->keeps_log && !control_takeover_is_seated(control, &peer->self)))
        return REPLICA_E_DENIED;
    *ret_reason = "a majority of the cluster's voters is alive, so there is nothing to recover; lost voters "
                  "are replaced "
                  "automatically";
    if (has_majority && !control_members_is_lost(control) && !replica_id_is_zero(&status.leader))
        return REPLICA_E_REFUSED;
    *ret_reason =
        "this node is still looking for the other voters, or applying commits; try again in a few seconds";
    if (has_majority || now_ms < peer->quorum.began_ms + 2 * (uint64_t)control->options.away_ms ||
        !retention_kept_is_known_of_seats(&peer->retention) || is_applying(peer))
        return REPLICA_E_BUSY;
    return 0;
}

static int take_volume(struct gossip_peer *peer, struct attached_volume *attached,
                       struct gossip_update *update)
{
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    const struct replica_vector kept = find_kept(state), applied = state->applied;
    struct bucket_volume *in_bucket = bucket_find(peer->bucket, &attached->id);
    const bool is_incomplete = !replica_vector_covers(&state->held, &applied);
    /* The only voter must hold all that it shows, or it could never mint. Reads of missing data fail as for damage. */
    const int rv = replica_volume_hold_all(attached->volume, &applied);
    if (rv != 0)
        return rv;
    if (in_bucket != NULL && is_incomplete)
        bucket_backlog_reseed(peer->bucket, in_bucket);
    replica_volume_order_undo(attached->volume, &update->log);
    attached->loaded_seq = state->applied_seq;
    attached_volume_mark(attached, peer->running.batch, update);
    control_takeover_volume(peer->control, &attached->id, &kept, state->promised);
    for (size_t i = 0; i < replica_view_table_count(peer->views); i++) {
        struct replica_view *view = replica_view_table_at(peer->views, i);
        const struct replica_view_info *info = replica_view_info(view);
        if (replica_id_equal(&info->options.volume, &attached->id) &&
            !replica_vector_covers(&kept, &info->own))
            replica_view_lost_history(view, &applied, &update->log);
    }
    return 0;
}

int peer_takeover(struct gossip_peer *peer, const struct gossip_peer_event *event,
                  struct gossip_update *update)
{
    const struct gossip_control_event timer = {.kind = GOSSIP_CONTROL_EVENT_TIMER,
                                               .time = event->time,
                                               .batch = event->batch,
                                               .synced = event->synced};
    struct replica_buffer report;
    const char *reason;
    int rv = check_takeover(peer, event->time.now_ms, &reason);
    if (rv != 0) {
        quorum_answer_code(update, event->request->token, rv, reason, false);
        return 0;
    }
    rv = gossip_control_step(peer->control, &timer, update); /* It learns this step's time and batch. */
    if (rv == 0 && !event->request->dry_run)
        control_takeover_apply_log(peer->control, update);
    replica_buffer_init(&report);
    pack_report(peer, &report);
    for (size_t i = 0; rv == 0 && !event->request->dry_run && i < gossip_control_volumes(peer->control);
         i++) {
        const struct gossip_volume *entry = gossip_control_volume_at(peer->control, i);
        struct attached_volume *attached;
        if (gossip_configuration_has_seat(&entry->configuration, &peer->self))
            rv = quorum_change_open(&peer->quorum, entry, update, &attached);
        if (rv == 0 && choose_action(peer, entry) == GOSSIP_TAKEOVER_TAKEN)
            rv = take_volume(peer, attached_volume_find(&peer->table, &entry->id), update);
    }
    if (rv == 0 && !event->request->dry_run)
        control_takeover_log(peer->control, update);
    if (rv == 0)
        gossip_update_answer(update, event->request->token, 0, &report, true);
    replica_buffer_close(&report);
    return rv;
}
