#include "daemon/revocation/exclusion.h"

#include <string.h>

#define REFUSALS_MAX 64 /* of the most recently used links */

/* Any member could claim a revocation. While this node has peers, it believes only the members of the control log. */
static bool is_credible(const struct gossip_peer *peer, const char *endpoint)
{
    const struct gossip_configuration *log = gossip_control_members(gossip_peer_control(peer));
    const struct gossip_member *member = gossip_peer_member(peer);
    struct gossip_member_record record;
    for (size_t i = 0; i < log->voters_n; i++)
        if (gossip_member_find(member, &log->voters[i], &record) && strcmp(record.endpoint, endpoint) == 0)
            return true;
    return gossip_member_alive(member) <= 1;
}

bool node_exclusion_is_revoked(struct node *node)
{
    struct node_refusal refusals[REFUSALS_MAX];
    const size_t n = node_transport_refusals(node_get_transport(node), refusals, REFUSALS_MAX);
    for (size_t i = 0; i < n; i++)
        if (strstr(refusals[i].reason, "revoked") != NULL &&
            is_credible(node_get_peer(node), refusals[i].endpoint))
            return true;
    return false;
}
