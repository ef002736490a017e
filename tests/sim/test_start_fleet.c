/* Hundreds of nodes start one program at once, from a bucket. */
/* Labels: gate full-sanitized */
#include "read_support.h"
#include "start_support.h"

#include "transfer/traces.h"

#include <stdio.h>

#define FLEET        500
#define MODULE_BYTES 4096
#define MODULES      150 /* of which the program reads every third */

static struct test_bucket test;
static struct test_program program;
static struct test_run runs[1 + FLEET];

static int begin(void **state)
{
    struct world_bucket_options bucket;
    struct world_options options;
    (void)state;

    world_bucket_options_default(&bucket);
    bucket.latency = (struct world_delay){10, 10, 0};
    world_options_default(&options);
    options.nodes = READER + 1 + FLEET;
    options.link = (struct world_link){.delay = {1, 1, 0}, .in_order = true};
    options.invariants_every = 64;
    options.configure = test_read_configure;
    options.bucket = world_bucket_new(&bucket);
    test_bucket_begin(&test, &options);

    program.n = 0;
    for (size_t i = 0; i < MODULES; i++) {
        char path[32];
        snprintf(path, sizeof path, "lib/%zu/%zu.pyc", i / 10, i);

        const struct test_read read = test_start_put(&test.three, WRITER, path, MODULE_BYTES, 1 + i);
        if (i % 3 == 0)
            test_start_add(&program, read);
    }
    test_start_shuffle(&program, 1 /* seed */);

    struct test_read library = test_start_put(&test.three, WRITER, "library.so", 8 * MIB, 9999 /* seed */);
    library.chunk.index = 5;
    test_start_add(&program, library);

    assert_int_equal(world_view_commit(test.three.world, WRITER, &test.three.views[WRITER]), 0);
    test_read_lose_writer(&test, 0 /* readers */);

    for (size_t i = 0; i <= FLEET; i++) {
        runs[i] = (struct test_run){.program = &program, .node = READER + i};
        assert_int_equal(world_view_open(test.three.world, READER + i, &test.three.volume, &runs[i].view), 0);
    }
    return 0;
}

static int end(void **state)
{
    (void)state;
    test_bucket_end(&test);
    return 0;
}

/* Whatever the fleet knows, it downloads the data a few times at most, and leaves one trace. */
static size_t start_fleet(void)
{
    const uint64_t ms = test_start_run(&test.three, &runs[1], FLEET);
    const uint64_t bytes = test_read_traffic_of(&test, READER + 1, FLEET).received_bytes;
    size_t misses = 0;

    for (size_t i = 1; i <= FLEET; i++)
        misses += runs[i].misses;
    print_message("%d nodes: %llu ms, %zu misses each, %.1f copies from the bucket\n", FLEET,
                  (unsigned long long)ms, misses / FLEET, (double)bytes / (double)test_start_bytes(&program));

    assert_in_range(bytes, 1, 5 * test_start_bytes(&program));
    for (size_t voter = 0; voter < VOTERS; voter++)
        assert_int_equal(gossip_peer_swarm(world_peer(test.three.world, voter))->traces->kept.n, 1);
    return misses / FLEET;
}

static void a_fleet_without_a_trace_leaves_one(void **state)
{
    (void)state;

    start_fleet();
}

static void a_fleet_replays_the_trace_of_a_node_that_has_gone(void **state)
{
    (void)state;

    test_start_run(&test.three, &runs[0], 1);
    world_node_leave(test.three.world, READER);
    world_run_for(test.three.world, 5000);

    assert_in_range(start_fleet(), 1, program.n / 4);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_fleet_without_a_trace_leaves_one, begin, end),
        cmocka_unit_test_setup_teardown(a_fleet_replays_the_trace_of_a_node_that_has_gone, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
