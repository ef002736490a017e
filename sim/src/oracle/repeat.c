/* Checks that a fault has prevented. The simulator ends the fault as an operator would, and the oracles then judge strictly.
 *
 * - A read that damage or a failed store has prevented is repeated at rest, after the map has been rebuilt.
 * - Deletions in a bucket, erasures and orphaned deltas wait for a lost voter, so that voter is replaced.
 * - A purge waits for an expired file with wrong bytes in the bucket while a program uses it, so programs close it and reload. */
#include "oracle/promises.h"

#include "cluster/control/control.h"
#include "oracle/bucket.h"
#include "peer/peer.h"
#include "sim/open.h"
#include "sim/partial.h"

/* The shipped options replace a voter after ten minutes, and give up a stalled change after five more. */
#define REPLACED_MS 1200000
#define POLL_MS     500

/* Reads */

void repeat_postpone_read(struct world *world, struct postponed_read read)
{
    struct oracle *oracle = world->oracle;

    if (oracle->is_repeating) {
        world_fail(world, "node %zu cannot read a snapshot, although its store was repaired", read.node);
        return;
    }

    oracle->reads = world_grow(oracle->reads, oracle->reads_n, &oracle->reads_capacity, sizeof read);
    oracle->reads[oracle->reads_n++] = read;
}

void repeat_postpone_damaged_read(struct world *world, struct postponed_read read)
{
    const struct disk *disk = &node_at(world, read.node)->disk;

    /* The layers of a partial view are in the log. */
    if (replica_kv_memory_is_damaged(disk->map) || replica_kv_memory_is_damaged(disk->log))
        repeat_postpone_read(world, read);
    else
        world_fail(world, "node %zu reports damage in a store that has none", read.node);
}

bool repeat_rebuild_maps(struct world *world)
{
    bool has_rebuilt = false;

    for (size_t i = 0; i < world->oracle->reads_n; i++) {
        const size_t node = world->oracle->reads[i].node;

        if (world_node_is_up(world, node) && life_ends_damaged(world, node, 0 /* not in the log */))
            has_rebuilt = true;
    }
    return has_rebuilt;
}

void repeat_reads(struct world *world)
{
    struct oracle *oracle = world->oracle;

    oracle->is_repeating = true;
    for (size_t i = 0; i < oracle->reads_n && !world->failed; i++) {
        const struct postponed_read *read = &oracle->reads[i];

        if (read->delta != NULL)
            snapshot_check_delta(world, read->node, read->delta);
        else
            world_partial_check(world, read->node, &read->view);
    }
    oracle->is_repeating = false;
    oracle->reads_n = 0;
}

/* False uploads */

static void close_false_files(struct world *world, size_t at)
{
    const struct node *node = node_at(world, at);

    /* A close moves the following files up. */
    for (size_t i = 0; i < node->open_n;) {
        const struct replica_content_id content = node->open[i].content;

        if (oracle_bucket_is_exempt(world->options.bucket, &content))
            world_open_close(world, at, &content);
        else
            i++;
    }
}

static void reload_views(struct world *world, size_t node)
{
    for (size_t i = 0; world_node_is_up(world, node); i++) {
        struct replica_views *views = gossip_peer_views(world_peer(world, node));
        if (i >= replica_view_table_count(views))
            return;

        /* The view of a tag or a time refuses that. */
        const struct replica_id view = replica_view_info(replica_view_table_at(views, i))->options.id;
        (void)world_view_reload(world, node, &view);
    }
}

void repeat_release_false_files(struct world *world)
{
    world_trace(world, "programs close the files with false uploads, and reload");
    for (size_t node = 0; node < world->options.nodes; node++) {
        close_false_files(world, node);
        reload_views(world, node);
    }

    /* Nobody releases the leases that a node took before it restarted, so they have to expire. */
    world_run_for(world, (uint64_t)WORLD_OPEN_PATIENCE_S * 1000);
}

/* Lost voters */

bool repeat_is_store_lost(const struct world *world, const struct replica_id *store)
{
    for (size_t node = 0; node < world->options.nodes; node++)
        if (replica_id_equal(&world->nodes[node].disk.store, store))
            return false;
    return true;
}

static const struct gossip_configuration *find_configuration(const struct world *world, size_t node,
                                                             size_t volume)
{
    if (!world_node_is_up(world, node))
        return NULL;

    const struct gossip_volume *entry = gossip_control_volume(gossip_peer_control(world_peer(world, node)),
                                                              &world->oracle->volumes[volume].id);
    return entry == NULL ? NULL : &entry->configuration;
}

bool repeat_has_lost_voter(const struct world *world, size_t volume)
{
    for (size_t node = 0; node < world->options.nodes; node++) {
        const struct gossip_configuration *configuration = find_configuration(world, node, volume);

        for (size_t i = 0; configuration != NULL && i < configuration->voters_n; i++)
            if (repeat_is_store_lost(world, &configuration->voters[i]))
                return true;
    }
    return false;
}

/* Many plans turn automatic changes off. The option is set in the running nodes, because a restart could hide a stalled state. */
static void allow_changes(struct world *world)
{
    for (size_t node = 0; node < world->options.nodes; node++)
        if (world_node_is_up(world, node) && world->nodes[node].peer->control->options.changes == 0)
            world->nodes[node].peer->control->options.changes = 1;
}

bool repeat_replace_lost_voters(struct world *world, size_t volume)
{
    const uint64_t until_ms = world_now(world) + REPLACED_MS;

    if (world->failed || !repeat_has_lost_voter(world, volume))
        return false;

    world_trace(world, "the lost voters of volume %zu are replaced", volume);
    while (!world->failed && repeat_has_lost_voter(world, volume) && world_now(world) < until_ms) {
        allow_changes(world);
        world_run_for(world, POLL_MS);
    }
    if (repeat_has_lost_voter(world, volume))
        world_fail(world, "a lost voter is never replaced");

    rest_reach(world, REPLACED_MS);
    return true;
}
