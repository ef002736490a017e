/* Who archives a volume when its first voter cannot, and after a takeover. */
#include "point_support.h"

#include "gossip/bucket_access.h"

#define VOTERS    3
#define CACHE     3
#define SIZE      100000
#define NOTICE_MS 20000 /* A silent or dead voter is noticed within this time. */

static const struct gossip_volume *entry_at(const struct test_bucket *test, size_t node)
{
    return gossip_control_volume(gossip_peer_control(world_peer(test->three.world, node)),
                                 &test->three.volume);
}

static size_t find_archiver(const struct test_bucket *test)
{
    for (size_t node = 0;; node++) {
        const struct replica_id store = world_store(test->three.world, node);
        if (replica_id_equal(&store, &entry_at(test, CACHE)->configuration.voters[0]))
            return node;
    }
}

static void expect_archiving(struct test_bucket *test, size_t writer)
{
    test_publish(&test->three, writer, "first-name", "text");
    world_run_for(test->three.world, NOTICE_MS);
    test_publish(&test->three, writer, "second-name", "text");
    world_run_for(test->three.world, 3 * TEST_BUCKET_ARCHIVE_MS);
    assert_true(test_point_has(test, "second-name"));
    assert_int_equal(test_point_flush(test, writer), 0);
    test_sound(test->three.world);
}

static void another_voter_archives_while_the_first_has_a_failed_store(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 1, VOTERS + 1);
    world_disk_fail_at_write(test.three.world, find_archiver(&test), 1);
    expect_archiving(&test, CACHE);
    test_bucket_end(&test);
}

static void another_voter_archives_while_the_first_has_no_credentials(void **state)
{
    struct test_bucket test;
    size_t first;
    (void)state;
    test_bucket_default(&test, 2, VOTERS + 1);
    first = find_archiver(&test);
    world_bucket_set_credentials(test.three.world, first, false);
    expect_archiving(&test, (first + 1) % VOTERS);
    test_bucket_end(&test);
}

static struct gossip_bucket_access ask_access(struct test_bucket *test)
{
    struct world_call *call =
        test_point_start(test->three.world, CACHE, &test->three.volume, GOSSIP_BUCKET_STATUS);
    struct gossip_bucket_status status;
    struct gossip_bucket_access access;
    struct replica_pack_reader reader;

    assert_int_equal(world_call_wait(test->three.world, call), 0);
    replica_pack_reader_init(&reader, world_call_answer(call)->data, world_call_answer(call)->size);
    assert_int_equal(gossip_bucket_status_read(&reader, &status), 0);
    assert_int_equal(REPLICA_READ(&reader, gossip_bucket_access_code, &access), 0);
    return access;
}

static void a_voter_without_credentials_is_named_until_it_has_them(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 3 /* seed */, VOTERS + 1);
    struct world *world = test.three.world;
    const size_t other = (find_archiver(&test) + 1) % VOTERS;
    const struct replica_id store = world_store(world, other);

    world_run_for(world, NOTICE_MS);
    assert_int_equal(ask_access(&test).ready_n, VOTERS);

    /* A silent voter is neither counted nor blamed. */
    world_node_crash(world, other, true /* lose_nothing */);
    struct gossip_bucket_access access = ask_access(&test);
    assert_int_equal(access.ready_n, VOTERS - 1);
    assert_int_equal(access.failures_n, 0);

    world_bucket_set_credentials(world, other, false);
    world_node_boot(world, other);
    world_run_for(world, NOTICE_MS);
    access = ask_access(&test);
    assert_int_equal(access.ready_n, VOTERS - 1);
    assert_int_equal(access.failures_n, 1);
    assert_true(replica_id_equal(&access.failures[0].store, &store));

    /* The remedy needs no restart. */
    world_bucket_set_credentials(world, other, true);
    world_run_for(world, NOTICE_MS);
    access = ask_access(&test);
    assert_int_equal(access.ready_n, VOTERS);
    assert_int_equal(access.failures_n, 0);
    test_bucket_end(&test);
}

static void take_over_alone(struct test_bucket *test)
{
    struct world *world = test->three.world;
    world_expect_lost_history(world);
    world_run_for(world, 3 * NOTICE_MS);
    test_sound(world);
    assert_int_equal(
        world_call_wait(world, world_call_request(
                                   world, 0, &(struct gossip_peer_request){.kind = GOSSIP_PEER_TAKE_OVER})),
        0);
    world_run_for(world, NOTICE_MS);
    test_sound(world);
}

/* When they meet the survivor again, their fence must not carry over to its volume. */
static void a_takeover_fences_the_former_voters_that_go_on_elsewhere(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 3, VOTERS + 1);
    test_bucket_publish(&test, CACHE, "file", SIZE, 1);
    world_run_for(test.three.world, 3 * TEST_BUCKET_ARCHIVE_MS);
    world_link_isolate(test.three.world, 0);
    take_over_alone(&test);
    assert_true(entry_at(&test, 1)->bucket.is_fenced);
    world_link_rejoin(test.three.world, 0);
    world_run_for(test.three.world, 4 * NOTICE_MS);
    assert_false(entry_at(&test, 1)->bucket.is_fenced);
    expect_archiving(&test, 1);
    test_bucket_see(&test, 0, "file", SIZE, 1);
    test_bucket_end(&test);
}

static void a_survivor_that_is_behind_the_bucket_leaves_it_alone(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 4, VOTERS + 1);
    test_bucket_publish(&test, CACHE, "file", SIZE, 1);
    world_run_for(test.three.world, 3 * TEST_BUCKET_ARCHIVE_MS);
    world_node_crash(test.three.world, 0, true);
    world_run_for(test.three.world, NOTICE_MS);
    test_publish(&test.three, CACHE, "missed-name", "text");
    assert_int_equal(test_point_flush(&test, CACHE), 0);
    for (size_t node = 1; node <= CACHE; node++)
        world_node_crash(test.three.world, node, true);
    world_node_boot(test.three.world, 0);
    take_over_alone(&test);
    assert_true(entry_at(&test, 0)->bucket.is_fenced);
    assert_true(test_point_has(&test, "missed-name"));
    test_bucket_see(&test, 0, "file", SIZE, 1);
    test_bucket_end(&test);
}

static void voters_that_were_restored_from_a_snapshot_leave_the_bucket_alone(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 5, VOTERS);
    test_bucket_publish(&test, 0, "file", SIZE, 1);
    world_run_for(test.three.world, 3 * TEST_BUCKET_ARCHIVE_MS);
    for (size_t node = 0; node < VOTERS; node++)
        world_disk_keep(test.three.world, node);
    test_bucket_publish(&test, 0, "missed-name", SIZE, 2);
    assert_int_equal(test_point_flush(&test, 0), 0);
    world_expect_lost_history(test.three.world);
    for (size_t node = 0; node < VOTERS; node++)
        world_node_crash(test.three.world, node, false);
    for (size_t node = 0; node < VOTERS; node++) {
        world_disk_roll_back(test.three.world, node);
        world_node_boot(test.three.world, node);
    }
    world_run_for(test.three.world, 4 * TEST_BUCKET_GRACE_MS);
    test_sound(test.three.world);
    assert_true(entry_at(&test, 0)->bucket.is_fenced);
    assert_true(test_point_has(&test, "missed-name"));
    assert_true(world_bucket_bytes(test.bucket, TEST_BUCKET_DATA) > 2 * SIZE);
    test_bucket_end(&test);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(another_voter_archives_while_the_first_has_a_failed_store),
        cmocka_unit_test(another_voter_archives_while_the_first_has_no_credentials),
        cmocka_unit_test(a_voter_without_credentials_is_named_until_it_has_them),
        cmocka_unit_test(a_takeover_fences_the_former_voters_that_go_on_elsewhere),
        cmocka_unit_test(a_survivor_that_is_behind_the_bucket_leaves_it_alone),
        cmocka_unit_test(voters_that_were_restored_from_a_snapshot_leave_the_bucket_alone),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
