/* Shared tags of the first volume: rivals that edit them at the same moment, between changes of a few files. */
#include "plan/draw.h"

static void draw_tagged_change(struct drawing *drawing, int64_t at_ms)
{
    struct plan_step step = {.kind = chance(drawing, 70) ? STEP_PUT : STEP_REMOVE, .at_ms = at_ms};
    step.values[FIELD_NODE] = draw(drawing, 0, drawing->plan->settings[SETTING_NODES] - 1);
    step.values[FIELD_PATH] = draw(drawing, 0, PLAN_PATHS_N - 1);
    step.values[FIELD_BYTES] = draw(drawing, 0, LARGE_BYTES / 10);
    step.values[FIELD_FILL] = draw(drawing, 1, 1000);
    plan_add(drawing->plan, &step);
    step.kind = STEP_COMMIT;
    step.at_ms += AFTER_MS;
    plan_add(drawing->plan, &step);
}

static void draw_tag_edit(struct drawing *drawing, int64_t at_ms)
{
    struct plan_step step = {.kind = STEP_RELOAD, .at_ms = at_ms};
    step.values[FIELD_NODE] = draw(drawing, 0, drawing->plan->settings[SETTING_NODES] - 1);
    plan_add(drawing->plan, &step);
    step.kind = chance(drawing, 60) ? STEP_TAG : STEP_UNTAG;
    step.at_ms += SOON_MS;
    step.values[FIELD_NAME] = draw(drawing, 0, PLAN_VOLUMES_MAX - 1);
    plan_add(drawing->plan, &step);
}

void draw_tags(struct drawing *drawing)
{
    drawing->plan->settings[SETTING_SHARED_TAGS] = 1;
    for (int64_t rounds = draw(drawing, 6, 16); rounds > 0; rounds--) {
        const int64_t at_ms = draw(drawing, 0, drawing->at_ms);
        draw_tagged_change(drawing, at_ms);
        for (int64_t rivals = draw(drawing, 1, 2); rivals > 0; rivals--)
            draw_tag_edit(drawing, at_ms + draw(drawing, 0, SOON_MS));
    }
}
