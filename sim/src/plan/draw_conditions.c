/* Conditional commits: races for a few files, and ordinary work that is committed under a condition. */
#include "plan/draw.h"

#include "sim/condition.h"

/* Several nodes claim one file at nearly the same time. A claim needs a view without changes. */
static void draw_race(struct drawing *drawing)
{
    struct plan_step step = {.kind = STEP_CLAIM};
    const int64_t at_ms = draw_moment(drawing);
    step.values[FIELD_NAME] = draw(drawing, 0, 1);
    for (int64_t n = draw(drawing, 2, 5); n > 0; n--) {
        step.values[FIELD_NODE] = draw(drawing, 0, drawing->plan->settings[SETTING_NODES] - 1);
        step.values[FIELD_HOW] =
            chance(drawing, 50) ? WORLD_CLAIM_WRITE : draw(drawing, 0, WORLD_CLAIM_GUARD);
        step.at_ms = at_ms + draw(drawing, 0, chance(drawing, 60) ? AFTER_MS : SOON_MS);
        plan_add(drawing->plan, &step);
    }
}

static void draw_change(struct drawing *drawing)
{
    struct plan_step step = {.at_ms = draw_moment(drawing), .kind = STEP_RELOAD};
    step.values[FIELD_NODE] = draw(drawing, 0, drawing->plan->settings[SETTING_NODES] - 1);
    step.values[FIELD_PATH] = draw(drawing, 0, PLAN_PATHS_N - 1);
    step.values[FIELD_BYTES] = draw(drawing, 0, chance(drawing, 70) ? 60 : 2 * LARGE_BYTES);
    step.values[FIELD_FILL] = draw(drawing, 2, 1000000);
    step.values[FIELD_HOW] = draw(drawing, REPLICA_CONDITION_ORDERED, REPLICA_CONDITION_TREE);
    plan_add(drawing->plan, &step);
    step.kind = chance(drawing, 80) ? STEP_PUT : STEP_REMOVE;
    step.at_ms += GAP_MS;
    plan_add(drawing->plan, &step);
    step.kind = STEP_COMMIT_IF;
    step.at_ms += AFTER_MS;
    plan_add(drawing->plan, &step);
}

void draw_conditions(struct drawing *drawing)
{
    for (int64_t n = draw(drawing, 3, 12); n > 0; n--)
        draw_race(drawing);
    for (int64_t n = draw(drawing, 0, 6); n > 0; n--)
        draw_change(drawing);
}
