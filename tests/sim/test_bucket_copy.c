/* Copies from a volume with a bucket into another volume. The writer is a cache without any of the data. */
#include "bucket_support.h"

#include "peer/peer.h"
#include "replica/merkle.h"
#include "replica/tree.h"

#define MIB             ((size_t)1 << 20)
#define LARGE_SIZE      (6 * MIB)
#define SMALL_SIZE      1000
#define TARGET_VOTER    1
#define WRITER          3
#define READER          4
#define SLOW_LINKS_SEED 7 /* Its answers are in flight when the requests are first repeated. */
#define CLONE_BUCKET    "s3://test/clone"

struct copying {
    struct test_bucket test;
    struct world *world;
    struct replica_id target, view;
    struct replica_content_id large;
};

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    test_bucket_configure(context, node, options);
    options->bucket.direct_bytes = SMALL_SIZE;
}

/* The origin's first objects have the large file. Its last one has the small file and much other data. */
static void begin(struct copying *copying, uint64_t seed, bool has_bucket)
{
    struct gossip_control_request create = {
        .kind = GOSSIP_CONTROL_CREATE, .name = "clone", .voters_wanted = 1, .voters_n = 1};
    struct world_options options;
    world_options_default(&options);
    if (seed == SLOW_LINKS_SEED)
        options.link.delay = (struct world_delay){.min_ms = 100, .max_ms = 120};
    options.seed = seed;
    options.nodes = 5;
    options.configure = configure;
    test_bucket_begin(&copying->test, &options);
    struct world *world = copying->world = copying->test.three.world;
    copying->large = test_bucket_publish(&copying->test, 0, "large/file", LARGE_SIZE, 1);
    test_bucket_put(&copying->test, 0, "small/file", SMALL_SIZE, 2);
    test_bucket_publish(&copying->test, 0, "z", MIB, 3);
    create.voters[0] = world_store(world, TARGET_VOTER);
    assert_int_equal(world_call_wait(world, world_cluster_control(world, 0, &create)), 0);
    world_run_for(world, 2000);
    if (has_bucket)
        test_bucket_attach(world, "clone", CLONE_BUCKET);
    copying->target =
        gossip_control_volume_by_name(gossip_peer_control(world_peer(world, WRITER)), "clone")->id;
    assert_int_equal(world_view_reload(world, WRITER, &copying->test.three.views[WRITER]), 0);
    assert_int_equal(world_view_open(world, WRITER, &copying->target, &copying->view), 0);
}

/* Copies a directory to the root of the target. */
static int copy(struct copying *copying, const char *directory)
{
    const struct replica_tree_copy_options options = {
        .source = {.view = world_view_find(copying->world, WRITER, &copying->test.three.views[WRITER]),
                   .path = {directory, strlen(directory)}},
        .target.view = world_view_find(copying->world, WRITER, &copying->view)};
    struct replica_op_list ops = {.origin = copying->test.three.volume};
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .view = copying->view, .ops = &ops};
    struct replica_tree_copy *tree;
    assert_int_equal(replica_tree_copy_new(&options, &ops, &tree), 0);
    assert_int_equal(replica_tree_copy_step(tree, SIZE_MAX), 0);
    replica_tree_copy_destroy(&tree);
    assert_int_equal(replica_op_list_finish(&ops), 0);
    const int rv = world_call_wait(copying->world, world_call_request(copying->world, WRITER, &request));
    replica_op_list_close(&ops);
    test_sound(copying->world);
    return rv;
}

static int refuse_origin(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context;
    (void)node;
    return strcmp(order->bucket, TEST_BUCKET) == 0 ? REPLICA_E_UNAVAILABLE : WORLD_BUCKET_PASS;
}

/* The file is read without the origin's prefix, and without the nodes that had its bytes. */
static void end_reading(struct copying *copying, size_t size, uint64_t seed)
{
    uint8_t *expected = malloc(size);
    struct replica_buffer bytes = {0};
    struct replica_id view;
    assert_non_null(expected);
    test_fill(expected, size, seed);
    world_bucket_set_filter(copying->world, refuse_origin, NULL);
    world_node_crash(copying->world, 0, false);
    world_node_crash(copying->world, WRITER, false);
    assert_int_equal(world_view_open(copying->world, READER, &copying->target, &view), 0);
    assert_int_equal(world_view_read(copying->world, READER, &view, "file", &bytes), 0);
    assert_int_equal(bytes.size, size);
    assert_true(memcmp(bytes.data, expected, size) == 0);
    replica_buffer_close(&bytes);
    free(expected);
    test_sound(copying->world);
    test_bucket_end(&copying->test);
}

static uint64_t copies(const struct copying *copying)
{
    return world_bucket_traffic(copying->world, WORLD_NODE_NONE).requests[GOSSIP_BUCKET_COPY];
}

static void the_server_copies_the_objects(void **state)
{
    struct copying copying;
    (void)state;
    begin(&copying, 1, true);
    world_disk_set_cache_size(copying.world, TARGET_VOTER, 2 * MIB);
    assert_int_equal(copy(&copying, "large"), 0);
    assert_int_equal(copies(&copying), 3);
    assert_false(test_bucket_node_has(&copying.test, TARGET_VOTER, &copying.large));
    assert_int_equal(world_bucket_traffic(copying.world, WRITER).sent_bytes, 0);
    copying.test.three.volume = copying.target;
    assert_true(test_bucket_covers(&copying.test, TARGET_VOTER, &copying.large, replica_catalog_is_verified));
    end_reading(&copying, LARGE_SIZE, 1);
}

static void a_repetition_that_crosses_the_answer_copies_nothing(void **state)
{
    struct copying copying;
    (void)state;
    begin(&copying, SLOW_LINKS_SEED, true);
    assert_int_equal(copy(&copying, "large"), 0);
    world_run_for(copying.world, 2000 /* ms */);
    assert_int_equal(world_bucket_duplicate_bytes(copying.test.bucket, TEST_BUCKET_DATA), 0);
    assert_int_equal(world_bucket_duplicate_bytes(copying.test.bucket, CLONE_BUCKET "/data/"), 0);
    test_bucket_end(&copying.test);
}

static void an_object_that_is_mostly_other_data_is_not_copied(void **state)
{
    struct copying copying;
    (void)state;
    begin(&copying, 2, true);
    assert_int_equal(copy(&copying, "small"), 0);
    assert_int_equal(copies(&copying), 0);
    assert_in_range(world_bucket_bytes(copying.test.bucket, CLONE_BUCKET "/data/"), SMALL_SIZE,
                    2 * SMALL_SIZE);
    end_reading(&copying, SMALL_SIZE, 2);
}

static int refuse_copies(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context;
    (void)node;
    return order->operation == GOSSIP_BUCKET_COPY ? REPLICA_E_DENIED : WORLD_BUCKET_PASS;
}

static void the_writer_uploads_what_the_server_does_not_copy(void **state)
{
    struct copying copying;
    (void)state;
    begin(&copying, 3, true);
    world_bucket_set_filter(copying.world, refuse_copies, NULL);
    assert_int_equal(copy(&copying, "large"), 0);
    assert_true(world_bucket_traffic(copying.world, WRITER).sent_bytes >= LARGE_SIZE);
    assert_false(test_bucket_node_has(&copying.test, TARGET_VOTER, &copying.large));
    end_reading(&copying, LARGE_SIZE, 1);
}

static void nothing_is_copied_for_a_writer_that_may_not_read_the_origin(void **state)
{
    struct gossip_principal principal = {.role = GOSSIP_ROLE_CACHE, .volumes_n = 1};
    struct copying copying;
    struct replica_hash hash;
    (void)state;
    begin(&copying, 4, true);
    replica_merkle_hash_bytes("clone", strlen("clone"), &hash);
    memcpy(principal.volumes[0].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE);
    world_set_principal(copying.world, WRITER, &principal);
    assert_int_equal(copy(&copying, "large"), REPLICA_E_UNAVAILABLE);
    assert_int_equal(copies(&copying), 0);
    assert_int_equal(world_bucket_count(copying.test.bucket, CLONE_BUCKET "/data/"), 0);
    test_bucket_end(&copying.test);
}

static void a_target_without_a_bucket_gets_the_bytes(void **state)
{
    struct copying copying;
    (void)state;
    begin(&copying, 5, false);
    world_node_crash(copying.world, 0, false); /* Only the bucket has the data now. */
    assert_int_equal(copy(&copying, "large"), 0);
    assert_true(test_bucket_node_has(&copying.test, TARGET_VOTER, &copying.large));
    world_node_boot(copying.world, 0);
    end_reading(&copying, LARGE_SIZE, 1);
}

/* After a failed upload the writer leaves the bucket alone, until the voter refuses the data. */
static void a_refused_copy_is_repeated_through_the_bucket(void **state)
{
    struct copying copying;
    (void)state;
    begin(&copying, 6, true);
    world_disk_set_cache_size(copying.world, TARGET_VOTER, 2 * MIB);
    world_bucket_faults(copying.test.bucket)->is_full = true;
    assert_int_equal(copy(&copying, "small"), 0);
    world_bucket_faults(copying.test.bucket)->is_full = false;
    assert_int_equal(world_view_reload(copying.world, WRITER, &copying.view), 0);
    assert_int_equal(copy(&copying, "large"), 0);
    assert_int_equal(copies(&copying), 3);
    end_reading(&copying, LARGE_SIZE, 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_server_copies_the_objects),
        cmocka_unit_test(a_repetition_that_crosses_the_answer_copies_nothing),
        cmocka_unit_test(an_object_that_is_mostly_other_data_is_not_copied),
        cmocka_unit_test(the_writer_uploads_what_the_server_does_not_copy),
        cmocka_unit_test(nothing_is_copied_for_a_writer_that_may_not_read_the_origin),
        cmocka_unit_test(a_target_without_a_bucket_gets_the_bytes),
        cmocka_unit_test(a_refused_copy_is_repeated_through_the_bucket),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
