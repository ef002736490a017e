/* Purges, and files that stay open while their history expires. */
#include "plan/draw.h"

/* A node tags the secret while it is being purged, and may fail in the middle of that. */
static void draw_racing_tag(struct drawing *drawing, int64_t purge_ms)
{
    struct plan_step step = {.at_ms = purge_ms - draw(drawing, 0, purge_ms < SOON_MS ? purge_ms : SOON_MS),
                             .kind = STEP_RELOAD};
    step.values[FIELD_NODE] = draw(drawing, 0, drawing->plan->settings[SETTING_NODES] - 1);
    plan_add(drawing->plan, &step);
    step.kind = STEP_TAG;
    step.at_ms += draw(drawing, SOON_MS / 4, SOON_MS);
    step.values[FIELD_NAME] = draw(drawing, 0, PLAN_VOLUMES_MAX - 1);
    plan_add(drawing->plan, &step);
    if (chance(drawing, 25)) {
        const int64_t fault_ms = step.at_ms + draw(drawing, 0, SOON_MS / 2);
        draw_faults_add(drawing, chance(drawing, 50) ? STEP_KILL : STEP_PAUSE, fault_ms);
    }
}

/* Versions of the secret are committed at any time, some just before a purge. A purge needs a view without changes. */
void draw_retention_purges(struct drawing *drawing)
{
    static const int64_t sizes[] = {100, LARGE_BYTES / 10, LARGE_BYTES};
    const int64_t *settings = drawing->plan->settings;
    drawing->plan->settings[SETTING_PURGE_ROUNDS] = chance(drawing, 90);
    for (int64_t n = draw(drawing, 3, 10); n > 0; n--) {
        struct plan_step step = {.at_ms = draw_moment(drawing), .kind = STEP_SECRET};
        step.values[FIELD_NODE] = draw(drawing, 0, settings[SETTING_NODES] - 1);
        step.values[FIELD_BYTES] = sizes[draw(drawing, 0, 2)];
        plan_add(drawing->plan, &step);
        step.kind = STEP_COMMIT;
        step.at_ms += AFTER_MS;
        plan_add(drawing->plan, &step);
        if (chance(drawing, 40))
            continue;
        step.values[FIELD_NODE] = draw(drawing, 0, settings[SETTING_FOUNDERS] - 1);
        plan_add(drawing->plan, &step);
        step.kind = STEP_PURGE;
        step.at_ms += draw(drawing, 0, chance(drawing, 50) ? GAP_MS : PAUSE_MS);
        plan_add(drawing->plan, &step);
        for (int64_t tags = draw(drawing, 0, 2); tags > 0; tags--)
            draw_racing_tag(drawing, step.at_ms);
    }
}

/* A node opens a file that another has just committed, and which is then replaced. */
void draw_retention_kept(struct drawing *drawing)
{
    const int64_t last = drawing->plan->settings[SETTING_NODES] - 1;
    for (int64_t n = draw(drawing, -2, 2); n > 0; n--) {
        static const struct {
            enum plan_kind kind;
            bool is_reader;
        } STEPS[] = {{STEP_PUT, false}, {STEP_COMMIT, false}, {STEP_RELOAD, true}, {STEP_KEEP, true},
                     {STEP_PUT, false}, {STEP_COMMIT, false}, {STEP_RELOAD, true}};
        const int64_t writer = draw(drawing, 0, last), reader = draw(drawing, 0, last);
        struct plan_step step = {.at_ms = draw_moment(drawing)};
        step.values[FIELD_PATH] = draw(drawing, 0, 3);
        step.values[FIELD_BYTES] = LARGE_BYTES;
        for (size_t i = 0; i < sizeof STEPS / sizeof STEPS[0]; i++) {
            step.kind = STEPS[i].kind;
            step.values[FIELD_NODE] = STEPS[i].is_reader ? reader : writer;
            step.values[FIELD_FILL] = draw(drawing, 2, 1000000);
            plan_add(drawing->plan, &step);
            step.at_ms += step.kind == STEP_PUT ? AFTER_MS : GAP_MS;
        }
    }
}
