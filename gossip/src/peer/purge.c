#include "gossip/purge.h"

#include "peer/peer.h"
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
