/* The cluster of an ageing run, and its phases: the fleet, the wait for leases to expire, and the oracles of the end. */
#include "age/inside.h"

#include "oracle/oracle.h"
#include "sim/bucket.h"

#include <inttypes.h>
#include <stdio.h>

#define MINUTE_MS 60000
/* Leases have their shipped length of at most 15 minutes. What they release must then expire and be collected. */
#define DRAIN_MS_MAX (25 * MINUTE_MS)
#define CONVERGE_MS  (5 * MINUTE_MS)
/* The voters' memory is first measured after so many sidecars. Tables keep the capacity of their busiest moment, so a long run
 * needs a young fleet that lasts longer than the leases. */
#define YOUNG_SHARE 8
#define YOUNG_MIN   100
/* The checks of a node's invariants visit the peers of the last 15 minutes, which would take a quarter of the run's time. */
#define INVARIANTS_EVERY 16

const char *const AGE_VOLUME_NAMES[AGE_VOLUMES] = {"plain", "bucketed"};

/* History, the lifetime of sketches and the bucket's periods are shortened from days and hours to minutes. */
static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    if (node >= AGE_VOTERS)
        options->self.features |= GOSSIP_MEMBER_EPHEMERAL;
    options->replication.floor_ms = MINUTE_MS;
    options->replication.history_ms = options->replication.history_min_ms = AGE_HISTORY_MS;
    options->swarm.recent_ms = MINUTE_MS;
    options->bucket.direct_bytes = 32 << 10;
    options->bucket.final_ms = options->bucket.grace_ms = options->bucket.collect_ms = MINUTE_MS;
    options->bucket.archive_ms = MINUTE_MS / 2; /* The oracles compare each point with the whole ledger. */
    options->bucket.owner_ms = MINUTE_MS;
    options->bucket.url_ms = MINUTE_MS / 4;
}

static bool begin_cluster(struct age *age)
{
    struct world *world = age->world;
    for (size_t voter = 0; voter < AGE_VOTERS; voter++)
        keys_boot(age, voter);
    world_run_for(world, MINUTE_MS);
    for (size_t i = 0; i < AGE_VOLUMES; i++)
        if (world_cluster_create(world, 0, AGE_VOLUME_NAMES[i], &age->volumes[i]) != 0 ||
            world_cluster_enable_features(world, 0, AGE_VOLUME_NAMES[i]) != 0)
            return false;
    return world_cluster_set_bucket(world, 0, AGE_VOLUME_NAMES[AGE_BUCKETED], AGE_BUCKET) == 0;
}

static void drain(struct age *age)
{
    struct age_model model;
    size_t voter;
    age->result->drained_ms = 0;
    do {
        world_run_for(age->world, MINUTE_MS);
        age->result->drained_ms += MINUTE_MS;
        model_compute(age->world, &model);
        census_take(age, &model);
    } while (census_find_excess(age->result, &voter) != NULL && age->result->drained_ms < DRAIN_MS_MAX &&
             world_failure(age->world) == NULL);
}

/* Returns whether all is well so far. */
static bool check_rows(struct age *age)
{
    size_t voter;
    const struct age_row *row = census_find_excess(age->result, &voter);
    if (row != NULL)
        world_fail(age->world,
                   "voter %zu has %" PRIu64 " of \"%s\", but the model allows %" PRIu64 " to %" PRIu64, voter,
                   row->found[voter], row->name, row->min, row->max);
    return world_failure(age->world) == NULL;
}

static bool run_fleet(struct age *age, uint64_t sidecars)
{
    fleet_run(age, sidecars);
    if (world_failure(age->world) == NULL)
        drain(age);
    return check_rows(age);
}

static void run_to_end(struct age *age, uint64_t sidecars)
{
    uint64_t young[AGE_VOTERS];
    if (!begin_cluster(age))
        world_fail(age->world, "the cluster does not begin");
    if (!run_fleet(age, sidecars / YOUNG_SHARE > YOUNG_MIN ? sidecars / YOUNG_SHARE : YOUNG_MIN))
        return;
    census_weigh(age, young);
    world_run_for(age->world, MINUTE_MS);
    if (!run_fleet(age, sidecars))
        return;
    census_compare_memory(age, young);
    if (check_rows(age) && world_converge(age->world, CONVERGE_MS))
        (void)oracle_bucket_end(age->world, true);
}

void age_run(const struct age_options *options, struct age_result *ret_result)
{
    struct world_bucket_options bucket_options;
    struct world_options world_options;
    struct age age = {.result = ret_result};
    *ret_result = (struct age_result){.rows_n = 0};
    world_bucket_options_default(&bucket_options);
    world_options_default(&world_options);
    world_options.seed = options->seed;
    world_options.nodes = AGE_VOTERS + AGE_SLOTS;
    world_options.founders = AGE_VOTERS;
    world_options.invariants_every = INVARIANTS_EVERY;
    world_options.configure = configure;
    world_options.trace = options->trace;
    world_options.bucket = age.bucket = world_bucket_new(&bucket_options);
    age.world = world_new(&world_options);

    run_to_end(&age, options->sidecars);
    ret_result->sidecars = age.sidecars;
    ret_result->steps = world_steps(age.world);
    ret_result->ended_ms = world_now(age.world);
    if (world_failure(age.world) != NULL)
        snprintf(ret_result->failure, sizeof ret_result->failure, "%s", world_failure(age.world));
    world_destroy(&age.world);
    world_bucket_destroy(&age.bucket);
}
