/* Many caches commit a shard each at the same moment. It prints the time until the last commit has returned.
 *
 * A shard stands for 32 MiB on a link of 100 Mbit/s. To fit into memory, it has the same number of objects but far fewer
 * bytes, and the bucket takes these so slowly that a shard needs the same time. Messages use the links at their real
 * speed. There are 1,000 writers with REMORA_TEST_LONG=1. */
#include "bucket_support.h"

#include "gossip/answer.h"
#include "peer/peer.h"

#include <stdio.h>

#define VOTERS           3
#define LINK_BYTES_PER_S 12500000
#define SHARD_BYTES      ((uint64_t)32 << 20)
#define SHARD_MS         (SHARD_BYTES * 1000 / LINK_BYTES_PER_S)
#define RIVALS                                                                                               \
    2 /* writers that also write one common path, and then apply all commits to name the conflict */
#define OBJECTS      4
#define OBJECT_BYTES 8192

struct writer {
    struct replica_id view;
    struct world_call *call;
};

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    (void)node;
    options->bucket.direct_bytes = options->bucket.object_bytes = OBJECT_BYTES;
}

static uint64_t received_by_voters(const struct world *world)
{
    uint64_t bytes = 0;
    for (size_t node = 0; node < VOTERS; node++) {
        struct gossip_swarm_status status;
        gossip_swarm_status(gossip_peer_swarm(world_peer(world, node)), &status);
        assert_int_equal(status.received_bytes, 0);
        for (size_t module = 0; module < GOSSIP_MODULE_N; module++)
            bytes += world_network_traffic(world, node)->received[module].bytes;
    }
    return bytes;
}

static void write_shard(struct world *world, size_t node, const struct replica_id *view)
{
    for (size_t i = 0; i < OBJECTS; i++) {
        uint8_t bytes[OBJECT_BYTES];
        char path[32];
        snprintf(path, sizeof path, "shard%zu.%zu", node, i);
        test_fill(bytes, sizeof bytes, node * OBJECTS + i);
        assert_int_equal(world_edit_put(world, node, view, path, bytes, sizeof bytes), 0);
    }
}

static size_t count_conflicts(const struct world_call *commit)
{
    const struct replica_buffer *answer = world_call_answer(commit);
    assert_true(answer->size >= sizeof(struct gossip_committed));
    return GOSSIP_ANSWER(struct gossip_committed, answer->data, answer->size).lost_n;
}

static void all_writers_take_about_as_long_as_one(void **state)
{
    const char *is_long = getenv("REMORA_TEST_LONG");
    const size_t n = is_long != NULL && strcmp(is_long, "1") == 0 ? 1000 : 50;
    struct writer *writers = calloc(n, sizeof *writers);
    struct world_bucket_options bucket_options;
    struct world_options options;
    struct test_bucket test;
    (void)state;
    assert_non_null(writers);
    world_bucket_options_default(&bucket_options);
    bucket_options.bytes_per_s = OBJECT_BYTES * 1000 / SHARD_MS;
    bucket_options.give_up_ms = 10000;
    world_options_default(&options);
    options.nodes = VOTERS + n;
    options.configure = configure;
    options.bucket = world_bucket_new(&bucket_options);
    test_bucket_begin(&test, &options);
    struct world *world = test.three.world;
    for (size_t node = 0; node < options.nodes; node++)
        world_link_set_bandwidth(world, node, LINK_BYTES_PER_S, LINK_BYTES_PER_S);
    for (size_t i = 0; i < n; i++)
        writers[i].call = world_view_open_start(world, VOTERS + i, &test.three.volume);
    for (size_t i = 0; i < n; i++) {
        assert_int_equal(world_call_wait(world, writers[i].call), 0);
        writers[i].view = world_view_opened(writers[i].call);
        write_shard(world, VOTERS + i, &writers[i].view);
    }
    for (size_t i = 0; i < RIVALS; i++)
        assert_int_equal(world_edit_put(world, VOTERS + i, &writers[i].view, "shared", &i, sizeof i), 0);

    const uint64_t began_ms = world_now(world), received_before = received_by_voters(world);
    for (size_t i = 0; i < n; i++)
        writers[i].call = world_view_commit_start(world, VOTERS + i, &writers[i].view);
    for (size_t i = RIVALS; i < n; i++) {
        const int rv = world_call_wait(world, writers[i].call);
        test_sound(world);
        assert_int_equal(rv, 0);
    }
    const uint64_t took_ms = world_now(world) - began_ms,
                   received = received_by_voters(world) - received_before;
    printf("%zu writers: %.2f shard times; the voters received %.3f %% of the data\n", n,
           (double)took_ms * LINK_BYTES_PER_S / 1000 / SHARD_BYTES,
           100.0 * (double)received / (double)(n * SHARD_BYTES));
    for (size_t i = 0; i < RIVALS; i++)
        assert_int_equal(world_call_wait(world, writers[i].call), 0);
    printf("with a conflict: %.2f shard times\n",
           (double)(world_now(world) - began_ms) * LINK_BYTES_PER_S / 1000 / SHARD_BYTES);
    assert_in_range(world_now(world) - began_ms, SHARD_MS, 2 * SHARD_MS);
    assert_in_range(took_ms, SHARD_MS, SHARD_MS * 3 / 2);
    assert_true(received <= n * SHARD_BYTES / 50);
    assert_true(count_conflicts(writers[0].call) + count_conflicts(writers[1].call) > 0);
    free(writers);
    test_sound(world);
    test_bucket_end(&test);
}

/* The last writer behaves as if a voter had reported a crowd, and has missed the commit of the other one. */
static void a_writer_in_a_crowd_pulls_only_to_report_a_conflict(void **state)
{
    const size_t node = VOTERS + 1;
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 1 /* seed */, VOTERS + 2);
    struct world *world = test.three.world;
    struct attached_volume *attached =
        attached_volume_find(&world_peer(world, node)->table, &test.three.volume);
    attached->quiet_until_ms = world_time(world, node).now_ms + 60000;
    for (size_t conflicts = 0; conflicts <= 1; conflicts++) {
        const uint64_t began_ms = world_now(world);
        test_bucket_put(&test, node, conflicts > 0 ? "shared" : "own", 100, 2 /* seed */);
        world_link_isolate(world, node);
        test_bucket_publish(&test, VOTERS, "shared", 100, conflicts /* seed */);
        world_link_rejoin(world, node);
        struct world_call *call = world_view_commit_start(world, node, &test.three.views[node]);
        assert_int_equal(world_call_wait(world, call), 0);
        assert_int_equal(count_conflicts(call), conflicts);
        assert_int_equal(attached->quiet_until_ms == 0, conflicts);
        assert_in_range(world_now(world) - began_ms, 0, 900);
    }
    test_bucket_end(&test);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(all_writers_take_about_as_long_as_one),
        cmocka_unit_test(a_writer_in_a_crowd_pulls_only_to_report_a_conflict),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
