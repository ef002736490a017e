/* Starts and ends of processes. */
#include "world/inside.h"
#include "world/locks.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

bool life_may_vote(const struct world *world, size_t at)
{
    return at < world->options.founders || at < world->options.candidates;
}

static void choose_options(const struct world *world, size_t at, struct gossip_peer_options *ret_options)
{
    const struct node *node = node_at(world, at);
    struct gossip_peer_options *options = ret_options;
    gossip_peer_options_default(options);
    options->control.begin = at >= world->options.founders ? GOSSIP_BEGIN_JOIN
                             : world->options.founders > 1 ? GOSSIP_BEGIN_EXPECT
                             : node->life > 1
                                 ? GOSSIP_BEGIN_JOIN /* with an empty disk it begins no other cluster */
                                 : GOSSIP_BEGIN_ALONE;
    options->control.expect = (uint32_t)world->options.founders;
    if (world->options.snapshot_entries > 0)
        options->control.snapshot_entries = world->options.snapshot_entries;
    options->principal = node->principal;
    options->self.store = node->disk.store;
    options->self.generation = node->disk.generation;
    memcpy(options->secret.bytes, node->disk.store.bytes, REPLICA_ID_SIZE); /* nobody lies here */
    options->self.roles = life_may_vote(world, at) ? GOSSIP_MEMBER_VOTE : 0;
    options->self.features = GOSSIP_FEATURES | (node->principal.is_encrypted ? GOSSIP_MEMBER_ENCRYPTED : 0);
    options->self.capacity_free = WORLD_CAPACITY_FREE;
    options->contents_limit = node->cache_bytes > 0 ? node->cache_bytes : node->space.size;
    options->self.endpoint = node->endpoint;
    options->directory = world->directory;
    options->seed = world->options.seed * 1000003 + at * 1009 + node->life;
    if (world->options.configure != NULL)
        world->options.configure(world->options.context, at, options);
}

/* What an earlier life left may be damaged: a map is made anew, without its log a store is nothing. */
static int load(struct world *world, size_t at)
{
    struct node *node = node_at(world, at);
    struct gossip_peer_options options;
    const char *join[FOUNDERS_MAX];
    int rv = storage_open(node);
    if (rv != 0)
        return rv;
    choose_options(world, at, &options);
    node->is_forgotten = (options.self.features & GOSSIP_MEMBER_EPHEMERAL) != 0;
    for (size_t i = 0; i < world->options.founders; i++)
        join[i] = world->nodes[i].endpoint;
    options.join = join;
    options.join_n = world->options.founders;
    rv = gossip_peer_new(&options, node->disk.log, node->disk.map, node->contents, &node->peer);
    if (rv == REPLICA_E_CORRUPT && disk_rebuild_map(world, at))
        rv = gossip_peer_new(&options, node->disk.log, node->disk.map, node->contents, &node->peer);
    if (rv == 0)
        rv = drafts_recover(node);
    if (rv != 0) {
        gossip_peer_destroy(&node->peer);
        storage_close(node);
    }
    return rv;
}

/* The first thing that a store does is to sync its log. */
static void begin_life(struct node *node)
{
    replica_kv_memory_sync_first(node->disk.log, replica_kv_memory_pending(node->disk.log));
    node->life++;
    node->disk.generation++;
    node->batch = node->synced = 0;
    node->syncing = node->dirty = false;
    node->wake_ms = UINT64_MAX;
    node->paused_until_ms = node->blocked_until_ms = 0;
    node->steps_at_once = 0;
    node->leaving = node->renewing = false;
}

void life_start(struct world *world, size_t at)
{
    struct node *node = node_at(world, at);
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_START};
    int rv;
    assert(node->peer == NULL);
    if (node->damaged)
        return;
    begin_life(node);
    rv = load(world, at);
    if (rv != 0 && replica_kv_memory_is_damaged(node->disk.log)) {
        world_trace(world, "node %zu cannot be opened: its log is damaged", at);
        node->damaged = true;
        return;
    }
    if (rv != 0) {
        world_fail(world, "node %zu cannot be opened in life %llu: %s", at, (unsigned long long)node->life,
                   replica_error_text(rv));
        return;
    }
    world_trace(world, "node %zu starts, life %llu", at, (unsigned long long)node->life);
    open_attach(node);
    oracle_node_loaded(world, at);
    storage_tell_damage(node);
    shell_step(world, at, &event);
}

void life_stop(struct world *world, size_t at, bool lose_nothing)
{
    struct node *node = node_at(world, at);
    assert(node->peer != NULL);
    const enum oracle_loss loss = storage_has_lost_data(node) || (node->disk.lies && !lose_nothing)
                                      ? ORACLE_LOST_ANYTHING
                                  : lose_nothing ? ORACLE_LOST_NOTHING
                                                 : ORACLE_LOST_UNSYNCED;
    node->disk.has_failed_sync = storage_has_lost_data(node);
    world_trace(world, "node %zu dies", at);
    gossip_peer_destroy(&node->peer);
    gossip_outbox_close(&node->outbox);
    gossip_permits_expire(&node->permits, UINT64_MAX);
    transfer_abandon_all(world, at);
    storage_close(node);
    if (!lose_nothing)
        disk_lose_power(world, at);
    node->crash_at_write = node->fail_at_write = 0;
    node->failed = node->fail_sync = false;
    call_gone(world, at, false);
    if (loss != ORACLE_LOST_NOTHING)
        locks_lose_journal(world, at);
    oracle_node_stopped(world, at, loss);
}

/* Its last words go out first. */
void life_plan_renewal(struct world *world, size_t at)
{
    struct node *node = node_at(world, at);
    if (node->renewing)
        return;
    node->renewing = true;
    queue_push(&world->queue, queue_event_new(EVENT_RENEW, world->now_ms + LEAVE_MS, at, node->life, 0));
}

void life_renew(struct world *world, size_t at)
{
    assert(node_at(world, at)->renewing);
    world_trace(world, "node %zu has lost what it had synced, and becomes another store", at);
    life_stop(world, at, true);
    disk_rename(world, at);
    life_start(world, at);
}

bool life_ends_damaged(struct world *world, size_t at, int code)
{
    struct node *node = node_at(world, at);
    bool log = code == REPLICA_E_CORRUPT && replica_kv_memory_is_damaged(node->disk.log);
    if (!log && !replica_kv_memory_is_damaged(node->disk.map))
        return false;
    life_stop(world, at, true);
    if (log) {
        world_trace(world, "node %zu came upon damage in its log", at);
        node->damaged = true;
    } else {
        (void)disk_rebuild_map(world, at);
        life_start(world, at);
    }
    return true;
}

void life_close(struct node *node)
{
    free(node->open);
    gossip_peer_destroy(&node->peer);
    gossip_outbox_close(&node->outbox);
    gossip_permits_expire(&node->permits, UINT64_MAX);
    storage_close(node);
    disk_close(node);
}
