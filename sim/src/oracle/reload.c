/* Answers to reloads, and to openings, which begin with one: each shows every commit that had returned before
 * it began, and no less than any reload that had. */
#include "oracle/promises.h"

#include "gossip/answer.h"
#include "replica/view_partial.h"
#include "sim/partial.h"

#include <assert.h>

/* An opening answers [view, snapshot], a reload [snapshot before, snapshot, …]. */
static uint64_t read_answer(struct world_call *call)
{
    const struct gossip_opened opened =
        GOSSIP_ANSWER(struct gossip_opened, call->answer.data, call->answer.size);
    if (call->kind != CALL_OPEN)
        return GOSSIP_ANSWER(struct gossip_reloaded, call->answer.data, call->answer.size).after;
    call->view = opened.view;
    return opened.snapshot;
}

/* A commit that has not returned yet may be shown already, and from then on it must be. */
static bool is_ahead(const struct volume_watched *volume, const struct replica_vector *shown)
{
    return !replica_vector_covers(&volume->floor, shown);
}

void reload_view_went_back(struct world *world, const struct replica_view_info *info)
{
    struct replica_vector *shown = hash_table_get(&world->oracle->views, &info->options.id);
    if (shown != NULL)
        *shown = info->options.vector;
}

void reload_look_at_view(struct world *world, size_t node, const struct replica_view_info *info)
{
    const struct replica_vector *shown = hash_table_get(&world->oracle->views, &info->options.id);
    if (shown != NULL && !replica_vector_covers(&info->options.vector, shown))
        world_fail(world, "node %zu: a view shows less than before its node started again", node);
}

void reload_answered(struct world *world, struct world_call *call)
{
    struct volume_watched *volume = &world->oracle->volumes[call->volume];
    const struct replica_view_info *info;
    struct replica_view *view;
    uint64_t snapshot;
    assert(call->volume < world->oracle->volumes_n);
    if (call->code == REPLICA_E_UNAVAILABLE)
        oracle_mark(world, WORLD_MARK_RELOAD_UNAVAILABLE);
    if (call->code != 0)
        return;
    snapshot = read_answer(call);
    view = world_view_find(world, call->node, &call->view);
    if (view == NULL) {
        world_fail(world, "node %zu reloaded a view that is not there", call->node);
        return;
    }
    info = replica_view_info(view);
    if (!replica_vector_covers(&info->options.vector, &call->oracle.floor))
        world_fail(world, "node %zu: a reload misses what had returned before it began", call->node);
    if (is_ahead(volume, &info->options.vector))
        oracle_mark(world, WORLD_MARK_RELOAD_AHEAD);
    if (info->options.snapshot == snapshot) /* else another reload is under way, and may yet be lost */
        *(struct replica_vector *)hash_table_put(&world->oracle->views, &info->options.id) =
            info->options.vector;
    if (replica_view_is_partial(&info->options))
        world_partial_check(world, call->node, &call->view);
    else
        snapshot_shown(world, call->node, call->volume, info->options.snapshot, &info->options.vector);
    (void)replica_vector_join(&volume->floor, &info->options.vector);
}
