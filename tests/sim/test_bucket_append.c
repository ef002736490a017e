/* A growing file uploads about what was appended (gossip/src/bucket/write/bucket_append.h). */
#include "point_support.h"

#include "peer/peer.h"
#include "replica/merkle.h"
#include "sim/purge.h"

#define STEP       ((size_t)200)
#define BY_VOTERS  ((size_t)10000) /* Such a file goes through the backlog, … */
#define BY_WRITER  ((size_t)50000) /* … and the writer uploads this one. */
#define TWO_CHUNKS (REPLICA_CHUNK_SIZE + BY_WRITER)
#define SEED       1
#define SETTLE_MS  (2 * TEST_BUCKET_ARCHIVE_MS)
#define COLLECT_MS (4 * (TEST_BUCKET_GRACE_MS + TEST_BUCKET_COLLECT_MS))

enum { VOTERS = 3, WRITER = VOTERS, READER, NODES };

struct log {
    struct test_bucket test;
    struct world *world;
    struct replica_content_id versions[64];
    size_t n, size;
};

static void append(struct log *log, size_t node, size_t times, uint64_t pause_ms)
{
    while (times-- > 0) {
        assert_true(log->n < sizeof log->versions / sizeof *log->versions);
        log->size += STEP;
        log->versions[log->n++] = test_bucket_publish(&log->test, node, "log", log->size, SEED);
        world_run_for(log->world, pause_ms);
    }
}

/* The first append enables the feature. */
static void begin(struct log *log, size_t size,
                  void (*configure)(void *, size_t, struct gossip_peer_options *))
{
    struct world_options options;
    world_options_default(&options);
    options.nodes = NODES;
    options.founders = VOTERS;
    options.configure = configure;
    *log = (struct log){.size = size};
    test_bucket_begin(&log->test, &options);
    log->world = log->test.three.world;
    append(log, WRITER, 2, SETTLE_MS);
}

static uint64_t data_bytes(const struct log *log)
{
    return world_bucket_bytes(log->test.bucket, TEST_BUCKET_DATA);
}

static int note_usable(void *context, const struct replica_location *location)
{
    if (!location->is_retired)
        *(struct replica_location *)context = *location;
    return 0;
}

static struct replica_location last_location(const struct log *log)
{
    const struct replica_volume *replica = world_volume(log->world, 0, &log->test.three.volume);
    struct replica_location location = {.is_retired = true};
    assert_int_equal(
        replica_catalog_locations(replica_volume_map(replica), replica_volume_state(replica)->applied_seq,
                                  &log->versions[log->n - 1], &(size_t){0}, note_usable, &location),
        0);
    assert_false(location.is_retired);
    return location;
}

/* The path of the object with the second part of the newest version. */
static struct replica_object_range find_part(const struct log *log, char ret_path[WORLD_BUCKET_PATH_SIZE])
{
    const struct replica_prefix prefix = last_location(log).extent.prefix;
    assert_true(prefix.n >= 2);
    strcpy(ret_path, TEST_BUCKET "/");
    replica_catalog_object_key(&prefix.parts[1].object, ret_path + strlen(ret_path));
    return prefix.parts[1];
}

/* A voter would serve a small file itself. */
static void evict_copies(struct log *log)
{
    for (size_t node = 0; node < VOTERS; node++)
        (void)replica_contents_remove(world_peer(log->world, node)->contents, &log->versions[log->n - 1]);
    /* The first version came with its commit. */
    (void)replica_contents_remove(world_peer(log->world, READER)->contents, &log->versions[0]);
}

/* A cold reader gets the file from the bucket with few requests. */
static void end(struct log *log)
{
    world_node_crash(log->world, WRITER, false);
    world_run_for(log->world, SETTLE_MS);
    evict_copies(log);
    test_bucket_see(&log->test, READER, "log", log->size, SEED);
    const struct world_bucket_traffic traffic = world_bucket_traffic(log->world, READER);
    assert_true(traffic.requests[GOSSIP_BUCKET_GET] <= REPLICA_PREFIX_PARTS_MAX);
    assert_in_range(traffic.requests[GOSSIP_BUCKET_FETCH], 1, replica_extent_slots(log->size));
    assert_int_equal(test_bucket_verify(&log->test), 0);
    test_sound(log->world);
    test_bucket_end(&log->test);
}

static void expect_all_versions(struct log *log)
{
    for (size_t i = 0; i < log->n; i++)
        assert_true(test_bucket_covers(&log->test, 0, &log->versions[i], replica_catalog_is_usable));
}

static void each_route_uploads_about_what_was_appended(void **state)
{
    static const size_t SIZES[] = {BY_VOTERS, BY_WRITER, TWO_CHUNKS};
    (void)state;
    for (size_t i = 0; i < sizeof SIZES / sizeof *SIZES; i++) {
        struct log log;
        struct replica_contents_totals totals;
        begin(&log, SIZES[i], NULL);
        const uint64_t before = data_bytes(&log);
        append(&log, WRITER, 16, SETTLE_MS);
        assert_in_range(data_bytes(&log) - before, 16 * STEP, 5 * 16 * STEP);
        replica_contents_totals(world_peer(log.world, 0)->table.contents, &totals);
        assert_in_range(totals.bytes, 0, 4 * log.size);
        assert_int_equal(
            replica_volume_state(world_volume(log.world, 0, &log.test.three.volume))->totals.history_bytes,
            0);
        world_run_for(log.world, COLLECT_MS);
        assert_in_range(data_bytes(&log) - before, 16 * STEP, 5 * 16 * STEP);
        expect_all_versions(&log);
        end(&log);
    }
}

static void backlog_of_many_versions_is_uploaded_once(void **state)
{
    static const size_t SIZES[] = {BY_VOTERS, REPLICA_CHUNK_SIZE - 6 * STEP};
    (void)state;
    for (size_t i = 0; i < sizeof SIZES / sizeof *SIZES; i++) {
        struct log log;
        begin(&log, SIZES[i], NULL);
        const uint64_t before = data_bytes(&log);
        world_bucket_faults(log.test.bucket)->is_down = true;
        append(&log, WRITER, 8, 100);
        world_bucket_faults(log.test.bucket)->is_down = false;
        world_run_for(log.world, 40000);
        assert_in_range(data_bytes(&log) - before, 8 * STEP,
                        16 * STEP + (i == 0 ? 0 : SIZES[i] /* It was only claimed. */));
        expect_all_versions(&log);
        end(&log);
    }
}

static void configure_large_objects(void *context, size_t node, struct gossip_peer_options *options)
{
    test_bucket_configure(context, node, options);
    options->bucket.object_bytes = 16 * REPLICA_CHUNK_SIZE;
}

static void eight_full_chunks_get_one_location(void **state)
{
    struct log log;
    (void)state;
    begin(&log, BY_WRITER, configure_large_objects);
    for (size_t chunks = 1; chunks <= 8; chunks++) {
        log.size = chunks * REPLICA_CHUNK_SIZE - STEP;
        append(&log, WRITER, 1, SETTLE_MS);
    }
    assert_int_equal(last_location(&log).extent.first, 0);
    end(&log);
}

static void rewritten_file_gets_no_prefix(void **state)
{
    struct log log;
    (void)state;
    begin(&log, BY_VOTERS, NULL);
    test_bucket_publish(&log.test, WRITER, "log", log.size + 1, SEED + 1);
    world_run_for(log.world, SETTLE_MS);
    append(&log, WRITER, 1, SETTLE_MS);
    assert_int_equal(last_location(&log).extent.prefix.n, 0);
    append(&log, WRITER, 1, SETTLE_MS);
    end(&log);
}

static uint64_t count_gets(struct log *log, uint64_t seed)
{
    const uint64_t before = world_bucket_traffic(log->world, READER).requests[GOSSIP_BUCKET_GET];
    world_run_for(log->world, SETTLE_MS);
    evict_copies(log);
    test_bucket_see(&log->test, READER, "log", log->size, seed);
    return world_bucket_traffic(log->world, READER).requests[GOSSIP_BUCKET_GET] - before;
}

static void follower_downloads_only_new_parts_unless_the_file_was_replaced(void **state)
{
    struct log log;
    (void)state;
    begin(&log, BY_VOTERS, NULL);
    append(&log, WRITER, 2, SETTLE_MS);
    assert_int_equal(count_gets(&log, SEED), last_location(&log).extent.prefix.n);
    append(&log, WRITER, 1, 0);
    assert_int_equal(count_gets(&log, SEED), 0);
    log.versions[0] = test_bucket_publish(&log.test, WRITER, "log", log.size - STEP, SEED + 1);
    world_run_for(log.world, SETTLE_MS);
    log.size += STEP;
    log.versions[log.n++] = test_bucket_publish(&log.test, WRITER, "log", log.size, SEED + 1);
    assert_int_equal(count_gets(&log, SEED + 1), 1);
    test_sound(log.world);
    test_bucket_end(&log.test);
}

static void voter_builds_on_no_claim(void **state)
{
    struct log log;
    (void)state;
    begin(&log, BY_WRITER, NULL);
    assert_int_equal(world_view_reload(log.world, 0, &log.test.three.views[0]), 0);
    append(&log, 0, 1, SETTLE_MS);
    assert_int_equal(last_location(&log).extent.prefix.n, 0);
    append(&log, 0, 1, SETTLE_MS);
    assert_int_equal(last_location(&log).extent.prefix.n, 1);
    end(&log);
}

static void writer_builds_on_no_claim_of_another_node(void **state)
{
    struct log log;
    (void)state;
    begin(&log, BY_WRITER, NULL);
    assert_int_equal(world_view_reload(log.world, READER, &log.test.three.views[READER]), 0);
    append(&log, READER, 1, SETTLE_MS);
    assert_int_equal(last_location(&log).extent.prefix.n, 0);
    test_bucket_end(&log.test);
}

static void append_does_not_rely_on_a_missing_object(void **state)
{
    char path[WORLD_BUCKET_PATH_SIZE];
    struct log log;
    (void)state;
    begin(&log, BY_WRITER, NULL);
    append(&log, WRITER, 3, SETTLE_MS);
    (void)find_part(&log, path);
    assert_true(world_bucket_remove(log.test.bucket, path));
    append(&log, WRITER, 1, SETTLE_MS);
    assert_int_equal(last_location(&log).extent.prefix.n, 0);
    assert_false(test_bucket_node_has(&log.test, 1, &log.versions[log.n - 1]));
    (void)test_bucket_verify(&log.test);
    end(&log);
}

static void damaged_part_is_repaired(void **state)
{
    char path[WORLD_BUCKET_PATH_SIZE];
    struct log log;
    (void)state;
    begin(&log, BY_VOTERS, NULL);
    append(&log, WRITER, 3, SETTLE_MS);
    const uint32_t offset = find_part(&log, path).offset;
    assert_true(world_bucket_flip(log.test.bucket, path, offset));
    assert_true(test_bucket_verify(&log.test) > 0);
    expect_all_versions(&log);
    end(&log);
}

static void configure_forgetting(void *context, size_t node, struct gossip_peer_options *options)
{
    test_bucket_configure(context, node, options);
    test_forget_soon(context, node, options);
}

/* Only the newest version is left, so the object is in use only as a prefix. */
static void retired_prefix_stays_while_it_is_needed(void **state)
{
    struct test_point_filter no_repacking = {REPLICA_CATALOG_DATA, REPLICA_E_UNAVAILABLE};
    struct replica_op_list ops = {.op_count = 0};
    char path[WORLD_BUCKET_PATH_SIZE];
    struct log log;
    (void)state;
    begin(&log, BY_VOTERS, configure_forgetting);
    append(&log, WRITER, 10, SETTLE_MS);
    for (size_t node = 0; node < NODES; node++)
        assert_int_equal(world_view_reload(log.world, node, &log.test.three.views[node]), 0);
    world_run_for(log.world, 3 * COLLECT_MS);
    assert_in_range(world_bucket_count(log.test.bucket, TEST_BUCKET_DATA), 3, REPLICA_PREFIX_PARTS_MAX + 1);

    const struct replica_id object = find_part(&log, path).object;
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .volume = log.test.three.volume, .ops = &ops};
    world_bucket_set_filter(log.world, test_point_filter_puts, &no_repacking);
    assert_int_equal(replica_catalog_edit_retire(&ops, &object), 0);
    assert_int_equal(replica_op_list_finish(&ops), 0);
    assert_int_equal(world_call_wait(log.world, world_call_request(log.world, 0, &request)), 0);
    replica_op_list_close(&ops);
    world_run_for(log.world, COLLECT_MS);
    assert_int_equal(world_bucket_count(log.test.bucket, path), 1);

    world_bucket_set_filter(log.world, NULL, NULL);
    world_run_for(log.world, COLLECT_MS);
    assert_int_equal(world_bucket_count(log.test.bucket, path), 0);
    end(&log);
}

static bool is_secret_gone(void *context)
{
    const struct log *log = context;
    uint8_t mark[WORLD_SECRET_BYTES];
    test_fill(mark, sizeof mark, SEED + 1);
    return !world_purge_finds_in_bucket(log->test.bucket, TEST_BUCKET, mark);
}

/* The secret is as large as the overlap of the versions that share its object. */
static void purge_of_a_neighbour_moves_only_the_later_parts(void **state)
{
    struct log log;
    (void)state;
    begin(&log, BY_VOTERS, NULL);
    test_bucket_put(&log.test, WRITER, WORLD_SECRET, 2 * STEP, SEED + 1);
    append(&log, WRITER, 3, SETTLE_MS);
    assert_false(is_secret_gone(&log));
    const uint64_t before = data_bytes(&log);
    assert_int_equal(world_view_reload(log.world, 0, &log.test.three.views[0]), 0);
    assert_int_equal(
        world_call_wait(log.world, world_purge_start(log.world, 0, &log.test.three.views[0], WORLD_SECRET)),
        0);
    assert_true(world_run_until(log.world, is_secret_gone, &log, COLLECT_MS));
    assert_in_range(data_bytes(&log), 0, before + 10 * STEP);
    expect_all_versions(&log);
    end(&log);
}

/* The leaf ids of the large file make its object's head as long as the index of a pack. */
static void purge_moves_no_large_file_that_was_uploaded_with_a_growing_one(void **state)
{
    char path[WORLD_BUCKET_PATH_SIZE] = TEST_BUCKET "/";
    struct log log;

    (void)state;
    begin(&log, BY_WRITER, configure_large_objects);
    log.versions[log.n++] =
        test_bucket_put(&log.test, WRITER, "large", 8 * REPLICA_CHUNK_SIZE - BY_WRITER, SEED + 2);
    for (size_t i = 0; i < 2; i++)
        test_bucket_publish(&log.test, WRITER, "growing", BY_WRITER + i * STEP, SEED + 3);
    test_bucket_publish(&log.test, WRITER, WORLD_SECRET, BY_WRITER, SEED + 1);
    world_run_for(log.world, SETTLE_MS);

    const struct replica_id object = last_location(&log).object;
    replica_catalog_object_key(&object, path + strlen(path));
    assert_int_equal(world_view_reload(log.world, 0, &log.test.three.views[0]), 0);
    assert_int_equal(
        world_call_wait(log.world, world_purge_start(log.world, 0, &log.test.three.views[0], WORLD_SECRET)),
        0);
    assert_true(world_run_until(log.world, is_secret_gone, &log, COLLECT_MS));
    world_run_for(log.world, COLLECT_MS);

    assert_int_equal(world_bucket_count(log.test.bucket, path), 1);
    test_bucket_end(&log.test);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_route_uploads_about_what_was_appended),
        cmocka_unit_test(backlog_of_many_versions_is_uploaded_once),
        cmocka_unit_test(eight_full_chunks_get_one_location),
        cmocka_unit_test(rewritten_file_gets_no_prefix),
        cmocka_unit_test(follower_downloads_only_new_parts_unless_the_file_was_replaced),
        cmocka_unit_test(voter_builds_on_no_claim),
        cmocka_unit_test(writer_builds_on_no_claim_of_another_node),
        cmocka_unit_test(append_does_not_rely_on_a_missing_object),
        cmocka_unit_test(damaged_part_is_repaired),
        cmocka_unit_test(retired_prefix_stays_while_it_is_needed),
        cmocka_unit_test(purge_of_a_neighbour_moves_only_the_later_parts),
        cmocka_unit_test(purge_moves_no_large_file_that_was_uploaded_with_a_growing_one),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
