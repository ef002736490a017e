/* Purges, and files that stay open while their history expires. */
#include "plan/draw.h"

/* Versions of the secret are committed at any time, some just before a purge. A purge needs a view without changes. */
void draw_retention_purges(struct drawing *drawing)
{
    static const int64_t sizes[] = {100, LARGE_BYTES / 10, LARGE_BYTES};
    const int64_t *settings = drawing->plan->settings;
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
