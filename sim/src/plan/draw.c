/* Drawing a plan. Each plan has its own kind of trouble: many weights are zero, so that rare meetings of a
 * few faults are not drowned by all the others (swarm testing: Groce et al., 2012). Settings, work and faults
 * have a random stream each. */
#include "plan/plan.h"

#include "gossip/step.h"
#include "replica/merkle.h"

#include <assert.h>

#define NODES_MIN_DRAWN  3
#define NODES_MAX_DRAWN  9
#define OPS_MIN_DRAWN    20
#define OPS_MAX_DRAWN    100
#define GAP_MS           150  /* between operations, mostly … */
#define PAUSE_MS         3000 /* … and sometimes */
#define AFTER_MS         3    /* from an edit, which is applied by then, to its commit */
#define FOR_MS_MIN       50   /* how long a fault lasts, doubled a drawn number of times */
#define FOR_DOUBLINGS    8
#define HISTORY_MS_MAX   20000 /* of what is replaced early, nothing is left in the end */
#define HOUR_MS          3600000
#define SOON_MS          200    /* a commit takes about half of it */
#define SLOW_SYNC_MS     120    /* much is lost at once */
#define WRITES_AHEAD     20     /* so soon a write may fail */
#define PPM_MAX          1000   /* a bad clock; good ones stay below 100 */
#define LOG_BYTES_MAX    6000   /* some ten commits */
#define LARGE_BYTES      70000  /* does not travel in a delta record */
#define CALM_EVERY       20     /* plans */
#define CALM_MS          200000 /* collection takes up to three minutes */
#define RESTLESS_EVERY   25     /* plans in which voters may change */
#define ROUNDS           15     /* so that their volume has had more voters than its configuration can name */
#define ROUND_MS         5000   /* a change takes about half of it */
#define SIDES_MAX        5      /* of a ring or around a bridge; a ring of three has no gap */
#define SHAPE_MS_MIN     1000   /* until time-outs have taken some for dead … */
#define SHAPE_MS_MAX     15000  /* … and voters have given up a leader again and again */
#define NARROWS_MAX      4
#define RATE_MIN         50  /* kB a second: a chunk takes twenty seconds … */
#define RATE_DOUBLINGS   6   /* … or a third of one */
#define MORE_MS_MAX      300 /* for a sync or a message: below what time-outs take for dead, and above */
#define STORE_PERCENT    30  /* of the plans have faults of the store of contents */
#define VERSIONS_PERCENT 8   /* have a growing file of several chunks, which is slow to hash */
#define SCANS            3   /* through a small cache */
#define VERSIONS_MAX     3
#define RANGES_MAX       8   /* reads of each version */
#define OPERATIONS_AHEAD 12  /* about as many file operations as one content needs */
#define SPREAD_MS        500 /* in which a version reaches the other nodes */
#define GROUPS_PERCENT   35  /* of the plans have group commits */
#define GROUPS_MAX       6
#define RANKS_MAX        5
#define GROUP_MS         400 /* from the last rank's arrival to the answer, with slow disks */
#define CHURN_MAX        30  /* rounds of work on a volume with a bucket */
#define FILLS            4 /* Its files have so few different contents that dead data is often written again. */
#define RECOVERY_PERCENT 40 /* of the plans with a bucket end with another cluster */

enum stream {
    STREAM_SETTINGS = 300,
    STREAM_WORK,
    STREAM_FAULTS,
    STREAM_ROUNDS,
    STREAM_CLONES,
    STREAM_NETWORK,
    STREAM_STORE,
    STREAM_GROUPS,
    STREAM_BUCKET,
    STREAM_PURGES,
    STREAM_KEPT
};

struct drawing {
    struct plan *plan;
    struct gossip_random random;
    uint64_t weights[STEPS_N];
    int64_t at_ms;
};

static int64_t draw(struct drawing *drawing, int64_t min, int64_t max)
{
    assert(min <= max);
    return min + (int64_t)gossip_random_below(&drawing->random, (uint64_t)(max - min) + 1);
}

/* A bit for each node. */
static int64_t all_nodes(const struct drawing *drawing)
{
    return INT64_MAX >> (PLAN_NODES_MAX - drawing->plan->settings[SETTING_NODES]);
}

static bool chance(struct drawing *drawing, int percent)
{
    return draw(drawing, 0, 99) < percent;
}

/* Settings */

/* How much of it is kept: so little that logs are cut, images given and removals forgotten all the time. */
static void draw_past(struct drawing *drawing)
{
    int64_t *settings = drawing->plan->settings;
    if (chance(drawing, 50))
        settings[SETTING_LOG] = draw(drawing, 1, LOG_BYTES_MAX);
    if (chance(drawing, 50))
        settings[SETTING_FLOOR] = draw(drawing, 200, 8000);
    if (chance(drawing, 50))
        settings[SETTING_HISTORY] = draw(drawing, 100, HISTORY_MS_MAX);
}

static void draw_settings(struct drawing *drawing, uint64_t seed, const struct plan_size *size)
{
    int64_t *settings = drawing->plan->settings;
    int64_t nodes = size->nodes > 0 ? (int64_t)size->nodes : draw(drawing, NODES_MIN_DRAWN, NODES_MAX_DRAWN);
    settings[SETTING_SEED] = (int64_t)seed;
    settings[SETTING_NODES] = nodes;
    settings[SETTING_GROUP] = seed % 3 == 0;
    settings[SETTING_FREES] = seed % 4 == 1;
    settings[SETTING_LEASE] = seed % 5 < 3 ? (int64_t)(2 + seed % 7) * 1000 : 0;
    settings[SETTING_FOUNDERS] = nodes < 3 || chance(drawing, 4)     ? 1
                                 : nodes >= 5 && chance(drawing, 30) ? 5
                                                                     : 3;
    if (chance(drawing, 30))
        settings[SETTING_VOLUMES] = draw(drawing, 2, PLAN_VOLUMES_MAX);
    if (chance(drawing, 20))
        settings[SETTING_DELAY_MAX] = draw(drawing, 10, 200);
    if (chance(drawing, 35))
        settings[SETTING_SYNC_MAX] = SLOW_SYNC_MS;
    if (chance(drawing, 30))
        settings[SETTING_SNAPSHOT] = draw(drawing, 4, 20);
    if (nodes > 3 && chance(drawing, 40))
        settings[SETTING_CANDIDATES] = nodes;
    settings[SETTING_CHANGES] = settings[SETTING_CANDIDATES] > 0 && chance(drawing, 60);
    draw_past(drawing);
}

/* Work */

/* These kinds have functions of their own: draw_clone, draw_narrow, draw_store_faults, draw_versions, draw_groups and
 * draw_bucket. */
static bool is_drawn_apart(int kind)
{
    return kind == STEP_CLONE || kind == STEP_NARROW || kind == STEP_RANGE || kind == STEP_CACHE ||
           kind == STEP_TEAR || kind == STEP_EIO || kind == STEP_ENOSPC || kind == STEP_JOIN ||
           kind == STEP_CANCEL || kind == STEP_WITHDRAW || (kind >= STEP_TAG && kind <= STEP_PURGE) ||
           plan_is_bucket_fault((enum plan_kind)kind);
}

static void set_weights(struct drawing *drawing, const uint64_t usual[STEPS_N], int zero_percent)
{
    for (int i = 0; i < STEPS_N; i++)
        if (!is_drawn_apart(i))
            drawing->weights[i] =
                chance(drawing, zero_percent) ? 0 : usual[i] * (uint64_t)draw(drawing, 1, 4);
}

/* STEPS_N: all weights are zero. */
static enum plan_kind draw_kind(struct drawing *drawing)
{
    uint64_t sum = 0, at;
    int kind = 0;
    for (int i = 0; i < STEPS_N; i++)
        sum += drawing->weights[i];
    if (sum == 0)
        return STEPS_N;
    for (at = gossip_random_below(&drawing->random, sum); at >= drawing->weights[kind]; kind++)
        at -= drawing->weights[kind];
    return (enum plan_kind)kind;
}

static int64_t draw_bytes(struct drawing *drawing)
{
    if (chance(drawing, 50))
        return draw(drawing, 0, 60);
    if (chance(drawing, 3))
        return draw(drawing, REPLICA_CHUNK_SIZE, 3 * REPLICA_CHUNK_SIZE);
    return chance(drawing, 60) ? draw(drawing, 300, 8000) : draw(drawing, LARGE_BYTES, 100000);
}

/* One, three or five of them. */
static int64_t draw_voters(struct drawing *drawing)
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
    if (kind == STEP_VOTERS)
        step.values[FIELD_NODES] = draw_voters(drawing);
    plan_add(drawing->plan, &step);
    if (kind == STEP_COMMIT ||
        (kind != STEP_PUT && kind != STEP_BULK && kind != STEP_REMOVE && kind != STEP_RENAME) ||
        chance(drawing, 30))
        return;
    step.kind = STEP_COMMIT;
    step.at_ms += draw(drawing, 1, AFTER_MS);
    plan_add(drawing->plan, &step);
}

static void draw_work(struct drawing *drawing, uint64_t ops)
{
    static const uint64_t usual[STEPS_N] = {[STEP_PUT] = 20,   [STEP_REMOVE] = 4,  [STEP_RENAME] = 3,
                                            [STEP_COMMIT] = 4, [STEP_RELOAD] = 12, [STEP_READ] = 4};
    static const uint64_t registry[STEPS_N] = {
        [STEP_OPEN] = 3, [STEP_CREATE] = 3, [STEP_RETITLE] = 2, [STEP_DELETE] = 2, [STEP_UNDELETE] = 1};
    int hurry_percent = (int)draw(drawing, 50, 95);
    set_weights(drawing, usual, 20);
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
static void draw_rounds(struct drawing *drawing)
{
    const int64_t *settings = drawing->plan->settings;
    if (settings[SETTING_CANDIDATES] == 0 || draw(drawing, 1, RESTLESS_EVERY) > 1)
        return;
    for (int round = 0; round < ROUNDS; round++) {
        struct plan_step step = {.at_ms = round * ROUND_MS, .kind = STEP_VOTERS};
        int64_t voters = step.values[FIELD_NODES] = draw_voters(drawing);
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
static void draw_calm(struct drawing *drawing)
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

/* Faults */

static int64_t draw_nodes(struct drawing *drawing)
{
    int64_t nodes = drawing->plan->settings[SETTING_NODES], all = all_nodes(drawing);
    int64_t one = (int64_t)1 << draw(drawing, 0, nodes - 1);
    if (chance(drawing, 60))
        return one;
    if (chance(drawing, 50) || all == one)
        return all;
    return chance(drawing, 50) ? all & ~one : draw(drawing, 1, all);
}

/* One or more nodes from the others, in one direction or both; or a single link. */
static void add_between(struct drawing *drawing, struct plan_step *step)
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

/* Mostly while something is under way: soon after a piece of work has begun. */
static int64_t draw_moment(struct drawing *drawing)
{
    const struct plan *plan = drawing->plan;
    if (chance(drawing, 30))
        return draw(drawing, 0, drawing->at_ms);
    return plan->steps[draw(drawing, 0, (int64_t)plan->n - 1)].at_ms + draw(drawing, 0, SOON_MS);
}

static void add_fault(struct drawing *drawing, enum plan_kind kind, int64_t at_ms)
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
        add_between(drawing, &step);
    else
        plan_add(drawing->plan, &step);
}

static void draw_faults(struct drawing *drawing, uint64_t ops)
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
        set_weights(drawing, power, 0);
    } else {
        set_weights(drawing, usual, chance(drawing, 25) ? 90 : 50);
    }
    while (n-- > 0) {
        enum plan_kind kind = draw_kind(drawing);
        if (kind != STEPS_N)
            add_fault(drawing, kind, draw_moment(drawing));
    }
}

/* A partition whose sides do not all part: each reaches the next one and the one before, or all meet the
 * first one only. */
static void draw_shape(struct drawing *drawing)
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

static void draw_narrow(struct drawing *drawing)
{
    for (int64_t n = draw(drawing, 1, NARROWS_MAX); n > 0; n--)
        add_fault(drawing, STEP_NARROW, draw_moment(drawing));
}

static void draw_clone(struct drawing *drawing)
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

/* The store of contents */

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
static void draw_store_faults(struct drawing *drawing, uint64_t ops)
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
static void draw_versions(struct drawing *drawing)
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
}

/* Group commits */

/* Most ranks write a path of their own. A few come twice, give another size, or go away again. */
static void add_rank(struct drawing *drawing, struct plan_step step)
{
    const int64_t rank = step.values[FIELD_RANK];
    if (chance(drawing, 85)) {
        step.kind = chance(drawing, 3) ? STEP_BULK : STEP_PUT;
        step.values[FIELD_PATH] = chance(drawing, 90) ? rank : draw(drawing, 0, PLAN_PATHS_N - 1);
        step.values[FIELD_BYTES] = draw_bytes(drawing);
        step.values[FIELD_FILL] = draw(drawing, 2, 1000000);
        plan_add(drawing->plan, &step);
    }
    step.kind = STEP_JOIN;
    step.at_ms += AFTER_MS;
    step.values[FIELD_RANKS] += chance(drawing, 1);
    if (!chance(drawing, 2))
        plan_add(drawing->plan, &step);
    if (!chance(drawing, 6))
        return;
    step.kind = chance(drawing, 30) ? STEP_JOIN : chance(drawing, 50) ? STEP_CANCEL : STEP_WITHDRAW;
    step.at_ms += draw(drawing, 0, GROUP_MS);
    if (step.kind == STEP_JOIN)
        step.values[FIELD_NODE] = draw(drawing, 0, drawing->plan->settings[SETTING_NODES] - 1);
    plan_add(drawing->plan, &step);
}

/* The plan's other faults seldom hit the few milliseconds of a phase, so a group gets some of its own. */
static void add_group_faults(struct drawing *drawing, int64_t at_ms, int64_t volume)
{
    static const enum plan_kind kinds[] = {STEP_KILL, STEP_POWER, STEP_POWER, STEP_DIE,  STEP_DIE,
                                           STEP_CUT,  STEP_CLOG,  STEP_PAUSE, STEP_WIPE, STEP_NOISE};
    const int64_t *settings = drawing->plan->settings;
    const int64_t length_ms = 4 * (settings[SETTING_DELAY_MAX] + settings[SETTING_SYNC_MAX]);
    struct plan_step voters = {.kind = STEP_VOTERS};
    for (int64_t n = draw(drawing, 0, 2); n > 0; n--) {
        const enum plan_kind kind = kinds[draw(drawing, 0, sizeof kinds / sizeof *kinds - 1)];
        add_fault(drawing, kind, at_ms + draw(drawing, 0, length_ms));
    }
    if (settings[SETTING_CANDIDATES] == 0 || !chance(drawing, 30))
        return;
    voters.at_ms = at_ms + draw(drawing, at_ms < ROUND_MS / 2 ? -at_ms : -ROUND_MS / 2, length_ms);
    voters.values[FIELD_VOLUME] = volume;
    voters.values[FIELD_NODES] = draw_voters(drawing);
    plan_add(drawing->plan, &voters);
}

/* Some groups run amid the other work, whose uncommitted edits they publish too, and some after it. */
static void draw_groups(struct drawing *drawing)
{
    const int64_t *settings = drawing->plan->settings;
    int64_t at_ms = draw(drawing, 0, drawing->at_ms);
    for (int64_t n = draw(drawing, 1, GROUPS_MAX); n > 0; n--) {
        struct plan_step step = {.at_ms = at_ms};
        step.values[FIELD_VOLUME] = draw(drawing, 0, settings[SETTING_VOLUMES] - 1);
        step.values[FIELD_NAME] = draw(drawing, 0, 1);
        step.values[FIELD_RANKS] = draw(drawing, 1, RANKS_MAX);
        for (; step.values[FIELD_RANK] < step.values[FIELD_RANKS]; step.values[FIELD_RANK]++) {
            step.at_ms += draw(drawing, 0, GAP_MS);
            step.values[FIELD_NODE] = draw(drawing, 0, settings[SETTING_NODES] - 1);
            add_rank(drawing, step);
        }
        add_group_faults(drawing, step.at_ms, step.values[FIELD_VOLUME]);
        at_ms = step.at_ms + draw(drawing, 0, chance(drawing, 50) ? 2 * GROUP_MS : 4 * PAUSE_MS);
    }
}

/* Buckets */

static void draw_bucket_settings(struct drawing *drawing)
{
    static const int64_t direct[] = {0, 2000, LARGE_BYTES / 2, 2 * LARGE_BYTES};
    static const int64_t object[] = {LARGE_BYTES, 3 * LARGE_BYTES, 2 * REPLICA_CHUNK_SIZE};
    int64_t *settings = drawing->plan->settings;
    settings[SETTING_ATTACHED] = chance(drawing, 75);
    settings[SETTING_DIRECT] = direct[draw(drawing, 0, sizeof direct / sizeof *direct - 1)];
    settings[SETTING_OBJECT] = object[draw(drawing, 0, sizeof object / sizeof *object - 1)];
    settings[SETTING_ARCHIVE] = draw(drawing, 500, 5000);
    settings[SETTING_GRACE] = draw(drawing, 6000, 15000);
    if (chance(drawing, 80))
        settings[SETTING_HISTORY] = draw(drawing, 100, PAUSE_MS);
    if (chance(drawing, 60))
        settings[SETTING_FLOOR] = draw(drawing, PAUSE_MS, 8000);
}

/* Files of the first volume die and come back for several grace periods, while stale views move and tag them. */
static void draw_churn(struct drawing *drawing)
{
    static const enum plan_kind kinds[] = {STEP_PUT,    STEP_PUT,    STEP_PUT,    STEP_PUT,    STEP_REMOVE,
                                           STEP_RENAME, STEP_RENAME, STEP_RELOAD, STEP_RELOAD, STEP_READ,
                                           STEP_READ,   STEP_TAG,    STEP_UNTAG,  STEP_FLUSH,  STEP_COLLECT};
    const int64_t *settings = drawing->plan->settings;
    int64_t at_ms = 0;
    for (int64_t n = draw(drawing, CHURN_MAX / 2, 2 * CHURN_MAX); n > 0; n--) {
        struct plan_step step = {.kind = kinds[draw(drawing, 0, sizeof kinds / sizeof *kinds - 1)]};
        step.at_ms = at_ms +=
            draw(drawing, 0, chance(drawing, 75) ? 2 * GAP_MS : settings[SETTING_GRACE] / 2);
        step.values[FIELD_NODE] = draw(drawing, 0, settings[SETTING_NODES] - 1);
        step.values[FIELD_NAME] = draw(drawing, 0, 1);
        step.values[FIELD_PATH] = draw(drawing, 0, 3); /* none is below another */
        step.values[FIELD_TARGET] = draw(drawing, 0, 3);
        step.values[FIELD_BYTES] = chance(drawing, 50) ? LARGE_BYTES : LARGE_BYTES / 10;
        step.values[FIELD_FILL] = draw(drawing, 1, chance(drawing, 60) ? FILLS : 1000000);
        plan_add(drawing->plan, &step);
        if (step.kind != STEP_PUT && step.kind != STEP_REMOVE && step.kind != STEP_RENAME)
            continue;
        step.kind = STEP_COMMIT;
        step.at_ms += chance(drawing, 85) ? AFTER_MS : draw(drawing, 0, 2 * settings[SETTING_GRACE]);
        plan_add(drawing->plan, &step);
    }
    if (at_ms > drawing->at_ms)
        drawing->at_ms = at_ms;
}

static void draw_bucket_faults(struct drawing *drawing)
{
    static const enum plan_kind kinds[] = {STEP_OUTAGE, STEP_QUOTA, STEP_FLAKY, STEP_GARBLE, STEP_LIE,
                                           STEP_KILL,   STEP_POWER, STEP_PAUSE, STEP_CUT};
    const int64_t grace_ms = drawing->plan->settings[SETTING_GRACE];
    for (size_t i = 0; i < sizeof kinds / sizeof *kinds; i++)
        for (int64_t n = chance(drawing, 60) ? 0 : draw(drawing, 1, 3); n > 0; n--) {
            struct plan_step step = {.at_ms = draw_moment(drawing), .kind = kinds[i]};
            step.values[FIELD_FOR] = draw(drawing, FOR_MS_MIN, chance(drawing, 50) ? PAUSE_MS : 3 * grace_ms);
            step.values[FIELD_NODE] = draw(drawing, 0, drawing->plan->settings[SETTING_NODES] - 1);
            step.values[FIELD_NODES] = draw_nodes(drawing);
            step.values[FIELD_LOSS] = draw(drawing, 0, 40);
            step.values[FIELD_DOUBLE] = draw(drawing, 0, 40);
            step.values[FIELD_LATE] = draw(drawing, 0, 30);
            step.values[FIELD_MORE] = draw(drawing, 1, 3 * grace_ms);
            if (step.kind ==
                STEP_LIE) { /* The last node is a cache if any is, and it has to write meanwhile. */
                step.values[FIELD_NODE] = drawing->plan->settings[SETTING_NODES] - 1;
                step.values[FIELD_FOR] += grace_ms;
            }
            if (plan_is_between(step.kind))
                add_between(drawing, &step);
            else
                plan_add(drawing->plan, &step);
        }
}

static void draw_bucket(struct drawing *drawing)
{
    const int64_t *settings = drawing->plan->settings;
    draw_bucket_settings(drawing);
    draw_churn(drawing);
    for (int64_t volume = 0; volume < settings[SETTING_VOLUMES] && settings[SETTING_ATTACHED] == 0;
         volume++) {
        struct plan_step step = {.at_ms = draw_moment(drawing), .kind = STEP_ATTACH};
        step.values[FIELD_NODE] = draw(drawing, 0, settings[SETTING_NODES] - 1);
        step.values[FIELD_VOLUME] = volume;
        plan_add(drawing->plan, &step);
    }
    if (chance(drawing, 60)) { /* Voters have to drop what the bucket has. */
        struct plan_step step = {.at_ms = draw_moment(drawing), .kind = STEP_CACHE};
        step.values[FIELD_NODES] = all_nodes(drawing);
        step.values[FIELD_SIZE] = draw(drawing, 2 * LARGE_BYTES, 8 * LARGE_BYTES);
        step.values[FIELD_FOR] = draw(drawing, 1, drawing->at_ms + 1);
        plan_add(drawing->plan, &step);
    }
    draw_bucket_faults(drawing);
    if (chance(drawing, RECOVERY_PERCENT)) {
        struct plan_step step = {.kind = chance(drawing, 50) ? STEP_LOSE : STEP_TAKEOVER};
        step.at_ms = draw(drawing, drawing->at_ms / 2, drawing->at_ms);
        plan_add(drawing->plan, &step);
    }
}

/* Purges */

#define PURGES_PERCENT 25

/* Versions of the secret are committed at any time, some just before a purge. A purge needs a view without changes. */
static void draw_purges(struct drawing *drawing)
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
static void draw_kept(struct drawing *drawing)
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

/* A drawn bound gives way to a fixed one. */
static void put_in_order(const struct plan_size *size, int64_t *settings, enum plan_setting min,
                         enum plan_setting max)
{
    if (settings[min] <= settings[max])
        return;
    if ((size->fixed >> min & 1) != 0)
        settings[max] = settings[min];
    else
        settings[min] = settings[max];
}

/* Once before work and faults are drawn, which depend on settings, and once after: faults draw some anew. */
static void apply_fixed(const struct plan_size *size, struct plan *plan)
{
    int64_t *settings = plan->settings;
    for (int i = 0; i < SETTINGS_N; i++)
        if ((size->fixed >> i & 1) != 0)
            settings[i] = size->settings[i];
    if (settings[SETTING_FOUNDERS] > settings[SETTING_NODES])
        settings[SETTING_FOUNDERS] = 1;
    if (settings[SETTING_CANDIDATES] > settings[SETTING_NODES])
        settings[SETTING_CANDIDATES] = settings[SETTING_NODES];
    put_in_order(size, settings, SETTING_DELAY_MIN, SETTING_DELAY_MAX);
    put_in_order(size, settings, SETTING_SYNC_MIN, SETTING_SYNC_MAX);
}

static void drop_faults(struct plan *plan)
{
    size_t kept = 0;
    for (size_t i = 0; i < plan->n; i++)
        if (!plan_is_fault(plan->steps[i].kind))
            plan->steps[kept++] = plan->steps[i];
    plan->n = kept;
}

void plan_draw(uint64_t seed, const struct plan_size *size, struct plan *ret_plan)
{
    struct drawing drawing = {.plan = ret_plan};
    uint64_t ops = size->ops;
    plan_init(ret_plan);
    gossip_random_init(&drawing.random, seed, STREAM_SETTINGS);
    draw_settings(&drawing, seed, size);
    apply_fixed(size, ret_plan);
    if (ops == 0)
        ops = (uint64_t)draw(&drawing, OPS_MIN_DRAWN, OPS_MAX_DRAWN);
    gossip_random_init(&drawing.random, seed, STREAM_WORK);
    draw_work(&drawing, ops);
    gossip_random_init(&drawing.random, seed, STREAM_ROUNDS);
    draw_rounds(&drawing);
    draw_calm(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_FAULTS);
    draw_faults(&drawing, ops);
    gossip_random_init(&drawing.random, seed, STREAM_CLONES);
    draw_clone(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_NETWORK);
    if (chance(&drawing, 15))
        draw_shape(&drawing);
    if (chance(&drawing, 20))
        draw_narrow(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_STORE);
    if (chance(&drawing, STORE_PERCENT))
        draw_store_faults(&drawing, ops);
    if (chance(&drawing, VERSIONS_PERCENT))
        draw_versions(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_GROUPS);
    if (chance(&drawing, GROUPS_PERCENT))
        draw_groups(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_BUCKET);
    if (ret_plan->settings[SETTING_BUCKET] != 0)
        draw_bucket(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_PURGES);
    if (chance(&drawing, PURGES_PERCENT))
        draw_purges(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_KEPT);
    if (ret_plan->settings[SETTING_HISTORY] != 0 || ret_plan->settings[SETTING_FREES] != 0)
        draw_kept(&drawing);
    apply_fixed(size, ret_plan);
    if (ret_plan->settings[SETTING_FAULTS] == 0)
        drop_faults(ret_plan);
}
