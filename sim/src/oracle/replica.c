/* What one store has of a volume. It holds only what it stored, with its causes and its bytes; gives a place
 * only to what is stored and committed; applies only what has a place and its causes; and never loses what it
 * told others that it holds. */
#include "oracle/bucket.h"
#include "peer/peer.h"
#include "replica/contents_deferred.h"
#include "volume/quorum/quorum.h"

/* Visits the dots that are in after and neither in before nor brought by an image. */
static void each_new(struct world *world, size_t node, size_t volume, const struct replica_vector *after,
                     const struct replica_vector *before,
                     void (*visit)(struct world *, size_t, size_t, const struct replica_dot *))
{
    const struct replica_vector base = replica_volume_state(oracle_replica(world, node, volume))->base;
    for (size_t i = 0; i < after->n && !world->failed; i++) {
        struct replica_dot dot = {.actor = after->entries[i].actor};
        uint64_t seen = replica_vector_get(before, &dot.actor),
                 brought = replica_vector_get(&base, &dot.actor);
        if (seen == REPLICA_SEQ_ALL || brought == REPLICA_SEQ_ALL)
            continue;
        for (dot.seq = (seen > brought ? seen : brought) + 1; dot.seq <= after->entries[i].seq; dot.seq++)
            visit(world, node, volume, &dot);
    }
}

/* By name: that it has all of ended actors, a vector may not say yet. */
static bool covers_causes(const struct replica_vector *vector, const struct delta_seen *delta)
{
    struct replica_vector named = delta->deps;
    named.since = 0;
    return replica_vector_covers(vector, &named);
}

/* Whether the node has stored each delta that the vector stands for, apart from those that a change of voters has cut off. The
 * ledger says which deltas a vector's `since` stands for. */
static bool has_stored(const struct world *world, size_t volume, const struct replica_vector *stored,
                       const struct replica_vector *vector)
{
    const struct volume_watched *watched = &world->oracle->volumes[volume];
    for (size_t i = 0; i < vector->n; i++) {
        struct replica_dot dot = {vector->entries[i].actor, vector->entries[i].seq};
        for (; dot.seq > replica_vector_get(stored, &dot.actor); dot.seq--) {
            const struct delta_seen *delta = ledger_find(world->oracle, volume, &dot);
            if (delta == NULL || !delta->lost || dot.actor.epoch >= watched->minting)
                return false;
        }
    }
    for (size_t i = 0; vector->since > stored->since && i < watched->deltas_n; i++) {
        const struct delta_seen *delta = watched->deltas[i];
        if (!delta->lost && delta->dot.actor.epoch < vector->since &&
            !replica_vector_covers_dot(stored, &delta->dot))
            return false;
    }
    return true;
}

/* Held */

struct check_bytes {
    struct world *world;
    size_t node, volume;
    const struct replica_volume *replica;
    const struct replica_stamp *stamp;
    bool is_repeated;
    bool awaits_replay; /* The check has to be repeated. */
};

/* What another commit has replaced, and is shown by now, need not be here any more. */
static bool is_replaced(const struct check_bytes *check, const struct replica_op *op)
{
    const struct replica_target_name name = {.target = op->target, .path = op->path, .object = op->object};
    struct replica_version version;
    bool replaced;
    replica_version_init(&version);
    replaced = replica_map_get(replica_volume_map(check->replica), &name,
                               replica_volume_state(check->replica)->applied_seq, &version) == 0 &&
               replica_stamp_compare(&version.stamp, check->stamp) > 0;
    replica_version_close(&version);
    return replaced;
}

static int is_same_target(void *context, const struct replica_op *op)
{
    return replica_op_compare(context, op) == 0;
}

/* After a restart, the map may not show yet the commit that replaced a version whose data was freed. */
static bool is_replaced_by_replay(const struct check_bytes *check, struct replica_op op)
{
    const struct volume_watched *volume = &check->world->oracle->volumes[check->volume];
    const struct replica_vector *ordered = &replica_volume_state(check->replica)->ordered;
    for (size_t i = 0; i < volume->deltas_n; i++) {
        const struct delta_seen *other = volume->deltas[i];
        if (!other->lost && other->ops != NULL && replica_vector_covers_dot(ordered, &other->dot) &&
            replica_stamp_compare(&other->stamp, check->stamp) > 0 &&
            replica_ops_each(other->ops, other->ops_size, is_same_target, &op) == 1)
            return true;
    }
    return false;
}

static int is_location_of(void *context, const struct replica_op *op)
{
    struct replica_pack_reader reader;
    struct replica_location location;
    replica_pack_reader_init(&reader, op->entry.blob.data, op->entry.blob.size);
    return !op->tombstone && replica_catalog_read_location(&reader, &location) == 0 &&
           replica_content_id_equal(&location.extent.content, context);
}

/* Nor may it show the location for which the voter has counted the data. */
static bool is_located_by_replay(const struct check_bytes *check, struct replica_content_id content)
{
    const struct volume_watched *volume = &check->world->oracle->volumes[check->volume];
    const struct replica_volume_state *state = replica_volume_state(check->replica);
    for (size_t i = 0; i < volume->deltas_n; i++) {
        const struct delta_seen *other = volume->deltas[i];
        if (!other->lost && other->is_catalog && other->ops != NULL &&
            replica_vector_covers_dot(&state->ordered, &other->dot) &&
            !replica_vector_covers_dot(&state->applied, &other->dot) &&
            replica_ops_each(other->ops, other->ops_size, is_location_of, &content) == 1)
            return true;
    }
    return false;
}

/* The second dot of a commit promises nothing new, so a voter may hold it while it heals the data of the first. */
static bool is_held_twice(const struct check_bytes *check)
{
    const struct volume_watched *watched = &check->world->oracle->volumes[check->volume];
    size_t n = 0;
    for (size_t i = 0; i < watched->deltas_n; i++)
        n += !watched->deltas[i]->lost &&
             replica_stamp_compare(&watched->deltas[i]->stamp, check->stamp) == 0 &&
             replica_vector_covers_dot(&replica_volume_state(check->replica)->held, &watched->deltas[i]->dot);
    return n > 1;
}

static int check_bytes(void *context, const struct replica_op *op)
{
    struct check_bytes *check = context;
    const struct replica_content_id *content = oracle_bucket_content_of(op);
    if (content == NULL)
        return 0;
    if (!check->is_repeated)
        oracle_bucket_held(check->world, check->node, check->volume, content);
    const struct node *node = &check->world->nodes[check->node];
    const struct disk *disk = &node->disk;
    if ((replica_contents_state(node->contents, content) >= REPLICA_CONTENTS_FILLED &&
         !replica_contents_deferred_is(node->contents, content)) ||
        is_replaced(check, op) || is_replaced_by_replay(check, *op) ||
        oracle_bucket_covers(check->replica, content))
        return 0;
    if (is_located_by_replay(check, *content)) {
        check->awaits_replay = true;
        return 0;
    }
    /* The record of a content can rot after the voter has checked it. The fault atlas counts such a disk as lost. */
    if (!oracle_excuse(check->world, WORLD_EXCUSE_HELD_TWICE,
                       replica_contents_is_damaged(disk->contents, content) && is_held_twice(check)) &&
        !oracle_excuse(check->world, WORLD_EXCUSE_HELD_ON_DAMAGED_DISK,
                       replica_kv_memory_is_damaged(disk->log)))
        world_fail(check->world, "node %zu holds a delta, but not the bytes of %.*s", check->node,
                   (int)op->path.size, op->path.text);
    return 0;
}

static void check_held(struct world *world, size_t node, size_t volume, const struct replica_dot *dot)
{
    struct delta_seen *delta = ledger_find(world->oracle, volume, dot);
    struct check_bytes check = {
        .world = world, .node = node, .volume = volume, .replica = oracle_replica(world, node, volume)};
    const struct replica_volume_state *state = replica_volume_state(oracle_replica(world, node, volume));
    if (delta == NULL) {
        world_fail(world, "node %zu holds a delta that it never stored", node);
        return;
    }
    check.stamp = &delta->stamp;
    if (!covers_causes(&state->held, delta))
        world_fail(world, "node %zu holds a delta without what it depends on", node);
    ledger_read_ops(world, node, delta);
    if (delta->ops == NULL && !replica_vector_covers_dot(&state->applied, dot) &&
        !oracle_excuse(world, WORLD_EXCUSE_HELD_ON_DAMAGED_DISK, world->nodes[node].disk.lies))
        world_fail(world, "node %zu holds a delta without its op list", node);
    /* One that has its place but is not applied: the map is behind, after a start, and does not show yet what
     * replaced it. */
    if (replica_vector_covers_dot(&state->applied, dot) || !replica_vector_covers_dot(&state->ordered, dot))
        ledger_each_op(delta, check_bytes, &check);

    if (check.awaits_replay) {
        struct replica_seen *seen = &world->oracle->volumes[volume].nodes[node];
        seen->unlocated =
            world_grow(seen->unlocated, seen->unlocated_n, &seen->unlocated_capacity, sizeof delta);
        seen->unlocated[seen->unlocated_n++] = delta;
    }
}

/* Once the location has been replayed, the map must cover the data. */
static void repeat_held(struct world *world, size_t node, size_t volume, struct replica_seen *seen)
{
    for (size_t i = seen->unlocated_n; i > 0; i--) {
        const struct delta_seen *delta = seen->unlocated[i - 1];
        struct check_bytes check = {.world = world,
                                    .node = node,
                                    .volume = volume,
                                    .replica = oracle_replica(world, node, volume),
                                    .stamp = &delta->stamp,
                                    .is_repeated = true};

        /* Another crash may have taken back that the voter holds the delta. */
        if (!delta->lost && replica_vector_covers_dot(&seen->held, &delta->dot))
            ledger_each_op(delta, check_bytes, &check);
        if (!check.awaits_replay)
            seen->unlocated[i - 1] = seen->unlocated[--seen->unlocated_n];
    }
}

/* Applied */

static void check_causes(struct world *world, size_t node, size_t volume, const struct replica_dot *dot)
{
    struct delta_seen *delta = ledger_find(world->oracle, volume, dot);
    const struct replica_volume_state *state = replica_volume_state(oracle_replica(world, node, volume));
    if (delta != NULL && !covers_causes(&state->applied, delta))
        world_fail(world, "node %zu applied a delta without what it depends on", node);
    if (delta != NULL && ledger_is_refused(world->oracle, &delta->stamp.commit))
        world_fail(world, "node %zu applied a commit that had been given up", node);
    if (delta != NULL)
        oracle_bucket_applied(world, node, delta);
}

/* The step that applies the last deltas of ended actors also removes their names from the vector, so each_new misses them. */
static void check_ended(struct world *world, size_t node, size_t volume, const struct replica_vector *before)
{
    const struct replica_volume_state *state = replica_volume_state(oracle_replica(world, node, volume));
    const struct volume_watched *watched = &world->oracle->volumes[volume];
    for (size_t i = 0; state->applied.since > before->since && i < watched->deltas_n; i++) {
        const struct delta_seen *delta = watched->deltas[i];
        if (!delta->lost && delta->dot.actor.epoch < state->applied.since &&
            !replica_vector_covers_dot(before, &delta->dot))
            check_causes(world, node, volume, &delta->dot);
    }
}

static void look_at_applied(struct world *world, size_t node, size_t volume,
                            const struct replica_volume_state *state, struct replica_seen *seen)
{
    struct replica_vector before = seen->applied, stored, placed = state->ordered;
    replica_volume_stored(oracle_replica(world, node, volume), &stored);
    if (state->applied_seq < state->ordered_seq && stored.since < placed.since)
        placed.since = stored.since; /* it names what is still to be applied one by one */
    seen->applied = state->applied;
    if (!replica_vector_covers(&state->ordered, &state->applied))
        world_fail(world, "node %zu applied what has no place", node);
    if (!replica_vector_covers(&stored, &placed) ||
        !replica_vector_covers(&state->committed, &state->ordered))
        world_fail(world, "node %zu gave a place to what is not stored and committed", node);
    check_ended(world, node, volume, &before);
    each_new(world, node, volume, &state->applied, &before, check_causes);
    snapshot_applied(world, node, volume, &before);
}

/* Lives */

static void meet(struct replica_vector *into, const struct replica_vector *with)
{
    struct replica_vector both = {.since = into->since < with->since ? into->since : with->since};
    for (size_t i = 0; i < into->n + with->n; i++) {
        const struct replica_actor *actor =
            i < into->n ? &into->entries[i].actor : &with->entries[i - into->n].actor;
        uint64_t seq = replica_vector_get(with, actor), other = replica_vector_get(into, actor);
        (void)replica_vector_set(&both, actor, seq < other ? seq : other);
    }
    *into = both;
}

/* What a change of voters has cut off since, nobody has to keep; nor has anything who lost its seat by it. */
static void take_promise(const struct world *world, size_t node, size_t volume, struct replica_seen *seen)
{
    const struct gossip_control *control = gossip_peer_control(world->nodes[node].peer);
    const struct replica_id *id = &world->oracle->volumes[volume].id;
    const struct gossip_volume *entry = gossip_control_volume(control, id);
    if (entry != NULL)
        (void)gossip_configuration_take(&entry->configuration, &seen->promised);
    if (entry != NULL && !gossip_control_has_seat(control, id, &world->nodes[node].disk.store))
        replica_vector_clear(&seen->promised);
}

/* What was not synced may be gone, and is looked at again when it is there again. */
static void begin_life(struct world *world, size_t node, size_t volume,
                       const struct replica_volume_state *state, struct replica_seen *seen)
{
    if (seen->identity != world->nodes[node].identity)
        *seen = (struct replica_seen){.identity = world->nodes[node].identity, .backlog = seen->backlog};
    seen->life = world->nodes[node].life;
    take_promise(world, node, volume, seen);
    if (!has_stored(world, volume, &state->stored, &seen->promised))
        world_fail(world, "node %zu has lost what it had told others that it holds", node);
    else if (!replica_volume_has_stored(oracle_replica(world, node, volume), &seen->promised))
        world_fail(world, "node %zu takes deltas for lost that it has stored", node);
    if (!replica_vector_covers(&state->stored, &seen->stored))
        oracle_mark(world, WORLD_MARK_STORED_LESS);
    meet(&seen->stored, &state->stored);
    meet(&seen->held, &state->held);
    meet(&seen->applied, &state->applied);
}

/* Before what is newly stored is noted. */
static void mark_past(struct world *world, size_t node, const struct replica_volume_state *state,
                      struct replica_seen *seen)
{
    if (state->base_seq != seen->base_seq && replica_vector_covers(&seen->stored, &state->base)) {
        oracle_mark(world, WORLD_MARK_LOG_CUT);
    } else if (state->base_seq != seen->base_seq) {
        oracle_mark(world, WORLD_MARK_IMAGE_TAKEN);
        if (world->nodes[node].peer->replication.bundles.n > 0)
            oracle_mark(world, WORLD_MARK_BUNDLE_TAKEN);
        if (world->oracle->committing_n > 0)
            oracle_mark(world, WORLD_MARK_IMAGE_AMID_COMMITS);
    }
    if (state->swept_floor > seen->swept_floor)
        oracle_mark(world, WORLD_MARK_REMOVALS_FORGOTTEN);
    seen->base_seq = state->base_seq;
    seen->swept_floor = state->swept_floor;
}

static void follow_lean(struct world *world, size_t node, const struct replica_volume_state *state,
                        struct replica_seen *seen)
{
    if (state->is_lean) {
        seen->whole_seq = UINT64_MAX;
        oracle_mark(world, WORLD_MARK_LEAN);
    } else if (seen->whole_seq == UINT64_MAX) {
        seen->whole_seq = state->base_seq;
        oracle_mark(world, WORLD_MARK_FILLED);
    }
    if (state->is_lean && state->held.n > 0)
        world_fail(world, "node %zu holds commits, but omits the trees of tags", node);
}

void oracle_replica_look(struct world *world, size_t node, size_t volume)
{
    const struct replica_volume *replica = oracle_replica(world, node, volume);
    struct replica_seen *seen = &world->oracle->volumes[volume].nodes[node];
    const struct replica_volume_state *state;
    if (replica == NULL)
        return;
    state = replica_volume_state(replica);
    if (seen->life != world->nodes[node].life)
        begin_life(world, node, volume, state, seen);
    mark_past(world, node, state, seen);
    follow_lean(world, node, state, seen);
    if (!replica_vector_equal(&state->stored, &seen->stored)) {
        if (!replica_vector_covers(&state->stored,
                                   &seen->stored)) /* It may get another seat before it restarts. */
            take_promise(world, node, volume, seen);
        each_new(world, node, volume, &state->stored, &seen->stored, ledger_stored);
        seen->stored = state->stored;
        if (!replica_vector_covers(&state->held, &state->stored) && oracle_is_voter(world, node, volume))
            oracle_mark(world, WORLD_MARK_DELTA_WAITS);
    }
    if (!replica_vector_equal(&state->held, &seen->held)) {
        if (!has_stored(world, volume, &state->stored, &state->held))
            world_fail(world, "node %zu holds what it has not stored", node);
        else if (!replica_volume_has_stored(replica, &state->held))
            world_fail(world, "node %zu takes deltas for lost that it holds", node);
        each_new(world, node, volume, &state->held, &seen->held, check_held);
        seen->held = state->held;
    }
    if (!replica_vector_equal(&state->applied, &seen->applied))
        look_at_applied(world, node, volume, state, seen);
    repeat_held(world, node, volume, seen);
}

/* A voter says what it holds, and keeps to that. */
static void said(struct world *world, size_t node, size_t volume, uint64_t epoch, uint64_t phase,
                 struct replica_vector *vector)
{
    const struct replica_volume *replica = oracle_replica(world, node, volume);
    const struct gossip_volume *entry = gossip_control_volume(gossip_peer_control(world->nodes[node].peer),
                                                              &world->oracle->volumes[volume].id);
    struct replica_vector held;
    (void)replica_vector_join(&world->oracle->volumes[volume].nodes[node].promised, vector);
    /* Under an earlier configuration it may have held what was cut off since. */
    if (replica == NULL || entry == NULL || epoch != entry->configuration.epoch ||
        phase != (uint64_t)entry->configuration.phase)
        return;
    held = replica_volume_state(replica)->held;
    if (gossip_configuration_take(&entry->configuration, &held) &&
        gossip_configuration_take(&entry->configuration, vector) && !replica_vector_covers(&held, vector))
        world_fail(world, "node %zu says that it holds more than it does", node);
}

void oracle_replica_sent(struct world *world, size_t node, const struct gossip_send *send,
                         const uint8_t *bytes)
{
    struct replica_pack_reader reader;
    struct replica_vector held;
    struct replica_id id;
    uint64_t round, epoch, phase;
    size_t n, volume;
    if (send->type != QUORUM_HELD)
        return;
    replica_pack_reader_init(&reader, bytes, send->size);
    replica_pack_read_array(&reader, 32, &n);
    replica_pack_read_id(&reader, &id);
    replica_pack_read_uint(&reader, UINT64_MAX, &round);
    replica_pack_read_uint(&reader, UINT64_MAX, &epoch);
    replica_pack_read_uint(&reader, UINT64_MAX, &phase);
    volume = oracle_index(world, &id);
    if (replica_vector_read(&reader, &held) == 0 && volume != SIZE_MAX)
        said(world, node, volume, epoch, phase, &held);
}
