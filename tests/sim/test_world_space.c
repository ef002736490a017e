/* Nodes on small disks, which other programs fill. The world fails if a database ever finds no space. */
#include "world_support.h"

#include "gossip/cache.h"
#include "replica/error.h"

#include <stdio.h>

#define MIB       ((size_t)1 << 20)
#define DISK_SIZE (8 * MIB) /* with a floor of 1 MiB, and a reserve of half that */
#define FILE_SIZE (MIB / 2)
#define CACHE     3

static void begin_with_small_disk(struct test_three *three, uint64_t seed, size_t node)
{
    test_three_default(three, seed, 4 /* nodes: three voters, one cache */);
    world_run_for(three->world, 1000);
    world_node_crash(three->world, node, true);
    world_space_set_size(three->world, node, DISK_SIZE);
    world_node_boot(three->world, node);
    world_run_for(three->world, 5000);
}

static int put_file(struct test_three *three, size_t node, unsigned number, size_t n)
{
    uint8_t *bytes = malloc(n);
    char path[32];
    assert_non_null(bytes);
    snprintf(path, sizeof path, "file%u", number);
    test_fill(bytes, n, number);
    const int rv = world_edit_put(three->world, node, &three->views[node], path, bytes, n);
    free(bytes);
    return rv;
}

static void a_disk_that_fills_at_any_moment_does_not_fail_the_store(void **state)
{
    (void)state;
    for (uint64_t delay_ms = 0; delay_ms < 60; delay_ms += 4) {
        const size_t node = delay_ms % 3; /* the writer, or another voter */
        struct test_three three;
        begin_with_small_disk(&three, 1 + delay_ms, node);
        assert_int_equal(put_file(&three, 0, 1, 100000), 0);
        struct world_call *commit = world_view_commit_start(three.world, 0, &three.views[0]);
        world_run_for(three.world, delay_ms);
        world_space_fill(three.world, node, true);
        const int rv = world_call_wait(three.world, commit);
        assert_true(rv == 0 || (node == 0 && rv == REPLICA_E_NOSPACE));
        test_publish(&three, CACHE, "small", "text");
        world_run_for(three.world, 3000);
        test_sound(three.world);
        assert_int_equal(world_space_read(three.world, node).level, REPLICA_SPACE_CRITICAL);
        assert_int_equal(put_file(&three, node, 2, 100000), REPLICA_E_NOSPACE);

        world_space_fill(three.world, node, false);
        assert_int_equal(put_file(&three, node, 2, 100000), 0);
        assert_int_equal(world_view_commit(three.world, node, &three.views[node]), 0);
        assert_int_equal(world_space_read(three.world, node).level, REPLICA_SPACE_NORMAL);
        test_three_end(&three);
    }
}

static void writes_evict_cached_data_and_leave_the_floor(void **state)
{
    struct test_three three;
    (void)state;
    begin_with_small_disk(&three, 1, CACHE);
    for (unsigned i = 0; i < 3 * DISK_SIZE / 2 / FILE_SIZE; i++) {
        assert_int_equal(put_file(&three, CACHE, i, FILE_SIZE), 0);
        assert_int_equal(world_view_commit(three.world, CACHE, &three.views[CACHE]), 0);
        assert_int_equal(world_view_reload(three.world, CACHE, &three.views[CACHE]), 0);
        assert_true(world_space_read(three.world, CACHE).available > DISK_SIZE / 8 - 50000 /* for records */);
    }
    const uint64_t evicted = gossip_cache_status(world_peer(three.world, CACHE)).evicted_bytes;
    assert_true(evicted >= DISK_SIZE / 2);

    /* Nothing is evicted for a file that cannot fit. */
    assert_int_equal(put_file(&three, CACHE, 100, DISK_SIZE), REPLICA_E_NOSPACE);
    assert_int_equal(gossip_cache_status(world_peer(three.world, CACHE)).evicted_bytes, evicted);
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_disk_that_fills_at_any_moment_does_not_fail_the_store),
        cmocka_unit_test(writes_evict_cached_data_and_leave_the_floor),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
