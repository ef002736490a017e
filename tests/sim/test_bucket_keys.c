/* Which nodes get the keys of an encrypted bucket, and what happens without them. */
#include "point_support.h"

#include "gossip/bucket_recover.h"
#include "replica/error.h"

#define WRITER 3
#define READER 4
#define LARGE  ((size_t)3 * TEST_BUCKET_DIRECT_BYTES) /* The writer uploads such a file itself. */

static const struct replica_id KEY = {{TEST_BUCKET_KEY}}, OTHER_KEY = {{2}}, NO_KEY = {{0}};

static void set_voters_keys(struct world *world, struct replica_id key)
{
    for (size_t voter = 0; voter < 3; voter++)
        world_bucket_set_key(world, voter, key);
}

static uint64_t orders(struct world *world, size_t node, enum gossip_bucket_operation operation)
{
    return world_bucket_traffic(world, node).requests[operation];
}

static void expect(struct world *world, const struct gossip_bucket_request *request, int code,
                   const char *words)
{
    struct world_call *call = world_call_request(
        world, 0, &(struct gossip_peer_request){.kind = GOSSIP_PEER_BUCKET, .bucket = request});
    assert_int_equal(world_call_wait(world, call), code);
    assert_true(words == NULL || test_point_says(call, words));
}

static void each_cache_asks_for_the_key_once(void **state)
{
    struct test_bucket test;
    struct world *world = test_bucket_encrypted(&test, 1);
    (void)state;
    test_bucket_publish(&test, WRITER, "first", 2 * TEST_BUCKET_OBJECT_BYTES, 1);
    test_bucket_publish(&test, WRITER, "second", LARGE, 2);
    world_node_crash(world, WRITER, true);
    test_bucket_see(&test, READER, "second", LARGE, 2);
    assert_true(world_bucket_traffic(world, READER).received_bytes >= LARGE);
    assert_int_equal(orders(world, WORLD_NODE_NONE, GOSSIP_BUCKET_DATA_KEY), 2);
    test_bucket_end(&test);
}

static void commits_go_to_the_voters_until_one_has_the_key(void **state)
{
    struct test_bucket test;
    struct world *world = test_bucket_encrypted(&test, 2);
    (void)state;
    set_voters_keys(world, OTHER_KEY);
    test_bucket_publish(&test, WRITER, "first", LARGE, 1);
    assert_int_equal(test_point_flush(&test, 0), REPLICA_E_DENIED);
    assert_int_equal(world_bucket_count(test.bucket, TEST_BUCKET_DATA), 0);
    for (size_t voter = 0; voter < 3; voter++)
        assert_true(orders(world, voter, GOSSIP_BUCKET_DATA_KEY) > 0);
    set_voters_keys(world, KEY);
    world_bucket_set_key(world, 0, NO_KEY);
    world_run_for(world, 60000 /* ms */);
    assert_true(test_point_has(&test, "first"));
    world_bucket_set_key(world, 0, KEY);
    test_bucket_publish(&test, WRITER, "second", LARGE, 2);
    assert_true(world_bucket_traffic(world, WRITER).sent_bytes >= LARGE);
    test_bucket_end(&test);
}

struct salts {
    uint8_t values[2][GOSSIP_BUCKET_SALT_SIZE];
    size_t n;
};

static int fail_first_upload(void *context, size_t node, const struct gossip_bucket_order *order)
{
    struct salts *salts = context;
    if (node != WRITER || order->operation != GOSSIP_BUCKET_PUT || salts->n == 2)
        return WORLD_BUCKET_PASS;
    memcpy(salts->values[salts->n++], order->salt, sizeof order->salt);
    return salts->n == 1 ? REPLICA_E_MISMATCH : WORLD_BUCKET_PASS;
}

static void a_repeated_upload_has_a_new_salt(void **state)
{
    struct test_bucket test;
    struct salts salts = {.n = 0};
    (void)state;
    world_bucket_set_filter(test_bucket_encrypted(&test, 3), fail_first_upload, &salts);
    test_bucket_publish(&test, WRITER, "file", LARGE, 1);
    assert_int_equal(salts.n, 2);
    assert_memory_not_equal(salts.values[0], salts.values[1], GOSSIP_BUCKET_SALT_SIZE);
    test_bucket_end(&test);
}

static void a_probe_needs_the_same_key_on_all_voters(void **state)
{
    const struct gossip_bucket_request probe = {
        .kind = GOSSIP_BUCKET_PROBE, .address = "s3://test/new", .encrypts = true};
    struct test_bucket test;
    struct world *world = test_bucket_encrypted(&test, 4);
    (void)state;
    world_bucket_set_key(world, 2, NO_KEY);
    expect(world, &probe, REPLICA_E_DENIED, "storage node");
    world_bucket_set_key(world, 2, OTHER_KEY);
    expect(world, &probe, REPLICA_E_DENIED, "differs");
    world_bucket_set_key(world, 2, KEY);
    expect(world, &probe, 0, NULL);
    test_bucket_end(&test);
}

static void a_recovery_needs_the_key_and_keeps_the_settings(void **state)
{
    const struct gossip_bucket_recovery recovery = {
        .name = "again", .address = TEST_BUCKET, .force = true, .needs_encryption = true};
    const struct gossip_bucket_request request = {.kind = GOSSIP_BUCKET_RECOVER, .recovery = &recovery};
    struct test_bucket test;
    (void)state;
    test_bucket_encrypted(&test, 5);
    test_bucket_publish(&test, WRITER, "file", LARGE, 1);
    assert_int_equal(test_point_flush(&test, 0), 0);
    world_destroy(&test.three.world);
    struct world *world = test.three.world = test_bucket_other_cluster(&test, 6, 3);
    set_voters_keys(world, OTHER_KEY);
    expect(world, &request, REPLICA_E_DENIED, NULL);
    assert_int_equal(orders(world, WORLD_NODE_NONE, GOSSIP_BUCKET_PUT), 0);
    set_voters_keys(world, KEY);
    expect(world, &request, 0, NULL);
    const struct gossip_volume *entry =
        gossip_control_volume_by_name(gossip_peer_control(world_peer(world, 0)), "again");
    assert_true(replica_id_equal(&entry->bucket.encryption.key, &KEY));
    assert_int_equal(entry->safeguards, GOSSIP_SAFEGUARD_AUDIT);
    test_bucket_end(&test);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_cache_asks_for_the_key_once),
        cmocka_unit_test(commits_go_to_the_voters_until_one_has_the_key),
        cmocka_unit_test(a_repeated_upload_has_a_new_salt),
        cmocka_unit_test(a_probe_needs_the_same_key_on_all_voters),
        cmocka_unit_test(a_recovery_needs_the_key_and_keeps_the_settings),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
