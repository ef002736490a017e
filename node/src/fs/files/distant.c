#include "fs/files/distant.h"

#include "backends/transport/transport.h"
#include "daemon/shell/node.h"
#include "replica/contents_origin.h"

/* Below this round-trip time, a slow start is shorter than the extra chunks may take. */
#define DISTANT_US 20000

/* Returns the number of distant voters, or 0 if any voter is near. The endpoints are borrowed from
 * membership. */
static size_t find_distant(struct node *node, const struct gossip_configuration *configuration,
                           struct gossip_member_record ret_voters[GOSSIP_VOTERS_MAX])
{
    const struct gossip_member *member = gossip_peer_member(node_get_peer(node));
    struct gossip_member_record self;
    size_t n = 0;

    gossip_member_self(member, &self);
    for (size_t i = 0; i < configuration->voters_n; i++) {
        const struct replica_id *store = &configuration->voters[i];
        if (replica_id_equal(store, &self.store))
            return 0;
        if (!gossip_member_find(member, store, &ret_voters[n]))
            continue;

        const uint64_t round_trip_us =
            node_transport_round_trip_us(node_get_transport(node), store, ret_voters[n].endpoint);
        if (round_trip_us >= DISTANT_US)
            n++;
        else if (round_trip_us > 0)
            return 0;
    }
    return n;
}

bool node_distant_connect(struct node *node, const struct replica_id *volume,
                          const struct replica_content_id *content)
{
    struct gossip_member_record voters[GOSSIP_VOTERS_MAX];

    /* The data of other volumes does not come from their voters. */
    const struct gossip_volume *record =
        gossip_control_volume(gossip_peer_control(node_get_peer(node)), volume);
    if (record == NULL || record->bucket.address[0] != '\0' || replica_contents_origin_is(content))
        return false;

    const size_t n = find_distant(node, &record->configuration, voters);
    for (size_t i = 0; i < n; i++)
        node_transport_expect_pieces(node_get_transport(node), &voters[i].store, voters[i].endpoint);
    return n > 0;
}
