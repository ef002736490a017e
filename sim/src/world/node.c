/* What is done to nodes by hand: starts, crashes, pauses. */
#include "world/inside.h"
#include "world/locks.h"

void world_node_boot(struct world *world, size_t node)
{
    life_start(world, node);
}

void world_node_crash(struct world *world, size_t node, bool lose_nothing)
{
    if (node_at(world, node)->peer != NULL)
        life_stop(world, node, lose_nothing);
    else if (!lose_nothing) { /* what its last life wrote was in memory only */
        disk_lose_power(world, node);
        locks_lose_journal(world, node);
        oracle_node_stopped(world, node,
                            world->nodes[node].disk.lies ? ORACLE_LOST_ANYTHING : ORACLE_LOST_UNSYNCED);
    }
}

void world_node_leave(struct world *world, size_t node)
{
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_LEAVE};
    if (node_at(world, node)->peer == NULL)
        return;
    world_trace(world, "node %zu leaves", node);
    shell_step(world, node, &event);
    node_at(world, node)->leaving = true;
    queue_push(&world->queue,
               queue_event_new(EVENT_LEFT, world->now_ms + LEAVE_MS, node, node_at(world, node)->life, 0));
}

void world_node_crash_at_write(struct world *world, size_t node, uint64_t k)
{
    node_at(world, node)->crash_at_write = k == 0 ? 0 : node_at(world, node)->writes + k;
}

uint64_t world_node_writes(const struct world *world, size_t node)
{
    return node_at(world, node)->writes;
}

bool world_node_is_up(const struct world *world, size_t node)
{
    return node_at(world, node)->peer != NULL;
}

void world_node_pause(struct world *world, size_t node, uint64_t ms)
{
    world_trace(world, "node %zu pauses for %llu ms", node, (unsigned long long)ms);
    node_at(world, node)->paused_until_ms = world->now_ms + ms;
}

void world_node_block(struct world *world, size_t node, uint64_t ms)
{
    node_at(world, node)->blocked_until_ms = world->now_ms + ms;
}
