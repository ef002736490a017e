/* What a snapshot shows. Equal vectors mean equal states, on whatever node; a commit is whole in the
 * snapshots whose vector has it, and absent in all others. */
#include "oracle/promises.h"
#include "replica/lean.h"

#include <string.h>

#define DELTAS_LOOKED_AT 8 /* the newest, in a snapshot that a view shows: older ones were looked at before */

static void hash_vector(size_t volume, bool is_lean, const struct replica_vector *vector,
                        struct replica_hash *ret_hash)
{
    struct replica_buffer key;
    replica_buffer_init(&key);
    replica_pack_uint(&key, volume);
    replica_pack_bool(&key, is_lean);
    replica_vector_pack(&key, vector);
    replica_merkle_hash_bytes(key.data, key.size, ret_hash);
    replica_buffer_close(&key);
}

/* All replicas agree on the state without the trees of tags, and whole ones also on the state with them. */
static void check_state(struct world *world, size_t node, size_t volume, bool is_lean)
{
    static const struct replica_hash nothing;
    const struct replica_volume_state *state = replica_volume_state(oracle_replica(world, node, volume));
    struct replica_hash key, *seen;
    const struct replica_totals totals = is_lean ? replica_lean_totals(&state->totals) : state->totals;
    hash_vector(volume, is_lean, &state->applied, &key);
    seen = hash_table_put(&world->oracle->states, &key);
    if (memcmp(seen, &nothing, sizeof nothing) == 0)
        memcpy(seen, totals.state_hash, sizeof *seen);
    else if (memcmp(seen, totals.state_hash, sizeof *seen) != 0)
        world_fail(world, "node %zu: equal vectors, unequal states, at place %llu", node,
                   (unsigned long long)state->applied_seq);
}

/* One delta in one snapshot */

struct look {
    struct world *world;
    size_t node;
    const struct replica_map *map;
    const struct delta_seen *delta;
    uint64_t apply_seq;
    uint64_t floor; /* a removal that came after what is not above this may have been forgotten */
    bool covered;   /* the snapshot's vector has it */
    bool is_lean;
    size_t looked_at;
};

static int look_at_op(void *context, const struct replica_op *op)
{
    struct look *look = context;
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    const struct replica_stamp *stamp = &look->delta->stamp;
    struct replica_version version;
    int rv, order;
    if (look->is_lean && replica_lean_omits(&name))
        return 0;
    replica_version_init(&version);
    rv = replica_map_get(look->map, &name, look->apply_seq, &version);
    if (rv == REPLICA_E_CORRUPT) {
        repeat_postpone_damaged_read(look->world,
                                     (struct postponed_read){.node = look->node, .delta = look->delta});
        replica_version_close(&version);
        return 1;
    }
    order = rv == 0 ? replica_stamp_compare(&version.stamp, stamp) : -1;
    if (look->covered && order > 0)
        oracle_mark(look->world, WORLD_MARK_APPLIED_BELOW);
    if (look->covered && order < 0 &&
        !((rv == REPLICA_E_NOTFOUND || version.tombstone) && (op->tombstone || stamp->hlc <= look->floor)))
        world_fail(look->world, "node %zu shows a commit without its change of %.*s", look->node,
                   (int)op->path.size, op->path.text);
    if (look->covered && order == 0 && version.tombstone != op->tombstone &&
        !oracle_purge_is_secret(op->path))
        world_fail(look->world, "node %zu shows another change of %.*s than the commit made", look->node,
                   (int)op->path.size, op->path.text);
    if (!look->covered && order == 0)
        world_fail(look->world, "node %zu shows a change of %.*s, but not the commit that made it",
                   look->node, (int)op->path.size, op->path.text);
    replica_version_close(&version);
    return ++look->looked_at == OPS_LOOKED_AT;
}

static void look_at_delta(struct look *look, const struct replica_vector *vector)
{
    look->covered = false;
    look->looked_at = 0;
    for (const struct delta_seen *twin = ledger_commit(look->world->oracle, &look->delta->stamp.commit);
         twin != NULL; twin = twin->twin)
        look->covered = look->covered || (!twin->lost && replica_vector_covers_dot(vector, &twin->dot));
    ledger_each_op(look->delta, look_at_op, look);
}

static struct look look_at_newest(struct world *world, size_t node, const struct replica_volume *replica)
{
    const struct replica_volume_state *state = replica_volume_state(replica);
    return (struct look){.world = world,
                         .node = node,
                         .map = replica_volume_map(replica),
                         .apply_seq = state->applied_seq,
                         .floor = state->swept_floor,
                         .is_lean = state->is_lean};
}

void snapshot_check_delta(struct world *world, size_t node, const struct delta_seen *delta)
{
    /* The node may have lost its disk since, or the volume may have been deleted. */
    const struct replica_volume *replica = oracle_replica(world, node, delta->volume);
    if (replica == NULL || delta->lost ||
        oracle_is_deleted(world, node, &world->oracle->volumes[delta->volume].id))
        return;

    struct look look = look_at_newest(world, node, replica);
    look.delta = delta;
    look_at_delta(&look, &replica_volume_state(replica)->applied);
}

void snapshot_applied(struct world *world, size_t node, size_t volume, const struct replica_vector *before)
{
    const struct replica_volume *replica = oracle_replica(world, node, volume);
    const struct replica_volume_state *state = replica_volume_state(replica);
    struct look look = look_at_newest(world, node, replica);
    check_state(world, node, volume, true);
    if (!state->is_lean) {
        check_state(world, node, volume, false);
        oracle_tags_look(world, node, replica);
    }
    for (size_t i = 0; i < state->applied.n; i++) {
        struct replica_dot dot = {.actor = state->applied.entries[i].actor};
        uint64_t seen = replica_vector_get(before, &dot.actor);
        for (dot.seq = seen == REPLICA_SEQ_ALL ? seen : seen + 1;
             dot.seq <= state->applied.entries[i].seq && !world->failed; dot.seq++) {
            look.delta = ledger_find(world->oracle, volume, &dot);
            if (look.delta != NULL)
                look_at_delta(&look, &state->applied);
        }
    }
}

void snapshot_shown(struct world *world, size_t node, size_t volume, uint64_t apply_seq,
                    const struct replica_vector *vector)
{
    const struct volume_watched *watched = &world->oracle->volumes[volume];
    const struct replica_volume *replica = oracle_replica(world, node, volume);
    struct look look = {.world = world,
                        .node = node,
                        .map = replica_volume_map(replica),
                        .apply_seq = apply_seq,
                        .floor = replica_volume_state(replica)->swept_floor,
                        .is_lean = apply_seq < watched->nodes[node].whole_seq};
    size_t oldest = watched->deltas_n > DELTAS_LOOKED_AT ? watched->deltas_n - DELTAS_LOOKED_AT : 0;
    for (size_t i = watched->deltas_n; i > oldest && !world->failed; i--) {
        look.delta = watched->deltas[i - 1];
        if (!look.delta->lost)
            look_at_delta(&look, vector);
    }
}
