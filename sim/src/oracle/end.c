/* What must hold once all is at rest: everybody agrees; nothing that was acknowledged is lost; each path
 * shows what the last writer in the order of stamps made of it, so that nothing comes back that was deleted;
 * voters have all bytes, or their locations in a bucket. */
#include "oracle/promises.h"
#include "replica/lean.h"
#include "replica/origin.h"

#include <assert.h>
#include <string.h>

/* A voter tells itself of what is damaged every 30 s, and looks for that every 10 s while it has no room. */
#define HEALED_MS 42000
/* The puts are nearly in the ledger's order, so a search begins this far before the last result. */
#define DELTAS_BACK 32

/* Edits that an acknowledged commit had to publish */

struct find_put {
    const struct world_call *put;
    bool found;
    size_t *delta; /* where in the ledger the last search ended */
};

static int look_for_put(struct find_put *find, bool tombstone, const struct replica_entry *entry)
{
    const struct replica_blob *blob = &entry->blob;
    struct replica_content_id content;
    assert(find->put->edit == EDIT_PUT || find->put->edit == EDIT_RENAME);
    if (find->put->edit == EDIT_RENAME) /* what was there is known to the view alone */
        find->found = find->found || !tombstone;
    if (find->found || tombstone || entry->kind != REPLICA_KIND_FILE || entry->size != find->put->size)
        return 0;
    if (blob->kind == REPLICA_BLOB_INLINE)
        replica_merkle_content(blob->data, blob->size, &content);
    else
        content = blob->content;
    find->found = find->found || replica_content_id_equal(&content, &find->put->content);
    return 0;
}

static int look_at_version(void *context, const struct replica_version *version)
{
    return look_for_put(context, version->tombstone, &version->entry);
}

static int look_at_put_op(void *context, const struct replica_op *op)
{
    struct find_put *find = context;
    if (op->target == REPLICA_TARGET_PATH &&
        (op->path.size != strlen(edit_target(find->put)) ||
         memcmp(op->path.text, edit_target(find->put), op->path.size) != 0))
        return 0;
    return look_for_put(find, op->tombstone, &op->entry);
}

/* In its history; where that is past, in what it has applied. */
static void look_in_volume(struct world *world, size_t node, size_t volume, struct find_put *find)
{
    const struct volume_watched *watched = &world->oracle->volumes[volume];
    const struct replica_volume *replica = oracle_replica(world, node, volume);
    const struct replica_volume_state *state = replica_volume_state(replica);
    struct replica_path path = {edit_target(find->put), strlen(edit_target(find->put))};
    if (replica_map_history(replica_volume_map(replica), path, look_at_version, find) == REPLICA_E_CORRUPT)
        world_fail(world, "node %zu cannot read the history of %s", node, path.text);
    const size_t first = *find->delta > DELTAS_BACK ? *find->delta - DELTAS_BACK : 0;
    for (size_t i = 0; i < watched->deltas_n && !find->found && (state->swept_seq > 0 || state->base_seq > 0);
         i++) {
        *find->delta = (first + i) % watched->deltas_n;
        const struct delta_seen *delta = watched->deltas[*find->delta];
        if (!delta->lost && replica_vector_covers_dot(&state->applied, &delta->dot))
            ledger_each_op(delta, look_at_put_op, find);
    }
}

static int look_at_aside_op(void *context, const struct replica_op *op)
{
    if (op->target != REPLICA_TARGET_PATH || !oracle_leftover_is_aside(op->path))
        return 0;
    return look_for_put(context, op->tombstone, &op->entry);
}

static void look_aside(struct world *world, size_t node, size_t volume, struct find_put *find)
{
    const struct volume_watched *watched = &world->oracle->volumes[volume];
    const struct replica_vector *applied =
        &replica_volume_state(oracle_replica(world, node, volume))->applied;

    for (size_t i = 0; i < watched->deltas_n && !find->found; i++) {
        struct delta_seen *delta = watched->deltas[i];
        if (delta->lost || !replica_vector_covers_dot(applied, &delta->dot))
            continue;

        ledger_read_ops(world, node, delta);
        ledger_each_op(delta, look_at_aside_op, find);
    }
}

/* Only voters must have all that was ever put into the volume. Those of a deleted volume need not hear of its last commits. */
static bool has_all_puts(const struct world *world, size_t node, size_t volume)
{
    const struct volume_watched *watched = &world->oracle->volumes[volume];
    return oracle_is_voter(world, node, volume) && !oracle_is_deleted(world, node, &watched->id);
}

/* An empty file in the place of one that its view has renamed away begins a new log, so it leaves another writer's
 * data at that path (replica/view_intent.h). */
static bool begins_log_after_rival(const struct world *world, const struct world_call *put)
{
    bool has_rotated = false, has_rival = false;

    if (put->edit != EDIT_PUT || put->size > 0)
        return false;

    for (size_t i = 0; i < world->calls_n; i++) {
        const struct world_call *other = world->calls[i];
        if (other->kind != CALL_EDIT || other->edit == EDIT_OTHER || !edit_touches(other, put->path))
            continue;

        const bool leaves_file = other->edit != EDIT_REMOVE && strcmp(edit_target(other), put->path) == 0;
        if (!replica_id_equal(&other->view, &put->view))
            has_rival = has_rival || leaves_file;
        else if (other->token < put->token) /* The last such edit counts. */
            has_rotated = other->edit == EDIT_RENAME && !leaves_file;
    }
    return has_rotated && has_rival;
}

static void check_due(struct world *world, size_t node, size_t volume)
{
    size_t delta = 0;
    for (size_t i = 0; i < world->oracle->due_n; i++) {
        const struct world_call *put = world->oracle->due[i];
        struct find_put find = {.put = put, .delta = &delta};
        if (put->volume != volume || !has_all_puts(world, node, volume))
            continue;
        look_in_volume(world, node, put->volume, &find);
        if (put->oracle.may_be_aside || (!find.found && oracle_leftover_may_lose(world, put)))
            look_aside(world, node, put->volume, &find);
        if (!find.found && !begins_log_after_rival(world, put))
            world_fail(world, "node %zu: edit %llu of %s was acknowledged by a commit, and is nowhere", node,
                       (unsigned long long)put->token, edit_target(put));
    }
}

static int skip_version(void *context, const struct replica_version *version)
{
    (void)context;
    (void)version;
    return 0;
}

/* Damage to an old version stays unnoticed until somebody reads the history. The node then rebuilds its map. */
static bool rebuild_damaged_history(struct world *world, size_t node)
{
    for (size_t i = 0; i < world->oracle->due_n; i++) {
        const struct world_call *put = world->oracle->due[i];
        const struct replica_path path = {edit_target(put), strlen(edit_target(put))};
        const struct replica_volume *replica =
            put->volume == SIZE_MAX ? NULL : oracle_replica(world, node, put->volume);

        if (replica != NULL &&
            replica_map_history(replica_volume_map(replica), path, skip_version, NULL) == REPLICA_E_CORRUPT)
            return life_ends_damaged(world, node, REPLICA_E_CORRUPT);
    }
    return false;
}

static void check_acknowledged(struct world *world, size_t node)
{
    const struct oracle *oracle = world->oracle;
    for (size_t i = 0; i < oracle->acknowledged_n; i++) {
        const struct acknowledged *acknowledged = &oracle->acknowledged[i];
        const struct replica_volume *replica = oracle_replica(world, node, acknowledged->volume);
        if (replica != NULL && !oracle_is_deleted(world, node, &oracle->volumes[acknowledged->volume].id) &&
            !replica_vector_covers_dot(&replica_volume_state(replica)->applied, &acknowledged->dot))
            world_fail(world, "node %zu: acknowledged commit %zu is lost", node, i);
    }
}

/* The last writer of each target, by the oracle's own reckoning */

struct winners {
    struct world *world;
    size_t node;
    const struct replica_volume *replica;
    struct hash_table stamps; /* hash of a target → struct replica_stamp */
    const struct delta_seen *delta;
};

static struct replica_stamp *winner_of(struct winners *winners, const struct replica_op *op)
{
    const struct replica_hash key = ledger_target_of(op);
    return hash_table_put(&winners->stamps, &key);
}

static int raise_winner(void *context, const struct replica_op *op)
{
    struct winners *winners = context;
    struct replica_stamp *stamp = winner_of(winners, op);
    if (replica_stamp_compare(&winners->delta->stamp, stamp) > 0)
        *stamp = winners->delta->stamp;
    return 0;
}

static int check_winner(void *context, const struct replica_op *op)
{
    struct winners *winners = context;
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    const struct replica_stamp *stamp = winner_of(winners, op);
    struct replica_version version;
    int rv;
    if (replica_stamp_compare(&winners->delta->stamp, stamp) != 0 ||
        (replica_volume_state(winners->replica)->is_lean && replica_lean_omits(&name)))
        return 0;
    replica_version_init(&version);
    rv = replica_map_get(replica_volume_map(winners->replica), &name,
                         replica_volume_state(winners->replica)->applied_seq, &version);
    if (op->tombstone ? rv == 0 && !version.tombstone
                      : rv != 0 || replica_stamp_compare(&version.stamp, stamp) != 0)
        world_fail(winners->world, "node %zu does not show what the last writer made of %.*s", winners->node,
                   (int)op->path.size, op->path.text);
    else if (!op->tombstone && !replica_entry_equal(&version.entry, &op->entry))
        world_fail(winners->world, "node %zu shows something else than the last writer of %.*s wrote",
                   winners->node, (int)op->path.size, op->path.text);
    replica_version_close(&version);
    return 0;
}

static void each_applied(struct winners *winners, const struct volume_watched *volume,
                         int (*visit)(void *context, const struct replica_op *op))
{
    const struct replica_vector *applied = &replica_volume_state(winners->replica)->applied;
    for (size_t i = 0; i < volume->deltas_n; i++) {
        winners->delta = volume->deltas[i];
        if (!winners->delta->lost && replica_vector_covers_dot(applied, &winners->delta->dot))
            ledger_each_op(winners->delta, visit, winners);
    }
}

static size_t prefer_whole(const struct world *world, size_t last, size_t volume)
{
    for (size_t node = last + 1; node-- > 0;) {
        const struct replica_volume *replica = oracle_replica(world, node, volume);
        if (rest_counts(world, node) && replica != NULL && !replica_volume_state(replica)->is_lean)
            return node;
    }
    return last;
}

static void check_winners(struct world *world, size_t last)
{
    for (size_t v = 0; v < world->oracle->volumes_n; v++) {
        const size_t node = prefer_whole(world, last, v);
        struct winners winners = {
            .world = world,
            .node = node,
            .replica = oracle_replica(world, node, v),
            .stamps = {.key_size = REPLICA_HASH_SIZE, .value_size = sizeof(struct replica_stamp)}};
        if (winners.replica == NULL)
            continue;
        each_applied(&winners, &world->oracle->volumes[v], raise_winner);
        each_applied(&winners, &world->oracle->volumes[v], check_winner);
        hash_table_close(&winners.stamps);
    }
}

/* Bytes */

struct walk {
    struct world *world;
    size_t node;
    const struct replica_volume *volume;
    char path[REPLICA_PATH_MAX + 1];
    char lacks[REPLICA_PATH_MAX + 1]; /* the last file without its bytes */
};

static void walk_directory(struct walk *walk, size_t size);

static int walk_entry(void *context, struct replica_path name, const struct replica_version *version)
{
    struct walk *walk = context;
    size_t size = strlen(walk->path);
    const struct replica_blob *blob = &version->entry.blob;
    if (size > 0)
        walk->path[size++] = '/';
    memcpy(walk->path + size, name.text, name.size);
    walk->path[size + name.size] = '\0';
    if (version->entry.kind == REPLICA_KIND_FILE && blob->kind == REPLICA_BLOB_CONTENT &&
        replica_contents_state(walk->world->nodes[walk->node].contents, &blob->content) <
            REPLICA_CONTENTS_FILLED &&
        !oracle_bucket_covers(walk->volume, &blob->content) && !replica_contents_origin_is(&blob->content))
        strcpy(walk->lacks, walk->path);
    if (version->entry.kind == REPLICA_KIND_DIRECTORY)
        walk_directory(walk, size + name.size);
    walk->path[size > 0 ? size - 1 : 0] = '\0';
    return 0;
}

static void walk_directory(struct walk *walk, size_t size)
{
    char own[REPLICA_PATH_MAX + 1];
    struct replica_path dir = {own, size}, after = {"", 0};
    size_t reads = 0;
    bool more;
    memcpy(own, walk->path, size + 1);
    (void)replica_map_list(replica_volume_map(walk->volume), dir, after,
                           replica_volume_state(walk->volume)->applied_seq, SIZE_MAX, &reads, &more,
                           walk_entry, walk);
}

static bool lacks_bytes(struct walk *walk, size_t volume)
{
    struct world *world = walk->world;
    walk->volume = oracle_replica(world, walk->node, volume);
    walk->lacks[0] = '\0';
    if (walk->volume != NULL && oracle_is_voter(world, walk->node, volume) &&
        !oracle_is_deleted(world, walk->node, &world->oracle->volumes[volume].id))
        walk_directory(walk, 0);
    return walk->lacks[0] != '\0';
}

static void check_bytes(struct world *world, size_t node)
{
    struct walk walk = {.world = world, .node = node};
    uint64_t until_ms = world_now(world) + HEALED_MS;
    for (size_t v = 0; v < world->oracle->volumes_n; v++) {
        while (lacks_bytes(&walk, v) && world_now(world) < until_ms)
            world_run_for(world, 1000);
        if (walk.lacks[0] != '\0')
            world_fail(world, "node %zu votes, but lacks the bytes of %s", node, walk.lacks);
    }
}

static void check_node(struct world *world, size_t node)
{
    for (size_t v = 0; v < world->oracle->volumes_n; v++) {
        const struct replica_volume *volume = oracle_replica(world, node, v);
        uint8_t hash[REPLICA_HASH_SIZE];
        const struct replica_volume_state *state;
        if (volume == NULL)
            continue;
        state = replica_volume_state(volume);
        if (replica_map_state_hash(replica_volume_map(volume), state->applied_seq, hash) != 0 ||
            memcmp(hash, state->totals.state_hash, sizeof hash) != 0)
            world_fail(world, "node %zu: the running state hash is not that of a full scan", node);
        oracle_usage_end(world, node, v);
        oracle_times_end(world, node, v);
    }
}

/* Returns whether a map was rebuilt. */
static bool rebuild_unreadable_maps(struct world *world)
{
    bool has_rebuilt = rest_counts_all(world) && repeat_rebuild_maps(world);

    for (size_t node = 0; node < world->options.nodes && world->has_damaged_map; node++)
        if (rest_counts(world, node) && rebuild_damaged_history(world, node))
            has_rebuilt = true;
    return has_rebuilt;
}

bool world_converge(struct world *world, uint64_t ms)
{
    size_t last = WORLD_NODE_NONE;
    uint64_t rested_ms;
    rest_reach(world, ms);
    for (size_t volume = 0; volume < world->oracle->volumes_n && rest_counts_all(world); volume++)
        if (rest_has_orphan(world, volume))
            (void)repeat_replace_lost_voters(world, volume);
    rested_ms = world_now(world);
    if (rest_counts_all(world))
        oracle_group_end(world);
    if (world_now(world) > rested_ms) /* A voter may have finished a commit meanwhile. */
        rest_reach(world, ms);
    while (!world->failed && rebuild_unreadable_maps(world))
        rest_reach(world, ms);
    if (rest_counts_all(world))
        repeat_reads(world);
    for (size_t i = 0; i < world->options.nodes && !world->failed; i++) {
        if (!rest_counts(world, i))
            continue;
        check_acknowledged(world, i);
        for (size_t volume = 0; volume < world->oracle->volumes_n; volume++)
            check_due(world, i, volume);
        check_node(world, i);
        check_bytes(world, i);
        last = i;
    }
    bounds_end(world);
    oracle_shared_end(world);
    if (!world->failed && last != WORLD_NODE_NONE)
        check_winners(world, last); /* all others have the same state, as their hashes say */
    if (rest_counts_all(world))
        oracle_purge_end(world, ms);
    return !world->failed;
}
