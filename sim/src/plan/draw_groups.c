/* Group commits, with faults of their own. */
#include "plan/draw.h"

#define GROUPS_MAX 6
#define RANKS_MAX  5
#define GROUP_MS   400 /* from the last rank's arrival to the answer, with slow disks */

/* Most ranks write a path of their own. A few come twice, give another size, or go away again. */
static void add_rank(struct drawing *drawing, struct plan_step step)
{
    const int64_t rank = step.values[FIELD_RANK];
    if (chance(drawing, 85)) {
        step.kind = chance(drawing, 3) ? STEP_BULK : STEP_PUT;
        step.values[FIELD_PATH] = chance(drawing, 90) ? rank : draw(drawing, 0, PLAN_PATHS_N - 1);
        step.values[FIELD_BYTES] = draw_bytes(drawing);
        step.values[FIELD_FILL] = draw(drawing, 2, 1000000);
        plan_add(drawing->plan, &step);
    }
    step.kind = STEP_JOIN;
    step.at_ms += AFTER_MS;
    step.values[FIELD_RANKS] += chance(drawing, 1);
    if (!chance(drawing, 2))
        plan_add(drawing->plan, &step);
    if (!chance(drawing, 6))
        return;
    step.kind = chance(drawing, 30) ? STEP_JOIN : chance(drawing, 50) ? STEP_CANCEL : STEP_WITHDRAW;
    step.at_ms += draw(drawing, 0, GROUP_MS);
    if (step.kind == STEP_JOIN)
        step.values[FIELD_NODE] = draw(drawing, 0, drawing->plan->settings[SETTING_NODES] - 1);
    plan_add(drawing->plan, &step);
}

/* The plan's other faults seldom hit the few milliseconds of a phase, so a group gets some of its own. */
static void add_group_faults(struct drawing *drawing, int64_t at_ms, int64_t volume)
{
    static const enum plan_kind kinds[] = {STEP_KILL, STEP_POWER, STEP_POWER, STEP_DIE,  STEP_DIE,
                                           STEP_CUT,  STEP_CLOG,  STEP_PAUSE, STEP_WIPE, STEP_NOISE};
    const int64_t *settings = drawing->plan->settings;
    const int64_t length_ms = 4 * (settings[SETTING_DELAY_MAX] + settings[SETTING_SYNC_MAX]);
    struct plan_step voters = {.kind = STEP_VOTERS};
    for (int64_t n = draw(drawing, 0, 2); n > 0; n--) {
        const enum plan_kind kind = kinds[draw(drawing, 0, sizeof kinds / sizeof *kinds - 1)];
        draw_faults_add(drawing, kind, at_ms + draw(drawing, 0, length_ms));
    }
    if (settings[SETTING_CANDIDATES] == 0 || !chance(drawing, 30))
        return;
    voters.at_ms = at_ms + draw(drawing, at_ms < ROUND_MS / 2 ? -at_ms : -ROUND_MS / 2, length_ms);
    voters.values[FIELD_VOLUME] = volume;
    voters.values[FIELD_NODES] = draw_work_voters(drawing);
    plan_add(drawing->plan, &voters);
}

/* Some groups run amid the other work, whose uncommitted edits they publish too, and some after it. */
void draw_groups(struct drawing *drawing)
{
    const int64_t *settings = drawing->plan->settings;
    int64_t at_ms = draw(drawing, 0, drawing->at_ms);
    for (int64_t n = draw(drawing, 1, GROUPS_MAX); n > 0; n--) {
        struct plan_step step = {.at_ms = at_ms};
        step.values[FIELD_VOLUME] = draw(drawing, 0, settings[SETTING_VOLUMES] - 1);
        step.values[FIELD_NAME] = draw(drawing, 0, 1);
        step.values[FIELD_RANKS] = draw(drawing, 1, RANKS_MAX);
        for (; step.values[FIELD_RANK] < step.values[FIELD_RANKS]; step.values[FIELD_RANK]++) {
            step.at_ms += draw(drawing, 0, GAP_MS);
            step.values[FIELD_NODE] = draw(drawing, 0, settings[SETTING_NODES] - 1);
            add_rank(drawing, step);
        }
        add_group_faults(drawing, step.at_ms, step.values[FIELD_VOLUME]);
        at_ms = step.at_ms + draw(drawing, 0, chance(drawing, 50) ? 2 * GROUP_MS : 4 * PAUSE_MS);
    }
}
