/* The simulated bucket itself, and promises that only its oracles check. */
#include "bucket_support.h"

#include "oracle/oracle.h"

#define WRITER 3 /* a cache */
#define LARGE  (3 * TEST_BUCKET_DIRECT_BYTES)

static void begin_with(struct test_bucket *test, const struct world_bucket_options *bucket_options)
{
    struct world_options options;
    world_options_default(&options);
    options.nodes = 5;
    options.bucket = world_bucket_new(bucket_options);
    test_bucket_begin(test, &options);
}

/* The time of a commit of 2 MB, whose writer has that link, and whose requests have that rate. */
static uint64_t time_upload(uint64_t link_bytes_per_s, uint64_t request_bytes_per_s)
{
    struct world_bucket_options options;
    struct test_bucket test;
    world_bucket_options_default(&options);
    options.bytes_per_s = request_bytes_per_s;
    begin_with(&test, &options);
    world_link_set_bandwidth(test.three.world, WRITER, link_bytes_per_s, 0);
    const uint64_t began_ms = world_now(test.three.world);
    test_bucket_publish(&test, WRITER, "a", 2000000 /* bytes */, 1 /* seed */);
    const uint64_t took_ms = world_now(test.three.world) - began_ms;
    assert_in_range(world_bucket_traffic(test.three.world, WRITER).sent_bytes, 2000000, 2001000);
    test_bucket_end(&test);
    return took_ms;
}

static void the_link_and_the_rate_of_a_request_limit_an_upload(void **state)
{
    (void)state;
    assert_in_range(time_upload(0, 0), 1, 500);
    assert_in_range(time_upload(1000000, 0), 2000, 2500);
    assert_in_range(time_upload(0, 1000000), 1950, 2500);
}

static void a_bucket_that_borrows_its_data_serves_it(void **state)
{
    struct world_bucket_options options;
    struct test_bucket test;
    struct replica_buffer body = {.size = 0};
    static uint8_t written[LARGE];
    (void)state;
    world_bucket_options_default(&options);
    options.borrows_data = true;
    begin_with(&test, &options);
    test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    test_fill(written, LARGE, 1 /* seed */);
    assert_true(
        world_bucket_read(test.bucket, world_bucket_object(test.bucket, TEST_BUCKET_DATA, 0)->path, &body));
    assert_memory_equal(body.data + body.size - LARGE, written, LARGE);
    replica_buffer_close(&body);
    test_bucket_end(&test);
}

static int hold_uploads(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context;
    return node == WRITER && order->operation == GOSSIP_BUCKET_PUT ? WORLD_BUCKET_HOLD : WORLD_BUCKET_PASS;
}

static bool is_held(void *context)
{
    return world_bucket_held(context) > 0;
}

/* The objects that exist after a writer has died, and its PUT has arrived so much later. */
static size_t count_after_late_put(uint64_t late_ms)
{
    struct test_bucket test;
    test_bucket_default(&test, 1 /* seed */, 5 /* nodes */);
    struct world *world = test.three.world;
    world_bucket_set_filter(world, hold_uploads, NULL);
    test_bucket_put(&test, WRITER, "a", LARGE, 1 /* seed */);
    (void)world_view_commit_start(world, WRITER, &test.three.views[WRITER]);
    assert_true(world_run_until(world, is_held, world, 10000));
    world_node_crash(world, WRITER, true);
    world_run_for(world, late_ms);
    assert_int_equal(world_bucket_count(test.bucket, TEST_BUCKET_DATA), 0);
    world_bucket_release(world);
    world_run_for(world, 1);
    const size_t n = world_bucket_count(test.bucket, TEST_BUCKET_DATA);
    test_bucket_end(&test);
    return n;
}

static void a_put_outlives_its_node_but_not_its_url(void **state)
{
    (void)state;
    assert_int_equal(count_after_late_put(TEST_BUCKET_URL_MS / 2), 1);
    assert_int_equal(count_after_late_put(TEST_BUCKET_URL_MS), 0);
}

static void clusters_on_one_bucket_share_a_clock(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 1 /* seed */, 3 /* nodes */);
    struct world *other = test_bucket_other_cluster(&test, 2 /* seed */, 3 /* nodes */);
    const uint64_t steps = world_steps(test.three.world);
    world_run_for(other, 5000);
    assert_int_equal(world_now(other), world_now(test.three.world));
    assert_true(world_steps(test.three.world) > steps);
    world_destroy(&other);
    test_bucket_end(&test);
}

static void two_uploads_get_two_names(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 1 /* seed */, 4 /* nodes */);
    test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    test_bucket_publish(&test, WRITER, "b", LARGE, 2 /* seed */);
    assert_int_equal(world_bucket_count(test.bucket, TEST_BUCKET_DATA), 2);
    test_bucket_end(&test);
}

static void commits_go_on_during_an_outage(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 1 /* seed */, 5 /* nodes */);
    world_bucket_faults(test.bucket)->is_down = true;
    test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    test_bucket_see(&test, 4 /* the other cache */, "a", LARGE, 1 /* seed */);
    assert_int_equal(world_bucket_count(test.bucket, TEST_BUCKET_DATA), 0);
    world_bucket_faults(test.bucket)->is_down = false;
    (void)oracle_bucket_end(test.three.world, true);
    test_bucket_end(&test);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_link_and_the_rate_of_a_request_limit_an_upload),
        cmocka_unit_test(a_bucket_that_borrows_its_data_serves_it),
        cmocka_unit_test(a_put_outlives_its_node_but_not_its_url),
        cmocka_unit_test(clusters_on_one_bucket_share_a_clock),
        cmocka_unit_test(two_uploads_get_two_names),
        cmocka_unit_test(commits_go_on_during_an_outage),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
