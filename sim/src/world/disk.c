/* What disks do to stores, and stores that come and go. */
#include "oracle/promises.h"
#include "world/inside.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Making, copying, unmaking */

static void open_disk(struct disk *disk)
{
    if (replica_kv_memory_new(&disk->log) != 0 || replica_kv_memory_new(&disk->map) != 0 ||
        replica_disk_memory_new(&disk->files) != 0)
        abort();
}

/* Whose store it is now; what is under way for the former one finds nobody. */
static void move_in(struct world *world, size_t at)
{
    struct node *node = node_at(world, at);
    node->identity++;
    node->principal.store = node->disk.store;
    world_disk_fill(world, at, node->full);
}

void disk_new(struct world *world, size_t at)
{
    struct disk *disk = &node_at(world, at)->disk;
    struct gossip_random random = draw_begin(world, DRAW_STORE, at, node_at(world, at)->identity);
    *disk = (struct disk){0};
    gossip_random_id(&random, &disk->store);
    open_disk(disk);
    move_in(world, at);
}

void disk_rename(struct world *world, size_t at)
{
    struct gossip_random random = draw_begin(world, DRAW_STORE, at, node_at(world, at)->identity);
    gossip_random_id(&random, &node_at(world, at)->disk.store);
    move_in(world, at);
}

static void free_disk(struct disk *disk)
{
    free(disk->drafts);
    assert(disk->contents == NULL);
    disk->files->ops->destroy(disk->files);
    replica_kv_destroy(&disk->log);
    replica_kv_destroy(&disk->map);
}

static void copy_disk(const struct disk *from, struct disk *ret_copy)
{
    *ret_copy = (struct disk){.lies = from->lies,
                              .has_lost_map = from->has_lost_map,
                              .store = from->store,
                              .generation = from->generation,
                              .boot = from->boot + 1,
                              .has_failed_sync = from->has_failed_sync};
    if (replica_kv_memory_copy(from->log, &ret_copy->log) != 0 ||
        replica_kv_memory_copy(from->map, &ret_copy->map) != 0 ||
        replica_disk_memory_copy(from->files, &ret_copy->files) != 0)
        abort();
    replica_disk_memory_crash(ret_copy->files, REPLICA_DISK_MEMORY_LOSE_ALL, 0);
    for (size_t i = 0; i < from->drafts_n; i++) {
        ret_copy->drafts = world_grow(ret_copy->drafts, i, &ret_copy->drafts_capacity, sizeof *from->drafts);
        ret_copy->drafts[ret_copy->drafts_n++] = from->drafts[i];
    }
}

/* Another store in the place of this one. */
static void replace(struct world *world, size_t at)
{
    struct node *node = node_at(world, at);
    assert(node->peer == NULL);
    oracle_node_stopped(world, at, ORACLE_LOST_ANYTHING);
    free_disk(&node->disk);
    node->damaged = node->went_back = node->copied = false;
    node->has_lost_store = true;
}

void world_disk_wipe(struct world *world, size_t at)
{
    world_trace(world, "node %zu has an empty disk", at);
    replace(world, at);
    disk_new(world, at);
}

void world_disk_clone(struct world *world, size_t from, size_t to)
{
    struct disk copy;
    assert(from != to);
    world_trace(world, "node %zu has a copy of the disk of node %zu", to, from);
    copy_disk(&world->nodes[from].disk, &copy);
    replace(world, to);
    world->nodes[to].disk = copy;
    world->nodes[to].copied = true;
    move_in(world, to);
}

static void forget_kept(struct node *node)
{
    if (node->kept != NULL)
        free_disk(node->kept);
    free(node->kept);
    node->kept = NULL;
}

void world_disk_keep(struct world *world, size_t at)
{
    struct node *node = node_at(world, at);
    forget_kept(node);
    node->kept = malloc(sizeof *node->kept);
    if (node->kept == NULL)
        abort();
    copy_disk(&node->disk, node->kept);
}

void world_disk_roll_back(struct world *world, size_t at)
{
    struct node *node = node_at(world, at);
    bool copied;
    if (node->kept == NULL)
        return;
    world_trace(world, "node %zu has an older state of its disk", at);
    copied = node->copied; /* what is older may still be another's */
    replace(world, at);
    node->copied = copied;
    copy_disk(node->kept, &node->disk);
    node->went_back = true;
    move_in(world, at);
}

void disk_close(struct node *node)
{
    assert(node->peer == NULL);
    free_disk(&node->disk);
    forget_kept(node);
}

/* Syncs and power */

/* Each kv loses a suffix of its own, and the files any part of what was not synced. */
void disk_lose_power(struct world *world, size_t at)
{
    struct disk *disk = &node_at(world, at)->disk;
    size_t log = replica_kv_memory_pending(disk->log), map = replica_kv_memory_pending(disk->map);
    struct gossip_random random = draw_begin(world, DRAW_POWER, at, 0);
    size_t keep_log = (size_t)draw_between(&random, 0, log), keep_map = (size_t)draw_between(&random, 0, map);
    assert(node_at(world, at)->peer == NULL); /* it would go on with what is gone */
    world_trace(world, "node %zu keeps %zu of %zu log and %zu of %zu map batches", at, keep_log, log,
                keep_map, map);
    disk->boot++;
    replica_kv_memory_crash(disk->log, keep_log);
    replica_kv_memory_crash(disk->map, keep_map);
    const struct replica_disk_memory_stats *stats = replica_disk_memory_stats(disk->files), before = *stats;
    replica_disk_memory_crash(disk->files, REPLICA_DISK_MEMORY_LOSE_SOME, gossip_random_next(&random));
    if (stats->torn_blocks > before.torn_blocks)
        oracle_mark(world, WORLD_MARK_WRITE_TORN);
    if (stats->lost_names > before.lost_names)
        oracle_mark(world, WORLD_MARK_NAME_LOST);
}

void world_disk_set(struct world *world, size_t at, const struct world_disk *disk)
{
    struct node *node = node_at(world, at);
    node->disk_is = disk != NULL ? *disk : world->options.disk;
    node->disk_lane.bytes_per_s = node->disk_is.bytes_per_s;
}

void world_disk_fill(struct world *world, size_t at, bool full)
{
    node_at(world, at)->full = full;
    replica_disk_memory_set_limit(node_at(world, at)->disk.files, full ? 0 : UINT64_MAX);
}

void world_disk_fail_at_write(struct world *world, size_t at, uint64_t k)
{
    node_at(world, at)->fail_at_write = k == 0 ? 0 : node_at(world, at)->writes + k;
}

void world_disk_fail_sync(struct world *world, size_t at, bool fail)
{
    node_at(world, at)->fail_sync = fail;
}

bool world_disk_has_failed(const struct world *world, size_t at)
{
    return node_at(world, at)->failed;
}

/* Damage */

bool world_disk_damage(struct world *world, size_t at, enum world_damage damage, uint64_t draw)
{
    static const char *const names[] = {"flipped bit", "misdirected write", "damaged map", "damaged log"};
    struct node *node = node_at(world, at);
    world_trace(world, "node %zu has a %s", at, names[damage]);
    node->disk.lies = node->disk.lies || damage != WORLD_DAMAGE_MAP;
    switch (damage) {
    case WORLD_DAMAGE_FLIP:
        return replica_disk_memory_flip_any(node->disk.files, draw);
    case WORLD_DAMAGE_MISDIRECT:
        return replica_disk_memory_misdirect(node->disk.files, draw);
    case WORLD_DAMAGE_MAP:
        world->has_damaged_map = true;
        return replica_kv_memory_damage(node->disk.map, draw);
    case WORLD_DAMAGE_LOG:
        return replica_kv_memory_damage(node->disk.log, draw);
    }
    return false;
}

bool world_disk_is_damaged(const struct world *world, size_t at)
{
    return node_at(world, at)->damaged;
}

void world_disk_damage_content(struct world *world, size_t at, const struct replica_content_id *content)
{
    struct gossip_peer_event event = {.kind = GOSSIP_PEER_EVENT_DAMAGED, .content = *content};
    if (node_at(world, at)->peer != NULL &&
        replica_contents_remove(node_at(world, at)->disk.contents, content) == 0)
        shell_step(world, at, &event);
}

bool disk_rebuild_map(struct world *world, size_t at)
{
    struct disk *disk = &node_at(world, at)->disk;
    assert(node_at(world, at)->peer == NULL); /* it would read in a map that is gone */
    if (!replica_kv_memory_is_damaged(disk->map))
        return false;
    world_trace(world, "node %zu sets its map aside", at);
    disk->has_lost_map = true;
    replica_kv_destroy(&disk->map);
    if (replica_kv_memory_new(&disk->map) != 0)
        abort();
    return true;
}
