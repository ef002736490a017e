/* Some deleted volumes are freed early, while their nodes still have views, commits and changes of voters under way. */
#include "plan/draw.h"

#define FREED_PERCENT 40
#define DELAY_MS_MAX  4000

void draw_freeing(struct drawing *drawing)
{
    struct plan *plan = drawing->plan;

    for (size_t i = 0; i < plan->n; i++) {
        const struct plan_step *deletion = &plan->steps[i];
        if ((deletion->kind != STEP_DELETE && deletion->kind != STEP_ERASE) ||
            !chance(drawing, FREED_PERCENT))
            continue;

        struct plan_step step = {.at_ms = deletion->at_ms + draw(drawing, 1, DELAY_MS_MAX),
                                 .kind = STEP_FREE_DELETED};
        step.values[FIELD_NODE] = deletion->values[FIELD_NODE];
        step.values[FIELD_VOLUME] = deletion->values[FIELD_VOLUME];
        plan_add(plan, &step);
    }
}
