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

static bool is_revoked(struct node *node)
{
    struct node_refusal refusals[REFUSALS_MAX];
    const size_t n = node_transport_refusals(node_get_transport(node), refusals, REFUSALS_MAX);
    for (size_t i = 0; i < n; i++)
        if (strstr(refusals[i].reason, "revoked") != NULL &&
            is_credible(node_get_peer(node), refusals[i].endpoint))
            return true;
    return false;
}

static bool has_expired(struct node *node)
{
    const struct node_keyring *keyring = node_get_keyring(node);
    if (keyring == NULL)
        return false;

    const uint64_t expires_ms = node_keyring_expires(keyring);
    return expires_ms != 0 && expires_ms <= node_wall_ms();
}

const char *node_exclusion_reason(struct node *node)
{
    if (has_expired(node))
        return "this node's credential has expired";
    if (is_revoked(node))
        return "this node's credential has been revoked";
    return NULL;
}
