/* SWIM as published, and as shipped: its load, how soon a crash is noticed, how soon everybody knows, and
 * whom a member may overlook for how long. Times are in protocol periods. */
#include "table/acquaintance.h"
#include "table/table.h"

#include "cluster/member/member.h"

#include <stdio.h>
#include <stdlib.h>

#define PERIOD_MS 1000 /* as shipped */
#define NOISE     3    /* standard errors that a mean may be off */

/* Load */

#define LOAD_PERIODS   100
#define LOAD_PUBLISHED 2.0 /* a ping and its ack */
#define LOAD_MORE      0.1 /* of that, for comparing everything now and then */

static double measure_load(const struct table *table, size_t members)
{
    struct acquaintance acquaintance;
    struct world *world;
    uint64_t messages;
    acquaintance_default(&acquaintance);
    acquaintance.nodes = members;
    acquaintance.seed = table->seed;
    world = acquaintance_begin(&acquaintance);
    messages = acquaintance_messages(world, members);
    world_run_for(world, (uint64_t)LOAD_PERIODS * PERIOD_MS);
    messages = acquaintance_messages(world, members) - messages;
    world_destroy(&world);
    return (double)messages / LOAD_PERIODS / (double)members;
}

static void show_load(struct table *table)
{
    static const size_t SIZES[] = {8, 32, 128, 512, 1000};
    struct grid grid = {.columns = 4};
    struct plot plot = {.title = "Load", .x = {"members", .log = true}, .y = {"messages in a period"}};
    grid_add(&grid, "members");
    grid_add(&grid, "published");
    grid_add(&grid, "here");
    grid_add(&grid, "reproduced");
    for (size_t i = 0; i < sizeof SIZES / sizeof SIZES[0]; i++) {
        double load = measure_load(table, SIZES[i]);
        bool same = load >= LOAD_PUBLISHED * (1 - LOAD_MORE) && load <= LOAD_PUBLISHED * (1 + LOAD_MORE);
        plot_add(&plot, (double)SIZES[i], LOAD_PUBLISHED, load);
        grid_add(&grid, "%zu", SIZES[i]);
        grid_add(&grid, "%.1f", LOAD_PUBLISHED);
        grid_add(&grid, "%.2f", load);
        grid_add(&grid, "%s", table_verdict(table, same));
    }
    grid_show(&grid, "Messages sent by each member in a period, nobody coming or going", table->report);
    plot_show(&plot, table->report);
}

/* Detection */

#define MEMBERS     128
#define REST_MS     60000 /* between crashes, so that one is forgotten before the next */
#define PATIENCE_MS 60000

struct detection {
    struct world *world;
    struct replica_id store; /* that crashed */
    size_t node;
    uint64_t crashed_ms, ping_ms, suspected_ms; /* 0: not yet */
    uint64_t known_ms[MEMBERS];                 /* 0: it does not know that anything is wrong */
    size_t known_n;
};

static int watch_pings(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    struct detection *detection = context;
    (void)from;
    if (detection->ping_ms == 0 && module == GOSSIP_MODULE_MEMBER && type == MEMBER_PING &&
        to == detection->node)
        detection->ping_ms = world_now(detection->world);
    return 0;
}

static void watch_members(void *context, size_t node)
{
    struct detection *detection = context;
    struct gossip_member_record record;
    if (detection->crashed_ms == 0 || detection->known_ms[node] != 0 ||
        !world_node_is_up(detection->world, node) ||
        !gossip_member_find(acquaintance_member(detection->world, node), &detection->store, &record) ||
        record.state == GOSSIP_MEMBER_ALIVE)
        return;
    detection->known_ms[node] = world_now(detection->world);
    detection->known_n++;
    if (detection->suspected_ms == 0)
        detection->suspected_ms = world_now(detection->world);
}

static bool all_know(void *context)
{
    const struct detection *detection = context;
    return detection->known_n == MEMBERS - 1;
}

struct detection_samples {
    struct sample ping, suspicion, spreading;
};

static void crash_one(struct detection *detection, struct gossip_random *random,
                      struct detection_samples *samples)
{
    struct world *world = detection->world;
    size_t node = 1 + (size_t)gossip_random_below(random, MEMBERS - 1); /* the first is where others join */
    world_run_for(world, gossip_random_below(random, PERIOD_MS));
    *detection = (struct detection){
        .world = world, .node = node, .store = world_store(world, node), .crashed_ms = world_now(world)};
    world_node_crash(world, node, true);
    (void)world_run_until(world, all_know, detection, PATIENCE_MS);
    sample_add(&samples->ping, (double)(detection->ping_ms - detection->crashed_ms) / PERIOD_MS);
    sample_add(&samples->suspicion, (double)(detection->suspected_ms - detection->crashed_ms) / PERIOD_MS);
    for (size_t i = 0; i < MEMBERS; i++)
        if (i != node)
            sample_add(&samples->spreading,
                       (double)(detection->known_ms[i] - detection->suspected_ms) / PERIOD_MS);
    detection->crashed_ms = 0;
    world_node_boot(world, node);
    world_run_for(world, REST_MS);
}

static void detect(const struct table *table, struct detection_samples *samples)
{
    struct detection detection = {0};
    struct acquaintance acquaintance;
    struct gossip_random random;
    acquaintance_default(&acquaintance);
    acquaintance.nodes = MEMBERS;
    acquaintance.seed = table->seed;
    acquaintance.member.fanout = 0; /* news rides on probes only, as published */
    acquaintance.context = &detection;
    acquaintance.after_step = watch_members;
    gossip_random_init(&random, table->seed, 0);
    detection.world = acquaintance_begin(&acquaintance);
    world_network_set_filter(detection.world, watch_pings, &detection);
    for (uint64_t trial = 0; trial < table->trials; trial++)
        crash_one(&detection, &random, samples);
    world_destroy(&detection.world);
}

static void add_range(struct table *table, struct grid *grid, const char *what, double from, double to,
                      double value, double noise)
{
    grid_add(grid, "%s", what);
    grid_add(grid, "%g to %g", from, to);
    grid_add(grid, "%.2f", value);
    if (noise > 0)
        grid_add(grid, "%.2f", noise);
    else
        grid_add(grid, "%s", "");
    grid_add(grid, "%s", table_verdict(table, value >= from - noise && value <= to + noise));
}

static void show_detection(struct table *table)
{
    struct detection_samples samples = {0};
    struct grid grid = {.columns = 5};
    char title[120];
    detect(table, &samples);
    grid_add(&grid, "periods");
    grid_add(&grid, "published");
    grid_add(&grid, "here");
    grid_add(&grid, "±");
    grid_add(&grid, "reproduced");
    add_range(table, &grid, "to the first ping that fails, mean", 0.84, 1.0, sample_mean(&samples.ping),
              NOISE * sample_error(&samples.ping));
    add_range(table, &grid, "to the first suspicion, mean", 1.84, 2.0, sample_mean(&samples.suspicion),
              NOISE * sample_error(&samples.suspicion));
    add_range(table, &grid, "from there until a member knows, median", 1, 3,
              sample_quantile(&samples.spreading, 0.5), 0);
    snprintf(title, sizeof title, "%d members, unsynchronised round-robin, %u crashes; ±: %d standard errors",
             MEMBERS, (unsigned)table->trials, NOISE);
    grid_show(&grid, title, table->report);
    sample_close(&samples.ping);
    sample_close(&samples.suspicion);
    sample_close(&samples.spreading);
}

/* Nobody is overlooked */

#define GAP_PERIODS 2000

struct gaps {
    struct world *world;
    size_t nodes;
    uint64_t *pinged_ms; /* by whom, and whom */
    uint64_t longest_ms;
};

static int watch_gaps(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    struct gaps *gaps = context;
    uint64_t *last_ms = &gaps->pinged_ms[from * gaps->nodes + to], now_ms = world_now(gaps->world);
    if (module != GOSSIP_MODULE_MEMBER || type != MEMBER_PING)
        return 0;
    if (*last_ms != 0 && now_ms - *last_ms > gaps->longest_ms)
        gaps->longest_ms = now_ms - *last_ms;
    *last_ms = now_ms;
    return 0;
}

static void show_gaps(struct table *table)
{
    static const size_t SIZES[] = {3, 8, 32};
    struct grid grid = {.columns = 4};
    char title[120];
    grid_add(&grid, "members");
    grid_add(&grid, "at most 2n - 1");
    grid_add(&grid, "here");
    grid_add(&grid, "reproduced");
    for (size_t i = 0; i < sizeof SIZES / sizeof SIZES[0]; i++) {
        struct gaps gaps = {.nodes = SIZES[i]};
        struct acquaintance acquaintance;
        double longest;
        acquaintance_default(&acquaintance);
        acquaintance.nodes = SIZES[i];
        acquaintance.seed = table->seed;
        gaps.pinged_ms = calloc(SIZES[i] * SIZES[i], sizeof *gaps.pinged_ms);
        if (gaps.pinged_ms == NULL)
            abort();
        gaps.world = acquaintance_begin(&acquaintance);
        world_network_set_filter(gaps.world, watch_gaps, &gaps);
        world_run_for(gaps.world, (uint64_t)GAP_PERIODS * PERIOD_MS);
        longest = (double)gaps.longest_ms / PERIOD_MS;
        grid_add(&grid, "%zu", SIZES[i]);
        grid_add(&grid, "%zu", 2 * SIZES[i] - 1);
        grid_add(&grid, "%.1f", longest);
        grid_add(&grid, "%s", table_verdict(table, longest <= 2 * (double)SIZES[i] - 1));
        world_destroy(&gaps.world);
        free(gaps.pinged_ms);
    }
    snprintf(title, sizeof title, "Longest time between two probes of one member by another, in %d periods",
             GAP_PERIODS);
    grid_show(&grid, title, table->report);
}

void table_swim(struct table *table)
{
    show_load(table);
    show_detection(table);
    show_gaps(table);
}
