/* Faults of the store of contents, and the reads that meet them. */
#include "plan/draw.h"

#include "replica/merkle.h"

#define SCANS            3 /* through a small cache */
#define VERSIONS_MAX     3
#define APPENDS_MAX      14  /* enough to merge the parts of a prefix */
#define RANGES_MAX       8   /* reads of each version */
#define OPERATIONS_AHEAD 12  /* about as many file operations as one content needs */
#define SPREAD_MS        500 /* in which a version reaches the other nodes */

static void add_store_fault(struct drawing *drawing, int64_t at_ms, int64_t node)
{
    static const enum plan_kind kinds[] = {STEP_TEAR,   STEP_TEAR, STEP_EIO,
                                           STEP_ENOSPC, STEP_KILL, STEP_POWER};
    struct plan_step step = {.at_ms = at_ms};
    step.kind = kinds[draw(drawing, 0, sizeof kinds / sizeof *kinds - 1)];
    step.values[FIELD_NODE] = node;
    step.values[FIELD_NODES] = (int64_t)1 << node;
    step.values[FIELD_OPERATION] = draw(drawing, 1, OPERATIONS_AHEAD);
    step.values[FIELD_FOR] = draw(drawing, FOR_MS_MIN, 2 * SPREAD_MS);
    plan_add(drawing->plan, &step);
}

/* Mostly on the nodes that do not vote, since a full voter only refuses. */
static void add_cache_limit(struct drawing *drawing, int64_t at_ms, int64_t for_ms, int64_t bytes)
{
    int64_t caches = all_nodes(drawing) & ~(((int64_t)1 << drawing->plan->settings[SETTING_FOUNDERS]) - 1);
    struct plan_step step = {.at_ms = at_ms, .kind = STEP_CACHE};
    step.values[FIELD_NODES] = caches != 0 && chance(drawing, 80) ? caches : draw_nodes(drawing);
    step.values[FIELD_SIZE] = bytes;
    step.values[FIELD_FOR] = for_ms;
    plan_add(drawing->plan, &step);
}

/* The last node, which is a cache if any is, reloads and reads every path. */
static void add_scan(struct drawing *drawing, int64_t at_ms)
{
    struct plan_step step = {.at_ms = at_ms, .kind = STEP_RELOAD};
    step.values[FIELD_NODE] = drawing->plan->settings[SETTING_NODES] - 1;
    step.values[FIELD_CHUNKS] = 1;
    plan_add(drawing->plan, &step);
    step.kind = STEP_RANGE;
    for (int64_t path = 0; path < PLAN_PATHS_N; path++) {
        step.at_ms += draw(drawing, 0, GAP_MS);
        step.values[FIELD_PATH] = path;
        plan_add(drawing->plan, &step);
    }
}

/* Faults that hit the small files of the usual work. */
void draw_store_faults(struct drawing *drawing, uint64_t ops)
{
    if (chance(drawing, 50)) {
        int64_t at_ms = draw(drawing, 0, drawing->at_ms / 2), bytes = draw(drawing, 1, 3 * LARGE_BYTES);
        add_cache_limit(drawing, at_ms, draw(drawing, drawing->at_ms / 2, drawing->at_ms) + 1, bytes);
        for (int i = 0; i < SCANS; i++)
            add_scan(drawing, draw(drawing, at_ms, drawing->at_ms));
    }
    for (int64_t n = draw(drawing, 0, (int64_t)ops / 4); n > 0; n--) {
        int64_t at_ms = draw_moment(drawing);
        add_store_fault(drawing, at_ms, draw(drawing, 0, drawing->plan->settings[SETTING_NODES] - 1));
    }
}

/* A node reads parts of the version that `put` writes, and some of the reads meet a fault. */
static void add_range_reads(struct drawing *drawing, struct plan_step put, int64_t reader)
{
    struct plan_step step = put;
    step.values[FIELD_NODE] = reader;
    for (int64_t n = draw(drawing, 1, RANGES_MAX); n > 0; n--) {
        step.kind = STEP_RELOAD;
        step.at_ms += draw(drawing, 1, SPREAD_MS);
        plan_add(drawing->plan, &step);
        step.at_ms += SOON_MS;
        step.kind = chance(drawing, 85) ? STEP_RANGE : STEP_READ;
        step.values[FIELD_CHUNK] = draw(drawing, 0, PLAN_BYTES_MAX / REPLICA_CHUNK_SIZE);
        step.values[FIELD_CHUNKS] = chance(drawing, 80) ? 1 : 2;
        plan_add(drawing->plan, &step);
        if (chance(drawing, 20))
            add_store_fault(drawing, step.at_ms + draw(drawing, 0, GAP_MS), reader);
    }
}

/* A file of several chunks grows. Its versions have one fill, so they share their first chunks. */
void draw_store_versions(struct drawing *drawing)
{
    const int64_t chunk = REPLICA_CHUNK_SIZE, last = drawing->plan->settings[SETTING_NODES] - 1;
    struct plan_step put = {.at_ms = draw_moment(drawing), .kind = STEP_PUT};
    put.values[FIELD_PATH] = draw(drawing, 0, 3); /* none is below another */
    put.values[FIELD_BYTES] = draw(drawing, 2 * chunk, 4 * chunk);
    put.values[FIELD_FILL] = draw(drawing, 2, 1000000);
    if (chance(drawing, 70))
        add_cache_limit(drawing, put.at_ms, (VERSIONS_MAX + 1) * PAUSE_MS, draw(drawing, chunk, 4 * chunk));
    for (int64_t n = draw(drawing, 2, VERSIONS_MAX); n > 0; n--) {
        put.values[FIELD_NODE] = draw(drawing, 0, last > 0 ? last - 1 : 0); /* not the reader */
        struct plan_step commit = put;
        commit.kind = STEP_COMMIT;
        commit.at_ms += AFTER_MS;
        plan_add(drawing->plan, &put);
        plan_add(drawing->plan, &commit);
        add_range_reads(drawing, put, last);
        if (chance(drawing, 50)) {
            int64_t at_ms = put.at_ms + draw(drawing, 0, GAP_MS);
            add_store_fault(drawing, at_ms, draw(drawing, 0, last));
        }
        put.at_ms += draw(drawing, GAP_MS, PAUSE_MS);
        put.values[FIELD_BYTES] += draw(drawing, 1, chunk);
    }
    if (chance(drawing, 50))
        drawing->plan->settings[SETTING_SLOW_DISK] = draw(drawing, 1, SPREAD_MS);
}

/* A file grows in small steps, mostly on one node. Some logs cross the end of their first chunk. */
void draw_store_log(struct drawing *drawing)
{
    const int64_t last = drawing->plan->settings[SETTING_NODES] - 1, step_bytes = 3000;
    struct plan_step step = {.at_ms = draw(drawing, 0, drawing->at_ms / 2)};
    step.values[FIELD_PATH] = draw(drawing, 0, 3);
    step.values[FIELD_BYTES] =
        chance(drawing, 10) ? (int64_t)REPLICA_CHUNK_SIZE - step_bytes : draw(drawing, 1, LARGE_BYTES);
    step.values[FIELD_FILL] = draw(drawing, 2, 1000000);
    step.values[FIELD_NODE] = draw(drawing, 0, last);
    for (int64_t n = draw(drawing, 5, APPENDS_MAX); n > 0; n--) {
        static const enum plan_kind kinds[] = {STEP_RELOAD, STEP_PUT, STEP_COMMIT};
        for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++) {
            step.kind = kinds[i];
            step.at_ms += step.kind == STEP_PUT ? SOON_MS : AFTER_MS;
            plan_add(drawing->plan, &step);
        }
        if (chance(drawing, 15))
            add_range_reads(drawing, step, last);
        if (chance(drawing, 10))
            add_store_fault(drawing, step.at_ms, draw(drawing, 0, last));
        if (chance(drawing, 10))
            step.values[FIELD_NODE] = draw(drawing, 0, last);
        step.at_ms += draw(drawing, GAP_MS, 2 * SPREAD_MS);
        step.values[FIELD_BYTES] += draw(drawing, 1, step_bytes);
    }
}
