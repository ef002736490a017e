#include "daemon/revocation/roll.h"

#include <stdlib.h>

#define ANSWER_MS 2000 /* A handshake takes a few round trips. */

static int compare_roll_members(const void *a, const void *b)
{
    return replica_id_compare(&((const struct node_roll_member *)a)->store,
                              &((const struct node_roll_member *)b)->store);
}

/* Returns whether the member is alive and its credential is still unknown. */
static bool refresh_member(const struct node_roll *roll, struct node_roll_member *member)
{
    const struct gossip_member *membership = gossip_peer_member(node_get_peer(roll->node));
    struct gossip_member_record record;
    member->is_alive = gossip_member_is_alive(membership, &member->store);
    if (member->peer.lineage.n == 0 && gossip_member_find(membership, &member->store, &record))
        node_transport_find_peer(node_get_transport(roll->node), &member->store, record.endpoint,
                                 &member->peer);
    return member->is_alive && member->peer.lineage.n == 0;
}

int node_roll_init(struct node_roll *roll, struct node *node)
{
    const struct gossip_member *membership = gossip_peer_member(node_get_peer(node));
    const size_t capacity = gossip_member_count(membership);
    struct gossip_member_record self, record;
    *roll = (struct node_roll){.node = node,
                               .members = calloc(capacity, sizeof *roll->members),
                               .until_ms = node_now_ms() + ANSWER_MS};
    if (roll->members == NULL)
        return REPLICA_E_NOMEM;
    gossip_member_self(membership, &self);
    for (size_t cursor = 0; roll->n < capacity && gossip_member_next(membership, &cursor, &record);) {
        struct node_roll_member *member = &roll->members[roll->n++];
        member->store = record.store;
        member->is_self = replica_id_equal(&record.store, &self.store);
        if (member->is_self)
            member->peer =
                (struct node_transport_peer){.lineage = *node_keyring_lineage(node_get_keyring(node), 0)};
        if (refresh_member(roll,
                           member)) /* Opening the link reveals the node's credential to the transport. */
            gossip_revocation_compare(gossip_peer_revocation(node_get_peer(node)), &member->store);
    }
    qsort(roll->members, roll->n, sizeof *roll->members, compare_roll_members);
    return 0;
}

void node_roll_close(struct node_roll *roll)
{
    free(roll->members);
}

bool node_roll_continue(struct node_roll *roll)
{
    size_t unknown = 0;
    for (size_t i = 0; i < roll->n; i++)
        unknown += refresh_member(roll, &roll->members[i]);
    return unknown > 0 && node_now_ms() < roll->until_ms;
}

struct node_roll_member *node_roll_find(const struct node_roll *roll, const struct replica_id *store)
{
    const struct node_roll_member key = {.store = *store};
    return bsearch(&key, roll->members, roll->n, sizeof key, compare_roll_members);
}

const struct node_key_info *node_roll_find_key(const struct node_roll *roll, const struct replica_id *id)
{
    const struct node_key_info *key = NULL;
    for (size_t i = 0; i < roll->n && key == NULL; i++)
        key = node_lineage_find(&roll->members[i].peer.lineage, id);
    return key;
}

bool node_roll_breaks_quorum(const struct node_roll *roll, const struct gossip_configuration *configuration,
                             const struct replica_id *id)
{
    struct node_revoked *revoked = node_revoker_set(node_get_revoker(roll->node));
    const struct node_key_info *key = node_roll_find_key(roll, id);
    struct gossip_seats seats;
    gossip_seat_set remaining = 0;
    bool may_remove = false;
    gossip_configuration_seats(configuration, &seats);
    for (size_t i = 0; i < seats.n; i++) {
        const struct node_roll_member *voter = node_roll_find(roll, &seats.stores[i]);
        if (voter == NULL || voter->peer.lineage.n == 0)
            may_remove = may_remove || key == NULL || key->role == GOSSIP_ROLE_VOTER;
        else if (node_lineage_find(&voter->peer.lineage, id) != NULL)
            may_remove = true;
        else if (voter->is_alive && !node_revoked_covers(revoked, &voter->peer.lineage))
            remaining |= (gossip_seat_set)1 << i;
    }
    return may_remove && !gossip_configuration_decides(configuration, remaining);
}
