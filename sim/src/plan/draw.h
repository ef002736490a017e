/* The inside of plan_draw. Each family of steps has a file, and a random stream in draw.c, so that a new family does not
 * change the other steps of a seed. */
#ifndef SIM_PLAN_DRAW_H
#define SIM_PLAN_DRAW_H

#include "plan/plan.h"

#include "gossip/step.h"

#include <assert.h>

#define GAP_MS       150   /* between operations, mostly … */
#define PAUSE_MS     3000  /* … and sometimes */
#define AFTER_MS     3     /* from an edit, which is applied by then, to its commit */
#define FOR_MS_MIN   50    /* how long a fault lasts, doubled a drawn number of times */
#define SOON_MS      200   /* a commit takes about half of it */
#define SLOW_SYNC_MS 120   /* much is lost at once */
#define LARGE_BYTES  70000 /* does not travel in a delta record */
#define ROUND_MS     5000  /* a change takes about half of it */

struct drawing {
    struct plan *plan;
    struct gossip_random random;
    uint64_t weights[STEPS_N];
    int64_t at_ms;
};

static inline int64_t draw(struct drawing *drawing, int64_t min, int64_t max)
{
    assert(min <= max);
    return min + (int64_t)gossip_random_below(&drawing->random, (uint64_t)(max - min) + 1);
}

/* A bit for each node. */
static inline int64_t all_nodes(const struct drawing *drawing)
{
    return INT64_MAX >> (PLAN_NODES_MAX - drawing->plan->settings[SETTING_NODES]);
}

static inline bool chance(struct drawing *drawing, int percent)
{
    return draw(drawing, 0, 99) < percent;
}

/* Sets the weights for draw_kind. Each is zero with that probability, or else a small multiple of the usual one. */
void draw_weights(struct drawing *drawing, const uint64_t usual[STEPS_N], int zero_percent);
enum plan_kind draw_kind(struct drawing *drawing);
int64_t draw_bytes(struct drawing *drawing);
int64_t draw_nodes(struct drawing *drawing);
int64_t draw_moment(struct drawing *drawing);

int64_t draw_work_voters(struct drawing *drawing);
void draw_work(struct drawing *drawing, uint64_t ops);
void draw_work_rounds(struct drawing *drawing);
void draw_work_calm(struct drawing *drawing);

void draw_faults_add(struct drawing *drawing, enum plan_kind kind, int64_t at_ms);
void draw_faults_add_between(struct drawing *drawing, struct plan_step *step);
void draw_faults(struct drawing *drawing, uint64_t ops);
void draw_faults_shape(struct drawing *drawing);
void draw_faults_narrow(struct drawing *drawing);
void draw_faults_clone(struct drawing *drawing);

void draw_store_faults(struct drawing *drawing, uint64_t ops);
void draw_store_versions(struct drawing *drawing);
void draw_store_log(struct drawing *drawing);
void draw_groups(struct drawing *drawing);
void draw_conditions(struct drawing *drawing);
void draw_leftovers(struct drawing *drawing);
void draw_rivals(struct drawing *drawing);
void draw_links(struct drawing *drawing);
void draw_erasure(struct drawing *drawing);
void draw_freeing(struct drawing *drawing);
void draw_races(struct drawing *drawing);
void draw_tags(struct drawing *drawing);
void draw_images(struct drawing *drawing);
void draw_origin(struct drawing *drawing);
void draw_locks(struct drawing *drawing);
void draw_scattered(struct drawing *drawing);
void draw_newcomers(struct drawing *drawing);
void draw_bucket(struct drawing *drawing);
void draw_rare(struct drawing *drawing);
void draw_retention_purges(struct drawing *drawing);
void draw_retention_kept(struct drawing *drawing);

#endif
