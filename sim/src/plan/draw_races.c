/* Races in shared views, with faults of their own. */
#include "plan/draw.h"

#define RACES_MAX 6
#define TRIPS     30 /* A race takes about so many messages and syncs, one after the other. */

/* Races often overlap, so that their calls share commits. */
void draw_races(struct drawing *drawing)
{
    static const enum plan_kind faults[] = {STEP_KILL, STEP_POWER, STEP_POWER, STEP_DIE,  STEP_DIE,
                                            STEP_CUT,  STEP_CLOG,  STEP_PAUSE, STEP_NOISE};
    const int64_t *settings = drawing->plan->settings;
    const int64_t length_ms = TRIPS * (settings[SETTING_DELAY_MAX] + settings[SETTING_SYNC_MAX]) / 2;
    struct plan_step step = {.kind = STEP_RACE};
    for (int64_t i = 0, n = draw(drawing, 2, RACES_MAX); i < n; i++) {
        step.at_ms = i > 0 && chance(drawing, 50) ? step.at_ms + draw(drawing, 0, length_ms / 2)
                                                  : draw(drawing, 0, drawing->at_ms);
        step.values[FIELD_NODE] = draw(drawing, 0, settings[SETTING_NODES] - 1);
        step.values[FIELD_NODES] = chance(drawing, 70) ? all_nodes(drawing) : draw_nodes(drawing);
        step.values[FIELD_RACE] = draw(drawing, 0, PLAN_RACES - 1);
        step.values[FIELD_BYTES] = draw(drawing, 0, chance(drawing, 90) ? 600 : 2 * LARGE_BYTES);
        plan_add(drawing->plan, &step);
        if (chance(drawing, 40)) {
            const enum plan_kind kind = faults[draw(drawing, 0, sizeof faults / sizeof *faults - 1)];
            draw_faults_add(drawing, kind, step.at_ms + draw(drawing, 0, length_ms));
        }
    }
}
