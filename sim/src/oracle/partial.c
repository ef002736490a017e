/* What a view shows that was opened before its node had the map. The volume's own tree is worked out from the ledger. For a tag,
 * the ledger gives the tree's id, and a voter's map gives its entries. */
#include "sim/partial.h"

#include "gossip/partial.h"
#include "gossip/peer_failed.h"
#include "oracle/promises.h"
#include "replica/view_partial.h"
#include "replica/view_snapshot.h"

#define BULK_STRIDE 37 /* After the first ops of a delta, only one in so many is looked up. */

struct path_seen {
    struct replica_stamp stamp; /* of the winner in the snapshot */
    struct replica_id tree;     /* of a tag's pointer */
    bool is_live, has_below, is_counted, is_checked;
    size_t names_n; /* live ones directly below */
};

struct sight {
    struct world *world;
    size_t node, volume, ops_n;
    struct replica_view *view;
    const struct replica_view_options *options;
    const struct delta_seen *delta;
    struct hash_table paths;            /* ledger_target_of → struct path_seen */
    const struct replica_volume *voter; /* that has the view's tag */
};

static struct path_seen *seen_at(struct sight *sight, struct replica_path path)
{
    const struct replica_hash key =
        ledger_target_of(&(struct replica_op){.target = REPLICA_TARGET_PATH, .path = path});
    return hash_table_put(&sight->paths, &key);
}

/* False: the ledger lacks the op list of a delta in the snapshot, or the base that a recovery has imported. */
static bool visit_ledger(struct sight *sight, bool is_covered_only,
                         int (*visit)(void *context, const struct replica_op *op))
{
    const struct volume_watched *watched = &sight->world->oracle->volumes[sight->volume];
    if (watched->data.bucket.epoch > 1)
        return false;
    for (size_t i = 0; i < watched->deltas_n; i++) {
        const struct delta_seen *delta = sight->delta = watched->deltas[i];
        const bool is_covered =
            !delta->lost && replica_vector_covers_dot(&sight->options->vector, &delta->dot);
        if (is_covered && delta->ops == NULL)
            return false;
        sight->ops_n = 0;
        if (is_covered || !is_covered_only)
            ledger_each_op(delta, visit, sight);
    }
    return true;
}

static bool is_users(const struct replica_op *op)
{
    return op->target == REPLICA_TARGET_PATH && op->path.size > 0 && !replica_tag_is_reserved(op->path) &&
           !oracle_purge_is_secret(op->path);
}

static int note_winner(void *context, const struct replica_op *op)
{
    struct sight *sight = context;
    struct path_seen *seen = seen_at(sight, op->path);
    if (op->target != REPLICA_TARGET_PATH || replica_stamp_compare(&sight->delta->stamp, &seen->stamp) < 0)
        return 0;
    *seen = (struct path_seen){.stamp = sight->delta->stamp, .is_live = !op->tombstone};
    if (seen->is_live)
        (void)replica_tag_pointer_read(&op->entry, &seen->tree);
    return 0;
}

static int note_parents(void *context, const struct replica_op *op)
{
    struct path_seen *seen = seen_at(context, op->path);
    struct replica_path path = op->path, name;
    if (!is_users(op) || !seen->is_live || seen->is_counted)
        return 0;
    seen->is_counted = true;
    for (size_t level = 0; path.size > 0; level++) {
        replica_path_split(path, &path, &name);
        seen = seen_at(context, path);
        seen->has_below = true;
        seen->names_n += level == 0;
    }
    return 0;
}

static int count_name(void *context, struct replica_path name, const struct replica_version *version)
{
    (void)version;
    *(size_t *)context += !oracle_purge_is_secret(name);
    return 0;
}

static bool read_from_voter(const struct sight *sight, struct replica_path path, struct path_seen *ret_seen)
{
    const struct replica_map *map = replica_volume_map(sight->voter);
    const uint64_t seq = replica_volume_state(sight->voter)->applied_seq;
    struct replica_version version = {0};
    char text[REPLICA_PATH_MAX + 1];
    (void)replica_path_join(sight->options->sub, path, text, &path);
    const int rv = replica_map_lookup(map, path, seq, &version);
    *ret_seen = (struct path_seen){.stamp = version.stamp,
                                   .is_live = rv == 0,
                                   .has_below = rv == 0 && version.entry.kind == REPLICA_KIND_DIRECTORY};
    if (ret_seen->has_below)
        (void)replica_map_list(map, path, (struct replica_path){"", 0}, seq, UINT32_MAX, &(size_t){0},
                               &(bool){false}, count_name, &ret_seen->names_n);
    replica_version_close(&version);
    return rv != REPLICA_E_CORRUPT;
}

static void check_path(struct sight *sight, struct replica_path path)
{
    struct path_seen expected = *seen_at(sight, path);
    struct replica_version version = {0};
    size_t names_n = 0;
    bool has_more = false;
    seen_at(sight, path)->is_checked = true;
    if (expected.is_checked || (sight->voter != NULL && !read_from_voter(sight, path, &expected)))
        return;
    int rv = replica_view_lookup(sight->view, path, &version);
    if (rv == 0 && expected.has_below)
        rv = replica_view_list(sight->view, path, (struct replica_path){"", 0}, UINT32_MAX, &(size_t){0},
                               &has_more, count_name, &names_n);
    const bool is_right =
        expected.has_below || path.size == 0 ? rv == 0 && (has_more || names_n >= expected.names_n)
        : expected.is_live ? rv == 0 && replica_stamp_compare(&version.stamp, &expected.stamp) == 0
                           : rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_NOTDIR;
    if (rv == REPLICA_E_UNAVAILABLE &&
        !gossip_partial_has_names(world_peer(sight->world, sight->node), sight->view))
        oracle_mark(sight->world, WORLD_MARK_SLICE_MISSING);
    else if (rv == REPLICA_E_CORRUPT)
        repeat_postpone_damaged_read(
            sight->world, (struct postponed_read){.node = sight->node, .view = sight->options->id});
    else if (!is_right)
        world_fail(sight->world, "node %zu shows /%.*s differently than its snapshot has it (code %d)",
                   sight->node, (int)path.size, path.text, rv);
    else if (replica_view_is_partial(sight->options))
        oracle_mark(sight->world, sight->voter != NULL ? WORLD_MARK_SLICE_OF_TAG : WORLD_MARK_SLICE_READ);
    replica_version_close(&version);
}

static int check_op(void *context, const struct replica_op *op)
{
    struct sight *sight = context;
    if (is_users(op) && (++sight->ops_n <= OPS_LOOKED_AT || sight->ops_n % BULK_STRIDE == 0))
        check_path(sight, op->path);
    return 0;
}

static bool find_tagged_voter(struct sight *sight)
{
    const char *tag = sight->options->version.text;
    const struct replica_tag_path pointer = replica_tag_pointer_path(tag);
    struct replica_id shown = {{0}}, tree;
    struct replica_path below;
    if (!replica_tag_of_tree(sight->options->sub, &shown, &below) ||
        !replica_id_equal(&shown, &seen_at(sight, replica_tag_path_of(&pointer))->tree))
        world_fail(sight->world, "node %zu shows another tree than the tag names in its snapshot",
                   sight->node);
    for (size_t node = 0; node < sight->world->options.nodes; node++) {
        const struct replica_volume *voter = sight->voter = oracle_replica(sight->world, node, sight->volume);
        if (voter != NULL && oracle_is_voter(sight->world, node, sight->volume) &&
            replica_tag_find(replica_volume_map(voter), replica_volume_state(voter)->applied_seq, tag,
                             &tree) == 0 &&
            replica_id_equal(&tree, &shown))
            return true;
    }
    return false;
}

/* Only damage may cost a view its snapshot, and the view must then refuse reads. */
static void check_lost_snapshot(const struct sight *sight)
{
    const struct disk *disk = &sight->world->nodes[sight->node].disk;
    struct replica_version version = {0};
    if (!disk->has_lost_map && !disk->lies)
        world_fail(sight->world, "node %zu: a view has lost its snapshot without any damage", sight->node);
    if (replica_view_lookup(sight->view, (struct replica_path){"any", 3}, &version) != REPLICA_E_EXPIRED)
        world_fail(sight->world, "node %zu reads a view that has lost its snapshot", sight->node);
    replica_version_close(&version);
}

/* The shell refuses a view that a failed step has moved. Only a reload may have that effect. */
static bool is_refused_after_reload(const struct world *world, size_t node, const struct replica_view *view)
{
    if (gossip_peer_failed_check_view(world_peer(world, node), view) == 0)
        return false;
    for (size_t i = 0; i < world->calls_n; i++)
        if (world->calls[i]->kind == CALL_RELOAD && world->calls[i]->code != 0 &&
            replica_id_equal(&world->calls[i]->view, &replica_view_info(view)->options.id))
            return true;
    return false;
}

void world_partial_check(struct world *world, size_t node, const struct replica_id *view)
{
    struct sight sight = {.world = world,
                          .node = node,
                          .view = world_view_find(world, node, view),
                          .paths = {.key_size = REPLICA_HASH_SIZE, .value_size = sizeof(struct path_seen)}};
    const struct replica_view_info *info = sight.view == NULL ? NULL : replica_view_info(sight.view);
    if (replica_view_snapshot_is_lost(sight.view)) {
        check_lost_snapshot(&sight);
        return;
    }
    if (info == NULL || info->dirty > 0 || info->generation > 1 || world->oracle->history_lost ||
        oracle_is_deleted(world, node, &info->options.volume))
        return;
    if (is_refused_after_reload(world, node, sight.view)) {
        repeat_postpone_read(world, (struct postponed_read){.node = node, .view = *view});
        return;
    }
    if (gossip_peer_behind(world_peer(world, node), &info->options.volume) > 0)
        return; /* The shell serves no reads until the replay after a restart has ended. */
    sight.options = &info->options;
    sight.volume = oracle_index(world, &info->options.volume);
    if (visit_ledger(&sight, true, note_winner) &&
        (info->options.version.kind == REPLICA_VIEW_TAG ? find_tagged_voter(&sight)
                                                        : visit_ledger(&sight, true, note_parents))) {
        check_path(&sight, (struct replica_path){"", 0});
        (void)visit_ledger(&sight, false, check_op);
    }
    hash_table_close(&sight.paths);
}
