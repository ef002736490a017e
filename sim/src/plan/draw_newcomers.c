/* Further caches, which first read in the middle of a run. All other steps have been drawn without them. */
#include "plan/draw.h"

static void add_tag(struct drawing *drawing, int64_t at_ms)
{
    static const enum plan_kind KINDS[] = {STEP_COMMIT, STEP_RELOAD, STEP_TAG};
    struct plan_step step = {.at_ms = at_ms, .values[FIELD_NAME] = PLAN_NEWCOMER_TAG};
    step.values[FIELD_NODE] = draw(drawing, 0, drawing->plan->settings[SETTING_FOUNDERS] - 1);
    for (size_t i = 0; i < sizeof KINDS / sizeof *KINDS; i++, step.at_ms += SOON_MS) {
        step.kind = KINDS[i];
        plan_add(drawing->plan, &step);
    }
}

/* It restarts, or stops hearing a voter, which may be the one that has described its snapshot. */
static void add_trouble(struct drawing *drawing, int64_t node, int64_t at_ms)
{
    static const enum plan_kind KINDS[] = {STEP_KILL, STEP_POWER, STEP_FULL, STEP_BLOCK,
                                           STEP_CUT,  STEP_CUT,   STEP_CLOG};
    struct plan_step step = {.at_ms = at_ms,
                             .kind = KINDS[draw(drawing, 0, sizeof KINDS / sizeof *KINDS - 1)]};
    step.values[FIELD_FOR] = FOR_MS_MIN << draw(drawing, 0, 8);
    if (plan_is_between(step.kind)) {
        step.values[FIELD_FROM] = (int64_t)1
                                  << draw(drawing, 0, drawing->plan->settings[SETTING_FOUNDERS] - 1);
        step.values[FIELD_TO] = (int64_t)1 << node;
    } else if (step.kind == STEP_FULL) {
        step.values[FIELD_NODE] = node;
        step.values[FIELD_WRITE] = draw(drawing, 1, 5);
    } else {
        step.values[FIELD_NODES] = (int64_t)1 << node;
    }
    plan_add(drawing->plan, &step);
}

static void add_reader(struct drawing *drawing, int64_t node)
{
    static const enum plan_kind OTHERS[] = {STEP_RELOAD, STEP_PUT, STEP_RENAME, STEP_COMMIT, STEP_KEEP};
    const int tag_percent = 50 * (int)draw(drawing, 0, 2);
    int64_t at_ms = draw_moment(drawing);
    if (tag_percent > 0) {
        add_tag(drawing, at_ms);
        at_ms += (int64_t)4 * SOON_MS;
    }
    for (int64_t n = draw(drawing, 5, 25); n > 0; n--) {
        struct plan_step step = {
            .at_ms = at_ms, .kind = STEP_PEEK, .values = {[FIELD_NODE] = node, [FIELD_BYTES] = 100}};
        step.values[FIELD_PATH] = draw(drawing, 0, PLAN_PATHS_N - 1);
        if (chance(drawing, tag_percent))
            step.values[FIELD_HOW] = chance(drawing, 15) ? PLAN_PEEK_RELOADED_TAG : PLAN_PEEK_TAG;
        else if (chance(drawing, 20))
            step.kind = OTHERS[draw(drawing, 0, sizeof OTHERS / sizeof *OTHERS - 1)];
        plan_add(drawing->plan, &step);
        at_ms += draw(drawing, 0, chance(drawing, 85) ? GAP_MS : PAUSE_MS);
        if (chance(drawing, 10))
            add_trouble(drawing, node, at_ms);
        if (chance(drawing, tag_percent / 15))
            add_tag(drawing, at_ms);
    }
}

void draw_newcomers(struct drawing *drawing)
{
    int64_t *settings = drawing->plan->settings;
    for (int64_t n = draw(drawing, 1, PLAN_NEWCOMERS_MAX); n > 0 && settings[SETTING_NODES] < PLAN_NODES_MAX;
         n--) {
        settings[SETTING_NEWCOMERS]++;
        add_reader(drawing, settings[SETTING_NODES]++);
    }
}
