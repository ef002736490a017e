/* The ownership of a prefix: claims, fencing, signs of life, and the graceful stop of voters. */
#include "point_support.h"

#include "sim/locks.h"
#include <stdio.h>

#define SETTLE_MS 5000

static void begin_flushed(struct test_bucket *test)
{
    test_bucket_default(test, 1 /* seed */, 4 /* nodes */);
    assert_int_equal(test_point_flush(test, 3), 0);
}

static bool is_fenced(struct world *world, const struct replica_id *volume)
{
    return gossip_control_volume(gossip_peer_control(world_peer(world, 1)), volume)->bucket.is_fenced;
}

/* As a recovery on another cluster begins. */
static void claim_next_epoch(struct test_bucket *test)
{
    const struct bucket_key key = {.kind = BUCKET_KEY_CLAIM, .epoch = 2, .id = {{7}}};
    char path[WORLD_BUCKET_PATH_SIZE];
    snprintf(path, sizeof path, TEST_BUCKET "/%s", bucket_key_format(&key).text);
    world_bucket_write(test->bucket, path, "", 0);
}

static bool is_withdrawn(const struct test_bucket *test)
{
    return test_point_key(test, BUCKET_KEY_SIGN, test_point_count(test, BUCKET_KEY_SIGN) - 1).value == 0;
}

/* Claims */

static struct world *begin_rival(struct test_bucket *test, struct replica_id *ret_volume)
{
    struct world *rival = test_bucket_other_cluster(test, 2 /* seed */, 3 /* nodes */);
    assert_int_equal(world_cluster_create(rival, 0, "rival", ret_volume), 0);
    return rival;
}

/* Two clusters find the prefix empty, and both write their claim. */
static void of_two_claims_at_once_at_most_one_wins(void **state)
{
    struct test_point_filter claims = {"owners/", WORLD_BUCKET_HOLD};
    struct test_bucket test;
    struct world_options options;
    struct replica_id volume;
    (void)state;
    world_options_default(&options);
    options.nodes = 3;
    test_bucket_begin_without(&test, &options);
    struct world *worlds[] = {test.three.world, begin_rival(&test, &volume)};
    for (size_t i = 0; i < 2; i++) {
        world_bucket_set_filter(worlds[i], test_point_filter_puts, &claims);
        test_bucket_attach(worlds[i], i == 0 ? "models" : "rival", TEST_BUCKET);
        test_point_await_held(worlds[i]);
    }
    for (size_t i = 0; i < 2; i++) {
        world_bucket_set_filter(worlds[i], NULL, NULL);
        world_bucket_release(worlds[i]);
    }
    world_run_for(worlds[0], SETTLE_MS);
    const size_t owners = test_point_count(&test, BUCKET_KEY_OWNER);
    assert_in_range(owners, 0, 1);
    assert_int_equal(is_fenced(worlds[0], &test.three.volume) + is_fenced(worlds[1], &volume), 2 - owners);
    world_destroy(&worlds[1]);
    test_bucket_end(&test);
}

/* A volume that comes later is fenced, says why, and writes nothing. The owner goes on, also with another archiver. */
static void a_later_volume_yields_to_the_owner(void **state)
{
    struct test_bucket test;
    struct replica_id volume;
    (void)state;
    begin_flushed(&test);
    struct world *rival = begin_rival(&test, &volume);
    test_bucket_attach(rival, "rival", TEST_BUCKET);
    world_run_for(rival, SETTLE_MS);
    assert_true(is_fenced(rival, &volume));
    assert_non_null(strstr(test_point_status(rival, 1, &volume).error, "is in use"));
    assert_int_equal(world_bucket_traffic(rival, WORLD_NODE_NONE).requests[GOSSIP_BUCKET_PUT], 0);
    world_node_leave(test.three.world, 0);
    assert_int_equal(test_point_flush(&test, 3), 0);
    world_destroy(&rival);
    test_bucket_end(&test);
}

/* The old owner */

/* A recovery claims the prefix while a point is on its way. That point does not count, and the volume becomes read-only. */
static void a_point_after_a_recovery_does_not_count(void **state)
{
    struct test_point_filter points = {"points/", WORLD_BUCKET_HOLD};
    struct test_bucket test;
    (void)state;
    begin_flushed(&test);
    struct world *world = test.three.world;
    world_bucket_set_filter(world, test_point_filter_puts, &points);
    struct world_call *flush = test_point_start(world, 3, &test.three.volume, GOSSIP_BUCKET_FLUSH);
    test_point_await_held(world);
    claim_next_epoch(&test);
    world_bucket_release(world);
    assert_int_equal(world_call_wait(world, flush), REPLICA_E_READONLY);
    assert_true(test_point_says(flush, "taken over by a recovery"));

    world_run_for(world, SETTLE_MS);
    assert_true(is_fenced(world, &test.three.volume));
    assert_true(test_point_status(world, 3, &test.three.volume).is_fenced);
    const uint64_t puts = world_bucket_traffic(world, WORLD_NODE_NONE).requests[GOSSIP_BUCKET_PUT];
    test_put_text(world, 3, &test.three.views[3], "late", "1");
    assert_int_not_equal(world_view_commit(world, 3, &test.three.views[3]), 0);
    assert_int_equal(test_point_flush(&test, 3), REPLICA_E_READONLY);
    world_run_for(world, TEST_BUCKET_GRACE_MS);
    assert_int_equal(world_bucket_traffic(world, WORLD_NODE_NONE).requests[GOSSIP_BUCKET_PUT], puts);
    test_bucket_end(&test);
}

/* The owner has decided to delete, and is stalled. A recovery that claims meanwhile has not seen the announcement. */
static void the_old_owner_deletes_nothing_after_a_recovery(void **state)
{
    struct test_point_filter announcements = {"deletions/", WORLD_BUCKET_HOLD};
    struct test_bucket test;
    (void)state;
    begin_flushed(&test);
    struct world *world = test.three.world;
    world_bucket_set_filter(world, test_point_filter_puts, &announcements);
    test_point_await_held(world);
    claim_next_epoch(&test);
    world_bucket_release(world);
    world_run_for(world, 2 * TEST_BUCKET_GRACE_MS);
    assert_int_equal(world_bucket_traffic(world, WORLD_NODE_NONE).requests[GOSSIP_BUCKET_DELETE], 0);
    assert_true(is_fenced(world, &test.three.volume));
    test_bucket_end(&test);
}

/* Signs of life */

static void change_volume(struct test_bucket *test, enum gossip_control_request_kind kind)
{
    const struct gossip_control_request request = {.kind = kind, .name = "models"};
    assert_int_equal(
        world_call_wait(test->three.world, world_cluster_control(test->three.world, 1, &request)), 0);
    world_run_for(test->three.world, SETTLE_MS);
}

/* A deleted volume leaves its objects in the bucket, and is no longer alive there until it is undeleted. */
static void deletion_withdraws_the_sign_of_life(void **state)
{
    struct test_bucket test;
    (void)state;
    begin_flushed(&test);
    test_publish(&test.three, 3, "kept", "1");
    assert_int_equal(test_point_flush(&test, 3), 0);
    assert_false(is_withdrawn(&test));
    change_volume(&test, GOSSIP_CONTROL_DELETE);
    assert_true(is_withdrawn(&test));
    world_run_for(test.three.world, 2 * TEST_BUCKET_GRACE_MS);
    assert_true(test_point_has(&test, "kept"));
    change_volume(&test, GOSSIP_CONTROL_UNDELETE);
    assert_false(is_withdrawn(&test));
    test_bucket_end(&test);
}

static int stop_voter(struct test_bucket *test, size_t node)
{
    struct world *world = test->three.world;
    const int rv =
        world_call_wait(world, test_point_start(world, node, &test->three.volume, GOSSIP_BUCKET_STOP));
    world_node_leave(world, node);
    world_run_for(world, SETTLE_MS);
    return rv;
}

/* The last voter has no majority, and needs none. Only it withdraws the sign, although its clock is behind. */
static void voters_stop_one_after_the_other(void **state)
{
    struct test_bucket test;
    (void)state;
    begin_flushed(&test);
    test_publish(&test.three, 3, "last", "1");
    assert_int_equal(stop_voter(&test, 2), 0);
    assert_true(test_point_has(&test, "last"));
    assert_int_equal(stop_voter(&test, 0), 0);
    assert_false(is_withdrawn(&test));
    world_clock_set(test.three.world, 1, -30000 /* ms */);
    assert_int_equal(stop_voter(&test, 1), 0);
    assert_true(is_withdrawn(&test));
    test_bucket_end(&test);
}

/* All voters begin to stop at once. One of them still has a last commit to make, and the others wait for its point. */
static void voters_stop_together(void **state)
{
    struct world_call *stops[3];
    struct test_bucket test;
    (void)state;
    begin_flushed(&test);
    struct world *world = test.three.world;
    for (size_t node = 0; node < 3; node++)
        gossip_peer_bucket_begin_stop(world_peer(world, node));
    for (size_t node = 0; node < 2; node++)
        stops[node] = test_point_start(world, node, &test.three.volume, GOSSIP_BUCKET_STOP);
    world_run_for(world, SETTLE_MS);
    assert_int_equal(world_call_code(stops[0]), WORLD_PENDING);
    assert_int_equal(world_call_code(stops[1]), WORLD_PENDING);

    test_bucket_publish(&test, 2, "last", 20000 /* bytes */, 1 /* seed */);
    stops[2] = test_point_start(world, 2, &test.three.volume, GOSSIP_BUCKET_STOP);
    for (size_t node = 0; node < 3; node++) {
        assert_int_equal(world_call_wait(world, stops[node]), 0);
        world_node_leave(world, node);
    }
    assert_true(test_point_has(&test, "last"));
    assert_true(is_withdrawn(&test));
    test_bucket_end(&test);
}

/* A stop fails with the cause if the bucket lacks a commit that cannot be written. */
static void a_stop_reports_what_the_bucket_lacks(void **state)
{
    struct test_bucket test;
    (void)state;
    begin_flushed(&test);
    world_bucket_faults(test.bucket)->is_full = true;
    test_publish(&test.three, 3, "last", "1");
    assert_int_equal(stop_voter(&test, 1), REPLICA_E_NOSPACE);
    assert_int_equal(stop_voter(&test, 2), REPLICA_E_NOSPACE);
    world_bucket_faults(test.bucket)->is_full = false;
    assert_int_equal(stop_voter(&test, 0), REPLICA_E_UNAVAILABLE);
    assert_false(is_withdrawn(&test));
    test_bucket_end(&test);
}

static void a_fenced_volume_refuses_locks(void **state)
{
    const struct gossip_control_request fence = {
        .kind = GOSSIP_CONTROL_SET, .name = "models", .settings.bucket.is_fenced = true};
    const struct world_lock_program reader = {.mode = GOSSIP_LOCK_WAIT};
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 1, 4);
    struct world *world = test.three.world;
    assert_int_equal(world_locks_wait(world, world_locks_start(world, 3, &test.three.volume, reader)), 0);
    assert_int_equal(world_call_wait(world, world_cluster_control(world, 0, &fence)), 0);
    world_run_for(world, 3000);
    assert_int_equal(world_locks_wait(world, world_locks_start(world, 3, &test.three.volume, reader)),
                     REPLICA_E_READONLY);
    test_bucket_end(&test);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(of_two_claims_at_once_at_most_one_wins),
        cmocka_unit_test(a_later_volume_yields_to_the_owner),
        cmocka_unit_test(a_point_after_a_recovery_does_not_count),
        cmocka_unit_test(the_old_owner_deletes_nothing_after_a_recovery),
        cmocka_unit_test(deletion_withdraws_the_sign_of_life),
        cmocka_unit_test(voters_stop_one_after_the_other),
        cmocka_unit_test(voters_stop_together),
        cmocka_unit_test(a_stop_reports_what_the_bucket_lacks),
        cmocka_unit_test(a_fenced_volume_refuses_locks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
