/* What must hold between any two steps of a peer. These are assertions about our own code, for tests and
 * simulations: nothing that others, apps or the disk do can make them fail. */
#include "peer/peer.h"

#include "bucket/bucket.h"
#include "cluster/control/control.h"
#include "cluster/member/member.h"
#include "transfer/leaves.h"
#include "transfer/traces.h"
#include "volume/replication/activity.h"

#include <assert.h>

#define MEMBERS_CHECKED_MAX                                                                                  \
    64 /* looking through larger tables after each step would take longer than the steps */

static void check_volume(const struct attached_volume *attached)
{
    assert(attached->peers_n <= GOSSIP_SEATS_MAX);
    assert(attached->readers_n <= READERS_MAX);
    assert(attached->marks_n <= MARKS_MAX);
    assert(attached->floor.promises_n <= GOSSIP_VOTERS_MAX);
    for (size_t i = 0; i < attached->marks_n;
         i++) /* else it would be said too early that something is durable */
        assert(attached->marks[i].batch > (i == 0 ? attached->table->synced : attached->marks[i - 1].batch));
    if (attached->applying || attached->marks_n > 0 || attached->wanted.length > 0)
        assert(activity_is_marked(attached));
    replica_volume_check_invariants(attached->volume);
}

void gossip_peer_check_invariants(const struct gossip_peer *peer)
{
    gossip_rpc_check_invariants(&peer->rpc);
    assert(peer->edits.n <= VIEW_EDITS_MAX);
    assert(peer->running.failed == 0 ||
           peer->edits.n == 0); /* their callers were answered, and may be gone */
    if (gossip_member_count(peer->member) <= MEMBERS_CHECKED_MAX)
        member_check_invariants(peer->member);
    control_check_invariants(peer->control);
    readers_table_check_invariants(&peer->readers);
    quorum_check_invariants(&peer->quorum);
    shared_check_invariants(&peer->shared);
    lock_check_invariants(&peer->locks);
    replica_view_check_invariants(peer->views);
    retention_check_invariants(&peer->retention);
    swarm_check_invariants(peer->swarm);
    leaves_check_invariants(peer->swarm->leaves);
    traces_check_invariants(peer->swarm->traces);
    if (peer->running.failed == 0) /* A failure stops the module in the middle of its work. */
        bucket_check_invariants(peer->bucket);
    for (size_t i = 0; i < peer->table.n; i++) {
        assert(i == 0 || replica_id_compare(&peer->table.items[i - 1]->id, &peer->table.items[i]->id) < 0);
        /* a checkpoint is written once the sync of the map has come back that was ordered for it */
        assert(!peer->table.items[i]->checkpointing || peer->replication.map_syncing);
        check_volume(peer->table.items[i]);
    }
}
