/* The cluster as a whole: its beginning, and what its registry is asked for. */
#include "world/inside.h"

#include "replica/error.h"

#include <stdio.h>

#define KNOWN_MS_MAX 600000 /* virtual; until all nodes know a new volume */

struct everywhere {
    const struct world *world;
    const char *name;  /* NULL: the cluster itself */
    uint32_t features; /* that the volume must have */
    bool has_bucket;
};

static bool is_known_everywhere(void *context)
{
    const struct everywhere *everywhere = context;
    for (size_t i = 0; i < everywhere->world->options.nodes; i++) {
        const struct gossip_peer *peer = everywhere->world->nodes[i].peer;
        const struct gossip_volume *volume;
        struct replica_id cluster;
        if (peer == NULL)
            continue;
        cluster = gossip_control_cluster(gossip_peer_control(peer));
        if (replica_id_is_zero(&cluster))
            return false;
        if (everywhere->name == NULL ||
            !gossip_principal_may(&everywhere->world->nodes[i].principal, everywhere->name, false))
            continue;
        volume = gossip_control_volume_by_name(gossip_peer_control(peer), everywhere->name);
        if (volume == NULL || (volume->features & everywhere->features) != everywhere->features ||
            (everywhere->has_bucket && volume->bucket.address[0] == '\0'))
            return false;
    }
    return true;
}

bool world_cluster_begin(struct world *world, uint64_t ms)
{
    struct everywhere everywhere = {.world = world};
    for (size_t i = 0; i < world->options.nodes; i++)
        if (!world_node_is_up(world, i))
            world_node_boot(world, i);
    return world_run_until(world, is_known_everywhere, &everywhere, ms);
}

struct world_call *world_cluster_control(struct world *world, size_t node,
                                         const struct gossip_control_request *control)
{
    struct world_call *call = call_add(world, CALL_CONTROL, node);
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_CONTROL, .control = *control};
    call_ask(world, call, &request);
    return call;
}

struct world_call *world_cluster_create_start(struct world *world, size_t node, const char *name)
{
    const struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_CREATE, .name = name, .if_missing = true, .version = 2};
    return world_cluster_control(world, node, &request);
}

int world_cluster_create(struct world *world, size_t node, const char *name, struct replica_id *ret_volume)
{
    struct everywhere everywhere = {.world = world, .name = name};
    int rv = world_call_wait(world, world_cluster_create_start(world, node, name));
    if (rv != 0)
        return rv;
    if (!world_run_until(world, is_known_everywhere, &everywhere, KNOWN_MS_MAX)) {
        world_fail(world, "volume %s is never known everywhere", name);
        return REPLICA_E_UNAVAILABLE;
    }
    *ret_volume = gossip_control_volume_by_name(gossip_peer_control(node_at(world, node)->peer), name)->id;
    (void)oracle_watch(world, ret_volume);
    return 0;
}

int world_cluster_enable_features(struct world *world, size_t node, const char *name)
{
    const struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_SET, .name = name, .features = GOSSIP_VOLUME_FEATURES};
    struct everywhere everywhere = {.world = world, .name = name, .features = GOSSIP_VOLUME_FEATURES};
    const int rv = world_call_wait(world, world_cluster_control(world, node, &request));
    if (rv != 0)
        return rv;
    return world_run_until(world, is_known_everywhere, &everywhere, KNOWN_MS_MAX) ? 0 : REPLICA_E_UNAVAILABLE;
}

int world_cluster_set_bucket(struct world *world, size_t node, const char *name, const char *address)
{
    struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_SET, .name = name, .settings.bucket.epoch = 1};
    struct everywhere everywhere = {.world = world, .name = name, .has_bucket = true};
    snprintf(request.settings.bucket.address, sizeof request.settings.bucket.address, "%s", address);
    const int rv = world_call_wait(world, world_cluster_control(world, node, &request));
    if (rv != 0)
        return rv;
    return world_run_until(world, is_known_everywhere, &everywhere, KNOWN_MS_MAX) ? 0 : REPLICA_E_UNAVAILABLE;
}
