/* Sequences that independent faults almost never form. Each one reaches a mark (sim/marks.h). */
#include "plan/draw.h"

#define SCENE_PERCENT 8
#define ABSENT_MS     25000 /* longer than it takes to give a change up */
#define SLOWER_MS     300   /* With syncs that are so much slower, the joint phase … */
#define JOINT_MS      900   /* … begins about so long after the request, and lasts as long. */
#define FLUSHED_MS    4000

static void add_step(struct drawing *drawing, struct plan_step step, enum plan_kind kind, int64_t after_ms)
{
    step.kind = kind;
    step.at_ms += after_ms;
    plan_add(drawing->plan, &step);
}

/* The last node is to replace voter 2. Either it dies, or voter 0 loses power while it commits in the joint phase. */
static void draw_troubled_change(struct drawing *drawing)
{
    const int64_t last = (int64_t)1 << (drawing->plan->settings[SETTING_NODES] - 1);
    struct plan_step step = {.at_ms = drawing->at_ms, .values[FIELD_NODES] = 1 | 2 | 4};
    add_step(drawing, step, STEP_VOTERS, 0);
    step.at_ms += ROUND_MS;
    step.values[FIELD_NODES] = 1 | 2 | last;
    add_step(drawing, step, STEP_VOTERS, 0);
    if (chance(drawing, 40)) {
        step.values[FIELD_NODES] = last;
        step.values[FIELD_FOR] = ABSENT_MS;
        add_step(drawing, step, STEP_KILL, 0);
        return;
    }
    step.values[FIELD_NODES] = 1 | last;
    step.values[FIELD_MORE] = SLOWER_MS;
    step.values[FIELD_FOR] = 3 * (int64_t)JOINT_MS;
    add_step(drawing, step, STEP_SLOW, 0);
    for (int64_t ms = 0; ms < step.values[FIELD_FOR]; ms += SOON_MS) {
        step.values[FIELD_BYTES] = 10;
        step.values[FIELD_FILL] = draw(drawing, 2, 1000);
        add_step(drawing, step, STEP_PUT, ms);
        add_step(drawing, step, STEP_COMMIT, ms + AFTER_MS);
    }
    step.values[FIELD_NODES] = 1;
    add_step(drawing, step, STEP_POWER, JOINT_MS + draw(drawing, 0, JOINT_MS));
}

/* A node reads a file, its disk rots, and it reads the file again after a restart. */
static void draw_rotten_read(struct drawing *drawing)
{
    struct plan_step step = {.at_ms = drawing->at_ms};
    step.values[FIELD_BYTES] = LARGE_BYTES;
    step.values[FIELD_FILL] = draw(drawing, 2, 1000);
    add_step(drawing, step, STEP_PUT, 0);
    add_step(drawing, step, STEP_COMMIT, AFTER_MS);
    step.values[FIELD_NODE] = drawing->plan->settings[SETTING_NODES] - 1;
    step.values[FIELD_NODES] = (int64_t)1 << step.values[FIELD_NODE];
    step.values[FIELD_FOR] = FOR_MS_MIN;
    add_step(drawing, step, STEP_COMMIT, 0); /* Only a node without changes may be damaged. */
    add_step(drawing, step, STEP_RELOAD, PAUSE_MS / 2);
    add_step(drawing, step, STEP_READ, PAUSE_MS);
    step.at_ms += PAUSE_MS + FLUSHED_MS;
    for (int64_t n = draw(drawing, 2, 6); n > 0; n--) {
        step.values[FIELD_PLACE] = draw(drawing, 0, UINT32_MAX);
        add_step(drawing, step, STEP_FLIP, 0);
    }
    add_step(drawing, step, STEP_KILL, 1);
    add_step(drawing, step, STEP_READ, PAUSE_MS);
}

void draw_rare(struct drawing *drawing)
{
    const int64_t *settings = drawing->plan->settings;
    if (settings[SETTING_CANDIDATES] > 3 && settings[SETTING_CANDIDATES] == settings[SETTING_NODES] &&
        chance(drawing, 3 * SCENE_PERCENT))
        draw_troubled_change(drawing);
    else if (settings[SETTING_NODES] > 1 && chance(drawing, SCENE_PERCENT))
        draw_rotten_read(drawing);
}
