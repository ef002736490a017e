/* The store of contents inside a cluster. */
#include "world_support.h"

#include "gossip/cache.h"
#include "peer/peer.h"
#include "replica/merkle.h"

#define SIZE  100000 /* too large to travel in a delta */
#define ROOMY 120000

enum { WRITER, BOTH /* votes for one volume, and caches another */ };

static void put_file(struct world *world, const struct replica_id *view, const char *path, uint64_t fill,
                     struct replica_content_id *ret_content)
{
    static uint8_t bytes[SIZE];
    test_fill(bytes, sizeof bytes, fill);
    replica_merkle_content(bytes, sizeof bytes, ret_content);
    assert_int_equal(world_edit_put(world, WRITER, view, path, bytes, sizeof bytes), 0);
}

static void set_voter(struct world *world, const char *name, size_t node)
{
    struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_VOTERS, .name = name, .voters = {world_store(world, node)}, .voters_n = 1};
    assert_int_equal(world_call_wait(world, world_cluster_control(world, WRITER, &request)), 0);
    test_converge(world, ROOMY);
}

static void open_volume(struct world *world, const char *name, size_t voter, struct replica_id *ret_volume,
                        struct replica_id *ret_view)
{
    assert_int_equal(world_cluster_create(world, WRITER, name, ret_volume), 0);
    set_voter(world, name, voter);
    assert_int_equal(world_view_open(world, WRITER, ret_volume, ret_view), 0);
}

static void cache_file(struct world *world, const struct replica_id *volume,
                       const struct replica_content_id *content)
{
    struct world_call *read =
        world_range_read_start(world, BOTH, volume, content, (struct replica_range){0, 1});
    assert_int_equal(world_call_wait(world, read), 0);
    world_run_for(world, 5000); /* until the content is synced, and can be evicted */
}

static bool has(const struct world *world, const struct replica_content_id *content)
{
    return replica_contents_state(world_peer(world, BOTH)->contents, content) >= REPLICA_CONTENTS_FILLED;
}

/* A commit references the oldest cached file, and a new file for which something has to be evicted. */
static void a_voter_keeps_cached_data_that_a_commit_references(void **state)
{
    struct replica_id cached, voted, cached_view, voted_view, reader_view;
    struct replica_content_id old, young, fresh;
    struct world_options options;
    (void)state;
    world_options_default(&options);
    options.nodes = options.candidates = 2;
    options.founders = 1;
    struct world *world = test_world(&options);
    world_disk_set_cache_size(world, BOTH, 5 * SIZE / 2);
    assert_true(world_cluster_begin(world, ROOMY));
    open_volume(world, "cached", WRITER, &cached, &cached_view);
    open_volume(world, "voted", BOTH, &voted, &voted_view);
    put_file(world, &cached_view, "old", 1, &old);
    put_file(world, &cached_view, "young", 2, &young);
    assert_int_equal(world_view_commit(world, WRITER, &cached_view), 0);
    assert_int_equal(world_view_open(world, BOTH, &cached, &reader_view), 0);
    cache_file(world, &cached, &old);
    cache_file(world, &cached, &young);

    put_file(world, &voted_view, "a", 1, &old);
    put_file(world, &voted_view, "b", 3, &fresh);
    assert_int_equal(world_view_commit(world, WRITER, &voted_view), 0);
    assert_true(has(world, &old));
    assert_true(has(world, &fresh));
    assert_false(has(world, &young));
    assert_int_equal(gossip_cache_status(world_peer(world, BOTH)).evictions, 1);
    test_converge(world, ROOMY);
    world_destroy(&world);
}

/* Power is lost at each file operation of a voter that receives a file. The oracles check what it acknowledges. */
static void power_is_lost_at_any_file_operation(void **state)
{
    static uint8_t bytes[REPLICA_CHUNK_SIZE + SIZE];
    (void)state;
    test_fill(bytes, sizeof bytes, 1);
    for (uint64_t k = 1, has_hit = true; has_hit; k++) {
        struct test_three three;
        test_three_default(&three, k, 3 /* nodes */);
        world_disk_crash_at_operation(three.world, 1, k);
        assert_int_equal(world_edit_put(three.world, 0, &three.views[0], "file", bytes, sizeof bytes), 0);
        assert_int_equal(world_view_commit(three.world, 0, &three.views[0]), 0);
        world_run_for(three.world, 5000);
        has_hit = !world_node_is_up(three.world, 1);
        assert_true(has_hit || k > 10);
        world_node_crash(three.world, 1, false);
        world_node_boot(three.world, 1);
        test_converge(three.world, ROOMY);
        test_three_end(&three);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_voter_keeps_cached_data_that_a_commit_references),
        cmocka_unit_test(power_is_lost_at_any_file_operation),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
