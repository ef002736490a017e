/* Programs that contend for file locks, with faults that outlast a lease. */
#include "plan/draw.h"

#include "sim/locks.h"

#define BURSTS_MAX   3
#define PROGRAMS_MAX 12
#define HOLD_MS      300

static void add_program(struct drawing *drawing, int64_t at_ms, int64_t node, int64_t hold_ms)
{
    struct plan_step step = {.at_ms = at_ms, .kind = STEP_LOCK};
    step.values[FIELD_NODE] = node;
    step.values[FIELD_CHUNK] = chance(drawing, 70) ? 0 : draw(drawing, 0, WORLD_LOCK_SLOTS - 1);
    step.values[FIELD_CHUNKS] = draw(drawing, 1, WORLD_LOCK_SLOTS);
    step.values[FIELD_FILL] = draw(drawing, 0, UINT16_MAX);
    step.values[FIELD_MORE] = hold_ms;
    plan_add(drawing->plan, &step);
}

/* It hits the holder, or one of the first nodes, which usually vote. */
static void add_lock_fault(struct drawing *drawing, int64_t at_ms, int64_t holder)
{
    static const enum plan_kind KINDS[] = {STEP_KILL,  STEP_POWER, STEP_STOP,
                                           STEP_PAUSE, STEP_BLOCK, STEP_CUT};
    const int64_t founders = drawing->plan->settings[SETTING_FOUNDERS];
    const int64_t node = chance(drawing, 60) ? holder : draw(drawing, 0, founders - 1);
    struct plan_step step = {.at_ms = at_ms,
                             .kind = KINDS[draw(drawing, 0, sizeof KINDS / sizeof *KINDS - 1)]};
    step.values[FIELD_NODES] = step.values[FIELD_FROM] = (int64_t)1 << node;
    step.values[FIELD_TO] = all_nodes(drawing);
    step.values[FIELD_FOR] =
        draw(drawing, FOR_MS_MIN, chance(drawing, 30) ? PAUSE_MS : 2 * GOSSIP_LOCK_LEASE_MS);
    plan_add(drawing->plan, &step);
}

void draw_locks(struct drawing *drawing)
{
    const int64_t last = drawing->plan->settings[SETTING_NODES] - 1;
    for (int64_t n = draw(drawing, 1, BURSTS_MAX); n > 0; n--) {
        const int64_t holder = draw(drawing, 0, last), began_ms = draw_moment(drawing);
        int64_t at_ms = began_ms;
        add_program(drawing, at_ms, holder,
                    draw(drawing, 1, chance(drawing, 50) ? PAUSE_MS : 2 * GOSSIP_LOCK_LEASE_MS));
        for (int64_t programs = draw(drawing, 1, PROGRAMS_MAX); programs > 0; programs--) {
            at_ms += draw(drawing, 0, 2 * GAP_MS);
            /* Compilers evaluate arguments in different orders, so a call may have only one draw. */
            const int64_t hold_ms = draw(drawing, 1, HOLD_MS);
            add_program(drawing, at_ms, draw(drawing, 0, last), hold_ms);
        }
        for (int64_t faults = draw(drawing, 0, 2); faults > 0; faults--)
            add_lock_fault(drawing, draw(drawing, began_ms, at_ms + PAUSE_MS), holder);
    }
}
