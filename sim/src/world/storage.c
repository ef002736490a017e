/* The store of contents of a running node. It is the shipped store on a memory disk, and each life of the node opens
 * it again, which runs its recovery. */
#include "oracle/promises.h"
#include "world/hollow.h"
#include "world/inside.h"

#include "gossip/cache.h"
#include "replica/contents_fold.h"
#include "replica/error.h"
#include "replica/map_extended.h"

#include <assert.h>

static const struct replica_disk_memory_stats *stats_of(const struct node *node)
{
    return replica_disk_memory_stats(node->disk.files);
}

/* Damage */

/* As in the shipped node, the peer hears of damage by a separate event, after the current step. */
static void tell_damage(struct node *node, const struct replica_content_id *content)
{
    struct world *world = node->world;
    struct event *event =
        queue_event_new(EVENT_DAMAGED, world->now_ms, (size_t)(node - world->nodes), node->life, 0);
    event->content = *content;
    queue_push(&world->queue, event);
}

static void on_damage(void *context, const struct replica_content_id *content, const char *where)
{
    struct node *node = context;
    size_t at = (size_t)(node - node->world->nodes);
    world_trace(node->world, "node %zu finds damage in %s", at, where);
    node->has_step_found_damage = true;
    oracle_mark(node->world, WORLD_MARK_DAMAGE_FOUND);
    if (!node->disk.lies)
        world_fail(node->world, "node %zu finds a damaged content, although its disk kept what was synced",
                   at);
    tell_damage(node, content);
}

void storage_tell_damage(struct node *node)
{
    struct replica_content_id content;
    for (bool first = true;
         replica_contents_damaged_next(node->disk.contents, first ? NULL : &content, &content) == 0;
         first = false)
        tell_damage(node, &content);
}

/* Checks and marks */

static void inspect(struct node *node, bool is_starting)
{
    struct replica_contents *contents = node->disk.contents;
    struct replica_contents_totals totals;
    struct replica_content_id content;
    enum replica_contents_state state;
    uint64_t stored = 0;
    if (node->disk.lies || node->disk_fault.code != 0)
        return;
    replica_contents_check_invariants(contents);
    for (bool first = true; replica_contents_next(contents, first ? NULL : &content, &content, &state) == 0;
         first = false) {
        stored += replica_contents_stored(contents, &content, REPLICA_RANGE_ALL);
        if (is_starting && state == REPLICA_CONTENTS_PARTIAL)
            oracle_mark(node->world, WORLD_MARK_PARTIAL_RECOVERED);
    }
    replica_contents_totals(contents, &totals);
    if (stored > totals.bytes - totals.reserved)
        oracle_mark(node->world, WORLD_MARK_CHUNKS_SHARED);
}

/* Opening and closing */

int storage_open(struct node *node)
{
    struct replica_contents_options options = {.log = node->disk.log,
                                               .capacity = node->cache_bytes,
                                               .kept_free = space_floor(node),
                                               .on_damage = on_damage,
                                               .context = node};
    assert(node->disk.contents == NULL);
    int rv = replica_draft_store_open(node->disk.files, &options, &node->disk.contents);
    node->is_flush_planned = false;
    node->evictions = 0;
    node->punches = stats_of(node)->punches;
    if (rv == 0) {
        node->contents = node->disk.contents;
        if (node->world->options.has_hollow_files)
            node->contents = hollow_store_new(node->disk.contents);
        early_open(node);
        behind_open(node);
        inspect(node, true);
    }
    return rv;
}

void storage_close(struct node *node)
{
    if (node->disk.contents == NULL)
        return;
    if (!node->world->failed)
        inspect(node, false);
    range_release_all(node->world, (size_t)(node - node->world->nodes));
    space_close(node);
    drafts_close(node);
    early_close(node);
    if (node->world->options.has_hollow_files)
        replica_contents_destroy(&node->contents);
    node->contents = NULL;
    replica_contents_destroy(&node->disk.contents);
    if (stats_of(node)->handles != 0)
        world_fail(node->world, "node %zu leaks an open file", (size_t)(node - node->world->nodes));
    replica_disk_memory_fail(node->disk.files, 0, 0, 0);
    node->disk_fault.code = 0;
}

/* Injected faults */

bool storage_has_failed(const struct node *node)
{
    return node->disk_fault.code != 0 && stats_of(node)->injected > node->disk_fault.injected_before;
}

bool storage_has_lost_data(const struct node *node)
{
    return storage_has_failed(node) && stats_of(node)->failed_syncs > node->disk_fault.failed_syncs_before;
}

static void plan_fault(struct node *node, uint64_t k, int code, bool loses_power)
{
    if (node->peer == NULL || storage_has_failed(node))
        return;
    node->disk_fault.code = k == 0 ? 0 : code;
    node->disk_fault.loses_power = loses_power;
    node->disk_fault.injected_before = stats_of(node)->injected;
    node->disk_fault.failed_syncs_before = stats_of(node)->failed_syncs;
    replica_disk_memory_fail(node->disk.files, k - 1, k == 0 ? 0 : loses_power ? UINT64_MAX : 1, code);
}

void world_disk_fail_at_operation(struct world *world, size_t at, uint64_t k, int code)
{
    plan_fault(node_at(world, at), k, code, false);
}

void world_disk_crash_at_operation(struct world *world, size_t at, uint64_t k)
{
    /* With IO, the dying store would take unreadable chunks for damaged ones. */
    plan_fault(node_at(world, at), k, REPLICA_E_NOMEM, true);
}

bool world_disk_has_failed_operation(const struct world *world, size_t at)
{
    return storage_has_failed(node_at(world, at));
}

bool storage_ends_life(struct world *world, size_t at, int code)
{
    struct node *node = node_at(world, at);
    if (!storage_has_failed(node))
        return false;
    bool loses_power = node->disk_fault.loses_power;
    oracle_mark(world, loses_power ? WORLD_MARK_DIED_IN_STORE : WORLD_MARK_DISK_ERROR);
    if (!loses_power && code != node->disk_fault.code)
        return false;
    life_stop(world, at, !loses_power);
    return true;
}

int storage_peek_ops(const struct node *node, const struct replica_delta *delta, struct replica_buffer *into,
                     const uint8_t **ret_ops, size_t *ret_n)
{
    replica_disk_memory_suspend_fault(node->disk.files, true);
    int rv = replica_delta_ops(delta, node->disk.contents, into, ret_ops, ret_n);
    replica_disk_memory_suspend_fault(node->disk.files, false);
    return rv;
}

/* Space */

void world_disk_set_cache_size(struct world *world, size_t at, uint64_t bytes)
{
    struct node *node = node_at(world, at);
    struct gossip_peer_event event = {
        .kind = GOSSIP_PEER_EVENT_CAPACITY, .size = bytes, .bytes = WORLD_CAPACITY_FREE};
    node->cache_bytes = bytes;
    if (node->peer == NULL)
        return;
    replica_contents_set_capacity(node->disk.contents, bytes);
    shell_step(world, at, &event);
}

/* Folding */

/* The shell ignores its errors too. */
static int fold_version(void *context, const struct replica_extended *extended)
{
    struct node *node = context;
    struct replica_contents_totals before, after;
    replica_contents_totals(node->disk.contents, &before);
    const int rv = replica_contents_fold(node->disk.contents, &extended->content, extended->earlier,
                                         extended->earlier_n);
    replica_contents_totals(node->disk.contents, &after);
    if (after.bytes < before.bytes)
        oracle_mark(node->world, WORLD_MARK_FOLDED);
    return rv;
}

/* The shell sweeps all volumes on a timer. Syncs are far more frequent, so each visits one volume. */
void storage_fold(struct node *node)
{
    const struct gossip_control *control = gossip_peer_control(node->peer);
    const size_t n = gossip_control_volumes(control);
    const struct replica_id *id = n == 0 ? NULL : &gossip_control_volume_at(control, node->synced % n)->id;
    const uint64_t seq = id == NULL ? 0 : gossip_peer_foldable_seq(node->peer, id);
    if (seq > 0)
        (void)replica_map_extended_take(replica_volume_map(gossip_peer_volume(node->peer, id)), seq, SIZE_MAX,
                                        fold_version, node);
}

/* Durability */

void storage_after_step(struct world *world, size_t at)
{
    struct node *node = node_at(world, at);
    uint64_t evictions = gossip_cache_status(node->peer).evictions;
    if (evictions > node->evictions)
        oracle_mark(world, WORLD_MARK_EVICTED);
    node->evictions = evictions;
    behind_plan(node);
    if (node->is_flush_planned)
        return;
    struct replica_contents_status status = replica_contents_status(node->disk.contents);
    if (!status.needs_flush && status.releasing == 0)
        return;
    struct gossip_random random = draw_begin(world, DRAW_SYNC, at, 2);
    node->is_flush_planned = true;
    queue_push(&world->queue,
               queue_event_new(EVENT_FLUSH, world->now_ms + draw_between(&random, 1, FLUSH_MS_MAX), at,
                               node->life, 0));
}

int storage_flush(struct node *node)
{
    node->is_flush_planned = false;
    int rv = replica_contents_flush(node->disk.contents);
    if (rv == 0)
        rv = replica_contents_sync(node->disk.contents);
    if (stats_of(node)->punches > node->punches)
        oracle_mark(node->world, WORLD_MARK_PUNCHED);
    node->punches = stats_of(node)->punches;
    if (rv == 0)
        inspect(node, false);
    return rv;
}
