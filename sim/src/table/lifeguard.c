/* Lifeguard's evaluation: of 128 members some are slow from time to time, all at once: what they send and
 * what reaches them waits, while their timers go on. How often is a healthy member taken for dead, and how
 * soon one that stays silent?
 *
 * Published is a sweep over all combinations; here some are drawn, the same for each configuration. Its
 * counts depend on how much a slow process gets done between two anomalies, so ratios and medians are
 * compared. */
#include "table/acquaintance.h"
#include "table/table.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#define MEMBERS     128
#define SWEEP_MS    120000 /* of anomalies, one after the other */
#define AFTERMATH   10000  /* what was suspected before its end is counted, too */
#define SILENCE_MS  32768  /* of those whose detection is timed: the longest anomaly */
#define MEDIAN_NEAR 0.05
#define FALSE_MAX   3.0 /* %, of plain SWIM's, with all additions */

struct configuration {
    const char *name;
    bool probe, suspicion, buddy;
    double false_percent, healthy_percent, median_s, late_s, messages_percent; /* as published */
};
static const struct configuration CONFIGURATIONS[] = {
    {"SWIM", false, false, false, 100, 100, 12.44, 16.96, 100},
    {"+ local-health probe", true, false, false, 67.7, 32.9, 12.42, 17.75, 98.5},
    {"+ local-health suspicion", false, true, false, 3.0, 6.7, 12.42, 17.47, 111.3},
    {"+ buddy", false, false, true, 94.1, 44.6, 12.45, 17.12, 100.1},
    {"Lifeguard (all)", true, true, true, 1.53, 1.89, 12.45, 17.90, 110.6},
};
#define CONFIGURATIONS_N (sizeof CONFIGURATIONS / sizeof CONFIGURATIONS[0])

/* The paper's settings. */
static void configure(const struct configuration *configuration, struct gossip_member_options *options)
{
    options->suspicion_min = 5;
    options->suspicion_factor = configuration->suspicion ? 6 : 1;
    options->confirmations = configuration->suspicion ? 3 : 0;
    options->health_max = configuration->probe ? 8 : 0;
    options->buddy = configuration->buddy;
}

struct anomaly {
    size_t members;
    uint64_t lasts_ms, pause_ms;
};

static struct anomaly draw(struct gossip_random *random)
{
    struct anomaly anomaly = {.members = 4 * gossip_random_below(random, 9)};
    anomaly.lasts_ms = (uint64_t)128 << gossip_random_below(random, 9);
    anomaly.pause_ms = (uint64_t)1 << gossip_random_below(random, 15);
    if (anomaly.members == 0)
        anomaly.members = 1;
    return anomaly;
}

/* Looking on */

struct watch {
    struct world *world;
    struct replica_id stores[MEMBERS];
    size_t slow; /* the first so many */
    bool up[MEMBERS][MEMBERS];
    uint64_t changes[MEMBERS];
    uint64_t false_n, healthy_n; /* healthy ones taken for dead; by healthy ones */
    uint64_t found_ms[MEMBERS];  /* when somebody first took a slow one for dead; 0: not yet */
};

static void died(struct watch *watch, size_t viewer, size_t member)
{
    watch->false_n += member >= watch->slow;
    watch->healthy_n += member >= watch->slow && viewer >= watch->slow;
    if (watch->found_ms[member] == 0)
        watch->found_ms[member] = world_now(watch->world);
}

static void look(void *context, size_t node)
{
    struct watch *watch = context;
    const struct gossip_member *member;
    if (watch->world == NULL)
        return;
    member = acquaintance_member(watch->world, node);
    if (gossip_member_changes(member) == watch->changes[node])
        return;
    watch->changes[node] = gossip_member_changes(member);
    for (size_t i = 0; i < MEMBERS; i++) {
        bool up = gossip_member_is_alive(member, &watch->stores[i]);
        if (watch->up[node][i] && !up)
            died(watch, node, i);
        watch->up[node][i] = up;
    }
}

static void begin_watch(struct watch *watch, struct acquaintance *acquaintance,
                        const struct configuration *configuration, uint64_t seed)
{
    struct world *world;
    memset(watch, 0, sizeof *watch);
    acquaintance_default(acquaintance);
    acquaintance->nodes = MEMBERS;
    acquaintance->seed = seed;
    acquaintance->context = watch;
    acquaintance->after_step = look;
    configure(configuration, &acquaintance->member);
    world = acquaintance_begin(acquaintance);
    for (size_t i = 0; i < MEMBERS; i++) {
        watch->stores[i] = world_store(world, i);
        watch->changes[i] = gossip_member_changes(acquaintance_member(world, i));
    }
    memset(watch->up, true, sizeof watch->up);
    watch->world = world;
}

static void block(struct watch *watch, uint64_t ms)
{
    for (size_t i = 0; i < watch->slow; i++)
        world_node_block(watch->world, i, ms);
}

/* Measuring */

struct result {
    uint64_t false_n, healthy_n, messages;
    struct sample found;
};

static void sweep(const struct configuration *configuration, const struct anomaly *anomaly, uint64_t seed,
                  struct result *result)
{
    static struct watch watch; /* large */
    struct acquaintance acquaintance;
    uint64_t end_ms, before;
    begin_watch(&watch, &acquaintance, configuration, seed);
    watch.slow = anomaly->members;
    before = acquaintance_messages(watch.world, MEMBERS);
    end_ms = world_now(watch.world) + SWEEP_MS;
    while (world_now(watch.world) < end_ms) {
        block(&watch, anomaly->lasts_ms);
        world_run_for(watch.world, anomaly->lasts_ms + anomaly->pause_ms);
    }
    world_run_for(watch.world, AFTERMATH);
    result->messages += acquaintance_messages(watch.world, MEMBERS) - before;
    result->false_n += watch.false_n;
    result->healthy_n += watch.healthy_n;
    world_destroy(&watch.world);
}

static void time_detection(const struct configuration *configuration, const struct anomaly *anomaly,
                           uint64_t seed, struct sample *found)
{
    static struct watch watch;
    struct acquaintance acquaintance;
    uint64_t began_ms;
    begin_watch(&watch, &acquaintance, configuration, seed);
    watch.slow = anomaly->members;
    began_ms = world_now(watch.world);
    block(&watch, SILENCE_MS);
    world_run_for(watch.world, SILENCE_MS);
    for (size_t i = 0; i < watch.slow; i++)
        if (watch.found_ms[i] != 0)
            sample_add(found, (double)(watch.found_ms[i] - began_ms) / 1000);
    world_destroy(&watch.world);
}

static double percent(uint64_t part, uint64_t whole)
{
    return whole == 0 ? NAN : 100 * (double)part / (double)whole;
}

static void show(struct table *table, struct result results[CONFIGURATIONS_N])
{
    static const char *const HEAD[] = {"",     "false, %", "here", "by healthy, %", "here", "median, s",
                                       "here", "99 %, s",  "here", "messages, %",   "here", "reproduced"};
    struct grid grid = {.columns = sizeof HEAD / sizeof HEAD[0]};
    char title[160];
    for (size_t i = 0; i < grid.columns; i++)
        grid_add(&grid, "%s", HEAD[i]);
    for (size_t i = 0; i < CONFIGURATIONS_N; i++) {
        const struct configuration *published = &CONFIGURATIONS[i];
        double wrong = percent(results[i].false_n, results[0].false_n);
        double median_s = sample_quantile(&results[i].found, 0.5);
        bool all = i == CONFIGURATIONS_N - 1;
        grid_add(&grid, "%s", published->name);
        grid_add(&grid, "%.3g", published->false_percent);
        grid_add(&grid, "%.3g", wrong);
        grid_add(&grid, "%.3g", published->healthy_percent);
        grid_add(&grid, "%.3g", percent(results[i].healthy_n, results[0].healthy_n));
        grid_add(&grid, "%.2f", published->median_s);
        grid_add(&grid, "%.2f", median_s);
        grid_add(&grid, "%.2f", published->late_s);
        grid_add(&grid, "%.2f", sample_quantile(&results[i].found, 0.99));
        grid_add(&grid, "%.4g", published->messages_percent);
        grid_add(&grid, "%.4g", percent(results[i].messages, results[0].messages));
        grid_add(&grid, "%s",
                 table_verdict(table, fabs(median_s / published->median_s - 1) <= MEDIAN_NEAR &&
                                          (!all || wrong <= FALSE_MAX)));
    }
    snprintf(title, sizeof title,
             "%d members, %u anomalies drawn; plain SWIM took healthy members for dead %u times, %u of them "
             "at healthy ones",
             MEMBERS, (unsigned)table->trials, (unsigned)results[0].false_n, (unsigned)results[0].healthy_n);
    grid_show(&grid, title, table->report);
}

void table_lifeguard(struct table *table)
{
    struct result results[CONFIGURATIONS_N] = {0};
    struct gossip_random random;
    gossip_random_init(&random, table->seed, 0);
    for (uint64_t trial = 0; trial < table->trials; trial++) {
        struct anomaly anomaly = draw(&random);
        for (size_t i = 0; i < CONFIGURATIONS_N; i++) {
            sweep(&CONFIGURATIONS[i], &anomaly, table->seed + trial, &results[i]);
            time_detection(&CONFIGURATIONS[i], &anomaly, table->seed + trial, &results[i].found);
        }
    }
    show(table, results);
    for (size_t i = 0; i < CONFIGURATIONS_N; i++)
        sample_close(&results[i].found);
}
