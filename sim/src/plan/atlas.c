/* Every question is answered from what the nodes that are up know now, and from what was done to disks so
 * far. */
#include "plan/atlas.h"

#include "oracle/promises.h"
#include "replica/error.h"

#include <assert.h>

/* Whether a store is nowhere any more, or damaged, or at one of these nodes. */
static bool is_lost(const struct run *run, const struct replica_id *store, int64_t nodes)
{
    for (size_t i = 0; i < run->nodes; i++) {
        struct replica_id here = world_store(run->world, i);
        if (replica_id_equal(&here, store))
            return (nodes >> i & 1) != 0 || run->damaged[i] || run->rotten[i] ||
                   replica_id_equal(&run->forgetful[i], store);
    }
    return true;
}

static bool volume_survives(const struct run *run, const struct gossip_configuration *configuration,
                            int64_t nodes)
{
    struct gossip_seats seats;
    gossip_seat_set lost = 0;
    gossip_configuration_seats(configuration, &seats);
    for (size_t i = 0; i < seats.n; i++)
        if (is_lost(run, &seats.stores[i], nodes))
            lost |= (gossip_seat_set)1 << i;
    if (lost != 0 && run->plan->settings[SETTING_FLOOR] != 0 && run->plan->settings[SETTING_CHANGES] == 0)
        return false;
    return !gossip_configuration_blocked(configuration, lost) &&
           (configuration->next_n == 0 || gossip_configuration_next_majority(configuration, ~lost));
}

static bool most_survive(const struct run *run, const struct replica_id *stores, size_t n, int64_t nodes)
{
    size_t lost = 0;
    for (size_t i = 0; i < n; i++)
        lost += is_lost(run, &stores[i], nodes);
    return 2 * lost < n;
}

static bool log_survives(const struct run *run, const struct gossip_control *control, int64_t nodes)
{
    const struct gossip_configuration *members = gossip_control_members(control);
    struct gossip_control_status status;
    gossip_control_status(control, &status);
    if (status.changing && members->phase == GOSSIP_PHASE_FINAL)
        return false; /* begins, and is never given up */
    return most_survive(run, status.members, status.members_n, nodes) && volume_survives(run, members, nodes);
}

/* Also if whoever asked has gone. */
static bool may_take_effect(const struct world_call *call)
{
    int code = world_call_code(call);
    return code == WORLD_PENDING || code == WORLD_GONE || code == REPLICA_E_INDETERMINATE;
}

/* Voters that were asked for may be a volume's before any node knows. */
static bool asked_survive(const struct run *run, int64_t nodes)
{
    for (size_t i = 0; i < run->plan->n; i++) {
        const struct voters_asked *asked = &run->asked[i];
        if (asked->call != NULL && may_take_effect(asked->call) &&
            !most_survive(run, asked->stores, asked->n, nodes))
            return false;
    }
    return true;
}

/* All nodes that know a volume's newest voters may be down. */
static bool newest_survive(const struct run *run, int64_t nodes)
{
    for (size_t v = 0; v < run->world->oracle->volumes_n; v++) {
        const struct gossip_configuration *newest = &run->world->oracle->volumes[v].newest;
        if (newest->epoch != 0 && !volume_survives(run, newest, nodes))
            return false;
    }
    return true;
}

/* As every node that is up knows the configurations: some may be behind, and what they know may still be in
 * force. */
bool atlas_decides_without(const struct run *run, int64_t nodes)
{
    bool is_known = false;
    if (!asked_survive(run, nodes) || !newest_survive(run, nodes))
        return false;
    for (size_t i = 0; i < run->nodes; i++) {
        const struct gossip_control *control =
            world_node_is_up(run->world, i) ? gossip_peer_control(world_peer(run->world, i)) : NULL;
        if (control == NULL)
            continue;
        is_known = true;
        if (!log_survives(run, control, nodes))
            return false;
        for (size_t v = 0; v < gossip_control_volumes(control); v++)
            if (!volume_survives(run, &gossip_control_volume_at(control, v)->configuration, nodes))
                return false;
    }
    return is_known;
}

static bool is_in_cluster(const struct run *run, size_t node)
{
    struct replica_id cluster;
    if (!run->emptied[node])
        return !run->rotten[node];
    if (!world_node_is_up(run->world, node))
        return false;
    cluster = gossip_control_cluster(gossip_peer_control(world_peer(run->world, node)));
    return !replica_id_is_zero(&cluster);
}

bool atlas_keeps_a_founder(const struct run *run, size_t node)
{
    size_t founders = (size_t)run->plan->settings[SETTING_FOUNDERS];
    for (size_t i = 0; i < founders; i++)
        if (i != node && is_in_cluster(run, i))
            return true;
    return node >= founders || founders == 1; /* one that was alone is told to join */
}

static bool is_only(const struct replica_id *stores, size_t n, const struct replica_id *store)
{
    return n == 1 && replica_id_equal(&stores[0], store);
}

bool atlas_is_alone(const struct run *run, size_t node)
{
    const struct gossip_control *control =
        world_node_is_up(run->world, node) ? gossip_peer_control(world_peer(run->world, node)) : NULL;
    struct replica_id store = world_store(run->world, node);
    struct gossip_control_status status;
    bool alone;
    if (control == NULL)
        return true;
    gossip_control_status(control, &status);
    alone = is_only(status.members, status.members_n, &store);
    for (size_t v = 0; v < gossip_control_volumes(control) && !alone; v++) {
        const struct gossip_configuration *voters = &gossip_control_volume_at(control, v)->configuration;
        alone = is_only(voters->voters, voters->voters_n, &store);
    }
    return alone;
}

/* Whether a view there has bytes that nobody else has yet. */
static bool has_unpublished(const struct run *run, size_t node)
{
    struct replica_views *views =
        world_node_is_up(run->world, node) ? gossip_peer_views(world_peer(run->world, node)) : NULL;
    if (run->written[node] != NULL && world_call_code(run->written[node]) == WORLD_PENDING)
        return true;
    for (size_t i = 0; views != NULL && i < replica_view_table_count(views); i++) {
        const struct replica_view_info *info = replica_view_info(replica_view_table_at(views, i));
        if (info->dirty > 0 || info->commit != REPLICA_COMMIT_NONE)
            return true;
    }
    return views == NULL;
}

bool atlas_may_get_seat(const struct run *run, size_t node)
{
    const int64_t *settings = run->plan->settings;
    return (int64_t)node < settings[SETTING_FOUNDERS] || (int64_t)node < settings[SETTING_CANDIDATES];
}

bool atlas_may_clone(const struct run *run, size_t of, size_t node)
{
    assert(of < run->nodes);
    assert(node < run->nodes);
    return of != node && atlas_may_get_seat(run, of) == atlas_may_get_seat(run, node) && !run->damaged[of] &&
           !run->rotten[of] && !has_unpublished(run, of) &&
           atlas_decides_without(run, (int64_t)1 << of | (int64_t)1 << node);
}

bool atlas_may_lose(const struct run *run, size_t node)
{
    assert(node < run->nodes);
    for (size_t i = 0; i < run->nodes; i++)
        if (run->plan->settings[SETTING_CHANGES] != 0 && run->rotten[i])
            return false;
    return atlas_keeps_a_founder(run, node) && atlas_decides_without(run, (int64_t)1 << node);
}

bool atlas_may_damage(struct run *run, size_t node)
{
    assert(node < run->nodes);
    run->damaged[node] =
        run->damaged[node] || (!has_unpublished(run, node) && atlas_decides_without(run, (int64_t)1 << node));
    return run->damaged[node];
}

bool atlas_may_vote(const struct run *run, const struct replica_id *stores, size_t n)
{
    return most_survive(run, stores, n, 0);
}

bool atlas_may_write(const struct run *run, size_t node)
{
    return !run->damaged[node];
}
