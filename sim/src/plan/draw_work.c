/* The usual work of a plan: edits, commits, reloads and changes of the registry. */
#include "plan/draw.h"

#define CALM_EVERY     20     /* plans */
#define CALM_MS        200000 /* collection takes up to three minutes */
#define RESTLESS_EVERY 25     /* plans in which voters may change */
#define ROUNDS         15     /* so that their volume has had more voters than its configuration can name */

/* One, three or five of them. */
int64_t draw_work_voters(struct drawing *drawing)
{
    int64_t candidates = drawing->plan->settings[SETTING_CANDIDATES], set = 0;
    int64_t wanted = 1 + 2 * draw(drawing, 0, candidates >= 5 ? 2 : 1);
    while (wanted > 0) {
        int64_t one = (int64_t)1 << draw(drawing, 0, candidates - 1);
        wanted -= (set & one) == 0;
        set |= one;
    }
    return set;
}

static void add_work(struct drawing *drawing, enum plan_kind kind)
{
    int64_t nodes = drawing->plan->settings[SETTING_NODES];
    struct plan_step step = {.at_ms = drawing->at_ms, .kind = kind};
    step.values[FIELD_NODE] = draw(drawing, 0, nodes - 1);
    step.values[FIELD_VOLUME] =
        draw(drawing, kind == STEP_DELETE ? 1 : 0, drawing->plan->settings[SETTING_VOLUMES] - 1);
    step.values[FIELD_NAME] = draw(drawing, 0, PLAN_VOLUMES_MAX - 1);
    step.values[FIELD_PATH] = draw(drawing, 0, PLAN_PATHS_N - 1);
    step.values[FIELD_TARGET] = draw(drawing, 0, PLAN_PATHS_N - 1);
    step.values[FIELD_BYTES] = draw_bytes(drawing);
    step.values[FIELD_FILL] =
        chance(drawing, 10) ? 1 : draw(drawing, 2, 1000000); /* the same bytes, now and then */
    if (step.values[FIELD_FILL] % 2 == 0)
        step.values[FIELD_FILL] += PLAN_FILL_SIMILAR;
    if (kind == STEP_VOTERS)
        step.values[FIELD_NODES] = draw_work_voters(drawing);
    plan_add(drawing->plan, &step);
    if (kind == STEP_COMMIT ||
        (kind != STEP_PUT && kind != STEP_BULK && kind != STEP_REMOVE && kind != STEP_RENAME) ||
        chance(drawing, 30))
        return;
    step.kind = STEP_COMMIT;
    step.at_ms += draw(drawing, 1, AFTER_MS);
    plan_add(drawing->plan, &step);
}

void draw_work(struct drawing *drawing, uint64_t ops)
{
    static const uint64_t usual[STEPS_N] = {[STEP_PUT] = 20,   [STEP_REMOVE] = 4,  [STEP_RENAME] = 3,
                                            [STEP_COMMIT] = 4, [STEP_RELOAD] = 12, [STEP_READ] = 4};
    static const uint64_t registry[STEPS_N] = {
        [STEP_OPEN] = 3, [STEP_CREATE] = 3, [STEP_RETITLE] = 2, [STEP_DELETE] = 2, [STEP_UNDELETE] = 1};
    int hurry_percent = (int)draw(drawing, 50, 95);
    draw_weights(drawing, usual, 20);
    drawing->weights[STEP_PUT] += 5;
    drawing->weights[STEP_BULK] = chance(drawing, 10); /* slow, and thorough */
    drawing->weights[STEP_VOTERS] = drawing->plan->settings[SETTING_CANDIDATES] > 0 ? 3 : 0;
    for (int i = 0; i < STEPS_N && drawing->plan->settings[SETTING_VOLUMES] > 1; i++)
        drawing->weights[i] += registry[i];
    while (drawing->plan->n < ops) {
        add_work(drawing, draw_kind(drawing));
        drawing->at_ms += draw(drawing, 0, chance(drawing, hurry_percent) ? GAP_MS : PAUSE_MS);
    }
}

/* The voters of a volume change again and again, and all of them write in between. */
void draw_work_rounds(struct drawing *drawing)
{
    const int64_t *settings = drawing->plan->settings;
    if (settings[SETTING_CANDIDATES] == 0 || draw(drawing, 1, RESTLESS_EVERY) > 1)
        return;
    for (int round = 0; round < ROUNDS; round++) {
        struct plan_step step = {.at_ms = round * ROUND_MS, .kind = STEP_VOTERS};
        int64_t voters = step.values[FIELD_NODES] = draw_work_voters(drawing);
        plan_add(drawing->plan, &step);
        step.at_ms += ROUND_MS - draw(drawing, 0, ROUND_MS / 4);
        for (int64_t node = 0; node < settings[SETTING_NODES]; node++) {
            if ((voters >> node & 1) == 0)
                continue;
            step.kind = STEP_PUT;
            step.values[FIELD_NODE] = node;
            step.values[FIELD_PATH] = draw(drawing, 0, 3); /* none is below another */
            step.values[FIELD_BYTES] = draw_bytes(drawing);
            step.values[FIELD_FILL] = draw(drawing, 2, 1000000);
            plan_add(drawing->plan, &step);
            step.kind = STEP_COMMIT;
            step.at_ms++;
            plan_add(drawing->plan, &step);
        }
    }
}

static void add_edit(struct drawing *drawing, int64_t at_ms, enum plan_kind kind, int64_t node, int64_t path)
{
    struct plan_step step = {.at_ms = at_ms, .kind = kind};
    step.values[FIELD_NODE] = node;
    step.values[FIELD_PATH] = path;
    step.values[FIELD_TARGET] = draw(drawing, 0, PLAN_PATHS_N - 1);
    step.values[FIELD_BYTES] = LARGE_BYTES;
    step.values[FIELD_FILL] = draw(drawing, 2, 1000000);
    plan_add(drawing->plan, &step);
    step.kind = STEP_COMMIT;
    step.at_ms += SOON_MS; /* a rename may take some steps of its node */
    plan_add(drawing->plan, &step);
}

/* Once nothing happens for so long that what is past has gone, while a view still shows a file of it, and
 * moves it then. */
void draw_work_calm(struct drawing *drawing)
{
    struct plan *plan = drawing->plan;
    int64_t last = plan->settings[SETTING_NODES] - 1, at_ms = drawing->at_ms, path;
    int64_t writer = draw(drawing, 0, last), mover = draw(drawing, 0, last);
    struct plan_step reload = {.kind = STEP_RELOAD};
    if (draw(drawing, 1, CALM_EVERY) > 1)
        return;
    path = draw(drawing, 0, PLAN_PATHS_N - 1);
    for (int i = 0; i < 2; i++) { /* the mover sees the first of two versions */
        add_edit(drawing, at_ms, STEP_PUT, writer, path);
        reload.at_ms = at_ms += PAUSE_MS;
        reload.values[FIELD_NODE] = i == 0 ? mover : writer;
        plan_add(plan, &reload);
        at_ms += PAUSE_MS;
    }
    add_edit(drawing, at_ms + CALM_MS, STEP_RENAME, mover, path);
}
