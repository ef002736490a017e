/* A pin brings a model from a bucket to a pool of 1,000 nodes almost as fast as to one of eight.
 *
 * The world has no services, so the test does for each node what its pin keeper does: once a second it looks for a pin, gets the
 * volume's metadata from a majority of the voters, and fetches the files. Those are hollow (sim/hollow.h). */
/* Labels: gate long full-sanitized */
#include "read_support.h"

#include "sim/hollow.h"

#include <stdio.h>

#define SHARDS        4
#define SHARD_BYTES   (64 * MIB)
#define MODEL_BYTES   (SHARDS * SHARD_BYTES)
#define LINK_RATE     20000000 /* bytes per second, of each node */
#define TICK_MS       1000     /* of a keeper */
#define STEP_MS       10
#define LAUNCH_MS_MAX 120000

struct keeper {
    struct world_call *open, *fetches[SHARDS];
};

struct launch {
    uint64_t ms;
    uint64_t bucket_bytes;
};

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    test_read_configure(context, node, options);
    if (node >= READER)
        options->self.pools = "gpu";
}

static const char *name_shard(size_t i)
{
    static const char *const NAMES[SHARDS] = {"0.safetensors", "1.safetensors", "2.safetensors",
                                              "3.safetensors"};
    return NAMES[i];
}

/* Only the bucket has the model, and no node of the pool has used the volume. */
static void begin(struct test_bucket *test, size_t pool_n)
{
    struct world_bucket_options bucket;
    struct world_options options;
    struct replica_id view;

    world_bucket_options_default(&bucket);
    bucket.latency = (struct world_delay){15, 15, 0};
    world_options_default(&options);
    options.nodes = READER + pool_n;
    options.link = (struct world_link){.delay = {0, 1, 0}, .in_order = true};
    options.invariants_every = 1024;
    options.has_hollow_files = true;
    options.configure = configure;
    options.bucket = world_bucket_new(&bucket);
    *test = (struct test_bucket){.three.world = test_world(&options), .bucket = options.bucket};

    struct world *world = test->three.world;
    for (size_t node = 0; node < options.nodes; node++)
        world_link_set_bandwidth(world, node, LINK_RATE, LINK_RATE);
    assert_true(world_cluster_begin(world, 60000));
    assert_int_equal(world_cluster_create(world, 0, "models", &test->three.volume), 0);
    test_bucket_attach(world, "models", TEST_BUCKET);

    assert_int_equal(world_view_open(world, WRITER, &test->three.volume, &view), 0);
    for (size_t i = 0; i < SHARDS; i++)
        assert_int_equal(world_hollow_put(world, WRITER, &view, name_shard(i), SHARD_BYTES), 0);
    assert_int_equal(world_view_commit(world, WRITER, &view), 0);
    test_read_lose_writer(test, 0 /* readers */);
}

/* Returns whether the node has the whole model. */
static bool keep(struct test_three *three, size_t node, struct keeper *keeper, bool is_tick)
{
    if (keeper->open == NULL) {
        if (is_tick && gossip_peer_pins(world_peer(three->world, node)) > 0)
            keeper->open = world_view_open_start(three->world, node, &three->volume);
        return false;
    }
    if (world_call_code(keeper->open) == WORLD_PENDING)
        return false;
    assert_int_equal(world_call_code(keeper->open), 0);

    const struct replica_id view = world_view_opened(keeper->open);
    bool has_all = true;
    for (size_t i = 0; i < SHARDS; i++) {
        if (keeper->fetches[i] == NULL)
            keeper->fetches[i] = world_hollow_fetch_start(three->world, node, &view, name_shard(i));
        assert_non_null(keeper->fetches[i]);

        if (world_call_code(keeper->fetches[i]) == WORLD_PENDING)
            has_all = false;
        else
            assert_int_equal(world_call_code(keeper->fetches[i]), 0);
    }
    return has_all;
}

/* From the request to pin until the last node has the model. */
static struct launch launch_on(size_t pool_n)
{
    struct gossip_control_request request = {.kind = GOSSIP_CONTROL_SET, .name = "models"};
    struct keeper *keepers = calloc(pool_n, sizeof *keepers);
    struct launch launch = {0};
    struct test_bucket test;

    assert_non_null(keepers);
    begin(&test, pool_n);
    struct world *world = test.three.world;
    const uint64_t bytes_before = world_bucket_traffic(world, WORLD_NODE_NONE).received_bytes;

    assert_int_equal(
        gossip_pool_pins_add(&request.settings.pool_change.pins, &(struct gossip_pool_pin){"gpu", "", ""}),
        0);
    const struct world_call *pinning = world_cluster_control(world, 0, &request);

    for (size_t ready_n = 0; ready_n < pool_n;) {
        world_run_for(world, STEP_MS);
        test_sound(world);
        launch.ms += STEP_MS;
        assert_true(launch.ms < LAUNCH_MS_MAX);

        /* The ticks of the nodes are spread evenly over a second. */
        ready_n = 0;
        for (size_t i = 0; i < pool_n; i++) {
            const bool is_tick = launch.ms % TICK_MS / STEP_MS == i * TICK_MS / pool_n / STEP_MS;
            if (keep(&test.three, READER + i, &keepers[i], is_tick))
                ready_n++;
        }
    }
    assert_int_equal(world_call_code(pinning), 0);

    launch.bucket_bytes = world_bucket_traffic(world, WORLD_NODE_NONE).received_bytes - bytes_before;
    print_message("%zu nodes: %llu ms, %.3f copies from the bucket\n", pool_n, (unsigned long long)launch.ms,
                  (double)launch.bucket_bytes / MODEL_BYTES);

    test_bucket_end(&test);
    free(keepers);
    return launch;
}

static void a_thousand_nodes_are_ready_almost_as_soon_as_eight(void **state)
{
    const uint64_t transfer_ms = MODEL_BYTES * 1000 / LINK_RATE;
    (void)state;

    const struct launch few = launch_on(8);
    assert_in_range(few.ms, transfer_ms, transfer_ms * 13 / 10);
    assert_in_range(few.bucket_bytes, MODEL_BYTES, MODEL_BYTES * 11 / 10);

    const struct launch many = launch_on(1000);
    assert_in_range(many.ms, transfer_ms, few.ms * 3 / 2);
    assert_in_range(many.bucket_bytes, MODEL_BYTES, MODEL_BYTES * 11 / 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_thousand_nodes_are_ready_almost_as_soon_as_eight),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
