/* An idle PVC makes few requests, and checks its owner at the next commit. */
#include "point_support.h"

#define SPEED  100 /* All default periods are divided by this. */
#define DAY_MS (86400000 / SPEED)

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    (void)node;
    gossip_bucket_options_default(&options->bucket);
    options->bucket.archive_ms /= SPEED;
    options->bucket.owner_ms /= SPEED;
    options->bucket.idle_ms /= SPEED;
    options->bucket.collect_ms /= SPEED;
    options->bucket.grace_ms /= SPEED;
}

static struct world *begin(struct test_bucket *test, const char *name, bool is_fast)
{
    const struct gossip_control_request rename = {
        .kind = GOSSIP_CONTROL_RENAME, .name = "models", .new_name = name};
    struct world_options options;
    world_options_default(&options);
    options.nodes = 4;
    options.configure = is_fast ? configure : NULL;
    test_bucket_begin(test, &options);
    struct world *world = test->three.world;
    assert_int_equal(world_call_wait(world, world_cluster_control(world, 0, &rename)), 0);
    test_bucket_publish(test, 3, "file", 100000 /* bytes */, 1 /* seed */);
    assert_int_equal(test_point_flush(test, 3), 0);
    if (!is_fast)
        world_run_for(world, 3 * TEST_BUCKET_GRACE_MS);
    return world;
}

static uint64_t count_requests(const struct world *world)
{
    const struct world_bucket_traffic traffic = world_bucket_traffic(world, WORLD_NODE_NONE);
    uint64_t n = traffic.trial_requests;
    for (size_t i = 0; i < GOSSIP_BUCKET_OPERATIONS_N; i++)
        n += traffic.requests[i];
    return n;
}

static struct bucket_key last_sign(const struct test_bucket *test)
{
    return test_point_key(test, BUCKET_KEY_SIGN, test_point_count(test, BUCKET_KEY_SIGN) - 1);
}

/* The first day is the most expensive one. Each sign is written before the previous one expires. */
static void an_idle_day_takes_at_most_300_requests(void **state)
{
    struct test_bucket test;
    struct world *world = begin(&test, "pvc-1", true);
    const uint64_t before = count_requests(world);
    (void)state;
    for (size_t ms = 0; ms < DAY_MS; ms += 200) {
        const struct bucket_key sign = last_sign(&test);
        world_run_for(world, 200 /* ms */);
        assert_true(last_sign(&test).time < sign.time + sign.value);
    }
    assert_in_range(count_requests(world) - before, 140, 300);
    test_bucket_end(&test);
}

static void other_volumes_keep_their_interval(void **state)
{
    struct test_bucket test;
    (void)state;
    begin(&test, "weights", false);
    assert_int_equal(last_sign(&test).value, 3 * TEST_BUCKET_OWNER_MS);
    test_bucket_end(&test);
}

static void the_first_commit_checks_the_owner(void **state)
{
    (void)state;
    for (size_t node = 0; node < 4; node++) {
        struct test_bucket test;
        struct world *world = begin(&test, "pvc-1", false);
        world_bucket_write(test.bucket,
                           TEST_BUCKET "/owners/0000000000000002-0123456789abcdef0123456789abcdef.claim", "",
                           0);
        test_put_text(world, node, &test.three.views[node], "late", "1");
        assert_int_equal(world_view_commit(world, node, &test.three.views[node]), REPLICA_E_READONLY);
        test_bucket_end(&test);
    }
}

static int hold_all(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context;
    (void)node;
    (void)order;
    return WORLD_BUCKET_HOLD;
}

static uint64_t time_commit(struct test_bucket *test, const char *path)
{
    const uint64_t began_ms = world_now(test->three.world);
    test_publish(&test->three, 3, path, "1");
    return world_now(test->three.world) - began_ms;
}

static void only_the_first_commit_waits_for_a_silent_bucket(void **state)
{
    struct test_bucket test;
    struct world *world = begin(&test, "pvc-1", false);
    (void)state;
    assert_in_range(time_commit(&test, "answered"), 0, 500);
    world_run_for(world, TEST_BUCKET_OWNER_MS);
    assert_int_equal(last_sign(&test).value, 3 * TEST_BUCKET_OWNER_MS);
    world_run_for(world, 3 * TEST_BUCKET_GRACE_MS);
    world_bucket_set_filter(world, hold_all, NULL);
    const uint64_t first_ms = time_commit(&test, "first");
    assert_in_range(first_ms - time_commit(&test, "second"), 1500, 2000);
    test_bucket_end(&test);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_idle_day_takes_at_most_300_requests),
        cmocka_unit_test(other_volumes_keep_their_interval),
        cmocka_unit_test(the_first_commit_checks_the_owner),
        cmocka_unit_test(only_the_first_commit_waits_for_a_silent_bucket),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
