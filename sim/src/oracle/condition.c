/* Conditional commits. The ledger alone says whether one may be minted, without the product's evaluation.
 *
 * A commit must *respect* the conditional commits that were minted before it, and every commit that had returned or been
 * shown when it began. Its stamp is above theirs, and none of them has replaced a version that it requires. So of several
 * rivals, at most one wins. A loser's node shows another version than the loser had seen, so not all of them lose. */
#include "oracle/promises.h"

#include "replica/condition.h"
#include "replica/error.h"

#include <string.h>

/* What the commit requires of one target, and what the ledger has there. */
struct requirement {
    struct replica_stamp stamp;   /* zero: it is absent */
    struct replica_stamp written; /* the newest live version that must be respected */
    struct replica_stamp touched; /* the newest version or removal that must be respected */
    struct replica_stamp removed; /* the newest removal, by any commit */
    bool is_named;                /* by a condition of its own, which takes the place of an op's base */
};

struct judging {
    const struct delta_seen *commit, *other;
    struct hash_table requirements; /* target → struct requirement */
    bool allows_directories, must_respect, is_violated, is_partial;
};

static void require(struct judging *judging, const struct replica_op *op, const struct replica_stamp *stamp,
                    bool is_named)
{
    const struct replica_hash target = ledger_target_of(op);
    struct requirement *requirement = hash_table_put(&judging->requirements, &target);
    if (is_named || !requirement->is_named)
        *requirement = (struct requirement){.stamp = *stamp, .is_named = is_named};
}

static int require_base(void *context, const struct replica_op *op)
{
    struct judging *judging = context;
    if (!judging->allows_directories || op->tombstone || op->entry.kind != REPLICA_KIND_DIRECTORY)
        require(judging, op, &op->base, false);
    return 0;
}

static int add_condition(void *context, const struct replica_condition *condition)
{
    struct judging *judging = context;
    const struct replica_op op = {
        .target = condition->name.target, .path = condition->name.path, .object = condition->name.object};
    judging->allows_directories = condition->kind == REPLICA_CONDITION_UNCHANGED;
    if (condition->kind == REPLICA_CONDITION_UNCHANGED || condition->kind == REPLICA_CONDITION_TREE)
        ledger_each_op(judging->commit, require_base, judging);
    else if (condition->kind == REPLICA_CONDITION_VERSION || condition->kind == REPLICA_CONDITION_ABSENT)
        require(judging, &op, &condition->stamp, condition->kind == REPLICA_CONDITION_VERSION);
    return 0;
}

static void raise_stamp(struct replica_stamp *highest, const struct replica_stamp *stamp)
{
    if (replica_stamp_compare(stamp, highest) > 0)
        *highest = *stamp;
}

static int note_op(void *context, const struct replica_op *op)
{
    struct judging *judging = context;
    const struct replica_hash target = ledger_target_of(op);
    struct requirement *requirement = hash_table_get(&judging->requirements, &target);
    if (requirement != NULL && op->tombstone)
        raise_stamp(&requirement->removed, &judging->other->stamp);
    if (requirement != NULL && judging->must_respect)
        raise_stamp(&requirement->touched, &judging->other->stamp);
    if (requirement != NULL && judging->must_respect && !op->tombstone)
        raise_stamp(&requirement->written, &judging->other->stamp);
    return 0;
}

static int judge_op(void *context, const struct replica_op *op)
{
    struct judging *judging = context;
    const struct replica_hash target = ledger_target_of(op);
    const struct requirement *requirement = hash_table_get(&judging->requirements, &target);
    if (requirement == NULL)
        return 0;
    judging->is_violated |=
        replica_stamp_is_zero(&requirement->stamp)
            ? !judging->is_partial && replica_stamp_compare(&requirement->written, &requirement->removed) > 0
            : replica_stamp_compare(&requirement->touched, &requirement->stamp) > 0;
    return 0;
}

/* A sequencer that has lost a dot before anybody heard of it mints that dot again. */
static bool is_earlier(const struct delta_seen *other, const struct delta_seen *commit)
{
    return other->conditions != NULL && (replica_actor_compare(&other->dot.actor, &commit->dot.actor) != 0 ||
                                         other->dot.seq < commit->dot.seq);
}

void condition_minted(struct world *world, size_t node, struct delta_seen *commit)
{
    const struct volume_watched *volume = &world->oracle->volumes[commit->volume];
    const struct replica_vector *floor = hash_table_get(&world->oracle->floors, &commit->stamp.commit);
    struct judging judging = {
        .commit = commit,
        .requirements = {.key_size = REPLICA_HASH_SIZE, .value_size = sizeof(struct requirement)}};
    if (commit->conditions == NULL || commit->lost)
        return;
    ledger_read_ops(world, node, commit);
    (void)replica_condition_each(commit->conditions, commit->conditions_size, add_condition, &judging);
    for (size_t i = 0; i < volume->deltas_n; i++) {
        const struct delta_seen *other = judging.other = volume->deltas[i];
        if (other->lost || replica_id_equal(&other->stamp.commit, &commit->stamp.commit))
            continue;
        judging.must_respect =
            is_earlier(other, commit) || (floor != NULL && replica_vector_covers_dot(floor, &other->dot));
        judging.is_partial |= other->ops == NULL;
        if (judging.must_respect && replica_stamp_compare(&other->stamp, &commit->stamp) > 0)
            world_fail(world, "node %zu stamps a conditional commit below one that came before it", node);
        if (judging.requirements.set.n > 0)
            ledger_each_op(other, note_op, &judging);
    }
    for (size_t i = 0; i < volume->deltas_n && judging.requirements.set.n > 0; i++)
        ledger_each_op(volume->deltas[i], judge_op, &judging);
    if (judging.is_violated)
        world_fail(world, "node %zu mints a commit whose condition an earlier commit has broken", node);
    hash_table_close(&judging.requirements);
    oracle_mark(world,
                commit->dot.actor.epoch > 1 ? WORLD_MARK_SEQUENCER_CHANGED : WORLD_MARK_CONDITION_HELD);
}

void condition_failed(struct world *world, const struct world_call *call)
{
    const struct replica_volume *replica = oracle_replica(world, call->node, call->volume);
    struct replica_version version = {0};
    oracle_mark(world, WORLD_MARK_CONDITION_FAILED);
    if (call->path == NULL || replica == NULL || replica_volume_state(replica)->map_lost)
        return;
    const struct replica_volume_state *state = replica_volume_state(replica);
    const struct replica_target_name name = {.path = {call->path, strlen(call->path)}};
    const int rv = replica_map_get(replica_volume_map(replica), &name, state->applied_seq, &version);
    /* Without any version, the winner may have been removed and forgotten since. */
    if (rv == 0 ? replica_stamp_compare(&version.stamp, &call->oracle.claimed) <= 0 : state->floor == 0)
        world_fail(world, "node %zu has lost a conditional commit, and shows no winner", call->node);
    replica_version_close(&version);
}
