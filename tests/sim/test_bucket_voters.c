/* What a voter holds of a volume with a bucket: coverage, the backlog, and eviction. */
#include "bucket_support.h"

#include "replica/backlog.h"

#include <stdio.h>

#define VOTERS      3
#define SMALL       20000  /* bytes; goes to the voters */
#define LARGE       300000 /* bytes; goes to the bucket */
#define DEADLINE_MS 30000

static bool is_in_backlog(struct test_bucket *test, size_t node, const struct replica_content_id *content)
{
    const struct replica_volume *volume =
        gossip_peer_volume(world_peer(test->three.world, node), &test->three.volume);
    bool has;
    assert_int_equal(replica_backlog_has(volume, content, &has), 0);
    return has;
}

static bool is_archived(struct test_bucket *test, const struct replica_content_id *content)
{
    for (size_t node = 0; node < VOTERS; node++)
        if (!test_bucket_covers(test, node, content, replica_catalog_is_verified) ||
            is_in_backlog(test, node, content))
            return false;
    return true;
}

static void await_archived(struct test_bucket *test, const struct replica_content_id *content)
{
    for (unsigned ms = 0; ms < DEADLINE_MS && !is_archived(test, content); ms += 50)
        world_run_for(test->three.world, 50);
    test_sound(test->three.world);
    assert_true(is_archived(test, content));
}

/* Small commits go to the voters, and from there into one object. */
static void the_archiver_packs_small_commits(void **state)
{
    struct test_bucket test;
    struct replica_content_id content;
    (void)state;
    test_bucket_default(&test, 2 /* seed */, 4 /* nodes */);
    test_bucket_publish(&test, 3, "a", SMALL, 1 /* seed */);
    content = test_bucket_publish(&test, 3, "b", SMALL, 2 /* seed */);
    assert_true(is_in_backlog(&test, 0, &content));
    await_archived(&test, &content);
    assert_int_equal(world_bucket_count(test.bucket, TEST_BUCKET_DATA), 1);
    test_bucket_end(&test);
}

/* A volume that gets a bucket later uploads its files and its history. */
static void existing_data_is_archived(void **state)
{
    struct world_options options;
    struct test_bucket test;
    struct replica_content_id old, current;
    (void)state;
    world_options_default(&options);
    options.nodes = 4;
    test_bucket_begin_without(&test, &options);
    old = test_bucket_publish(&test, 3, "a", LARGE, 1 /* seed */);
    current = test_bucket_publish(&test, 3, "a", LARGE, 2 /* seed */);
    test_bucket_attach(test.three.world, "models", TEST_BUCKET);
    await_archived(&test, &current);
    await_archived(&test, &old);
    test_bucket_end(&test);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_archiver_packs_small_commits),
        cmocka_unit_test(existing_data_is_archived),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
