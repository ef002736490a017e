/* Every delta that any node has stored. No dot and no commit id means two things: a dot is the same commit
 * wherever it is found, and a commit id has one stamp and one list of ops under whatever dots. Only a dot
 * that its coordinator alone had may be lost with it, and minted again. */
#include "oracle/promises.h"
#include "replica/lean.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

static void free_delta(struct delta_seen *delta)
{
    free(delta->ops);
    free(delta->conditions);
    free(delta);
}

void ledger_close(struct oracle *oracle)
{
    for (size_t v = 0; v < oracle->volumes_n; v++) {
        for (size_t i = 0; i < oracle->volumes[v].deltas_n; i++)
            free_delta(oracle->volumes[v].deltas[i]);
        free(oracle->volumes[v].deltas);
    }
    hash_table_close(&oracle->dots);
    hash_table_close(&oracle->commits);
}

struct delta_seen *ledger_find(const struct oracle *oracle, size_t volume, const struct replica_dot *dot)
{
    const struct dot_key key = {.volume = volume, .dot = *dot};
    struct delta_seen **found = hash_table_get(&oracle->dots, &key);
    return found == NULL ? NULL : *found;
}

struct delta_seen *ledger_commit(const struct oracle *oracle, const struct replica_id *commit)
{
    struct delta_seen **first = hash_table_get(&oracle->commits, commit);
    return first == NULL ? NULL : *first;
}

/* The same for every dot of one commit id. Its writer may have become another store between two of them. */
static void hash_proposal(const struct replica_delta *delta, struct replica_hash *ret_hash)
{
    struct replica_delta proposal = *delta;
    struct replica_buffer record;
    memset(&proposal.dot, 0, sizeof proposal.dot);
    memset(&proposal.node, 0, sizeof proposal.node);
    memset(&proposal.proof, 0, sizeof proposal.proof);
    proposal.stamp_hlc = 0;
    proposal.carried_n = 0;
    replica_buffer_init(&record);
    replica_delta_pack(&record, &proposal);
    replica_merkle_hash_bytes(record.data, record.size, ret_hash);
    replica_buffer_close(&record);
}

static bool is_same(const struct delta_seen *a, const struct delta_seen *b)
{
    return memcmp(&a->stamp, &b->stamp, sizeof a->stamp) == 0 &&
           memcmp(&a->proposal, &b->proposal, sizeof a->proposal) == 0;
}

static void copy_ops(struct delta_seen *seen, const uint8_t *ops, size_t n)
{
    seen->ops = malloc(n + 1);
    if (seen->ops == NULL)
        abort();
    memcpy(seen->ops, ops, n);
    seen->ops_size = n;
}

static struct delta_seen *describe_delta(const struct replica_delta *delta, size_t volume)
{
    struct delta_seen *seen = calloc(1, sizeof *seen);
    if (seen == NULL)
        abort();
    seen->volume = volume;
    seen->dot = delta->dot;
    seen->stamp = replica_delta_stamp(delta);
    seen->deps = delta->deps;
    seen->writer = delta->node;
    seen->is_catalog = delta->tag.action == REPLICA_TAG_CATALOG;
    hash_proposal(delta, &seen->proposal);
    if (delta->conditions_size > 0) {
        seen->conditions = malloc(delta->conditions_size);
        if (seen->conditions == NULL)
            abort();
        seen->conditions_size = delta->conditions_size;
        memcpy(seen->conditions, delta->conditions, delta->conditions_size);
    }
    if (delta->ops != NULL)
        copy_ops(seen, delta->ops, delta->ops_size);
    return seen;
}

/* Whether the sequencer has minted a conditional commit, and lost that dot before anybody had heard of it. It then decides
 * the commit again. */
static bool went_with_its_sequencer(struct world *world, const struct delta_seen *seen)
{
    for (size_t node = 0; seen->conditions != NULL && !seen->revealed && node < world->oracle->nodes_n;
         node++) {
        const struct replica_volume *replica = oracle_replica(world, node, seen->volume);
        struct replica_vector own = {.n = 0};
        struct replica_dot dot;
        (void)replica_vector_set(&own, &seen->dot.actor, seen->dot.seq);
        if (replica != NULL && replica_volume_find(replica, &seen->stamp.commit, &own, &dot) == 0 &&
            dot.seq == seen->dot.seq)
            return false;
    }
    return seen->conditions != NULL && !seen->revealed;
}

/* The sequencer chooses the stamp of a conditional commit, so such a commit has only one dot that is not lost. */
static void name_again(struct world *world, size_t node, struct delta_seen **first, struct delta_seen *seen)
{
    struct delta_seen *before = *first;
    if (memcmp(&before->proposal, &seen->proposal, sizeof seen->proposal) != 0)
        world_fail(world, "node %zu stored a commit id that has other ops elsewhere", node);
    if (seen->lost) {
        seen->twin = before->twin;
        before->twin = seen;
        return;
    }
    if (!before->lost &&
        !oracle_excuse(world, WORLD_EXCUSE_DOT_DIED_UNSEEN, went_with_its_sequencer(world, before)))
        world_fail(world, "node %zu stored a second dot of a conditional commit", node);
    before->lost = true;
    seen->twin = before;
    *first = seen;
}

/* Its first dot, or one more. */
static void name_commit(struct world *world, size_t node, struct delta_seen *seen)
{
    struct delta_seen **first = hash_table_put(&world->oracle->commits, &seen->stamp.commit);
    assert(seen->twin == NULL);
    if (*first == NULL) {
        *first = seen;
        return;
    }
    if (seen->conditions != NULL) {
        name_again(world, node, first, seen);
        return;
    }
    /* A recovery mints a catalog commit in two parts if an archive has its additions before its other ops. */
    const bool is_split = seen->is_catalog && world->oracle->volumes[seen->volume].data.bucket.epoch > 1;
    if (!is_same(*first, seen) && !oracle_excuse(world, WORLD_EXCUSE_CATALOG_SPLIT, is_split))
        world_fail(world, "node %zu stored a commit id that has another stamp or other ops elsewhere", node);
    seen->twin = (*first)->twin;
    (*first)->twin = seen;
    oracle_mark(world, WORLD_MARK_TWO_DOTS);
}

static void add_delta(struct world *world, size_t node, struct delta_seen *seen)
{
    struct volume_watched *volume = &world->oracle->volumes[seen->volume];
    const struct dot_key key = {.volume = seen->volume, .dot = seen->dot};
    struct delta_seen **slot = hash_table_put(&world->oracle->dots, &key);
    assert(seen->volume < world->oracle->volumes_n);
    *slot = seen;
    volume->deltas =
        world_grow(volume->deltas, volume->deltas_n, &volume->deltas_capacity, sizeof *volume->deltas);
    volume->deltas[volume->deltas_n++] = seen;
    seen->lost =
        seen->dot.actor.epoch < volume->minting; /* whatever the cut has, somebody had stored before */
    if (seen->ops == NULL)
        oracle_mark(world, WORLD_MARK_COMMIT_OF_MANY);
    /* A former sequencer or gatherer that has missed the cut may mint what the new voters have refused. Nobody applies that dot. */
    if (ledger_is_refused(world->oracle, &seen->stamp.commit) && !seen->lost)
        world_fail(world, "node %zu stored a commit that had been given up, its drafts thawed", node);
    name_commit(world, node, seen);
    commit_minted(world, node, seen);
    oracle_group_minted(world, node, seen);
    condition_minted(world, node, seen);
}

/* Whether the delta is the known one without the trees of tags. */
static bool is_stripped(const struct delta_seen *known, const struct delta_seen *seen)
{
    struct replica_buffer ops = {0};
    const bool is = memcmp(&known->stamp, &seen->stamp, sizeof seen->stamp) == 0 && known->ops != NULL &&
                    seen->ops != NULL && replica_lean_strip_ops(known->ops, known->ops_size, &ops) &&
                    ops.size == seen->ops_size &&
                    (ops.size == 0 || memcmp(ops.data, seen->ops, ops.size) == 0);
    replica_buffer_close(&ops);
    return is;
}

void ledger_stored(struct world *world, size_t node, size_t volume, const struct replica_dot *dot)
{
    const struct replica_volume *replica = oracle_replica(world, node, volume);
    struct delta_seen *known = ledger_find(world->oracle, volume, dot), *seen;
    struct replica_buffer record;
    struct replica_delta delta;
    replica_buffer_init(&record);
    if (replica_volume_read(replica, dot, &record) != 0 ||
        replica_delta_decode(record.data, record.size, &delta) != 0) {
        world_fail(world, "node %zu stored a delta that it cannot read", node);
        replica_buffer_close(&record);
        return;
    }
    seen = describe_delta(&delta, volume);
    replica_buffer_close(&record);
    seen->revealed = !replica_id_equal(&dot->actor.store, &world->nodes[node].disk.store);
    if (known == NULL) {
        add_delta(world, node, seen);
    } else if (is_same(known, seen) || (replica_volume_state(replica)->is_lean && is_stripped(known, seen))) {
        known->revealed = known->revealed || seen->revealed;
        free_delta(seen);
    } else {
        if (known->revealed)
            world_fail(world, "node %zu stored a dot that means another commit elsewhere", node);
        known->lost = true;
        add_delta(world, node, seen);
        oracle_mark(world, WORLD_MARK_DOT_MINTED_AGAIN);
    }
}

/* Whether the node that minted the dot has lost it before anybody else had heard of it. */
static bool went_with_its_coordinator(struct world *world, const struct delta_seen *seen)
{
    for (size_t node = 0; !seen->revealed && node < world->oracle->nodes_n; node++) {
        const struct replica_volume *replica = oracle_replica(world, node, seen->volume);
        struct replica_dot dot;
        if (world->nodes[node].peer != NULL &&
            replica_id_equal(&seen->dot.actor.store, &world->nodes[node].disk.store))
            return replica == NULL || replica_volume_find(replica, &seen->stamp.commit,
                                                          &replica_volume_state(replica)->stored, &dot) != 0;
    }
    return false;
}

bool ledger_is_refused(const struct oracle *oracle, const struct replica_id *commit)
{
    const uint64_t *refused = hash_table_get(&oracle->refused, commit);
    return refused != NULL && *refused != 0;
}

void ledger_resume(struct oracle *oracle, const struct replica_id *commit)
{
    *(uint64_t *)hash_table_put(&oracle->refused, commit) = 0;
}

void ledger_refuse(struct world *world, size_t node, const struct replica_id *commit)
{
    uint64_t *refused = hash_table_put(&world->oracle->refused, commit);
    *refused = 1;
    for (struct delta_seen *seen = ledger_commit(world->oracle, commit); seen != NULL; seen = seen->twin) {
        if (!seen->lost &&
            !oracle_excuse(world, WORLD_EXCUSE_DOT_DIED_UNSEEN,
                           went_with_its_coordinator(world, seen) || went_with_its_sequencer(world, seen)))
            world_fail(world, "node %zu gives up a commit, and thaws its drafts, that has a dot", node);
        seen->lost = true;
    }
}

void ledger_end(struct world *world, size_t volume, const struct gossip_configuration *configuration)
{
    struct volume_watched *watched = &world->oracle->volumes[volume];
    if (configuration->minting <= watched->minting)
        return;
    watched->minting = configuration->minting;
    for (size_t i = 0; i < watched->deltas_n; i++) {
        struct delta_seen *delta = watched->deltas[i];
        if (delta->dot.actor.epoch < configuration->minting &&
            !replica_vector_covers_dot(&configuration->cut, &delta->dot) && !delta->lost) {
            delta->lost = true;
            oracle_mark(world, WORLD_MARK_DOT_CUT_OFF);
        }
    }
    for (size_t i = 0; i < world->oracle->acknowledged_n; i++) {
        const struct acknowledged *acknowledged = &world->oracle->acknowledged[i];
        if (acknowledged->volume == volume && acknowledged->dot.actor.epoch < configuration->minting &&
            !replica_vector_covers_dot(&configuration->cut, &acknowledged->dot))
            world_fail(world, "epoch %llu: the voters changed without a commit that had returned",
                       (unsigned long long)configuration->epoch);
    }
    if (configuration->minting > 1)
        oracle_mark(world, WORLD_MARK_VOTERS_CHANGED);
    if (configuration->cut.since > 0)
        oracle_mark(world, WORLD_MARK_VOTERS_FORGOTTEN);
}

void ledger_read_ops(struct world *world, size_t node, struct delta_seen *delta)
{
    struct replica_buffer record, list;
    struct replica_delta decoded;
    const uint8_t *ops;
    size_t n;
    if (delta->ops != NULL)
        return;
    replica_buffer_init(&record);
    replica_buffer_init(&list);
    if (replica_volume_read(oracle_replica(world, node, delta->volume), &delta->dot, &record) == 0 &&
        replica_delta_decode(record.data, record.size, &decoded) == 0 &&
        storage_peek_ops(&world->nodes[node], &decoded, &list, &ops, &n) == 0) {
        copy_ops(delta, ops, n);
        oracle_group_compare(world, node, delta);
    }
    replica_buffer_close(&record);
    replica_buffer_close(&list);
}

struct replica_hash ledger_target_of(const struct replica_op *op)
{
    struct replica_hash key;
    if (op->target == REPLICA_TARGET_PATH)
        replica_merkle_hash_bytes(op->path.text, op->path.size, &key);
    else
        replica_merkle_hash_bytes(&op->object, sizeof op->object, &key);
    return key;
}

void ledger_each_op(const struct delta_seen *delta, int (*visit)(void *context, const struct replica_op *op),
                    void *context)
{
    if (delta->ops != NULL)
        (void)replica_ops_each(delta->ops, delta->ops_size, visit, context);
}

void ledger_minter_stopped(struct world *world, size_t node)
{
    for (size_t v = 0; v < world->oracle->volumes_n; v++) {
        const struct volume_watched *volume = &world->oracle->volumes[v];
        for (size_t i = volume->deltas_n; i > 0; i--) {
            const struct delta_seen *delta = volume->deltas[i - 1];
            if (!replica_id_equal(&delta->dot.actor.store, &world->nodes[node].disk.store))
                continue;
            if (!delta->revealed)
                oracle_mark(world, volume->phase == GOSSIP_PHASE_JOINT ? WORLD_MARK_JOINT_MINTER_DIED
                                                                       : WORLD_MARK_MINTER_DIED);
            break;
        }
    }
}
