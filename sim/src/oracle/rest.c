/* Coming to rest, once all faults are over: every node is up and knows its cluster, nothing is under way, and
 * all have applied the same. Then it must stay so. Whatever is not quiet yet is kept as text, for the
 * failure. */
#include "oracle/promises.h"

#include "peer/peer.h"
#include "volume/quorum/group/quorum_group.h"
#include "world/locks.h"

#include <stdio.h>
#include <string.h>

#define QUIET_MS 3000 /* all must still be as it was after so long */

bool rest_counts(const struct world *world, size_t node)
{
    bool any = false;
    for (size_t i = 0; i < world->options.nodes && !world->nodes[node].core; i++)
        any = any || world->nodes[i].core;
    return !any;
}

bool rest_counts_all(const struct world *world)
{
    bool all = true;
    for (size_t i = 0; i < world->options.nodes; i++)
        all = all && rest_counts(world, i);
    return all;
}

/* Who is not quiet yet, and why. */
struct quiet {
    struct world *world;
    const char *why;
    size_t node;
    bool awaits_groups; /* Later, a delayed message may open a group that never starts. */
    const struct replica_vector *first[VOLUMES_WATCHED]; /* of the first node that has it */
};

static bool is_changing(const struct gossip_peer *peer, const struct replica_id *volume)
{
    const struct gossip_volume *entry = gossip_control_volume(gossip_peer_control(peer), volume);
    return entry != NULL && !entry->deleted && entry->configuration.phase != GOSSIP_PHASE_FINAL;
}

/* Changes whenever the voters of a volume do, a node hears that one was deleted or undeleted, a node begins to follow
 * a volume, or a node restarts because it found damage. */
static uint64_t count_changes(const struct world *world)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < world->options.nodes; i++) {
        const struct gossip_control *control =
            world_node_is_up(world, i) ? gossip_peer_control(world->nodes[i].peer) : NULL;
        for (size_t v = 0; control != NULL && v < gossip_control_volumes(control); v++)
            sum += gossip_control_volume_at(control, v)->configuration.epoch +
                   ((uint64_t)gossip_control_volume_at(control, v)->deleted << 32);
        for (size_t v = 0; v < world->oracle->volumes_n; v++)
            sum += (uint64_t)(oracle_replica(world, i, v) != NULL) << 48;
        sum += world->nodes[i].life;
    }
    return sum;
}

/* One that lost all may need a minute, if whom it asks at its start has lost all, too. */
static bool has_cluster(const struct gossip_peer *peer)
{
    struct replica_id cluster = gossip_control_cluster(gossip_peer_control(peer));
    return !replica_id_is_zero(&cluster);
}

static bool has_no_copy(const struct world *world, const struct replica_content_id *content)
{
    for (size_t i = 0; i < world->options.nodes; i++)
        if (world->nodes[i].contents != NULL &&
            replica_contents_state(world->nodes[i].contents, content) >= REPLICA_CONTENTS_FILLED)
            return false;
    return true;
}

struct orphan {
    const struct world *world;
    bool lacks_data;
};

static int note_missing_data(void *context, const struct replica_op *op)
{
    struct orphan *orphan = context;
    orphan->lacks_data |= !op->tombstone && op->entry.blob.kind == REPLICA_BLOB_CONTENT &&
                          has_no_copy(orphan->world, &op->entry.blob.content);
    return 0;
}

static bool is_orphan(const struct world *world, size_t volume, const struct replica_vector *committed,
                      const struct replica_dot *dot)
{
    if (replica_vector_covers_dot(committed, dot) || !repeat_is_store_lost(world, &dot->actor.store) ||
        !gossip_configuration_is_voter(&world->oracle->volumes[volume].newest, &dot->actor.store))
        return false;

    const struct replica_dot first = {dot->actor, replica_vector_get(committed, &dot->actor) + 1};
    const struct delta_seen *delta = ledger_find(world->oracle, volume, &first);
    struct orphan orphan = {.world = world};
    if (delta != NULL)
        ledger_each_op(delta, note_missing_data, &orphan);
    return orphan.lacks_data;
}

bool rest_has_orphan(const struct world *world, size_t volume)
{
    for (size_t node = 0; node < world->options.nodes; node++) {
        const struct replica_volume *replica = oracle_replica(world, node, volume);
        if (replica == NULL || oracle_is_deleted(world, node, &world->oracle->volumes[volume].id))
            continue;

        const struct replica_volume_state *state = replica_volume_state(replica);
        for (size_t i = 0; i < state->stored.n; i++) {
            const struct replica_dot last = {state->stored.entries[i].actor, state->stored.entries[i].seq};
            if (is_orphan(world, volume, &state->committed, &last))
                return true;
        }
    }
    return false;
}

static bool has_committed_all(const struct world *world, size_t volume,
                              const struct replica_volume_state *state)
{
    if (replica_vector_covers(&state->committed, &state->stored))
        return true;
    for (size_t i = 0; i < state->stored.n; i++) {
        const struct replica_dot last = {state->stored.entries[i].actor, state->stored.entries[i].seq};
        if (!replica_vector_covers_dot(&state->committed, &last) &&
            !is_orphan(world, volume, &state->committed, &last))
            return false;
    }
    return state->committed.since >= state->stored.since;
}

/* What a node has of a volume that is not deleted, and the same everywhere. */
static bool replica_is_quiet(struct quiet *quiet, size_t node, size_t volume)
{
    const struct replica_volume_state *state =
        replica_volume_state(oracle_replica(quiet->world, node, volume));
    quiet->why = "not everything stored is committed";
    if (!has_committed_all(quiet->world, volume, state))
        return false;
    quiet->why = "not everything committed is applied";
    if (!replica_vector_equal(&state->applied, &state->committed))
        return false;
    quiet->why = "a voter does not hold everything that is committed";
    if (oracle_is_voter(quiet->world, node, volume) &&
        !replica_vector_covers(&state->held, &state->committed))
        return false;
    quiet->why = oracle_usage_at_rest(quiet->world, node, volume);
    if (quiet->why != NULL)
        return false;
    quiet->why = "vectors differ";
    if (quiet->first[volume] == NULL)
        quiet->first[volume] = &state->applied;
    return replica_vector_equal(&state->applied, quiet->first[volume]);
}

static bool volume_is_quiet(struct quiet *quiet, size_t node, size_t volume)
{
    const struct replica_id *id = &quiet->world->oracle->volumes[volume].id;
    bool attached = oracle_replica(quiet->world, node, volume) != NULL;
    quiet->why = "the voters of a volume are changing";
    if (is_changing(quiet->world->nodes[node].peer, id))
        return false;
    quiet->why = "a voter has not attached the volume";
    if (!attached && oracle_is_voter(quiet->world, node, volume))
        return false;
    return !attached || oracle_is_deleted(quiet->world, node, id) || replica_is_quiet(quiet, node, volume);
}

static bool views_are_quiet(const struct quiet *quiet, size_t node)
{
    const struct world *world = quiet->world;
    struct replica_views *views = gossip_peer_views(world->nodes[node].peer);
    for (size_t i = 0; i < replica_view_table_count(views); i++) {
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        if (info->commit != REPLICA_COMMIT_NONE && !oracle_is_deleted(world, node, &info->options.volume))
            return false;
    }
    return true;
}

/* A voter completes a group commit even if all of its members are gone. */
static bool groups_are_quiet(const struct world *world, size_t node)
{
    const struct gossip_quorum *quorum = &world->nodes[node].peer->quorum;
    for (size_t i = 0; i < quorum->groups_n; i++)
        if (quorum->groups[i]->phase != GROUP_PHASE_ENDED &&
            !oracle_is_deleted(world, node, &quorum->groups[i]->volume))
            return false;
    return true;
}

static bool node_is_quiet(struct quiet *quiet, size_t node)
{
    struct world *world = quiet->world;
    quiet->node = node;
    quiet->why = "it is down";
    if (world->nodes[node].peer == NULL)
        return false;
    quiet->why = "it has not found its cluster";
    if (rest_counts_all(world) && !has_cluster(world->nodes[node].peer))
        return false;
    quiet->why = "a commit is in flight";
    if (!views_are_quiet(quiet, node))
        return false;
    quiet->why = "a purge is in progress";
    if (purge_command_is_running(world, node))
        return false;
    quiet->why = "a group commit is in progress";
    if (quiet->awaits_groups && !groups_are_quiet(world, node))
        return false;
    for (size_t v = 0; v < world->oracle->volumes_n; v++)
        if (!volume_is_quiet(quiet, node, v))
            return false;
    quiet->why = bounds_at_rest(world, node);
    if (quiet->why == NULL && rest_counts_all(world))
        quiet->why = locks_at_rest(world, node);
    return quiet->why == NULL;
}

static bool is_quiet(void *context)
{
    struct quiet *quiet = context;
    memset(quiet->first, 0, sizeof quiet->first);
    for (size_t i = 0; i < quiet->world->options.nodes; i++)
        if (rest_counts(quiet->world, i) && !node_is_quiet(quiet, i))
            return false;
    quiet->why = "a call is not answered";
    for (size_t i = 0; i < quiet->world->calls_n; i++)
        if (quiet->world->calls[i]->code == WORLD_PENDING &&
            rest_counts(quiet->world, quiet->world->calls[i]->node))
            return false;
    return true;
}

/* What stood where, for whoever reads the trace of what did not come to rest. */

static void trace_vector(struct world *world, size_t node, const char *name,
                         const struct replica_vector *vector)
{
    char text[512];
    snprintf(text, sizeof text, " since %llu", (unsigned long long)vector->since);
    for (size_t i = 0; i < vector->n; i++) {
        const struct replica_actor *actor = &vector->entries[i].actor;
        size_t n = strlen(text);
        snprintf(text + n, sizeof text - n, " %02x@%llu:%llu", actor->store.bytes[0],
                 (unsigned long long)actor->epoch, (unsigned long long)vector->entries[i].seq);
    }
    world_trace(world, "node %zu %s%s", node, name, text);
}

static void trace_control(struct world *world, size_t node)
{
    struct gossip_control_status status;
    if (world->nodes[node].peer == NULL)
        return;
    gossip_control_status(gossip_peer_control(world->nodes[node].peer), &status);
    world_trace(world,
                "node %zu control log: %s of %zu, leader %02x, term %llu, committed %llu, applied %llu", node,
                status.voting ? "member" : "copy", status.members_n, status.leader.bytes[0],
                (unsigned long long)status.term, (unsigned long long)status.commit_index,
                (unsigned long long)status.applied_index);
}

static void trace_commits(struct world *world, size_t node)
{
    const struct gossip_peer *peer = world->nodes[node].peer;
    for (size_t i = 0; peer != NULL && i < peer->quorum.commits_n; i++) {
        const struct commit *commit = peer->quorum.commits[i];
        world_trace(
            world,
            "node %zu has commit %02x%02x: role %d, phase %d, %s, %s, %zu callers, %zu contents lacking",
            node, commit->id.bytes[0], commit->id.bytes[1], (int)commit->role, (int)commit->phase,
            replica_stamp_is_zero(&commit->stamp) ? "no stamp" : "stamped",
            commit->conditions.size > 0 ? "conditional" : "unconditional", commit->callers_n,
            commit->lacking_n);
        for (size_t seat = 0; seat < GOSSIP_SEATS_MAX; seat++)
            if (commit->answers[seat].any)
                world_trace(world, "node %zu has from seat %zu: %s, code %d", node, seat,
                            commit->answers[seat].ready ? "ready" : "not ready", commit->answers[seat].code);
    }
}

static void trace_all(struct world *world)
{
    for (size_t i = 0; i < world->calls_n; i++)
        if (world->calls[i]->code == WORLD_PENDING)
            world_trace(world, "node %zu has call %zu pending, of kind %d", world->calls[i]->node, i + 1,
                        (int)world->calls[i]->kind);
    for (size_t i = 0; i < world->options.nodes; i++)
        trace_commits(world, i);
    for (size_t i = 0; i < world->options.nodes; i++)
        trace_control(world, i);
    for (size_t i = 0; i < world->options.nodes; i++)
        for (size_t v = 0; v < world->oracle->volumes_n; v++) {
            const struct replica_volume *volume = oracle_replica(world, i, v);
            if (volume == NULL)
                continue;
            trace_vector(world, i, "stored", &replica_volume_state(volume)->stored);
            trace_vector(world, i, "held", &replica_volume_state(volume)->held);
            trace_vector(world, i, "committed", &replica_volume_state(volume)->committed);
            trace_vector(world, i, "applied", &replica_volume_state(volume)->applied);
        }
}

/* A damaged map is found by whoever reads there: then it is made anew, and all waits for that. */
static bool come_upon_damage(struct world *world)
{
    bool found = false;
    for (size_t i = 0; i < world->options.nodes && world->has_damaged_map; i++)
        for (size_t v = 0; v < world->oracle->volumes_n && rest_counts(world, i); v++) {
            const struct replica_volume *volume = oracle_replica(world, i, v);
            uint8_t hash[REPLICA_HASH_SIZE];
            if (volume != NULL &&
                replica_map_state_hash(replica_volume_map(volume), replica_volume_state(volume)->applied_seq,
                                       hash) == REPLICA_E_CORRUPT)
                found = life_ends_damaged(world, i, REPLICA_E_CORRUPT) || found;
        }
    return found;
}

static void calm_down(struct world *world)
{
    if (rest_counts_all(world))
        world_link_heal(world);
    world_network_set_filter(world, NULL, NULL);
    world_network_release(world);
    for (size_t i = 0; i < world->options.nodes && !world->failed; i++) {
        if (!rest_counts(world, i))
            continue;
        world->nodes[i].crash_at_write = world->nodes[i].fail_at_write = 0;
        if (world->nodes[i].leaving)
            world_node_crash(world, i, true);
        if (!world_node_is_up(world, i))
            world_node_boot(world, i);
    }
}

/* Voters may still change by themselves, once candidates have been there for a while, and what nobody had
 * read may be damaged: then it comes to rest again. */
void rest_reach(struct world *world, uint64_t ms)
{
    struct quiet quiet = {.world = world, .awaits_groups = rest_counts_all(world)};
    const uint64_t until_ms = world_now(world) + ms;
    uint64_t changes;
    calm_down(world);
    do {
        do {
            if (!world->failed && !world_run_until(world, is_quiet, &quiet, ms))
                world_fail(world, "it does not come to rest: node %zu: %s", quiet.node, quiet.why);
        } while (!world->failed && come_upon_damage(world));
        if (world->failed)
            trace_all(world);
        changes = count_changes(world);
        world_run_for(world, QUIET_MS);
    } while (!world->failed && count_changes(world) != changes && world_now(world) < until_ms);
    quiet.awaits_groups = false;
    /* A candidate whose fault persists may be unable to learn a volume, and is then tried again and again. */
    if (rest_counts_all(world) && count_changes(world) != changes)
        world_fail(world, "it does not come to rest: the voters keep changing");
    /* What others had under way may have come in between, and voters commit to a bucket's catalog at any time. A delayed
     * message can also begin a lock session, which has to lapse. */
    if (!rest_counts_all(world) || world->options.bucket != NULL || world->locks != NULL)
        (void)world_run_until(world, is_quiet, &quiet, ms);
    if (!world->failed && !is_quiet(&quiet))
        world_fail(world, "it does not stay at rest: node %zu: %s", quiet.node, quiet.why);
}
