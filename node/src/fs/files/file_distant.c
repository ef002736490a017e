/* Connects to a volume's voters ahead of a read, if all of them are far away.
 *
 * A new or idle TCP connection needs about eight round trips for its first chunk. Opened on demand, the
 * connections to the voters would pass that slow start one after the other. */
#include "fs/files/files_internal.h"

#include "backends/transport/transport.h"
#include "daemon/shell/node.h"
#include "replica/contents_origin.h"

/* Below this round-trip time, a slow start is shorter than the extra chunks may take. */
#define DISTANT_US 20000
/* Connections that have carried nothing for this long are closed, or about to be. */
#define IDLE_MS 5000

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

bool file_distant_connect(struct node_files *files, const struct replica_id *volume,
                          const struct replica_content_id *content, uint64_t offset)
{
    struct node *node = files->node;
    struct gossip_member_record voters[GOSSIP_VOTERS_MAX];

    if (content->length <= GOSSIP_SWARM_SMALL_MAX)
        return false;

    const bool were_idle = node_now_ms() >= files->connected_until_ms;
    files->connected_until_ms = node_now_ms() + IDLE_MS;
    if (!were_idle || offset > 0)
        return false;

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
