/* Commits of data that the catalog locates in objects which somebody has deleted or truncated. */
#include "bucket_support.h"

#include "peer/peer.h"

#include <stdio.h>

#define MIB         ((size_t)1 << 20)
#define SMALL       20000 /* bytes; goes to the voters */
#define VOTERS      3
#define WRITER      3
#define READER      4
#define NODES       5
#define ARCHIVED_MS (3 * TEST_BUCKET_ARCHIVE_MS)

/* Afterwards no voter has a copy of what the bucket is believed to have. */
static void archive_and_evict(struct test_bucket *test)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELEASE};
    struct world *world = test->three.world;
    world_run_for(world, ARCHIVED_MS);
    for (size_t node = 0; node < VOTERS; node++)
        assert_int_equal(world_call_wait(world, world_call_request(world, node, &request)), 0);
}

static void begin_with_damage(struct test_bucket *test, size_t writer, size_t size, bool truncates)
{
    test_bucket_default(test, 1 /* seed */, NODES);
    test_bucket_publish(test, writer, "a", size, 1 /* seed */);
    archive_and_evict(test);
    assert_int_equal(world_view_reload(test->three.world, WRITER, &test->three.views[WRITER]), 0);
    for (size_t i = world_bucket_count(test->bucket, TEST_BUCKET_DATA); i > 0; i--) {
        char path[WORLD_BUCKET_PATH_SIZE];
        snprintf(path, sizeof path, "%s", world_bucket_object(test->bucket, TEST_BUCKET_DATA, i - 1)->path);
        assert_true(world_bucket_remove(test->bucket, path));
        if (truncates)
            world_bucket_write(test->bucket, path, "x", 1);
    }
}

/* Writes a file as the node's fs.put does, which offers its data. */
static int try_put(struct test_bucket *test, const char *path, size_t size)
{
    struct world *world = test->three.world;
    const struct replica_content_id content = test_bucket_put(test, WRITER, path, size, 1 /* seed */);
    const struct gossip_peer_request offer = {
        .kind = GOSSIP_PEER_OFFER, .volume = test->three.volume, .offered = &content, .offered_n = 1};
    assert_int_equal(world_call_wait(world, world_call_request(world, WRITER, &offer)), 0);
    const int rv = world_view_commit(world, WRITER, &test->three.views[WRITER]);
    test_sound(world);
    return rv;
}

static void put_again(struct test_bucket *test, const char *path, size_t size)
{
    assert_int_equal(try_put(test, path, size), 0);
}

static void end_without_writer(struct test_bucket *test, size_t size)
{
    world_node_crash(test->three.world, WRITER, false);
    archive_and_evict(test);
    assert_true(world_bucket_bytes(test->bucket, TEST_BUCKET_DATA) > size);
    test_bucket_see(test, READER, "a", size, 1 /* seed */);
    test_bucket_end(test);
}

static void the_same_data_is_stored_again(void **state)
{
    static const struct {
        size_t first_writer, size;
        bool truncates;
    } CASES[] = {{WRITER, 3 * MIB, false}, {0, MIB, false}, {WRITER, MIB, true}, {WRITER, SMALL, false}};
    (void)state;
    for (size_t i = 0; i < sizeof CASES / sizeof CASES[0]; i++) {
        struct test_bucket test;
        begin_with_damage(&test, CASES[i].first_writer, CASES[i].size, CASES[i].truncates);
        put_again(&test, "b", CASES[i].size);
        if (CASES[i].size != SMALL)
            assert_true(world_bucket_bytes(test.bucket, TEST_BUCKET_DATA) > CASES[i].size);
        end_without_writer(&test, CASES[i].size);
    }
}

static void a_longer_version_inherits_no_missing_chunks(void **state)
{
    struct test_bucket test;
    (void)state;
    begin_with_damage(&test, WRITER, 3 * MIB, false);
    test_bucket_publish(&test, WRITER, "a", 4 * MIB, 1 /* seed */);
    end_without_writer(&test, 4 * MIB);
}

static void a_writer_without_the_bucket_gives_the_data_to_the_voters(void **state)
{
    struct test_bucket test;
    (void)state;
    begin_with_damage(&test, WRITER, MIB, false);
    world_bucket_set_reachable(test.three.world, WRITER, false);
    put_again(&test, "b", MIB);
    end_without_writer(&test, MIB);
}

static uint64_t count_heads(const struct test_bucket *test)
{
    return world_bucket_traffic(test->three.world, WORLD_NODE_NONE).requests[GOSSIP_BUCKET_HEAD];
}

static void an_intact_object_costs_one_request_and_a_rename_none(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 2 /* seed */, NODES);
    struct world *world = test.three.world;
    put_again(&test, "a", MIB);
    assert_int_equal(count_heads(&test), 1 /* of its registration */);
    put_again(&test, "b", MIB);
    assert_int_equal(count_heads(&test), 2);
    assert_int_equal(
        world_call_wait(world, world_edit_rename_start(world, WRITER, &test.three.views[WRITER], "b", "c")),
        0);
    assert_int_equal(world_view_commit(world, WRITER, &test.three.views[WRITER]), 0);
    assert_int_equal(count_heads(&test), 2);
    assert_int_equal(world_bucket_count(test.bucket, TEST_BUCKET_DATA), 1);
    test_bucket_end(&test);
}

static int hold_heads(void *path, size_t node, const struct gossip_bucket_order *order)
{
    (void)node;
    return order->operation == GOSSIP_BUCKET_HEAD && strstr(path, order->key) != NULL ? WORLD_BUCKET_HOLD
                                                                                      : WORLD_BUCKET_PASS;
}

static void a_silent_bucket_retires_nothing(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 3 /* seed */, NODES);
    const struct replica_content_id content = test_bucket_publish(&test, WRITER, "a", MIB, 1 /* seed */);
    char path[WORLD_BUCKET_PATH_SIZE];
    snprintf(path, sizeof path, "%s", world_bucket_object(test.bucket, TEST_BUCKET_DATA, 0)->path);
    world_bucket_set_filter(test.three.world, hold_heads, path);
    world_bucket_set_reachable(test.three.world, WRITER, false);
    assert_int_equal(try_put(&test, "b", MIB), REPLICA_E_UNAVAILABLE);
    assert_true(test_bucket_covers(&test, WRITER, &content, replica_catalog_is_usable));
    test_bucket_end(&test);
}

static int find_nothing(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context;
    (void)node;
    (void)order;
    return REPLICA_E_NOTFOUND;
}

static void a_server_that_answers_404_to_everything_retires_nothing(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 4 /* seed */, NODES);
    const struct replica_content_id content = test_bucket_publish(&test, WRITER, "a", MIB, 1 /* seed */);
    world_bucket_set_filter(test.three.world, find_nothing, NULL);
    assert_int_equal(try_put(&test, "b", MIB), REPLICA_E_UNAVAILABLE);
    assert_true(test_bucket_covers(&test, WRITER, &content, replica_catalog_is_usable));
    test_bucket_end(&test);
}

/* AWS answers 403 for a missing object unless the caller may list the whole bucket. */
static int deny_missing(void *bucket, size_t node, const struct gossip_bucket_order *order)
{
    char path[sizeof TEST_BUCKET + sizeof order->key];
    (void)node;
    snprintf(path, sizeof path, TEST_BUCKET "/%s", order->key);
    return order->operation == GOSSIP_BUCKET_HEAD && world_bucket_count(bucket, path) == 0
               ? REPLICA_E_DENIED
               : WORLD_BUCKET_PASS;
}

/* The second size makes a longer version, which would inherit chunks. */
static void unconfirmed_data_is_uploaded_again(void **state)
{
    (void)state;
    for (size_t size = 3 * MIB; size <= 4 * MIB; size += MIB) {
        struct test_bucket test;
        begin_with_damage(&test, WRITER, 3 * MIB, false);
        world_bucket_set_filter(test.three.world, deny_missing, test.bucket);
        if (size == 3 * MIB)
            put_again(&test, "a", size);
        else
            test_bucket_publish(&test, WRITER, "a", size, 1 /* seed */);
        end_without_writer(&test, size);
    }
}

/* Neither a second attempt nor a restart makes the writer forget that it has written the data. */
static void a_rewrite_fails_during_an_outage_but_a_rename_does_not(void **state)
{
    struct test_bucket test;
    (void)state;
    begin_with_damage(&test, WRITER, SMALL, false);
    struct world *world = test.three.world;
    const struct replica_id *view = &test.three.views[WRITER];
    world_bucket_faults(test.bucket)->is_down = true;
    assert_int_equal(world_call_wait(world, world_edit_rename_start(world, WRITER, view, "a", "b")), 0);
    assert_int_equal(world_view_commit(world, WRITER, view), 0);
    assert_int_equal(try_put(&test, "a", SMALL), REPLICA_E_UNAVAILABLE);
    assert_int_equal(world_view_commit(world, WRITER, view), REPLICA_E_UNAVAILABLE);
    world_node_crash(world, WRITER, false);
    world_node_boot(world, WRITER);
    world_run_for(world, 5000);
    assert_int_equal(world_view_commit(world, WRITER, view), REPLICA_E_UNAVAILABLE);
    world_bucket_faults(test.bucket)->is_down = false;
    assert_int_equal(world_view_commit(world, WRITER, view), 0);
    end_without_writer(&test, SMALL);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_same_data_is_stored_again),
        cmocka_unit_test(a_longer_version_inherits_no_missing_chunks),
        cmocka_unit_test(a_writer_without_the_bucket_gives_the_data_to_the_voters),
        cmocka_unit_test(an_intact_object_costs_one_request_and_a_rename_none),
        cmocka_unit_test(a_silent_bucket_retires_nothing),
        cmocka_unit_test(a_server_that_answers_404_to_everything_retires_nothing),
        cmocka_unit_test(unconfirmed_data_is_uploaded_again),
        cmocka_unit_test(a_rewrite_fails_during_an_outage_but_a_rename_does_not),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
