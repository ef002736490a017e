/* Damage that a reader, the backlog or another voter notices is repaired or reported, and harms no other file. */
#include "change_support.h"
#include "point_support.h"
#include "replica/error.h"

#include <stdio.h>

#define LAGGARD   2
#define WRITER    3
#define READER    4
#define NODES     5
#define SMALL     5000  /* Such a file goes to the voters. */
#define MEDIUM    30000 /* less than TEST_BUCKET_DIRECT_BYTES */
#define LARGE     (3 * TEST_BUCKET_DIRECT_BYTES)
#define REPAIR_MS 60000

/* The collector must not be the one that notices. */
static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    test_bucket_configure(context, node, options);
    options->bucket.collect_ms = options->bucket.grace_ms = 3600000;
    if (node == LAGGARD) /* It leaves even a file that no proposal can carry to the voters. */
        options->bucket.direct_bytes = 2 * LARGE;
}

static struct world *begin_with_delay(struct test_bucket *test, uint32_t commit_delay_ms)
{
    struct world_options options;
    world_options_default(&options);
    options.nodes = NODES;
    options.commit_timeout_ms += commit_delay_ms;
    options.configure = configure;
    test_bucket_begin(test, &options);
    world_run_for(test->three.world, 5 * TEST_BUCKET_OWNER_MS);
    return test->three.world;
}

static struct world *begin(struct test_bucket *test)
{
    return begin_with_delay(test, 0);
}

static struct gossip_bucket_status status_of(struct test_bucket *test)
{
    return test_point_status(test->three.world, READER, &test->three.volume);
}

static void release_cache(struct test_bucket *test, size_t node)
{
    struct world *world = test->three.world;
    assert_int_equal(world_view_reload(world, node, &test->three.views[node]), 0);
    assert_int_equal(
        world_call_wait(world, world_call_request(
                                   world, node, &(struct gossip_peer_request){.kind = GOSSIP_PEER_RELEASE})),
        0);
}

static void damage_only_object(struct test_bucket *test, bool removes)
{
    char path[WORLD_BUCKET_PATH_SIZE];
    assert_int_equal(test_point_flush(test, 0), 0);
    world_run_for(test->three.world, 2 * TEST_BUCKET_ARCHIVE_MS);
    assert_int_equal(world_bucket_count(test->bucket, TEST_BUCKET_DATA), 1);
    const struct world_object *object = world_bucket_object(test->bucket, TEST_BUCKET_DATA, 0);
    snprintf(path, sizeof path, "%s", object->path);
    assert_true(removes ? world_bucket_remove(test->bucket, path)
                        : world_bucket_flip(test->bucket, path, object->size - 1));
}

static int read_file(struct test_bucket *test, const char *path)
{
    struct replica_buffer bytes = {.size = 0};
    assert_int_equal(world_view_reload(test->three.world, READER, &test->three.views[READER]), 0);
    const int rv = world_view_read(test->three.world, READER, &test->three.views[READER], path, &bytes);
    replica_buffer_close(&bytes);
    return rv;
}

/* Publishes "a", and loses it. Only a failed read notices that. */
static void lose_file(struct test_bucket *test, size_t size, bool removes)
{
    test_bucket_publish(test, WRITER, "a", size, 1 /* seed */);
    damage_only_object(test, removes);
    for (size_t node = 0; node < NODES; node++)
        if (world_peer(test->three.world, node) != NULL)
            release_cache(test, node);
    assert_int_equal(status_of(test).lost_files, 0);
    assert_int_not_equal(read_file(test, "a"), 0);
    world_run_for(test->three.world, REPAIR_MS);
    assert_int_equal(status_of(test).lost_files, 1);
}

static void a_failed_read_reports_missing_and_wrong_data(void **state)
{
    (void)state;
    for (int removes = 0; removes <= 1; removes++) {
        struct test_bucket test;
        begin(&test);
        lose_file(&test, LARGE, removes);
        test_bucket_end(&test);
    }
}

/* Only a cache still has the data, and the reader does not know of it. */
static void a_read_repairs_the_object_that_it_has_found_damaged(void **state)
{
    (void)state;
    for (int removes = 0; removes <= 1; removes++) {
        struct test_bucket test;
        struct world *world = begin(&test);
        world_bucket_faults(test.bucket)->is_down =
            true; /* A download from the bucket would leave a lease. */
        test_bucket_publish(&test, 0, "a", LARGE, 1 /* seed */);
        test_bucket_see(&test, WRITER, "a", LARGE, 1 /* seed */);
        world_bucket_faults(test.bucket)->is_down = false;
        world_run_for(world, 3 * TEST_BUCKET_OWNER_MS);
        damage_only_object(&test, removes);
        for (size_t node = 0; node < 3; node++)
            release_cache(&test, node);
        (void)read_file(&test, "a");
        assert_true(world_bucket_traffic(world, READER).requests[GOSSIP_BUCKET_FETCH] > 0);
        world_run_for(world, REPAIR_MS);
        for (size_t node = 0; node < NODES; node++)
            release_cache(&test, node);
        test_bucket_see(&test, READER, "a", LARGE, 1 /* seed */);
        test_bucket_end(&test);
    }
}

static void rename_file(struct test_bucket *test, size_t node, const char *from, const char *to)
{
    struct world *world = test->three.world;
    assert_int_equal(
        world_call_wait(world, world_edit_rename_start(world, node, &test->three.views[node], from, to)), 0);
    assert_int_equal(world_view_commit(world, node, &test->three.views[node]), 0);
}

/* Voters count the lost data in both commits, so the second writer has to upload it, however small it is. */
static void a_lost_file_is_renamed_and_written_again(void **state)
{
    struct test_bucket test;
    (void)state;
    begin(&test);
    lose_file(&test, MEDIUM, true);
    test_bucket_put(&test, READER, "other", SMALL, 2 /* seed */);
    rename_file(&test, READER, "a", "b");
    assert_int_equal(test_point_flush(&test, 0), 0);
    test_bucket_see(&test, 1, "other", SMALL, 2 /* seed */);
    assert_int_equal(status_of(&test).lost_files, 1);
    const struct replica_content_id content = test_bucket_publish(&test, WRITER, "c", MEDIUM, 1 /* seed */);
    assert_int_equal(world_view_reload(test.three.world, 0, &test.three.views[0]), 0);
    assert_true(test_bucket_covers(&test, 0, &content, replica_catalog_is_usable));
    world_node_crash(test.three.world, WRITER, true);
    test_bucket_see(&test, READER, "b", MEDIUM, 1 /* seed */);
    world_run_for(test.three.world, 5 * TEST_BUCKET_ARCHIVE_MS);
    assert_int_equal(status_of(&test).lost_files, 0);
    test_bucket_end(&test);
}

static int withhold_commits(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)type;
    return from != to && to == LAGGARD && module == GOSSIP_MODULE_REPLICATION;
}

static void keep_only_voter(struct test_bucket *test, size_t node)
{
    test_change_ask(&test->three, 0, &node, 1);
    world_run_for(test->three.world, REPAIR_MS);
}

static struct world *begin_without_laggard(struct test_bucket *test)
{
    struct world *world = begin(test);
    keep_only_voter(test, 0);
    world_node_crash(world, LAGGARD, false);
    return world;
}

static void boot_lagging(struct world *world)
{
    world_network_set_filter(world, withhold_commits, NULL);
    world_node_boot(world, LAGGARD);
    world_run_for(world, REPAIR_MS);
}

/* LAGGARD writes the data of "a" again, and never returns after its commit. */
static void expect_durable_rewrite(struct test_bucket *test)
{
    struct world *world = test->three.world;
    test_bucket_put(test, LAGGARD, "c", LARGE, 1 /* seed */);
    struct world_call *commit = world_view_commit_start(world, LAGGARD, &test->three.views[LAGGARD]);
    world_run_for(world, 1000);
    world_network_set_filter(world, NULL, NULL);
    assert_int_equal(world_call_wait(world, commit), 0);
    world_node_crash(world, LAGGARD, true);
    test_bucket_see(test, READER, "c", LARGE, 1 /* seed */);
}

/* A proposal's deps cover the loss after a change of voters, and after any later commit of its view. */
static void a_missed_loss_does_not_count(void **state)
{
    (void)state;
    for (int changes_voters = 0; changes_voters <= 1; changes_voters++) {
        struct test_bucket test;
        struct world *world = begin_without_laggard(&test);
        lose_file(&test, LARGE, true);
        if (changes_voters)
            keep_only_voter(&test, 1);
        boot_lagging(world);
        if (!changes_voters)
            test_publish(&test.three, LAGGARD, "b", "text");
        expect_durable_rewrite(&test);
        test_bucket_end(&test);
    }
}

static void a_missed_false_claim_does_not_count_after_a_change_of_voters(void **state)
{
    struct test_bucket test;
    (void)state;
    struct world *world = begin_without_laggard(&test);
    world_bucket_set_liar(world, WRITER, true);
    test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    world_node_crash(world, WRITER, true);
    keep_only_voter(&test, 1);
    boot_lagging(world);
    expect_durable_rewrite(&test);
    test_bucket_end(&test);
}

/* Lagging writers */

static void commit_lagging(struct test_bucket *test)
{
    struct world *world = test->three.world;
    struct world_call *commit = world_view_commit_start(world, LAGGARD, &test->three.views[LAGGARD]);

    world_run_for(world, 1000);
    world_network_set_filter(world, NULL, NULL);
    assert_int_equal(world_call_wait(world, commit), 0);
}

/* Afterwards only the bucket can have the data. */
static void expect_in_bucket(struct test_bucket *test, const char *path)
{
    world_node_crash(test->three.world, LAGGARD, true);
    world_run_for(test->three.world, REPAIR_MS);
    release_cache(test, 0);
    test_bucket_see(test, READER, path, LARGE, 1 /* seed */);
}

/* The writer has not applied the claim, but its earlier commit puts the claim into its deps. */
static void a_lagging_writer_does_not_rely_on_a_false_claim(void **state)
{
    struct test_bucket test;
    (void)state;

    struct world *world = begin_without_laggard(&test);
    world_bucket_set_liar(world, WRITER, true);
    test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    world_node_crash(world, WRITER, true);

    boot_lagging(world);
    test_publish(&test.three, LAGGARD, "b", "text");
    test_bucket_put(&test, LAGGARD, "c", LARGE, 1 /* seed */);
    commit_lagging(&test);

    expect_in_bucket(&test, "c");
    test_bucket_end(&test);
}

/* A verified location counts whatever the deps are, and the writer cannot have it confirmed. */
static void a_lagging_writer_does_not_rely_on_a_deleted_object(void **state)
{
    struct test_bucket test;
    (void)state;

    struct world *world = begin_without_laggard(&test);
    test_bucket_publish(&test, 0, "a", LARGE, 1 /* seed */);
    damage_only_object(&test, true /* removes */);
    release_cache(&test, 0);

    boot_lagging(world);
    test_bucket_put(&test, LAGGARD, "c", LARGE, 1 /* seed */);
    commit_lagging(&test);

    expect_in_bucket(&test, "c");
    assert_int_equal(status_of(&test).lost_files, 0);
    test_bucket_end(&test);
}

/* If the old object exists, the voter keeps the bytes only until it has found it. */
static void a_lagging_writer_causes_no_second_object(void **state)
{
    struct test_bucket test;
    (void)state;

    struct world *world = begin_without_laggard(&test);
    const struct replica_content_id content = test_bucket_publish(&test, 0, "a", LARGE, 1 /* seed */);

    boot_lagging(world);
    test_bucket_put(&test, LAGGARD, "c", LARGE, 1 /* seed */);
    commit_lagging(&test);

    world_run_for(world, 5 * TEST_BUCKET_ARCHIVE_MS);
    release_cache(&test, 0);
    assert_false(test_bucket_node_has(&test, 0, &content));
    assert_int_equal(world_bucket_count(test.bucket, TEST_BUCKET_DATA), 1);
    test_bucket_end(&test);
}

static void a_lagging_writer_renames_a_lost_file(void **state)
{
    struct test_bucket test;
    (void)state;

    struct world *world = begin(&test);
    keep_only_voter(&test, 0);
    test_bucket_publish(&test, 0, "a", LARGE, 1 /* seed */);
    damage_only_object(&test, true /* removes */);
    release_cache(&test, 0);
    release_cache(&test, LAGGARD);

    world_network_set_filter(world, withhold_commits, NULL);
    assert_int_not_equal(read_file(&test, "a"), 0);
    world_run_for(world, REPAIR_MS);
    assert_int_equal(status_of(&test).lost_files, 1);

    const struct replica_id *view = &test.three.views[LAGGARD];
    assert_int_equal(world_call_wait(world, world_edit_rename_start(world, LAGGARD, view, "a", "b")), 0);
    commit_lagging(&test);
    test_bucket_end(&test);
}

static int hold_laggards_uploads(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context;
    return node == LAGGARD && order->operation == GOSSIP_BUCKET_PUT ? WORLD_BUCKET_HOLD : WORLD_BUCKET_PASS;
}

/* The writer skips "c" because the bucket has its data, which is lost while the writer uploads "d". */
static void lose_data_during_an_upload(bool changes_voters)
{
    struct test_bucket test;
    struct world *world = begin_with_delay(&test, 10 * REPAIR_MS);
    keep_only_voter(&test, 0);
    test_bucket_publish(&test, 0, "a", LARGE, 1 /* seed */);
    assert_int_equal(test_point_flush(&test, 0), 0);
    release_cache(&test, LAGGARD);
    test_bucket_put(&test, LAGGARD, "c", LARGE, 1 /* seed */);
    test_bucket_put(&test, LAGGARD, "d", 3 * LARGE, 2 /* seed */);
    world_bucket_set_filter(world, hold_laggards_uploads, NULL);
    struct world_call *commit = world_view_commit_start(world, LAGGARD, &test.three.views[LAGGARD]);
    world_run_for(world, 1000);
    assert_int_not_equal(world_bucket_held(world), 0);

    world_link_isolate(world, LAGGARD);
    damage_only_object(&test, true);
    release_cache(&test, 0);
    assert_int_not_equal(read_file(&test, "a"), 0);
    world_run_for(world, REPAIR_MS);
    assert_int_equal(status_of(&test).lost_files, 1);
    if (changes_voters)
        keep_only_voter(&test, 1);

    world_network_set_filter(world, withhold_commits, NULL);
    world_link_rejoin(world, LAGGARD);
    world_run_for(world, REPAIR_MS);
    world_bucket_set_filter(world, NULL, NULL);
    world_bucket_release(world);
    world_run_for(world, 1000);
    world_network_set_filter(world, NULL, NULL);
    assert_int_equal(world_call_wait(world, commit), 0);
    world_node_crash(world, LAGGARD, true);
    test_bucket_see(&test, READER, "c", LARGE, 1 /* seed */);
    test_bucket_end(&test);
}

static void data_that_is_lost_during_an_upload_is_stored_again(void **state)
{
    (void)state;
    lose_data_during_an_upload(false /* changes_voters */);
    lose_data_during_an_upload(true /* changes_voters */);
}

/* The data is given up only when no offline voter may have it. */
static void data_that_was_lost_before_its_upload_stops_no_points(void **state)
{
    struct test_bucket test;
    (void)state;
    struct world *world = begin(&test);
    world_bucket_faults(test.bucket)->is_down = true;
    const struct replica_content_id content = test_bucket_publish(&test, 0, "a", LARGE, 1 /* seed */);
    world_run_for(world, 5 * TEST_BUCKET_ARCHIVE_MS);
    for (size_t node = 0; node < 3; node++) {
        assert_true(test_bucket_node_has(&test, node, &content));
        (void)world_disk_damage(world, node, WORLD_DAMAGE_FLIP,
                                0); /* The oracles then expect a loss there. */
        world_disk_damage_content(world, node, &content);
    }
    world_node_crash(world, 2, true);
    world_run_for(world, 30000 /* ms, until it counts as dead */);
    world_bucket_faults(test.bucket)->is_down = false;
    world_run_for(world, REPAIR_MS);
    assert_int_equal(test_point_flush(&test, 0), REPLICA_E_ABSENT);
    assert_int_equal(status_of(&test).lost_files, 0);
    world_node_boot(world, 2);
    world_run_for(world, 2 * REPAIR_MS);
    test_bucket_publish(&test, WRITER, "later", SMALL, 2 /* seed */);
    assert_int_equal(test_point_flush(&test, 0), 0);
    assert_true(test_point_has(&test, "later"));
    assert_int_equal(status_of(&test).lost_files, 1);
    assert_int_equal(status_of(&test).backlog_bytes, 0);
    test_bucket_publish(&test, WRITER, "a", LARGE, 1 /* seed */);
    world_run_for(world, 5 * TEST_BUCKET_ARCHIVE_MS);
    assert_int_equal(status_of(&test).lost_files, 0);
    test_bucket_end(&test);
}

static int drop_transfers(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    const size_t node = *(const size_t *)context;
    (void)type;
    return (from == node || to == node) && module == GOSSIP_MODULE_SWARM;
}

/* Publishes "a" while the bucket is down, and damages it on all voters but the keeper, which exchanges no data with other nodes. */
static void damage_backlog(struct test_bucket *test, size_t *keeper)
{
    struct world *world = test->three.world;
    world_bucket_faults(test->bucket)->is_down = true;
    const struct replica_content_id content = test_bucket_publish(test, 0, "a", LARGE, 1 /* seed */);
    world_run_for(world, 5 * TEST_BUCKET_ARCHIVE_MS);
    world_network_set_filter(world, keeper == NULL ? NULL : drop_transfers, keeper);
    for (size_t node = 0; node < 3; node++) {
        if (keeper != NULL && node == *keeper)
            continue;
        (void)world_disk_damage(world, node, WORLD_DAMAGE_FLIP, 0);
        world_disk_damage_content(world, node, &content);
    }
}

static int hold_writer(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context;
    return node == WRITER && order->operation == GOSSIP_BUCKET_PUT ? WORLD_BUCKET_HOLD_RESULT
                                                                   : WORLD_BUCKET_PASS;
}

/* The loss enters the commit's dependencies after the writer has examined "a". */
static void a_file_is_written_again_while_its_loss_is_recorded(void **state)
{
    struct test_bucket test;
    (void)state;
    struct world *world = begin(&test);
    damage_backlog(&test, NULL);
    world_node_crash(world, 2, true);
    world_run_for(world, 30000 /* ms, until it counts as dead */);
    world_bucket_faults(test.bucket)->is_down = false;
    world_run_for(world, REPAIR_MS);
    assert_int_equal(world_view_reload(world, WRITER, &test.three.views[WRITER]), 0);
    test_bucket_put(&test, WRITER, "a", LARGE, 1 /* seed */);
    test_bucket_put(&test, WRITER, "large", LARGE, 2 /* seed */);
    world_bucket_set_filter(world, hold_writer, NULL);
    world_network_set_filter(world, drop_transfers,
                             &(size_t){WRITER}); /* Otherwise the check fetches the data from it. */
    struct world_call *commit = world_call_request(
        world, WRITER,
        &(struct gossip_peer_request){
            .kind = GOSSIP_PEER_COMMIT, .view = test.three.views[WRITER], .timeout_ms = UINT32_MAX});
    world_run_for(world, 1000);
    assert_true(world_bucket_held(world) > 0);
    world_link_isolate(world, WRITER);
    world_run_for(world, 30000);
    world_node_boot(world, 2);
    for (size_t seconds = 0; status_of(&test).lost_files == 0; seconds++) {
        assert_true(seconds < 2 * REPAIR_MS / 1000);
        world_run_for(world, 1000);
    }
    world_link_rejoin(world, WRITER);
    world_network_set_filter(world, NULL, NULL);
    world_bucket_set_filter(world, NULL, NULL);
    world_bucket_release(world);
    assert_int_equal(world_call_wait(world, commit), 0);
    world_node_crash(world, WRITER, true);
    test_bucket_see(&test, READER, "a", LARGE, 1 /* seed */);
    test_bucket_end(&test);
}

/* The voters have the data, so the commit needs no bucket. */
static void a_file_in_the_backlog_is_written_again_during_an_outage(void **state)
{
    struct test_bucket test;
    (void)state;
    begin(&test);
    world_bucket_faults(test.bucket)->is_down = true;
    test_bucket_publish(&test, WRITER, "a", MEDIUM, 1 /* seed */);
    test_bucket_put(&test, WRITER, "large", LARGE, 2 /* seed */);
    test_bucket_publish(&test, WRITER, "b", MEDIUM, 1 /* seed */);
    test_bucket_see(&test, READER, "b", MEDIUM, 1 /* seed */);
    world_bucket_faults(test.bucket)->is_down = false;
    test_bucket_end(&test);
}

static void data_on_a_live_but_silent_voter_is_not_lost(void **state)
{
    (void)state;
    for (size_t keeper = 0; keeper < 3; keeper++) { /* One of them is the archiver. */
        struct test_bucket test;
        struct world *world = begin(&test);
        damage_backlog(&test, &keeper);
        world_bucket_set_reachable(world, keeper, false);
        world_bucket_faults(test.bucket)->is_down = false;
        for (size_t seconds = 0; seconds < 3 * REPAIR_MS / 1000; seconds += 5) {
            world_run_for(world, 5000);
            assert_int_equal(status_of(&test).lost_files, 0);
        }
        world_network_set_filter(world, NULL, NULL);
        world_bucket_set_reachable(world, keeper, true);
        test_bucket_see(&test, READER, "a", LARGE, 1 /* seed */);
        test_bucket_end(&test);
    }
}

/* A voter on a second server with a copy of the prefix: its trial objects and those of the others are invisible to each other. */
struct second_server {
    size_t node, writes_n;
    char trial[GOSSIP_BUCKET_KEY_MAX + 1];
};

static int filter_second_server(void *context, size_t node, const struct gossip_bucket_order *order)
{
    struct second_server *server = context;
    const bool is_trial = strncmp(order->key, BUCKET_KEY_TRIAL, strlen(BUCKET_KEY_TRIAL)) == 0;
    if (node == server->node && order->operation == GOSSIP_BUCKET_PUT && is_trial)
        memcpy(server->trial, order->key, sizeof server->trial);
    else if (node == server->node && order->operation == GOSSIP_BUCKET_PUT)
        server->writes_n++;
    return is_trial && order->operation == GOSSIP_BUCKET_HEAD &&
                   (node == server->node || strcmp(order->key, server->trial) == 0)
               ? REPLICA_E_NOTFOUND
               : WORLD_BUCKET_PASS;
}

static void a_voter_that_the_others_contradict_writes_nothing(void **state)
{
    (void)state;
    for (size_t node = 0; node < 3; node++) { /* One of them is the archiver. */
        struct test_bucket test;
        struct second_server server = {.node = node};
        struct world *world = begin(&test);
        world_node_crash(world, node, true);
        world_bucket_set_filter(world, filter_second_server, &server);
        world_node_boot(world, node);
        world_run_for(world, 5 * TEST_BUCKET_OWNER_MS);
        assert_int_equal(world_view_open(world, node, &test.three.volume, &test.three.views[node]), 0);
        const struct replica_content_id content = test_bucket_publish(&test, node, "a", LARGE, 1 /* seed */);
        world_run_for(world, 10 * TEST_BUCKET_OWNER_MS);
        assert_int_equal(server.writes_n, 0);
        assert_true(test_bucket_covers(&test, node, &content, replica_catalog_is_verified));
        assert_non_null(strstr(status_of(&test).error, "same endpoint"));
        world_bucket_set_filter(world, NULL, NULL);
        world_run_for(world, 10 * TEST_BUCKET_OWNER_MS);
        assert_string_equal(status_of(&test).error, "");
        const uint64_t trials = world_bucket_traffic(world, WORLD_NODE_NONE).trial_requests;
        world_run_for(world, 10 * TEST_BUCKET_OWNER_MS);
        assert_int_equal(world_bucket_traffic(world, WORLD_NODE_NONE).trial_requests, trials);
        assert_int_equal(world_bucket_count(test.bucket, TEST_BUCKET "/" BUCKET_KEY_TRIAL), 0);
        test_bucket_end(&test);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_failed_read_reports_missing_and_wrong_data),
        cmocka_unit_test(a_read_repairs_the_object_that_it_has_found_damaged),
        cmocka_unit_test(a_lost_file_is_renamed_and_written_again),
        cmocka_unit_test(a_missed_loss_does_not_count),
        cmocka_unit_test(a_missed_false_claim_does_not_count_after_a_change_of_voters),
        cmocka_unit_test(a_lagging_writer_does_not_rely_on_a_false_claim),
        cmocka_unit_test(a_lagging_writer_does_not_rely_on_a_deleted_object),
        cmocka_unit_test(a_lagging_writer_causes_no_second_object),
        cmocka_unit_test(a_lagging_writer_renames_a_lost_file),
        cmocka_unit_test(data_that_is_lost_during_an_upload_is_stored_again),
        cmocka_unit_test(data_that_was_lost_before_its_upload_stops_no_points),
        cmocka_unit_test(a_voter_that_the_others_contradict_writes_nothing),
        cmocka_unit_test(a_file_is_written_again_while_its_loss_is_recorded),
        cmocka_unit_test(a_file_in_the_backlog_is_written_again_during_an_outage),
        cmocka_unit_test(data_on_a_live_but_silent_voter_is_not_lost),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
