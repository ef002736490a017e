/* Rounds in which objects change while nodes refresh and read, and in which a refresh may lose its node. */
#include "plan/draw.h"

#include "sim/origin.h"

#define ROUNDS_MAX  5
#define SHARD_BYTES 2500000 /* Versions of equal size differ only in their ETags. */

static int64_t add_steps(struct drawing *drawing, enum plan_kind kind, int64_t n_max, int64_t at_ms,
                         int64_t spread_ms)
{
    const int64_t nodes = drawing->plan->settings[kind == STEP_LIST ? SETTING_FOUNDERS : SETTING_NODES];
    struct plan_step step = {.kind = kind};
    for (int64_t n = draw(drawing, 1, n_max); n > 0; n--) {
        step.at_ms = at_ms + draw(drawing, 0, spread_ms);
        step.values[FIELD_NODE] = kind == STEP_OBJECT ? 0 : draw(drawing, 0, nodes - 1);
        step.values[FIELD_PLACE] = draw(drawing, 0, WORLD_ORIGIN_KEYS - 1);
        step.values[FIELD_BYTES] = chance(drawing, 25) ? SHARD_BYTES : 200 * draw(drawing, 0, 4);
        step.values[FIELD_CHUNK] = draw(drawing, 0, 3);
        step.values[FIELD_HOW] = chance(drawing, kind == STEP_LIST ? 60 : 15);
        plan_add(drawing->plan, &step);
    }
    return step.values[FIELD_NODE];
}

void draw_origin(struct drawing *drawing)
{
    (void)add_steps(drawing, STEP_OBJECT, 12, 0, 0);
    (void)add_steps(drawing, STEP_LIST, 1, 0, 0);
    for (int64_t n = draw(drawing, 1, ROUNDS_MAX); n > 0; n--) {
        const int64_t at_ms = draw_moment(drawing);
        struct plan_step crash = {.at_ms = at_ms + draw(drawing, 100, 600), .kind = STEP_POWER};
        (void)add_steps(drawing, STEP_OBJECT, 6, at_ms, 100);
        crash.values[FIELD_NODES] = (int64_t)1 << add_steps(drawing, STEP_LIST, 2, at_ms + 50, 100);
        crash.values[FIELD_FOR] = draw(drawing, FOR_MS_MIN, PAUSE_MS);
        (void)add_steps(drawing, STEP_OBJECT, 2, at_ms, 2000);
        (void)add_steps(drawing, STEP_LOAD, 16, at_ms, 2000);
        if (chance(drawing, 30))
            plan_add(drawing->plan, &crash);
    }
}
