/* A disk of limited size, which the node's databases and other programs use too. The shipped ledger decides what fits, when
 * the reserve is released, and what is evicted for the operations that wait. */
#include "oracle/promises.h"
#include "world/inside.h"

#include "gossip/cache.h"
#include "replica/error.h"

#define RESERVE_PART 16 /* as on a small disk of the shipped node */
#define FLOOR_PART   8
#define POLL_MS      2

static size_t index_of(const struct node *node)
{
    return (size_t)(node - node->world->nodes);
}

/* The disk */

static void update_limit(struct node *node)
{
    const struct space *space = &node->space;
    const uint64_t taken = space->reserve_bytes + space->database_bytes + space->foreign_bytes;
    assert(taken <= space->size);
    replica_disk_memory_set_limit(node->disk.files, space->size - taken);
}

static uint64_t get_available(void *context)
{
    const struct node *node = context;
    const struct space *space = &node->space;
    return space->size - space->reserve_bytes - space->database_bytes - space->foreign_bytes -
           replica_disk_memory_stats(node->disk.files)->allocated_bytes;
}

static void release_reserve(void *context)
{
    struct node *node = context;
    if (node->space.reserve_bytes == 0)
        return;
    world_trace(node->world, "node %zu releases its reserve", index_of(node));
    node->space.reserve_bytes = 0;
    node->space.was_released = true;
    update_limit(node);
}

static int take_for_database(void *context, uint64_t bytes)
{
    struct node *node = context;
    if (bytes > get_available(node)) {
        world_fail(node->world, "node %zu finds no space for its databases", index_of(node));
        return REPLICA_E_NOSPACE;
    }
    node->space.database_bytes += bytes;
    update_limit(node);
    return 0;
}

void world_space_set_size(struct world *world, size_t at, uint64_t bytes)
{
    struct node *node = node_at(world, at);
    const struct replica_kv_memory_space below = {
        .reserve = &node->space.reserve, .take = take_for_database, .context = node};
    assert(node->peer == NULL);
    assert(replica_disk_memory_stats(node->disk.files)->allocated_bytes < bytes / 2);
    node->space = (struct space){.size = bytes,
                                 .reserve_bytes = bytes / RESERVE_PART,
                                 .reserve = {.size = bytes / RESERVE_PART,
                                             .available = get_available,
                                             .release = release_reserve,
                                             .context = node}};
    node->disk.files->reserve = &node->space.reserve;
    replica_kv_memory_set_space(node->disk.log, below);
    replica_kv_memory_set_space(node->disk.map, below);
    update_limit(node);
}

void world_space_fill(struct world *world, size_t at, bool fills)
{
    struct node *node = node_at(world, at);
    world_trace(world, "another program %s the disk of node %zu", fills ? "fills" : "frees", at);
    node->space.foreign_bytes = fills ? node->space.foreign_bytes + get_available(node) : 0;
    update_limit(node);
}

/* The ledger */

uint64_t space_floor(const struct node *node)
{
    return node->space.size / FLOOR_PART;
}

struct replica_space world_space_read(struct world *world, size_t at)
{
    struct node *node = node_at(world, at);
    struct replica_space ledger = replica_contents_space(node->disk.contents);
    ledger.reserve = node->space.reserve.size;
    ledger.available = get_available(node);
    ledger.level = node->space.level;
    ledger.progress = gossip_cache_status(node->peer).progress;
    ledger.freeing_steps = gossip_space_status(node->peer).freeing_steps;
    ledger.is_returning = node->lost_names.size > 0 || node->unnamed.size > 0;
    ledger.has_failed = node->failed;
    return ledger;
}

void space_after_step(struct node *node)
{
    struct space *space = &node->space;
    if (space->size == 0)
        return;
    const struct replica_space ledger = world_space_read(node->world, index_of(node));
    space->level = replica_space_next_level(&ledger, space->was_released);
    space->was_released = false;
    if (ledger.level == REPLICA_SPACE_CRITICAL && space->level != REPLICA_SPACE_CRITICAL) {
        space->reserve_bytes = space->reserve.size;
        update_limit(node);
    }
}

/* Waiters */

static void plan_round(struct node *node, uint32_t delay_ms)
{
    struct world *world = node->world;
    node->space.is_busy = true;
    queue_push(&world->queue,
               queue_event_new(EVENT_SPACE, world->now_ms + delay_ms, index_of(node), node->life, 0));
}

bool space_wait(struct node *node, struct replica_space_waiter *waiter)
{
    if (node->space.size == 0 || !replica_space_queue_add(&node->space.queue, waiter))
        return false;
    if (!node->space.is_busy)
        plan_round(node, 0);
    return true;
}

static void run_round(struct node *node, const struct replica_space *ledger)
{
    const struct replica_space_order order =
        replica_space_queue_round(&node->space.queue, ledger, node->world->now_ms);
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_MAKE_SPACE, .bytes = order.bytes, .is_write = order.is_write};
    node->space.is_busy = false;
    if (order.kind == REPLICA_SPACE_IDLE || node->peer == NULL)
        return;
    plan_round(node, POLL_MS);
    if (order.kind == REPLICA_SPACE_EVICT)
        node->space.eviction = world_call_request(node->world, index_of(node), &request);
    else
        (void)replica_contents_reclaim(node->disk.contents);
}

void space_event(struct world *world, const struct event *event)
{
    struct node *node = node_at(world, event->node);
    const struct world_call *eviction = node->space.eviction;
    space_after_step(node);
    const struct replica_space ledger = world_space_read(world, event->node);
    if (eviction == NULL) {
        run_round(node, &ledger);
    } else if (eviction->code == WORLD_PENDING) {
        plan_round(node, POLL_MS);
    } else {
        node->space.eviction = NULL;
        replica_space_queue_evicted(&node->space.queue, &ledger, eviction->code, world->now_ms);
        plan_round(node, eviction->code == 0 ? 0 : REPLICA_SPACE_AGAIN_MS);
    }
}

void space_close(struct node *node)
{
    replica_space_queue_end(&node->space.queue);
    node->space.eviction = NULL;
    node->space.is_busy = false;
}
