/* Drawing a plan. Each plan has its own kind of trouble: many weights are zero, so that rare meetings of a
 * few faults are not drowned by all the others (swarm testing: Groce et al., 2012). Settings, work and faults
 * have a random stream each. */
#include "plan/draw.h"

#include "replica/merkle.h"

#define NODES_MIN_DRAWN    3
#define NODES_MAX_DRAWN    9
#define OPS_MIN_DRAWN      20
#define OPS_MAX_DRAWN      100
#define HISTORY_MS_MAX     20000 /* of what is replaced early, nothing is left in the end */
#define TAGS_PERCENT       20
#define LOG_BYTES_MAX      6000 /* some ten commits */
#define STORE_PERCENT      30   /* of the plans have faults of the store of contents */
#define VERSIONS_PERCENT   8    /* have a growing file of several chunks, which is slow to hash */
#define GROUPS_PERCENT     35   /* of the plans have group commits */
#define LOG_PERCENT        20   /* have a file that grows in small steps */
#define IMAGES_PERCENT     25
#define RACES_PERCENT      30
#define PURGES_PERCENT     25
#define CONDITIONS_PERCENT 40
#define NEWCOMERS_PERCENT  30
#define LEFTOVERS_PERCENT  30
#define RIVALS_PERCENT     30
#define LINKS_PERCENT      25
#define NAT_PERCENT        25
#define FREEING_PERCENT    50
#define ERASURE_PERCENT    20 /* of the plans with a bucket */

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
    STREAM_KEPT,
    STREAM_CONDITIONS,
    STREAM_RACES,
    STREAM_IMAGES = 327,
    STREAM_NEWCOMERS = 330,
    STREAM_LOG = 335,
    STREAM_LOCKS = 340,
    STREAM_TAGS = 350,
    STREAM_RARE = 360,
    STREAM_ORIGIN = 370,
    STREAM_LEFTOVERS = 380,
    STREAM_ERASURE,
    STREAM_FREEING,
    STREAM_NAT = 400,
    STREAM_SCATTERED = 410,
    STREAM_RIVALS = 420,
    STREAM_LINKS = 430
};

/* These kinds are not drawn by weight, but by functions of their own. */
static bool is_drawn_apart(int kind)
{
    return kind == STEP_CLONE || kind == STEP_NARROW || kind == STEP_RANGE || kind == STEP_CACHE ||
           kind == STEP_TEAR || kind == STEP_EIO || kind == STEP_ENOSPC || kind == STEP_JOIN ||
           kind == STEP_CANCEL || kind == STEP_WITHDRAW || (kind >= STEP_COMMIT_IF && kind <= STEP_PURGE) ||
           kind == STEP_LOCK || kind == STEP_SCATTER || plan_is_bucket_fault((enum plan_kind)kind);
}

void draw_weights(struct drawing *drawing, const uint64_t usual[STEPS_N], int zero_percent)
{
    for (int i = 0; i < STEPS_N; i++)
        if (!is_drawn_apart(i))
            drawing->weights[i] =
                chance(drawing, zero_percent) ? 0 : usual[i] * (uint64_t)draw(drawing, 1, 4);
}

/* STEPS_N: all weights are zero. */
enum plan_kind draw_kind(struct drawing *drawing)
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

int64_t draw_bytes(struct drawing *drawing)
{
    if (chance(drawing, 50))
        return draw(drawing, 0, 60);
    if (chance(drawing, 3))
        return draw(drawing, REPLICA_CHUNK_SIZE, 3 * REPLICA_CHUNK_SIZE);
    return chance(drawing, 60) ? draw(drawing, 300, 8000) : draw(drawing, LARGE_BYTES, 100000);
}

int64_t draw_nodes(struct drawing *drawing)
{
    int64_t nodes = drawing->plan->settings[SETTING_NODES], all = all_nodes(drawing);
    int64_t one = (int64_t)1 << draw(drawing, 0, nodes - 1);
    if (chance(drawing, 60))
        return one;
    if (chance(drawing, 50) || all == one)
        return all;
    return chance(drawing, 50) ? all & ~one : draw(drawing, 1, all);
}

/* Mostly while something is under way: soon after a piece of work has begun. */
int64_t draw_moment(struct drawing *drawing)
{
    const struct plan *plan = drawing->plan;
    if (chance(drawing, 30))
        return draw(drawing, 0, drawing->at_ms);
    return plan->steps[draw(drawing, 0, (int64_t)plan->n - 1)].at_ms + draw(drawing, 0, SOON_MS);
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
    settings[SETTING_EARLY] = seed % 7 < 4;
    settings[SETTING_TAG_TIMES] = seed % 11 < 6;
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

/* The plan */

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

static void draw_nat(struct drawing *drawing)
{
    int64_t *settings = drawing->plan->settings;
    settings[SETTING_HIDDEN] = draw(drawing, 1, settings[SETTING_NODES]);
    settings[SETTING_NATS] = draw(drawing, 1, 3);
    settings[SETTING_LANS] = draw(drawing, 1, 2);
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
    draw_work_rounds(&drawing);
    draw_work_calm(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_FAULTS);
    draw_faults(&drawing, ops);
    gossip_random_init(&drawing.random, seed, STREAM_CLONES);
    draw_faults_clone(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_NETWORK);
    if (chance(&drawing, 15))
        draw_faults_shape(&drawing);
    if (chance(&drawing, 20))
        draw_faults_narrow(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_STORE);
    if (chance(&drawing, STORE_PERCENT))
        draw_store_faults(&drawing, ops);
    if (chance(&drawing, VERSIONS_PERCENT))
        draw_store_versions(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_GROUPS);
    if (chance(&drawing, GROUPS_PERCENT))
        draw_groups(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_BUCKET);
    if (ret_plan->settings[SETTING_BUCKET] != 0)
        draw_bucket(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_PURGES);
    if (chance(&drawing, PURGES_PERCENT))
        draw_retention_purges(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_KEPT);
    if (ret_plan->settings[SETTING_HISTORY] != 0 || ret_plan->settings[SETTING_FREES] != 0)
        draw_retention_kept(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_CONDITIONS);
    if (chance(&drawing, CONDITIONS_PERCENT))
        draw_conditions(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_RACES);
    if (chance(&drawing, RACES_PERCENT))
        draw_races(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_IMAGES);
    if (chance(&drawing, IMAGES_PERCENT))
        draw_images(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_LOG);
    if (chance(&drawing, LOG_PERCENT))
        draw_store_log(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_LOCKS);
    if (chance(&drawing, (int)ret_plan->settings[SETTING_LOCKS]))
        draw_locks(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_TAGS);
    if (chance(&drawing, TAGS_PERCENT) || ret_plan->settings[SETTING_SHARED_TAGS] != 0)
        draw_tags(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_RARE);
    draw_rare(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_NEWCOMERS);
    if (size->nodes == 0 &&
        (size->fixed & ((uint64_t)1 << SETTING_NODES | (uint64_t)1 << SETTING_NEWCOMERS)) == 0 &&
        chance(&drawing, NEWCOMERS_PERCENT))
        draw_newcomers(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_ORIGIN);
    if (ret_plan->settings[SETTING_BUCKET] != 0 && chance(&drawing, (int)ret_plan->settings[SETTING_ORIGIN]))
        draw_origin(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_LEFTOVERS);
    if (chance(&drawing, LEFTOVERS_PERCENT))
        draw_leftovers(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_ERASURE);
    if (ret_plan->settings[SETTING_BUCKET] != 0 && chance(&drawing, ERASURE_PERCENT))
        draw_erasure(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_NAT);
    if (chance(&drawing, NAT_PERCENT))
        draw_nat(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_SCATTERED);
    if (ret_plan->settings[SETTING_SCATTERED] != 0)
        draw_scattered(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_FREEING);
    if (chance(&drawing, FREEING_PERCENT))
        draw_freeing(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_RIVALS);
    if (chance(&drawing, RIVALS_PERCENT))
        draw_rivals(&drawing);
    gossip_random_init(&drawing.random, seed, STREAM_LINKS);
    if (chance(&drawing, LINKS_PERCENT))
        draw_links(&drawing);
    apply_fixed(size, ret_plan);
    if (ret_plan->settings[SETTING_FAULTS] == 0)
        drop_faults(ret_plan);
}
