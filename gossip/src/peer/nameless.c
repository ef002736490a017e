/* The first live voter of a volume removes its nameless objects (replica/nameless.h), by a commit without a view.
 *
 * The other voters remember that there may be nameless objects, and search if they become the first. Two voters that both believe
 * so remove an object twice, which is harmless. */
#include "peer/peer.h"

#include "replica/error.h"
#include "replica/nameless.h"
#include "runtime/own_token.h"
#include "volume/replication/activity.h"

static bool is_first_live_voter(const struct gossip_peer *peer,
                                const struct gossip_configuration *configuration)
{
    for (size_t i = 0; i < configuration->voters_n; i++) {
        const struct replica_id *voter = &configuration->voters[i];

        if (replica_id_equal(voter, &peer->self))
            return true;
        if (gossip_member_is_alive(peer->member, voter))
            return false;
    }
    return false;
}

static bool is_due(const struct gossip_peer *peer, const struct attached_volume *attached)
{
    if (!replica_nameless_is_due(attached->volume, peer->running.time.now_ms))
        return false;

    const struct gossip_volume *volume = gossip_control_volume(peer->control, &attached->id);
    const struct gossip_configuration *configuration =
        replication_configuration(&peer->replication, attached);
    if (configuration == NULL || !is_first_live_voter(peer, configuration))
        return false;

    /* A fenced volume refuses every commit. Its bucket belongs to the recovered volume, which frees these objects. */
    if (volume->deleted || volume->bucket.is_fenced)
        return false;

    /* After a start, the replica goes through earlier states, whose nameless objects may have been removed since. */
    const struct replica_volume_state *state = replica_volume_state(attached->volume);
    return !state->map_lost && state->applied_seq >= attached->loaded_seq;
}

static int commit_removals(struct gossip_peer *peer, const struct attached_volume *attached,
                           const struct replica_op_list *ops)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT,
        .token = OWN_TOKEN(OWN_TOKEN_NAMELESS, ++peer->nameless.commits_n),
        .volume = attached->id,
        .ops = ops,
        .message.text = "free hard-linked files whose last names were removed concurrently"};

    peer->nameless.is_committing = true;
    return peer_request_for_module(peer, &request);
}

int peer_nameless_tick(struct gossip_peer *peer, struct gossip_update *update)
{
    ACTIVITY_EACH (i, &peer->table) {
        struct attached_volume *attached = peer->table.items[i];
        struct replica_op_list ops;

        if (peer->nameless.is_committing || update->reads >= GOSSIP_STEP_READS_MAX / 2)
            return 0;
        if (!is_due(peer, attached))
            continue;

        int rv = replica_nameless_search(attached->volume, peer->running.time.now_ms, &update->reads, &ops);
        if (rv == REPLICA_E_AGAIN) {
            activity_mark(attached);
            update->again = true;
            continue;
        }
        if (rv != 0)
            return rv;

        if (ops.op_count > 0)
            rv = commit_removals(peer, attached, &ops);
        replica_op_list_close(&ops);
        if (rv != 0)
            return rv;
    }
    return 0;
}

/* The next search finds the objects again if the commit has failed. */
static void note_commit_end(void *context, struct gossip_answer answer, struct gossip_update *update)
{
    struct gossip_peer *peer = context;

    (void)update;
    if (answer.final)
        peer->nameless.is_committing = false;
}

void peer_nameless_take_answers(struct gossip_peer *peer, struct gossip_update *update)
{
    if (peer->nameless.commits_n > 0)
        own_token_take_answers(update, 0, OWN_TOKEN_NAMELESS, note_commit_end, peer);
}
