/* Tags, which make caches lean, and caches that start together with empty disks, which get bundles. */
#include "plan/draw.h"

static void draw_tag(struct drawing *drawing)
{
    const int64_t nodes = drawing->plan->settings[chance(drawing, 70) ? SETTING_FOUNDERS : SETTING_NODES];
    struct plan_step step = {.at_ms = draw_moment(drawing), .kind = STEP_COMMIT};
    step.values[FIELD_NODE] = draw(drawing, 0, nodes - 1);
    plan_add(drawing->plan, &step);
    step.kind = chance(drawing, 80) ? STEP_TAG : STEP_UNTAG;
    step.values[FIELD_NAME] = draw(drawing, 0, 1);
    step.at_ms += SOON_MS;
    plan_add(drawing->plan, &step);
}

static void draw_crowd(struct drawing *drawing)
{
    const int64_t *settings = drawing->plan->settings, at_ms = draw_moment(drawing);
    for (int64_t node = settings[SETTING_FOUNDERS]; node < settings[SETTING_NODES]; node++) {
        const struct plan_step wipe = {
            .at_ms = at_ms, .kind = STEP_WIPE, .values = {[FIELD_NODE] = node, [FIELD_FOR] = FOR_MS_MIN}};
        const struct plan_step open = {.at_ms = at_ms + draw(drawing, PAUSE_MS / 2, PAUSE_MS),
                                       .kind = STEP_OPEN,
                                       .values = {[FIELD_NODE] = node}};
        if (node < settings[SETTING_CANDIDATES])
            continue;
        plan_add(drawing->plan, &wipe);
        plan_add(drawing->plan, &open);
    }
}

void draw_images(struct drawing *drawing)
{
    int64_t *settings = drawing->plan->settings;

    /* These segments are thousands of times smaller than real ones, and every few of them take a round trip. They
     * grow with the delay, because a cache on a slow network would otherwise need minutes for each bundle. */
    settings[SETTING_BUNDLE] = draw(drawing, 32, 256);
    if (settings[SETTING_BUNDLE] < settings[SETTING_DELAY_MAX])
        settings[SETTING_BUNDLE] = settings[SETTING_DELAY_MAX];

    for (int64_t n = draw(drawing, 0, 8); n > 0; n--)
        draw_tag(drawing);
    for (int64_t n = draw(drawing, 1, 3); n > 0; n--)
        draw_crowd(drawing);
}
