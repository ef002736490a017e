/* Faults of processes, disks, clocks and the network. */
#include "plan/draw.h"

#define FOR_DOUBLINGS  8
#define HOUR_MS        3600000
#define WRITES_AHEAD   20    /* so soon a write may fail */
#define PPM_MAX        1000  /* a bad clock; good ones stay below 100 */
#define SIDES_MAX      5     /* of a ring or around a bridge; a ring of three has no gap */
#define SHAPE_MS_MIN   1000  /* until time-outs have taken some for dead … */
#define SHAPE_MS_MAX   15000 /* … and voters have given up a leader again and again */
#define NARROWS_MAX    4
#define RATE_MIN       50  /* kB a second: a chunk takes twenty seconds … */
#define RATE_DOUBLINGS 6   /* … or a third of one */
#define MORE_MS_MAX    300 /* for a sync or a message: below what time-outs take for dead, and above */

/* One or more nodes from the others, in one direction or both; or a single link. */
void draw_faults_add_between(struct drawing *drawing, struct plan_step *step)
{
    int64_t nodes = drawing->plan->settings[SETTING_NODES];
    int64_t side = draw_nodes(drawing), other = all_nodes(drawing) & ~side;
    if (other == 0)
        return;
    if (chance(drawing, 20))
        other = (int64_t)1 << draw(drawing, 0, nodes - 1);
    step->values[FIELD_FROM] = side;
    step->values[FIELD_TO] = other;
    if (!chance(drawing, 20))
        plan_add(drawing->plan, step);
    step->values[FIELD_FROM] = other;
    step->values[FIELD_TO] = side;
    if (!chance(drawing, 20))
        plan_add(drawing->plan, step);
}

void draw_faults_add(struct drawing *drawing, enum plan_kind kind, int64_t at_ms)
{
    struct plan_step step = {.at_ms = at_ms, .kind = kind};
    int64_t length_ms = FOR_MS_MIN << draw(drawing, 0, FOR_DOUBLINGS);
    step.values[FIELD_FOR] = draw(drawing, length_ms / 2, length_ms);
    step.values[FIELD_NODE] = draw(drawing, 0, drawing->plan->settings[SETTING_NODES] - 1);
    step.values[FIELD_NODES] = draw_nodes(drawing);
    step.values[FIELD_WRITE] = draw(drawing, 1, WRITES_AHEAD);
    step.values[FIELD_OFFSET] =
        kind == STEP_DRIFT ? draw(drawing, -PPM_MAX, PPM_MAX) : draw(drawing, -HOUR_MS, HOUR_MS);
    step.values[FIELD_PLACE] = draw(drawing, 0, UINT32_MAX);
    step.values[FIELD_MORE] = draw(drawing, 1, MORE_MS_MAX);
    step.values[FIELD_LOSS] = draw(drawing, 0, 30);
    step.values[FIELD_DOUBLE] = draw(drawing, 0, 20);
    step.values[FIELD_LATE] = draw(drawing, 0, 20);
    step.values[FIELD_RATE] = kind == STEP_NARROW ? RATE_MIN << draw(drawing, 0, RATE_DOUBLINGS) : 0;
    if (plan_is_between(kind))
        draw_faults_add_between(drawing, &step);
    else
        plan_add(drawing->plan, &step);
}

void draw_faults(struct drawing *drawing, uint64_t ops)
{
    static const uint64_t usual[STEPS_N] = {
        [STEP_STOP] = 2,  [STEP_KILL] = 4,   [STEP_POWER] = 6,     [STEP_DIE] = 6,     [STEP_WIPE] = 2,
        [STEP_BACK] = 2,  [STEP_ROTTEN] = 1, [STEP_FULL] = 2,      [STEP_CROWDED] = 2, [STEP_NOSYNC] = 2,
        [STEP_SLOW] = 3,  [STEP_FLIP] = 1,   [STEP_MISDIRECT] = 1, [STEP_MAP] = 1,     [STEP_PAUSE] = 4,
        [STEP_BLOCK] = 2, [STEP_CLOCK] = 3,  [STEP_DRIFT] = 1,     [STEP_CUT] = 10,    [STEP_CLOG] = 3,
        [STEP_FAR] = 3,   [STEP_NOISE] = 5};
    static const uint64_t power[STEPS_N] = {[STEP_POWER] = 5, [STEP_DIE] = 2, [STEP_SLOW] = 1};
    int64_t n = draw(drawing, 0, (int64_t)ops / 2);
    if (chance(drawing, 20)) {
        drawing->plan->settings[SETTING_SYNC_MAX] = SLOW_SYNC_MS;
        draw_weights(drawing, power, 0);
    } else {
        draw_weights(drawing, usual, chance(drawing, 25) ? 90 : 50);
    }
    while (n-- > 0) {
        enum plan_kind kind = draw_kind(drawing);
        if (kind != STEPS_N)
            draw_faults_add(drawing, kind, draw_moment(drawing));
    }
}

/* A partition whose sides do not all part: each reaches the next one and the one before, or all meet the
 * first one only. */
void draw_faults_shape(struct drawing *drawing)
{
    int64_t nodes = drawing->plan->settings[SETTING_NODES], members[SIDES_MAX] = {0};
    int64_t sides = draw(drawing, SIDES_MAX - 1, SIDES_MAX);
    bool ring = chance(drawing, 50);
    struct plan_step step = {.at_ms = draw_moment(drawing), .kind = STEP_CUT};
    if (nodes < sides)
        return;
    step.values[FIELD_FOR] = draw(drawing, SHAPE_MS_MIN, SHAPE_MS_MAX);
    for (int64_t node = 0; node < nodes; node++)
        members[node < sides ? node : draw(drawing, 0, sides - 1)] |= (int64_t)1 << node;
    for (int64_t from = 0; from < sides; from++) {
        for (int64_t to = 0; to < sides; to++) {
            int64_t apart = from < to ? to - from : from - to;
            bool reaches = ring ? apart <= 1 || apart == sides - 1 : apart == 0 || from == 0 || to == 0;
            step.values[FIELD_TO] |= reaches ? 0 : members[to];
        }
        step.values[FIELD_FROM] = members[from];
        if (step.values[FIELD_TO] != 0)
            plan_add(drawing->plan, &step);
        step.values[FIELD_TO] = 0;
    }
}

void draw_faults_narrow(struct drawing *drawing)
{
    for (int64_t n = draw(drawing, 1, NARROWS_MAX); n > 0; n--)
        draw_faults_add(drawing, STEP_NARROW, draw_moment(drawing));
}

void draw_faults_clone(struct drawing *drawing)
{
    int64_t last = drawing->plan->settings[SETTING_NODES] - 1;
    struct plan_step step = {.kind = STEP_CLONE};
    if (!chance(drawing, 15))
        return;
    step.at_ms = draw_moment(drawing);
    step.values[FIELD_NODE] = draw(drawing, 0, last);
    step.values[FIELD_OF] = draw(drawing, 0, last);
    plan_add(drawing->plan, &step);
}
