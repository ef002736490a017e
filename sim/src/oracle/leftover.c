/* A writer that was gone never overwrites newer work, and its files are not lost.
 *
 * - An automatic commit publishes a put of such a writer at its path only under the condition TREE, which condition.c checks
 *   against the ledger.
 * - It does not do so if a commit that had returned, and that is newer than all that the writer saw, has removed that path.
 * - Otherwise the put is in lost+found. end.c accepts that place for no other put, so the puts of an heir stay at their paths,
 *   unless they lose against a later write. */
#include "oracle/promises.h"

#include "replica/condition.h"
#include "replica/hlc.h"
#include "replica/number.h"
#include "replica/view_leftover.h"

#include <string.h>

#define ASIDE "lost+found-"

/* What is known of a view whose writer has ended. */
struct abandoned {
    uint64_t life;                 /* of its node, which forgets an unsaved mark when it restarts */
    bool has_last_commit;          /* The next commit still counts as the writer's own. */
    uint64_t seen_hlc;             /* at least the newest stamp that the writer has seen */
    const struct world_call *heir; /* the edit by which a new writer takes the view over, or NULL */
};

void oracle_leftover_init(struct oracle *oracle)
{
    oracle->abandoned =
        (struct hash_table){.key_size = REPLICA_ID_SIZE, .value_size = sizeof(struct abandoned)};
}

static uint64_t newest_hlc(const struct volume_watched *volume, const struct replica_vector *vector)
{
    uint64_t hlc = 0;
    for (size_t i = 0; i < volume->deltas_n; i++)
        if (replica_vector_covers_dot(vector, &volume->deltas[i]->dot))
            hlc = replica_max(hlc, volume->deltas[i]->stamp.hlc);
    return hlc;
}

/* An edit that is under way may become a leftover too, but need not. */
static void note_edits(struct world *world, const struct replica_id *view)
{
    for (size_t i = 0; i < world->calls_n; i++) {
        struct world_call *edit = world->calls[i];
        if (edit->kind != CALL_EDIT || edit->oracle.superseded || !replica_id_equal(&edit->view, view))
            continue;

        edit->oracle.may_be_aside = true;
        if (edit->code == 0 && edit->oracle.calls_at_end == 0)
            edit->oracle.calls_at_end = world->calls_n;
    }
}

void oracle_leftover_abandoned(struct world *world, size_t node, const struct replica_view *view,
                               bool has_last_commit)
{
    const struct replica_view_info *info = replica_view_info(view);
    const size_t at = oracle_index(world, &info->options.volume);
    if (at == SIZE_MAX)
        return;

    const struct volume_watched *volume = &world->oracle->volumes[at];
    struct abandoned *abandoned = hash_table_put(&world->oracle->abandoned, &info->options.id);
    if (!replica_view_leftover_exists(view))
        *abandoned = (struct abandoned){.seen_hlc = newest_hlc(volume, &info->options.vector)};

    abandoned->life = world->nodes[node].life;
    abandoned->has_last_commit = abandoned->has_last_commit || has_last_commit;
    abandoned->heir = NULL;
    abandoned->seen_hlc = replica_max(abandoned->seen_hlc, newest_hlc(volume, &info->own));
    if (info->commit == REPLICA_COMMIT_JOINED) /* Another node stamps that commit. */
        abandoned->seen_hlc = UINT64_MAX;

    note_edits(world, &info->options.id);
}

void oracle_leftover_inherited(struct world *world, const struct replica_id *view,
                               const struct world_call *edit)
{
    struct abandoned *abandoned = hash_table_get(&world->oracle->abandoned, view);
    if (abandoned != NULL)
        abandoned->heir = edit;
}

/* Until the heir's edit is done, its changes still go into the leftovers' generation. */
bool oracle_leftover_is_mixed(const struct world *world, const struct world_call *edit)
{
    const struct abandoned *abandoned = hash_table_get(&world->oracle->abandoned, &edit->view);
    if (abandoned == NULL)
        return false;
    return abandoned->heir == NULL || abandoned->heir->code != 0 || abandoned->life != edit->life;
}

void oracle_leftover_requested(struct world *world, struct world_call *call)
{
    struct abandoned *abandoned = hash_table_get(&world->oracle->abandoned, &call->view);

    /* A request that is refused at once, as during a group commit, is not the writer's last commit. */
    if (abandoned == NULL || call->code == REPLICA_E_BUSY)
        return;

    call->oracle.is_guarded = abandoned->life == call->life && !abandoned->has_last_commit;
    call->oracle.seen_hlc = abandoned->seen_hlc;
    abandoned->has_last_commit = false;
}

bool oracle_leftover_may_lose(const struct world *world, const struct world_call *put)
{
    /* Only the views of writers that have ended get automatic commits. An explicit one overrides any rival. */
    if (hash_table_get(&world->oracle->abandoned, &put->view) == NULL)
        return false;

    for (size_t i = 0; i < world->calls_n; i++) {
        const struct world_call *rival = world->calls[i];
        if (rival->kind != CALL_EDIT || rival->edit == EDIT_OTHER ||
            replica_id_equal(&rival->view, &put->view))
            continue;

        /* The writers' clocks decide, and a small error goes unnoticed. */
        if (edit_touches(rival, edit_target(put)) &&
            rival->started_ms + REPLICA_HLC_SKEW_MS >= put->started_ms)
            return true;
    }
    return false;
}

bool oracle_leftover_is_aside(struct replica_path path)
{
    return path.size > strlen(ASIDE) && memcmp(path.text, ASIDE, strlen(ASIDE)) == 0;
}

/* Judging a commit */

struct judging {
    struct world *world;
    const struct world_call *call;
    const struct delta_seen *delta;
    bool has_aside, has_leftover, has_heirs_put;
};

static bool is_at(const struct replica_op *op, const char *path)
{
    return op->target == REPLICA_TARGET_PATH &&
           replica_bytes_compare(op->path.text, op->path.size, path, strlen(path)) == 0;
}

/* The put from which a file's op stems, if it is certain that no other edit of the view does. */
static const struct world_call *find_put(const struct judging *judging, const struct replica_op *op)
{
    const struct world *world = judging->world;
    char path[REPLICA_PATH_MAX + 1] = "";

    if (op->target != REPLICA_TARGET_PATH || op->tombstone || op->entry.kind != REPLICA_KIND_FILE)
        return NULL;

    memcpy(path, op->path.text, op->path.size);
    for (size_t i = world->calls_n; i > 0; i--) {
        const struct world_call *edit = world->calls[i - 1];
        if (edit->kind != CALL_EDIT || edit->edit == EDIT_OTHER ||
            !replica_id_equal(&edit->view, &judging->call->view) || !edit_touches(edit, path))
            continue;

        const bool is_it = edit->edit == EDIT_PUT && edit->code == 0 && !edit->oracle.superseded &&
                           is_at(op, edit->path) && edit->size == op->entry.size;
        return is_it ? edit : NULL;
    }
    return NULL;
}

static int stop_at_tree(void *context, const struct replica_condition *condition)
{
    (void)context;
    return condition->kind == REPLICA_CONDITION_TREE;
}

struct removal_search {
    const char *path;
    bool is_found;
};

static int look_for_removal(void *context, const struct replica_op *op)
{
    struct removal_search *search = context;
    search->is_found = op->tombstone && is_at(op, search->path);
    return search->is_found;
}

/* A map may forget a removal once the floor has passed it. */
static uint64_t highest_floor(const struct world *world, size_t volume)
{
    uint64_t floor = 0;
    for (size_t node = 0; node < world->oracle->nodes_n; node++) {
        const struct replica_volume *replica = oracle_replica(world, node, volume);
        floor = replica_max(floor, world->oracle->volumes[volume].nodes[node].swept_floor);
        if (replica != NULL)
            floor = replica_max(floor, replica_volume_state(replica)->floor);
    }
    return floor;
}

static bool revives_name(const struct judging *judging, const char *path)
{
    const struct world_call *call = judging->call;
    const struct volume_watched *volume = &judging->world->oracle->volumes[call->volume];
    struct removal_search search = {.path = path};
    uint64_t known_hlc = replica_max(call->oracle.seen_hlc, highest_floor(judging->world, call->volume));

    /* The writer's last commit may have been in flight when it ended. */
    for (size_t i = 0; i < volume->deltas_n; i++) {
        const struct delta_seen *other = volume->deltas[i];
        if (replica_id_equal(&other->writer, &judging->delta->writer) &&
            other->stamp.hlc < judging->delta->stamp.hlc)
            known_hlc = replica_max(known_hlc, other->stamp.hlc);
    }

    for (size_t i = 0; i < volume->deltas_n && !search.is_found; i++) {
        const struct delta_seen *other = volume->deltas[i];
        if (!other->lost && other->stamp.hlc > known_hlc &&
            replica_vector_covers_dot(&call->oracle.floor, &other->dot))
            ledger_each_op(other, look_for_removal, &search);
    }
    return search.is_found;
}

static int judge_op(void *context, const struct replica_op *op)
{
    struct judging *judging = context;
    const struct delta_seen *delta = judging->delta;
    const struct world_call *put = find_put(judging, op);

    if (op->target == REPLICA_TARGET_PATH && oracle_leftover_is_aside(op->path))
        judging->has_aside = true;
    if (put != NULL && !put->oracle.may_be_aside)
        judging->has_heirs_put = true;
    if (put == NULL || put->oracle.calls_at_end == 0 ||
        put->oracle.calls_at_end > judging->call->calls_before)
        return 0;

    judging->has_leftover = true;
    if (replica_condition_each(delta->conditions, delta->conditions_size, stop_at_tree, NULL) <= 0)
        world_fail(judging->world, "node %zu publishes the leftover %s without a condition", put->node,
                   put->path);
    else if (revives_name(judging, put->path))
        world_fail(judging->world, "node %zu revives the removed name %s with a leftover", put->node,
                   put->path);
    return 0;
}

/* Calls that wait at the same time can share a commit, which is then not that of the leftovers. */
static bool meets_other_commit(const struct world *world, const struct world_call *call)
{
    for (size_t i = 0; i < world->calls_n; i++) {
        const struct world_call *other = world->calls[i];
        if (other->kind == CALL_COMMIT && !other->oracle.is_guarded &&
            replica_id_equal(&other->view, &call->view) && other->life == call->life &&
            (other->code == WORLD_PENDING || other->is_cancelled ||
             other->oracle.calls_at_answer > call->calls_before))
            return true;
    }
    return false;
}

void oracle_leftover_committed(struct world *world, const struct world_call *call,
                               const struct replica_dot *dot)
{
    struct delta_seen *delta = ledger_find(world->oracle, call->volume, dot);
    struct judging judging = {.world = world, .call = call, .delta = delta};

    if (!call->oracle.is_guarded || delta == NULL || meets_other_commit(world, call))
        return;

    ledger_read_ops(world, call->node, delta);
    ledger_each_op(delta, judge_op, &judging);

    if (judging.has_leftover)
        oracle_mark(world, WORLD_MARK_LEFTOVERS_PUBLISHED);
    if (judging.has_aside)
        oracle_mark(world, WORLD_MARK_LEFTOVERS_SET_ASIDE);
    if (judging.has_aside && judging.has_heirs_put)
        oracle_mark(world, WORLD_MARK_LEFTOVERS_BESIDE_HEIR);
}
