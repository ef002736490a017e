/* A replay downloads only the traced files of a bucket's blocks, and neighbours among them together. */
#include "read_support.h"
#include "start_support.h"

#include "replica/view_partial.h"
#include "sim/partial.h"

#include <stdio.h>

#define FILES   600 /* They fill three blocks. */
#define PACKAGE 10  /* neighbouring files. The program reads those of every fifth package. */

enum { FIRST = READER, SECOND, THIRD, READERS = THIRD - READER + 1 };

static struct test_bucket test;
static struct test_program program;

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    test_read_configure(context, node, options);
    options->quorum.partial_inodes_min = 0;
}

/* Only the bucket has the data afterwards, and the voters have the trace. */
static int begin(void **state)
{
    (void)state;

    test_read_begin_with(&test, READERS, GBIT, configure);
    program.n = 0;
    for (size_t i = 0; i < FILES; i++) {
        char path[32];
        snprintf(path, sizeof path, "lib/%02zu/%zu.pyc", i / PACKAGE, i % PACKAGE);

        const struct test_read read = test_start_put(&test.three, WRITER, path, FILE_BYTES, 1 + i);
        if (i / PACKAGE % 5 == 0)
            test_start_add(&program, read);
    }
    test_start_shuffle(&program, 1 /* seed */);
    assert_int_equal(world_view_commit(test.three.world, WRITER, &test.three.views[WRITER]), 0);
    test_read_lose_writer(&test, READERS);

    test_start_run(&test.three,
                   &(struct test_run){.program = &program, .node = FIRST, .view = test.three.views[FIRST]},
                   1);
    world_node_leave(test.three.world, FIRST);
    world_run_for(test.three.world, 5000);
    return 0;
}

static int end(void **state)
{
    (void)state;
    test_bucket_end(&test);
    return 0;
}

static struct world_bucket_traffic start(size_t node)
{
    test_start_run(&test.three,
                   &(struct test_run){.program = &program, .node = node, .view = test.three.views[node]}, 1);
    return test_read_traffic_of(&test, node, 1);
}

static void a_later_node_downloads_at_most_twice_what_it_reads(void **state)
{
    const uint64_t bytes = test_start_bytes(&program);
    (void)state;

    assert_true(test_read_traffic_of(&test, FIRST, 1).received_bytes > 4 * bytes);

    const struct world_bucket_traffic traffic = start(SECOND);
    assert_in_range(traffic.received_bytes, bytes, 2 * bytes);
    assert_in_range(traffic.requests[GOSSIP_BUCKET_GET], 1, program.n / 2);
}

static void the_next_node_gets_the_files_from_that_one(void **state)
{
    (void)state;

    start(SECOND);
    assert_in_range(start(THIRD).received_bytes, 0, test_start_bytes(&program) / 10);
}

static int withhold_map(void *node, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)to;
    (void)type;
    return from == *(size_t *)node && module == GOSSIP_MODULE_REPLICATION;
}

static void a_cache_without_the_names_needs_no_voter_to_relay(void **state)
{
    struct world *world = test.three.world;
    struct test_run run = {.program = &program, .node = SECOND};
    (void)state;

    world_node_crash(world, SECOND, false);
    world_disk_wipe(world, SECOND);
    world_network_set_filter(world, withhold_map, &run.node);
    world_node_boot(world, SECOND);
    world_run_for(world, 10000);

    struct world_call *opening = world_partial_open_start(world, SECOND, &test.three.volume, NULL);
    assert_int_equal(world_call_wait(world, opening), 0);
    run.view = world_view_opened(opening);
    assert_true(
        replica_view_is_partial(&replica_view_info(world_view_find(world, SECOND, &run.view))->options));

    const uint64_t relayed = test_read_traffic_of(&test, 0, VOTERS).received_bytes;
    test_start_run(&test.three, &run, 1);
    assert_in_range(test_read_traffic_of(&test, 0, VOTERS).received_bytes - relayed, 0, FILE_BYTES);
    assert_in_range(run.misses, 1, program.n / 3);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_later_node_downloads_at_most_twice_what_it_reads, begin, end),
        cmocka_unit_test_setup_teardown(the_next_node_gets_the_files_from_that_one, begin, end),
        cmocka_unit_test_setup_teardown(a_cache_without_the_names_needs_no_voter_to_relay, begin, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
