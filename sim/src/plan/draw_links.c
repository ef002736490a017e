/* Files with several names, which nodes change without seeing each other; and quotas, under which all work is recounted. */
#include "plan/draw.h"

#define FILES_MAX   5
#define SETTLE_MS   1000 /* A commit or a reload usually ends within this time. */
#define TIGHT_BYTES (4 * LARGE_BYTES)

static int64_t draw_node(struct drawing *drawing)
{
    return draw(drawing, 0, drawing->plan->settings[SETTING_NODES] - 1);
}

static void add_act(struct drawing *drawing, struct plan_step step, int64_t after_ms, enum plan_act act)
{
    step.at_ms += after_ms;
    step.values[FIELD_ACT] = act;
    plan_add(drawing->plan, &step);
}

/* One node writes a file with two names. Then each name is removed, renamed, replaced or linked again by another node. */
static void draw_file(struct drawing *drawing)
{
    static const enum plan_act ACTS[] = {PLAN_ACT_REMOVE, PLAN_ACT_REMOVE, PLAN_ACT_REMOVE, PLAN_ACT_RENAME,
                                         PLAN_ACT_RENAME, PLAN_ACT_WRITE,  PLAN_ACT_LINK};
    const int64_t names[2] = {draw(drawing, 0, PLAN_PATHS_N - 1), draw(drawing, 0, PLAN_PATHS_N - 1)};
    struct plan_step step = {.at_ms = SETTLE_MS + draw_moment(drawing), .kind = STEP_LINKED};

    step.values[FIELD_NODE] = draw_node(drawing);
    step.values[FIELD_PATH] = names[0];
    step.values[FIELD_TARGET] = names[1];
    step.values[FIELD_BYTES] = draw(drawing, 0, LARGE_BYTES);
    add_act(drawing, step, 0, PLAN_ACT_WRITE);
    add_act(drawing, step, AFTER_MS, PLAN_ACT_LINK);
    add_act(drawing, step, 2 * AFTER_MS, PLAN_ACT_COMMIT);

    step.at_ms += SETTLE_MS;
    for (int64_t i = 0, n = draw(drawing, 2, 3); i < n; i++) {
        step.values[FIELD_NODE] = draw_node(drawing);
        step.values[FIELD_PATH] = names[i % 2];
        step.values[FIELD_TARGET] = draw(drawing, 0, PLAN_PATHS_N - 1);
        add_act(drawing, step, 0, PLAN_ACT_RELOAD);
        add_act(drawing, step, SETTLE_MS, ACTS[draw(drawing, 0, sizeof ACTS / sizeof ACTS[0] - 1)]);

        /* This node removes the object too, which the others may have given a new name. */
        step.values[FIELD_PATH] = names[(i + 1) % 2];
        if (chance(drawing, 25))
            add_act(drawing, step, SETTLE_MS + AFTER_MS, PLAN_ACT_REMOVE);
        add_act(drawing, step, SETTLE_MS + draw(drawing, 2 * AFTER_MS, SOON_MS), PLAN_ACT_COMMIT);
    }
}

/* The oracles of these steps expect that no call is refused. */
static bool allows_refusals(const struct plan *plan)
{
    return !plan_has_step(plan, STEP_RACE) && !plan_has_step(plan, STEP_LOCK);
}

/* A quota that is set late makes the replicas count while they apply commits. */
static void draw_quota(struct drawing *drawing)
{
    struct plan_step step = {.kind = STEP_LIMIT};

    if (chance(drawing, 50))
        step.at_ms = draw_moment(drawing);
    step.values[FIELD_NODE] = draw_node(drawing);
    step.values[FIELD_SIZE] = PLAN_QUOTA_AMPLE;
    if (allows_refusals(drawing->plan) && chance(drawing, 50))
        step.values[FIELD_SIZE] = draw(drawing, LARGE_BYTES, TIGHT_BYTES);
    plan_add(drawing->plan, &step);
}

void draw_links(struct drawing *drawing)
{
    struct plan_step opening = {.kind = STEP_LINKED};

    for (int64_t node = 0; node < drawing->plan->settings[SETTING_NODES]; node++) {
        opening.values[FIELD_NODE] = node;
        add_act(drawing, opening, 0, PLAN_ACT_RELOAD);
    }

    for (int64_t n = draw(drawing, 1, FILES_MAX); n > 0; n--)
        draw_file(drawing);
    for (int64_t n = draw(drawing, 1, 2); n > 0; n--)
        draw_quota(drawing);
}
