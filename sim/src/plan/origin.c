/* The steps that change, refresh and read an origin. All scoped caches forge its data. */
#include "plan/inside.h"

#include "world/origin.h"

#define ATTEMPTS 4 /* A node may restart because of a fault that hits only now, or find damaged data. */

bool plan_origin_begin(struct run *run)
{
    struct replica_id volume;
    if (run->bucket == NULL || !plan_has_step(run->plan, STEP_LIST))
        return true;
    for (size_t node = 0; node < run->nodes; node++)
        if (!node_at(run->world, node)->principal.every_volume)
            world_origin_add_forger(run->world, node);
    run->origin = world_origin_new(run->world, RUN_ORIGIN_NAME, &volume);
    return run->origin != NULL;
}

void plan_origin_step(struct run *run, const struct plan_step *step)
{
    const int64_t *values = step->values;
    const size_t node = (size_t)values[FIELD_NODE], key = (size_t)values[FIELD_PLACE] % WORLD_ORIGIN_KEYS;
    if (run->origin == NULL)
        return;
    if (step->kind == STEP_OBJECT)
        world_origin_put(run->origin, key,
                         values[FIELD_HOW] == 0 ? (uint64_t)values[FIELD_BYTES] : WORLD_ORIGIN_NONE);
    else if (step->kind == STEP_LIST)
        (void)world_origin_refresh(run->origin, node, values[FIELD_HOW] != 0);
    else
        (void)world_origin_read(run->origin, node, key, (uint32_t)values[FIELD_CHUNK]);
}

/* A key beyond the last stands for a refresh. */
static void expect_success(struct run *run, size_t node, size_t key)
{
    int code = WORLD_GONE;
    for (int i = 0; i < ATTEMPTS && code != 0 && code != REPLICA_E_NOTFOUND; i++)
        code = world_origin_wait(key == WORLD_ORIGIN_KEYS ? world_origin_refresh(run->origin, node, false)
                                                          : world_origin_read(run->origin, node, key, 0));
    if (code != 0 && code != REPLICA_E_NOTFOUND)
        world_fail(run->world, "node %zu cannot use the origin any more: %s", node,
                   replica_error_symbol(code));
}

bool plan_origin_end(struct run *run)
{
    if (run->origin == NULL)
        return true;
    for (size_t i = 0; i < run->world->calls_n; i++)
        if (run->world->calls[i]->origin_job != NULL)
            (void)world_origin_wait(run->world->calls[i]->origin_job);
    expect_success(run, 0, WORLD_ORIGIN_KEYS);
    for (size_t key = 0; key < WORLD_ORIGIN_KEYS; key++)
        expect_success(run, run->nodes - 1 - key % run->nodes, key);
    return world_failure(run->world) == NULL;
}
