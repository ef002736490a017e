/* The commits and entries of the catalog are left out of what users see. */
#include "bucket_support.h"

#include "replica/bookkeeping.h"
#include "replica/cut.h"

#define CACHE     3
#define SETTLE_MS 10000

/* The commit that `remora show` finds for the present time. */
static uint64_t newest_seq(const struct test_bucket *test, const struct replica_volume *volume)
{
    struct replica_buffer part = {.size = 0};
    struct replica_cut cut;
    size_t reads = 0;
    replica_cut_init_time(&cut, REPLICA_CUT_CHANGES, world_time(test->three.world, 0).wall_ms);
    while (cut.phase < REPLICA_CUT_LISTING)
        assert_int_equal(replica_cut_step(volume, &cut, &part, &reads), 0);
    replica_buffer_close(&part);
    return cut.newest_seq;
}

static void archiving_changes_nothing_that_users_see(void **state)
{
    struct world_options options;
    struct replica_volume_state before;
    const struct replica_volume *volume;
    struct test_bucket test;
    (void)state;
    world_options_default(&options);
    options.nodes = 4;
    test_bucket_begin_without(&test, &options);
    test_bucket_publish(&test, CACHE, "a", 100000 /* bytes */, 1 /* seed */);
    world_run_for(test.three.world, SETTLE_MS);
    volume = world_volume(test.three.world, 0, &test.three.volume);
    before = *replica_volume_state(volume);

    test_bucket_attach(test.three.world, "models", TEST_BUCKET);
    world_run_for(test.three.world, SETTLE_MS);
    assert_true(replica_volume_state(volume)->applied_seq > before.applied_seq);
    assert_true(replica_volume_state(volume)->totals.inodes > before.totals.inodes);
    assert_int_equal(replica_bookkeeping_inodes_without(volume), before.totals.inodes);
    assert_int_equal(replica_bookkeeping_last_commit_seq(volume), before.applied_seq);
    assert_int_equal(replica_volume_state(volume)->last_commit_ms, before.last_commit_ms);
    assert_int_equal(newest_seq(&test, volume), before.applied_seq);

    test_publish(&test.three, CACHE, "b", "text");
    world_run_for(test.three.world, SETTLE_MS);
    assert_true(replica_bookkeeping_last_commit_seq(volume) > before.applied_seq);
    assert_int_equal(replica_bookkeeping_commits_since(volume, before.applied_seq), 1);
    assert_int_equal(replica_bookkeeping_commits_since(volume, 0), 2);
    assert_true(replica_volume_state(volume)->last_commit_ms > before.last_commit_ms);
    test_bucket_end(&test);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(archiving_changes_nothing_that_users_see),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
