/* Programs that change the same files on several nodes, one of which may be away for a while. */
#include "plan/draw.h"

#define DEEDS_MAX 40
#define AWAY_MS   12000 /* A save, its commit and the flight of that commit fit in with room to spare. */

static void add_deed(struct drawing *drawing, int64_t at_ms, int64_t node, enum plan_deed deed)
{
    struct plan_step step = {.at_ms = at_ms, .kind = STEP_RIVAL};

    step.values[FIELD_NODE] = node;
    step.values[FIELD_DEED] = deed;
    plan_add(drawing->plan, &step);
}

static int64_t draw_node(struct drawing *drawing)
{
    return draw(drawing, 0, drawing->plan->settings[SETTING_NODES] - 1);
}

/* A node changes the model and sleeps. It commits as soon as it wakes up, after another one has saved the model. */
static void draw_absence(struct drawing *drawing, int64_t at_ms)
{
    const int64_t sleeper = draw_node(drawing), other = draw_node(drawing);
    struct plan_step pause = {.at_ms = at_ms + AFTER_MS, .kind = STEP_PAUSE};

    add_deed(drawing, at_ms, sleeper, chance(drawing, 70) ? PLAN_DEED_SAVE : PLAN_DEED_CHMOD);
    pause.values[FIELD_NODES] = (int64_t)1 << sleeper;
    pause.values[FIELD_FOR] = AWAY_MS;
    plan_add(drawing->plan, &pause);

    add_deed(drawing, at_ms + AWAY_MS / 3, other, PLAN_DEED_SAVE);
    add_deed(drawing, at_ms + AWAY_MS / 3 + AFTER_MS, other, PLAN_DEED_COMMIT);
    add_deed(drawing, at_ms + AWAY_MS / 2, other, PLAN_DEED_RELOAD);
    add_deed(drawing, at_ms + AWAY_MS, sleeper, PLAN_DEED_COMMIT);
}

void draw_rivals(struct drawing *drawing)
{
    static const enum plan_deed EDITS[] = {PLAN_DEED_APPEND, PLAN_DEED_APPEND, PLAN_DEED_SAVE,
                                           PLAN_DEED_CHMOD};

    /* The first step of a node opens its view. */
    for (int64_t node = 0; node < drawing->plan->settings[SETTING_NODES]; node++)
        add_deed(drawing, 0, node, PLAN_DEED_RELOAD);

    for (int64_t n = draw(drawing, 4, DEEDS_MAX); n > 0; n--) {
        const int64_t at_ms = draw_moment(drawing), node = draw_node(drawing);

        add_deed(drawing, at_ms, node, EDITS[draw(drawing, 0, sizeof EDITS / sizeof EDITS[0] - 1)]);
        if (chance(drawing, 70))
            add_deed(drawing, at_ms + AFTER_MS, node, PLAN_DEED_COMMIT);
        if (chance(drawing, 25))
            add_deed(drawing, at_ms + draw(drawing, 0, SOON_MS), node, PLAN_DEED_RELOAD);
    }

    if (chance(drawing, 50))
        draw_absence(drawing, draw_moment(drawing));
}
