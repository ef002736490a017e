#include "gossip/releases.h"

#include "peer/peer.h"

void gossip_releases_announce(const struct gossip_peer *peer, gossip_releases_keeps_fn *keeps, void *context)
{
    struct quorum_releases *releases = (struct quorum_releases *)&peer->quorum.releases;
    releases->keeps = keeps;
    releases->context = context;
    releases->is_report_due = true;
    if (peer->rpc.wake != NULL)
        peer->rpc.wake(peer->rpc.wake_context);
}
