/* After a purge, no object of the bucket has the data (gossip/src/bucket/gc/bucket_wipe.h). */
#include "point_support.h"

#include "gossip/bucket_recover.h"
#include "gossip/bucket_wipe.h"
#include "gossip/purge.h"
#include "peer/peer.h"
#include "replica/purge.h"
#include "replica/purge_bucket.h"
#include "sim/purge.h"
#include "sim/tag.h"
#include "trials.h"

#define MIB        ((size_t)1 << 20)
#define WIPED_MS   200000
#define GRACE_MS   (10 * WIPED_MS) /* The usual collection deletes nothing in these tests. */
#define REPLACE_MS 5000
#define SMALL      5000
#define LARGE      (3 * TEST_BUCKET_DIRECT_BYTES)

enum { VOTERS = 3, WRITER = VOTERS, READER, NODES };

/* The data lies in the metadata, in an object of a voter, and in an object of the writer. A size is also its file's seed. */
static const size_t SIZES[] = {100, SMALL, LARGE};
static const char *const NEIGHBOURS[] = {"a", "b", "c"};
#define SIZES_N (sizeof SIZES / sizeof *SIZES)

static uint64_t purges;     /* of the current cluster */
static unsigned forgetters; /* a bit for each node whose history expires soon */

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    test_bucket_configure(context, node, options);
    if (forgetters >> node & 1)
        test_forget_soon(context, node, options);
    options->bucket.grace_ms = GRACE_MS;
}

static void begin_cluster(struct test_bucket *test, uint64_t seed, unsigned forgetting_nodes)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = NODES;
    options.founders = VOTERS;
    options.configure = configure;
    forgetters = forgetting_nodes;
    test_bucket_begin(test, &options);
    purges = 0;
}

static bool is_in_bucket(const struct test_bucket *test, uint64_t seed)
{
    uint8_t mark[WORLD_SECRET_BYTES];
    test_fill(mark, sizeof mark, seed);
    return world_purge_finds_in_bucket(test->bucket, TEST_BUCKET, mark);
}

/* Each version shares its object with a neighbour. */
static void write_versions(struct test_bucket *test)
{
    for (size_t i = 0; i < SIZES_N; i++) {
        test_bucket_put(test, WRITER, NEIGHBOURS[i], SIZES[i], i);
        test_bucket_publish(test, WRITER, WORLD_SECRET, SIZES[i], SIZES[i]);
        assert_int_equal(test_point_flush(test, 0), 0);
        assert_true(is_in_bucket(test, SIZES[i]));
    }
}

static void purge(struct test_bucket *test)
{
    struct test_three *three = &test->three;
    assert_int_equal(world_view_reload(three->world, 0, &three->views[0]), 0);
    assert_int_equal(
        world_call_wait(three->world, world_purge_start(three->world, 0, &three->views[0], WORLD_SECRET)), 0);
    purges++;
}

static const char *wait_reason;

static bool is_wiped(void *test)
{
    const struct test_three *three = &((struct test_bucket *)test)->three;
    size_t clean = 0;
    wait_reason = "";
    for (size_t node = 0; node < VOTERS; node++) {
        const char *reason = NULL;
        const struct replica_volume *replica =
            world_node_is_up(three->world, node) ? world_volume(three->world, node, &three->volume) : NULL;
        clean += replica != NULL && replica_purge_state(replica)->records_n == purges &&
                 gossip_peer_bucket_is_wiped(world_peer(three->world, node), &three->volume, &reason);
        wait_reason = reason != NULL ? reason : wait_reason;
    }
    return clean == VOTERS;
}

static void await_wiped(struct test_bucket *test)
{
    const bool has_ended = world_run_until(test->three.world, is_wiped, test, WIPED_MS);
    test_sound(test->three.world);
    if (!has_ended)
        fail_msg("the wipe waits: %s", wait_reason);
    for (size_t i = 0; i < SIZES_N; i++)
        assert_false(is_in_bucket(test, SIZES[i]));
}

static void expect_neighbours_and_end(struct test_bucket *test)
{
    world_node_crash(test->three.world, WRITER, false);
    for (size_t i = 0; i < SIZES_N; i++) {
        assert_true(is_in_bucket(test, i));
        test_bucket_see(test, READER, NEIGHBOURS[i], SIZES[i], i);
    }
    test_sound(test->three.world);
    test_bucket_end(test);
}

/* An object with a version of the secret, which no catalog has. */
static void abandon_upload(struct test_bucket *test, uint8_t number)
{
    const struct replica_id id =
        replica_catalog_object_id(&(struct replica_id){{number}}, world_time(test->three.world, 0).wall_ms);
    char path[WORLD_BUCKET_PATH_SIZE] = TEST_BUCKET "/";
    uint8_t bytes[SMALL];
    replica_catalog_object_key(&id, path + strlen(path));
    test_fill(bytes, SMALL, SMALL);
    world_bucket_write(test->bucket, path, bytes, SMALL);
}

static bool is_purging(void *context)
{
    const struct test_three *three = context;
    return gossip_purge_progress(world_peer(three->world, 1), &three->volume) != GOSSIP_PURGE_DONE;
}

/* The snapshot is older than the purge, but the tag's node has erased the purged versions in it. */
static void a_tag_of_an_erased_snapshot_needs_no_further_pass(void **state)
{
    struct test_bucket test;
    struct test_three *three = &test.three;
    (void)state;
    begin_cluster(&test, 1 /* seed */, 0);
    test_bucket_publish(&test, WRITER, "other", LARGE, 1 /* seed */);
    assert_int_equal(world_view_reload(three->world, READER, &three->views[READER]), 0);
    purge(&test);
    world_run_for(three->world, WIPED_MS);
    assert_false(is_purging(three));
    struct world_call *tag =
        world_tag_start(three->world, READER, &three->views[READER], "t", REPLICA_TAG_MOVE, 1);
    assert_false(world_run_until(three->world, is_purging, three, WIPED_MS));
    assert_int_equal(world_call_wait(three->world, tag), 0);
    test_bucket_end(&test);
}

static void all_versions_and_abandoned_uploads_go_and_clean_objects_stay(void **state)
{
    char clean[WORLD_BUCKET_PATH_SIZE];
    struct test_bucket test;
    (void)state;
    begin_cluster(&test, 1, 0);
    test_bucket_publish(&test, WRITER, "clean", LARGE, 9);
    strcpy(clean, world_bucket_object(test.bucket, TEST_BUCKET_DATA, 0)->path);
    write_versions(&test);
    abandon_upload(&test, 1);
    purge(&test);
    await_wiped(&test);
    assert_int_equal(world_bucket_count(test.bucket, clean), 1);

    write_versions(&test); /* The same data is written and purged again. */
    purge(&test);
    await_wiped(&test);
    expect_neighbours_and_end(&test);
}

static void expire_history(struct test_bucket *test)
{
    for (size_t node = 0; node < NODES; node++)
        assert_int_equal(world_view_reload(test->three.world, node, &test->three.views[node]), 0);
    world_run_for(test->three.world, 60000);
}

static void versions_that_had_expired_go_too(void **state)
{
    struct test_bucket test;
    (void)state;
    begin_cluster(&test, 2, ~0u);
    write_versions(&test);
    expire_history(&test);
    assert_true(is_in_bucket(&test, SMALL));
    purge(&test);
    await_wiped(&test);
    expect_neighbours_and_end(&test);
}

/* In two of the three runs, that voter is not the archiver. */
static void a_version_that_only_one_voter_keeps_is_moved(void **state)
{
    (void)state;
    for (size_t keeper = 0; keeper < VOTERS; keeper++) {
        struct test_bucket test;
        begin_cluster(&test, 5, ~(1u << keeper));
        write_versions(&test);
        test_bucket_publish(&test, WRITER, NEIGHBOURS[2], SMALL, 7);
        expire_history(&test);
        purge(&test);
        await_wiped(&test);
        assert_true(is_in_bucket(&test, 2 /* the seed of the old version */));
        test_bucket_end(&test);
    }
}

static int outdate_note(void *replica, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)view;
    replica_purge_bucket_save(replica, &(struct replica_id){{1}}, log);
    return 0;
}

/* That happens if a voter drops a copy which it had kept during the last wipe. */
static void any_voter_with_an_outdated_note_causes_another_wipe(void **state)
{
    struct test_bucket test;
    struct test_three *three = &test.three;
    (void)state;
    begin_cluster(&test, 8, 0);
    write_versions(&test);
    purge(&test);
    await_wiped(&test);
    for (size_t node = 0; node < VOTERS; node++) {
        abandon_upload(&test, (uint8_t)node);
        assert_int_equal(world_edit(three->world, node, &three->views[node], outdate_note,
                                    (void *)world_volume(three->world, node, &three->volume)),
                         0);
        world_node_crash(three->world, node, true);
        world_node_boot(three->world, node);
        await_wiped(&test);
    }
    expect_neighbours_and_end(&test);
}

static void the_next_archiver_does_not_wipe_again(void **state)
{
    struct test_bucket test;
    struct bucket_key point;
    (void)state;
    begin_cluster(&test, 9, 0);
    write_versions(&test);
    purge(&test);
    await_wiped(&test);
    point = test_point_key(&test, BUCKET_KEY_POINT, 0);
    for (size_t node = 0; node < VOTERS; node++) {
        const char *reason;
        world_node_crash(test.three.world, node, true);
        world_run_for(test.three.world, 20000);
        assert_true(gossip_peer_bucket_is_wiped(world_peer(test.three.world, (node + 1) % VOTERS),
                                                &test.three.volume, &reason));
        world_node_boot(test.three.world, node);
        await_wiped(&test);
    }
    assert_int_equal(test_point_key(&test, BUCKET_KEY_POINT, 0).value, point.value);
    expect_neighbours_and_end(&test);
}

static void a_wipe_waits_for_all_voters_and_for_the_bucket(void **state)
{
    struct test_bucket test;
    (void)state;
    begin_cluster(&test, 3, 0);
    write_versions(&test);
    world_node_crash(test.three.world, 2, false);
    purge(&test);
    assert_false(world_run_until(test.three.world, is_wiped, &test, 25000));
    assert_non_null(strstr(wait_reason, "all storage nodes must confirm"));
    world_bucket_faults(test.bucket)->is_down = true;
    world_node_boot(test.three.world, 2);
    assert_false(world_run_until(test.three.world, is_wiped, &test, 25000));
    world_bucket_faults(test.bucket)->is_down = false;
    await_wiped(&test);
    expect_neighbours_and_end(&test);
}

static void configure_replacing(void *context, size_t node, struct gossip_peer_options *options)
{
    configure(context, node, options);
    options->control.changes = 1;
    options->control.replace_ms = REPLACE_MS;
}

/* To the outcast, the others are dead and the wiped objects are missing. It still has their data. */
static void a_replaced_voter_that_is_cut_off_repairs_nothing(void **state)
{
    struct test_bucket test;
    struct world_options options;
    (void)state;

    world_options_default(&options);
    options.nodes = NODES;
    options.founders = VOTERS;
    options.candidates = VOTERS + 1;
    options.configure = configure_replacing;
    forgetters = 0;
    test_bucket_begin(&test, &options);
    write_versions(&test);

    /* At least one of the nodes 1 and 2 is a voter. */
    struct world *world = test.three.world;
    const struct gossip_peer *first = world_peer(world, 1);
    const size_t outcast = gossip_control_has_seat(first->control, &test.three.volume, &first->self) ? 1 : 2;
    world_link_isolate(world, outcast);
    world_run_for(world, 10 * REPLACE_MS);

    purge(&test);
    world_run_for(world, WIPED_MS);
    for (size_t i = 0; i < SIZES_N; i++)
        assert_false(is_in_bucket(&test, SIZES[i]));
    test_sound(world);
    test_bucket_end(&test);
}

/* The outage lets the purge leave the log, so the recovery finds its record in the snapshot. */
static void a_recovered_volume_knows_of_the_purge(void **state)
{
    static const struct gossip_bucket_recovery RECOVERY = {
        .name = "again", .address = TEST_BUCKET, .force = true};
    static const struct gossip_bucket_request RECOVER = {.kind = GOSSIP_BUCKET_RECOVER,
                                                         .recovery = &RECOVERY};
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_BUCKET, .bucket = &RECOVER};
    struct test_bucket test;
    struct test_three *three = &test.three;
    (void)state;
    begin_cluster(&test, 6, ~0u);
    write_versions(&test);
    world_bucket_faults(test.bucket)->is_down = true;
    purge(&test);
    expire_history(&test);
    world_bucket_faults(test.bucket)->is_down = false;
    await_wiped(&test);
    world_destroy(&three->world);
    three->world = test_bucket_other_cluster(&test, 7, NODES);
    assert_int_equal(world_call_wait(three->world, world_call_request(three->world, 0, &request)), 0);
    world_run_for(three->world, 10000);
    three->volume =
        gossip_control_volume_by_name(gossip_peer_control(world_peer(three->world, 0)), RECOVERY.name)->id;
    assert_int_equal(replica_purge_state(world_volume(three->world, 0, &three->volume))->records_n, purges);
    assert_int_equal(world_view_open(three->world, READER, &three->volume, &three->views[READER]), 0);
    await_wiped(&test);
    expect_neighbours_and_end(&test);
}

static void a_wipe_survives_crashes_and_errors_while_others_commit(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= trials(12); seed++) {
        struct test_bucket test;
        begin_cluster(&test, 100 + seed, 0);
        write_versions(&test);
        purge(&test);
        *world_bucket_faults(test.bucket) =
            (struct world_bucket_faults){.error_percent = 5, .mute_percent = 5};
        for (uint64_t i = 0; i < 4; i++) {
            world_run_for(test.three.world, gossip_mix(seed * 4 + i) % 3000);
            test_bucket_publish(&test, WRITER, "busy", LARGE, 20 + i);
            world_node_crash(test.three.world, (seed + i) % VOTERS, false);
            world_node_boot(test.three.world, (seed + i) % VOTERS);
        }
        *world_bucket_faults(test.bucket) = (struct world_bucket_faults){.is_down = false};
        await_wiped(&test);
        test_bucket_see(&test, READER, "busy", LARGE, 23);
        expect_neighbours_and_end(&test);
    }
}

/* The first object has the secret, and two chunks that all versions of another file share. */
static void versions_of_another_file_still_share_their_chunks(void **state)
{
    static uint8_t bytes[2 * MIB + LARGE];
    const uint8_t versions = 6;
    struct replica_content_id content;
    struct test_bucket test;
    struct test_three *three = &test.three;
    uint64_t before;
    (void)state;
    begin_cluster(&test, 4, 0);
    test_bucket_put(&test, WRITER, WORLD_SECRET, SMALL, SMALL);
    test_fill(bytes, sizeof bytes, 1);
    for (uint8_t version = 0; version < versions; version++) {
        bytes[sizeof bytes - 1] = version;
        assert_int_equal(
            world_edit_put(three->world, WRITER, &three->views[WRITER], "table", bytes, sizeof bytes), 0);
        assert_int_equal(world_view_commit(three->world, WRITER, &three->views[WRITER]), 0);
    }
    before = world_bucket_bytes(test.bucket, TEST_BUCKET_DATA);
    assert_true(before < 3 * MIB);
    world_node_crash(three->world, WRITER, false);
    purge(&test);
    await_wiped(&test);
    assert_in_range(world_bucket_bytes(test.bucket, TEST_BUCKET_DATA), before - SMALL - 100, before);
    assert_true(world_bucket_traffic(three->world, WORLD_NODE_NONE).sent_bytes > before + 2 * MIB);
    for (uint8_t version = 0; version < versions; version++) {
        bytes[sizeof bytes - 1] = version;
        replica_merkle_content(bytes, sizeof bytes, &content);
        assert_true(test_bucket_covers(&test, 0, &content, replica_catalog_is_usable));
    }
    test_bucket_end(&test);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_tag_of_an_erased_snapshot_needs_no_further_pass),
        cmocka_unit_test(all_versions_and_abandoned_uploads_go_and_clean_objects_stay),
        cmocka_unit_test(versions_that_had_expired_go_too),
        cmocka_unit_test(a_version_that_only_one_voter_keeps_is_moved),
        cmocka_unit_test(any_voter_with_an_outdated_note_causes_another_wipe),
        cmocka_unit_test(the_next_archiver_does_not_wipe_again),
        cmocka_unit_test(a_wipe_waits_for_all_voters_and_for_the_bucket),
        cmocka_unit_test(a_replaced_voter_that_is_cut_off_repairs_nothing),
        cmocka_unit_test(a_recovered_volume_knows_of_the_purge),
        cmocka_unit_test(a_wipe_survives_crashes_and_errors_while_others_commit),
        cmocka_unit_test(versions_of_another_file_still_share_their_chunks),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
