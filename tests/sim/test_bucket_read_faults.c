/* Reading from a bucket that fails or cannot be reached, and the presigned URLs of readers. */
#include "read_support.h"

#include "transfer/swarm_import_job.h"

#include "bucket/read/bucket_read.h"

#include <stdio.h>

/* The fetch fails with a reason that has this text. */
static void expect_failure(struct test_bucket *test, const struct replica_content_id *content, int code,
                           const char *text)
{
    struct world_call *call = test_read_start_fetch(test, READER, content);
    const uint64_t began_ms = world_now(test->three.world);
    const int rv = world_call_wait(test->three.world, call);
    const struct replica_buffer *answer = world_call_answer(call);
    test_sound(test->three.world);
    assert_int_equal(rv, code);
    assert_in_range(world_now(test->three.world) - began_ms, 0,
                    code == REPLICA_E_ABSENT ? 4000 : 29000 /* A node gives up after 30 s. */);
    assert_non_null(memmem(answer->data, answer->size, text, strlen(text)));
}

static void a_node_without_access_reads_through_voters_with_less_capacity(void **state)
{
    const size_t size = 40 * MIB;
    struct test_bucket test;
    (void)state;
    test_read_begin(&test, 1);
    for (size_t node = 0; node < VOTERS; node++) {
        world_node_crash(test.three.world, node, true);
        world_disk_set_cache_size(test.three.world, node, 10 * MIB);
        world_node_boot(test.three.world, node);
    }
    world_run_for(test.three.world, 3000);
    test_bucket_put(&test, WRITER, "small", FILE_BYTES, 2 /* seed */);
    test_read_publish_cold(&test, 1, size);
    world_bucket_set_reachable(test.three.world, READER, false);
    test_bucket_see(&test, READER, "large", size, 1 /* seed */);
    test_bucket_see(&test, READER, "small", FILE_BYTES, 2 /* seed */);
    assert_int_equal(test_read_downloaded(&test, 1), 0);
    assert_in_range(test_read_traffic_of(&test, 0, VOTERS).received_bytes, size, size + size / 4);
    test_bucket_end(&test);
}

static int hold_all_downloads(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context, (void)node;
    return order->operation == GOSSIP_BUCKET_FETCH ? WORLD_BUCKET_HOLD : WORLD_BUCKET_PASS;
}

static void an_outage_is_an_error_that_names_the_bucket(void **state)
{
    struct test_bucket test;
    (void)state;
    test_read_begin(&test, 2);
    const struct replica_content_id small = test_bucket_put(&test, WRITER, "small", FILE_BYTES, 2 /* seed */),
                                    cached = test_bucket_put(&test, WRITER, "cached", 2 * MIB, 3 /* seed */),
                                    large = test_read_publish_cold(&test, 2, 3 * MIB);
    test_read_expect_done(&test, test_read_start_fetch(&test, READER + 1, &cached));
    world_bucket_faults(test.bucket)->is_down = true;
    expect_failure(&test, &large, REPLICA_E_UNAVAILABLE, TEST_BUCKET_DATA);
    expect_failure(&test, &small, REPLICA_E_UNAVAILABLE, TEST_BUCKET_DATA);
    test_read_fetch_on_all(&test, 1, &cached); /* A peer still serves. */

    world_bucket_faults(test.bucket)->is_down = false;
    world_run_for(test.three.world, 60000);
    world_bucket_set_filter(test.three.world, hold_all_downloads, NULL);
    expect_failure(&test, &large, REPLICA_E_UNAVAILABLE, "has sent no data");

    world_bucket_set_filter(test.three.world, NULL, NULL);
    world_bucket_release(test.three.world);
    test_read_fetch_on_all(&test, 1, &large);
    test_read_fetch_on_all(&test, 1, &small);
    test_bucket_end(&test);
}

static void damage_and_expect_failure(size_t size, bool removes)
{
    char path[WORLD_BUCKET_PATH_SIZE];
    struct test_bucket test;
    test_read_begin(&test, 2);
    const struct replica_content_id content = test_read_publish_cold(&test, 1, size);
    const struct world_object *object = world_bucket_object(test.bucket, TEST_BUCKET_DATA, 0);
    snprintf(path, sizeof path, "%s", object->path);
    assert_true(removes ? world_bucket_remove(test.bucket, path)
                        : world_bucket_flip(test.bucket, path, object->size - 1));
    expect_failure(&test, &content, REPLICA_E_ABSENT, path);
    assert_false(test_bucket_node_has(&test, READER, &content));
    test_bucket_end(&test);
}

static void a_missing_or_changed_object_is_an_error_that_names_it(void **state)
{
    (void)state;
    damage_and_expect_failure(3 * MIB, true);
    damage_and_expect_failure(3 * MIB, false);
    damage_and_expect_failure(100 * 1024, true);
    damage_and_expect_failure(100 * 1024, false);
}

static int drop_replication_to_reader(void *context, size_t from, size_t to, enum gossip_module module,
                                      uint8_t type)
{
    (void)from, (void)type;
    return *(const bool *)context && to == READER && module == GOSSIP_MODULE_REPLICATION;
}

/* The reader knows only the first copy of a content, as after an object was repacked. */
static void find_second_copy(size_t size)
{
    char path[WORLD_BUCKET_PATH_SIZE];
    struct test_bucket test;
    bool drops = true;
    test_read_begin(&test, 2);
    struct world *world = test.three.world;
    const struct replica_content_id content = test_read_publish_cold(&test, 2, size);
    snprintf(path, sizeof path, "%s", world_bucket_object(test.bucket, TEST_BUCKET_DATA, 0)->path);
    world_network_set_filter(world, drop_replication_to_reader, &drops);
    test_bucket_publish(&test, READER + 1, "copy", size, 1 /* seed */);
    world_node_leave(world, READER + 1);
    world_run_for(world, 2000);
    assert_true(world_bucket_remove(test.bucket, path));
    drops = false;
    test_read_fetch_on_all(&test, 1, &content);
    test_read_expect_downloaded_once(&test, 1, size);
    test_bucket_end(&test);
}

static void a_reader_reloads_to_find_another_location(void **state)
{
    (void)state;
    find_second_copy(3 * MIB);
    find_second_copy(100 * 1024);
}

static void reads_survive_errors_and_wrong_bytes_of_the_bucket(void **state)
{
    const size_t size = 16 * MIB;
    struct test_bucket test;
    (void)state;
    test_read_begin(&test, 3);
    const struct replica_content_id content = test_read_publish_cold(&test, 3, size);
    *world_bucket_faults(test.bucket) =
        (struct world_bucket_faults){.error_percent = 10, .cut_percent = 10, .wrong_percent = 20};
    test_read_fetch_on_all(&test, 3, &content);
    for (size_t i = 0; i < 3; i++)
        test_bucket_see(&test, READER + i, "large", size, 1 /* seed */);
    test_bucket_end(&test);
}

/* URLs */

static uint64_t count_signed(const struct test_bucket *test)
{
    return world_bucket_traffic(test->three.world, WORLD_NODE_NONE).requests[GOSSIP_BUCKET_PRESIGN_GET];
}

static void read_chunk(struct test_bucket *test, const struct replica_content_id *content, uint32_t chunk)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH,
                                          .volume = test->three.volume,
                                          .content = *content,
                                          .first = chunk,
                                          .count = 1,
                                          .is_exact = true};
    test_read_expect_done(test, world_call_request(test->three.world, READER, &request));
}

static void configure_short_urls(void *context, size_t node, struct gossip_peer_options *options)
{
    test_read_configure(context, node, options);
    options->bucket.url_ms = 20000;
}

static void a_url_is_reused_until_shortly_before_it_expires(void **state)
{
    struct test_bucket test;
    (void)state;
    test_read_begin_with(&test, 1, GBIT, configure_short_urls);
    const struct replica_content_id content = test_read_publish_cold(&test, 1, 4 * MIB);
    read_chunk(&test, &content, 3);
    const uint64_t signed_n = count_signed(&test);
    world_run_for(test.three.world, 14000);
    read_chunk(&test, &content, 1);
    assert_int_equal(count_signed(&test), signed_n);
    world_run_for(test.three.world, 1000);
    read_chunk(&test, &content, 2);
    assert_int_equal(count_signed(&test), signed_n + 1);
    test_bucket_end(&test);
}

/* Sends READ_URLS to a voter. Returns how many URLs the voter has signed. */
static uint64_t ask_for_url(struct test_bucket *test, const struct gossip_principal *from,
                            const struct replica_id *object)
{
    const uint64_t before = count_signed(test);
    struct replica_buffer payload = {.size = 0}, message = {.size = 0};
    replica_pack_array(&payload, 1);
    replica_pack_id(&payload, object);
    replica_pack_array(&message, 4);
    replica_pack_id(&message, &test->three.volume);
    replica_pack_id(&message, object); /* the id of the call */
    replica_pack_int(&message, BUCKET_METHOD_READ_URLS);
    replica_pack_bin(&message, payload.data, payload.size);
    world_say(test->three.world, 0, from, GOSSIP_MODULE_BUCKET, 1 /* ASK */, &message, NULL);
    world_run_for(test->three.world, 100);
    replica_buffer_close(&payload);
    replica_buffer_close(&message);
    return count_signed(test) - before;
}

static void a_voter_signs_only_catalogued_objects_for_readers_of_the_volume(void **state)
{
    struct gossip_principal from = {.role = GOSSIP_ROLE_CACHE};
    struct replica_id object;
    struct test_bucket test;
    (void)state;
    test_read_begin(&test, 1);
    test_read_publish_cold(&test, 1, MIB);
    from.store = world_store(test.three.world, READER);
    assert_int_equal(replica_id_parse(world_bucket_object(test.bucket, TEST_BUCKET_DATA, 0)->path +
                                          strlen(TEST_BUCKET_DATA),
                                      &object),
                     0);
    assert_int_equal(ask_for_url(&test, &from, &object), 0);
    from.every_volume = true;
    assert_int_equal(ask_for_url(&test, &from, &object), 1);
    object.bytes[0] ^= 1;
    assert_int_equal(ask_for_url(&test, &from, &object), 0);
    test_bucket_end(&test);
}

/* Returns a holder of the fetch among the nodes [first, end), or NULL. */
static const struct swarm_holder *find_holder(struct world *world, const struct swarm_fetch *fetch,
                                              size_t first, size_t end)
{
    for (size_t node = first; node < end; node++) {
        const struct replica_id store = world_store(world, node);
        const struct swarm_holder *holder = swarm_holder_find(fetch, &store);
        if (holder != NULL)
            return holder;
    }
    return NULL;
}

/* Otherwise, any reader could stop the downloads of its neighbours. */
static void only_a_voter_can_make_a_reader_pause(void **state)
{
    struct test_bucket test;
    (void)state;

    test_read_begin(&test, 2 /* readers */);
    struct world *world = test.three.world;
    const struct replica_content_id content = test_read_publish_cold(&test, 2, 12 * MIB);
    struct world_call *first = test_read_start_fetch(&test, READER + 1, &content);
    world_run_for(world, 20);
    struct world_call *second = test_read_start_fetch(&test, READER, &content);
    world_run_for(world, 100);

    struct gossip_swarm *swarm = (struct gossip_swarm *)gossip_peer_swarm(world_peer(world, READER));
    const struct swarm_fetch *fetch = swarm_fetch_find(swarm, &content);
    assert_true(swarm_import_is_active(fetch));
    const struct swarm_holder *reader = find_holder(world, fetch, READER + 1, READER + 2);
    const struct swarm_holder *voter = find_holder(world, fetch, 0, VOTERS);
    assert_non_null(reader);
    assert_non_null(voter);

    swarm_crowd_on_map(swarm, reader, 1000 /* ms */);
    assert_int_equal(swarm->imports->crowd.turn_ms, 0);
    swarm_crowd_on_map(swarm, voter, 1000 /* ms */);
    assert_int_equal(swarm->imports->crowd.turn_ms, swarm->now_ms + 1000);

    test_read_expect_done(&test, first);
    test_read_expect_done(&test, second);
    test_bucket_end(&test);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_node_without_access_reads_through_voters_with_less_capacity),
        cmocka_unit_test(an_outage_is_an_error_that_names_the_bucket),
        cmocka_unit_test(a_missing_or_changed_object_is_an_error_that_names_it),
        cmocka_unit_test(a_reader_reloads_to_find_another_location),
        cmocka_unit_test(reads_survive_errors_and_wrong_bytes_of_the_bucket),
        cmocka_unit_test(a_url_is_reused_until_shortly_before_it_expires),
        cmocka_unit_test(a_voter_signs_only_catalogued_objects_for_readers_of_the_volume),
        cmocka_unit_test(only_a_voter_can_make_a_reader_pause),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
