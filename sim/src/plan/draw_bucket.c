/* The settings, work and faults of a plan with a bucket. */
#include "plan/draw.h"

#include "replica/merkle.h"

#define CHURN_MAX        30 /* rounds of work on a volume with a bucket */
#define FILLS            4 /* Its files have so few different contents that dead data is often written again. */
#define RECOVERY_PERCENT 40 /* of the plans with a bucket end with another cluster */

static void draw_bucket_settings(struct drawing *drawing)
{
    static const int64_t direct[] = {0, 2000, LARGE_BYTES / 2, 2 * LARGE_BYTES};
    static const int64_t object[] = {LARGE_BYTES, 3 * LARGE_BYTES, 2 * REPLICA_CHUNK_SIZE};
    int64_t *settings = drawing->plan->settings;
    settings[SETTING_ATTACHED] = chance(drawing, 75);
    settings[SETTING_DIRECT] = direct[draw(drawing, 0, sizeof direct / sizeof *direct - 1)];
    settings[SETTING_OBJECT] = object[draw(drawing, 0, sizeof object / sizeof *object - 1)];
    settings[SETTING_ARCHIVE] = draw(drawing, 500, 5000);
    settings[SETTING_GRACE] = draw(drawing, 6000, 15000);
    if (chance(drawing, 80))
        settings[SETTING_HISTORY] = draw(drawing, 100, PAUSE_MS);
    if (chance(drawing, 60))
        settings[SETTING_FLOOR] = draw(drawing, PAUSE_MS, 8000);
}

/* Files of the first volume die and come back for several grace periods, while stale views move and tag them. */
static void draw_churn(struct drawing *drawing)
{
    static const enum plan_kind kinds[] = {STEP_PUT,    STEP_PUT,    STEP_PUT,    STEP_PUT,    STEP_REMOVE,
                                           STEP_RENAME, STEP_RENAME, STEP_RELOAD, STEP_RELOAD, STEP_READ,
                                           STEP_READ,   STEP_TAG,    STEP_UNTAG,  STEP_FLUSH,  STEP_COLLECT};
    const int64_t *settings = drawing->plan->settings;
    int64_t at_ms = 0;
    for (int64_t n = draw(drawing, CHURN_MAX / 2, 2 * CHURN_MAX); n > 0; n--) {
        struct plan_step step = {.kind = kinds[draw(drawing, 0, sizeof kinds / sizeof *kinds - 1)]};
        step.at_ms = at_ms +=
            draw(drawing, 0, chance(drawing, 75) ? 2 * GAP_MS : settings[SETTING_GRACE] / 2);
        step.values[FIELD_NODE] = draw(drawing, 0, settings[SETTING_NODES] - 1);
        step.values[FIELD_NAME] = draw(drawing, 0, 1);
        step.values[FIELD_PATH] = draw(drawing, 0, 3); /* none is below another */
        step.values[FIELD_TARGET] = draw(drawing, 0, 3);
        step.values[FIELD_BYTES] = chance(drawing, 50) ? LARGE_BYTES : LARGE_BYTES / 10;
        step.values[FIELD_FILL] = draw(drawing, 1, chance(drawing, 60) ? FILLS : 1000000);
        plan_add(drawing->plan, &step);
        if (step.kind != STEP_PUT && step.kind != STEP_REMOVE && step.kind != STEP_RENAME)
            continue;
        step.kind = STEP_COMMIT;
        step.at_ms += chance(drawing, 85) ? AFTER_MS : draw(drawing, 0, 2 * settings[SETTING_GRACE]);
        plan_add(drawing->plan, &step);
    }
    if (at_ms > drawing->at_ms)
        drawing->at_ms = at_ms;
}

static void draw_bucket_faults(struct drawing *drawing)
{
    static const enum plan_kind kinds[] = {STEP_OUTAGE, STEP_QUOTA, STEP_FLAKY, STEP_GARBLE, STEP_LIE,
                                           STEP_KILL,   STEP_POWER, STEP_PAUSE, STEP_CUT};
    const int64_t grace_ms = drawing->plan->settings[SETTING_GRACE];
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
        for (int64_t n = chance(drawing, 60) ? 0 : draw(drawing, 1, 3); n > 0; n--) {
            struct plan_step step = {.at_ms = draw_moment(drawing), .kind = kinds[i]};
            step.values[FIELD_FOR] = draw(drawing, FOR_MS_MIN, chance(drawing, 50) ? PAUSE_MS : 3 * grace_ms);
            step.values[FIELD_NODE] = draw(drawing, 0, drawing->plan->settings[SETTING_NODES] - 1);
            step.values[FIELD_NODES] = draw_nodes(drawing);
            step.values[FIELD_LOSS] = draw(drawing, 0, 40);
            step.values[FIELD_DOUBLE] = draw(drawing, 0, 40);
            step.values[FIELD_LATE] = draw(drawing, 0, 30);
            step.values[FIELD_MORE] = draw(drawing, 1, 3 * grace_ms);
            if (step.kind ==
                STEP_LIE) { /* The last node is a cache if any is, and it has to write meanwhile. */
                step.values[FIELD_NODE] = drawing->plan->settings[SETTING_NODES] - 1;
                step.values[FIELD_FOR] += grace_ms;
            }
            if (plan_is_between(step.kind))
                draw_faults_add_between(drawing, &step);
            else
                plan_add(drawing->plan, &step);
        }
}

void draw_bucket(struct drawing *drawing)
{
    const int64_t *settings = drawing->plan->settings;
    draw_bucket_settings(drawing);
    draw_churn(drawing);
    for (int64_t volume = 0; volume < settings[SETTING_VOLUMES] && settings[SETTING_ATTACHED] == 0;
         volume++) {
        struct plan_step step = {.at_ms = draw_moment(drawing), .kind = STEP_ATTACH};
        step.values[FIELD_NODE] = draw(drawing, 0, settings[SETTING_NODES] - 1);
        step.values[FIELD_VOLUME] = volume;
        plan_add(drawing->plan, &step);
    }
    if (chance(drawing, 60)) { /* Voters have to drop what the bucket has. */
        struct plan_step step = {.at_ms = draw_moment(drawing), .kind = STEP_CACHE};
        step.values[FIELD_NODES] = all_nodes(drawing);
        step.values[FIELD_SIZE] = draw(drawing, 2 * LARGE_BYTES, 8 * LARGE_BYTES);
        step.values[FIELD_FOR] = draw(drawing, 1, drawing->at_ms + 1);
        plan_add(drawing->plan, &step);
    }
    draw_bucket_faults(drawing);
    if (chance(drawing, RECOVERY_PERCENT)) {
        struct plan_step step = {.kind = chance(drawing, 50) ? STEP_LOSE : STEP_TAKEOVER};
        step.at_ms = draw(drawing, drawing->at_ms / 2, drawing->at_ms);
        plan_add(drawing->plan, &step);
    }
}
