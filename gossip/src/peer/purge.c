#include "gossip/purge.h"

#include "peer/peer.h"
#include "replica/mutant.h"
#include "replica/view_partial.h"
#include "retention/purge.h"

void gossip_purge_set_examiner(struct gossip_peer *peer, gossip_survey_examine_fn *examine, void *context)
{
    peer->survey.examine = examine;
    peer->survey.examine_context = context;
}

enum gossip_purge_progress gossip_purge_progress(const struct gossip_peer *peer,
                                                 const struct replica_id *volume)
{
    return retention_purge_progress(&peer->retention, volume);
}

uint64_t gossip_purge_count_in_view(const struct gossip_peer *peer, const struct replica_view *view)
{
    const struct replica_path records = {REPLICA_PURGE_RECORDS, sizeof REPLICA_PURGE_RECORDS - 1};
    const struct replica_view_options *options = &replica_view_info(view)->options;
    const struct replica_volume *volume = gossip_peer_volume(peer, &options->volume);
    uint64_t n = 0;
    if (volume == NULL)
        return 0;
    if (retention_purge_has_hidden(&peer->retention, &options->volume))
        return replica_purge_state(volume)->records_n;
    if ((options->flags & REPLICA_VIEW_LAYERED) != 0 || replica_view_is_partial(options))
        return 0;
    return replica_map_children(replica_volume_map(volume), records, options->snapshot, &n) == 0 ? n : 0;
}

static bool has_erased_versions(enum gossip_purge_progress progress)
{
    return progress != GOSSIP_PURGE_STARTING && progress != GOSSIP_PURGE_ERASING &&
           progress != GOSSIP_PURGE_AWAITING_COMMIT;
}

/* A node without a seat keeps no proposals of others, and reports its own commits at any stage. */
static bool holds_barrier(const struct gossip_survey_node *node)
{
    if (node->state != GOSSIP_SURVEY_ERASING)
        return false;
    return node->report == NULL || (!has_erased_versions(node->report->progress) &&
                                    (node->has_seat || node->report->progress != GOSSIP_PURGE_ERASING));
}

int gossip_purge_poll_barrier(const struct gossip_peer *peer, const struct replica_id *volume,
                              const struct replica_id *id, struct gossip_survey **survey)
{
    const struct replica_volume *replica = gossip_peer_volume(peer, volume);
    const struct gossip_survey_result *result;
    int rv = 0;
    if (replica == NULL || gossip_control_volume(peer->control, volume) == NULL)
        return REPLICA_E_DELETED;
    if (*survey == NULL && !has_erased_versions(gossip_purge_progress(peer, volume)))
        return REPLICA_E_BUSY;
    if (*survey == NULL)
        rv = gossip_survey_new(gossip_peer_rpc(peer), volume, &replica_purge_state(replica)->digest, id,
                               survey);
    if (rv == 0)
        rv = gossip_survey_poll(*survey, &result);
    if (rv != 0)
        return rv;
    for (size_t i = 0; i < result->n && !REPLICA_MUTANT(PURGE_WITHOUT_BARRIER); i++)
        rv = holds_barrier(&result->nodes[i]) ? REPLICA_E_BUSY : rv;
    gossip_survey_destroy(survey);
    return rv;
}

bool gossip_purge_defers_reads(const struct gossip_peer *peer, const struct replica_id *volume)
{
    return purge_return_defers(&peer->returns, volume);
}

bool gossip_purge_take_discarded(struct gossip_peer *peer)
{
    return retention_purge_take_discarded(&peer->retention);
}

bool gossip_purge_begin_wipe(struct gossip_peer *peer)
{
    return retention_purge_begin_wipe(&peer->retention);
}

bool gossip_purge_wipes_path(const struct gossip_peer *peer, const struct replica_id *volume,
                             struct replica_path path)
{
    return retention_purge_wipes_path(&peer->retention, volume, path);
}

void gossip_purge_end_wipe(struct gossip_peer *peer, bool has_succeeded)
{
    retention_purge_end_wipe(&peer->retention, has_succeeded);
}
