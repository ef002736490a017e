/* What disks do to stores. */
#include "world_support.h"

#include "gossip/peer_failed.h"
#include "replica/merkle.h"
#include "world/inside.h"

#define SIZE  150000 /* goes through the swarm */
#define ROOMY 120000

static void begin(struct test_three *three, uint64_t seed)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    test_three_begin(three, &options);
}

/* A file that all three hold. */
static struct replica_content_id put_everywhere(struct test_three *three, uint64_t fill)
{
    static uint8_t bytes[SIZE];
    struct replica_content_id content;
    test_fill(bytes, sizeof bytes, fill);
    replica_merkle_content(bytes, sizeof bytes, &content);
    assert_int_equal(world_edit_put(three->world, 0, &three->views[0], "file", bytes, sizeof bytes), 0);
    assert_int_equal(world_view_commit(three->world, 0, &three->views[0]), 0);
    test_converge(three->world, ROOMY);
    return content;
}

static enum replica_contents_state state_at(const struct test_three *three, size_t node,
                                            const struct replica_content_id *content)
{
    return replica_contents_state(three->world->nodes[node].disk.contents, content);
}

static void expect_file(struct test_three *three, size_t node, uint64_t fill)
{
    static uint8_t bytes[SIZE];
    struct replica_buffer read;
    replica_buffer_init(&read);
    test_fill(bytes, sizeof bytes, fill);
    assert_int_equal(world_view_reload(three->world, node, &three->views[node]), 0);
    assert_int_equal(world_view_read(three->world, node, &three->views[node], "file", &read), 0);
    assert_int_equal(read.size, sizeof bytes);
    assert_memory_equal(read.data, bytes, sizeof bytes);
    replica_buffer_close(&read);
}

/* Nobody knows until somebody reads there; then it is fetched again from the others. */
static void a_flipped_bit_is_found_and_healed(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct replica_content_id content;
        struct test_three three;
        uint8_t byte;
        size_t n;
        begin(&three, seed);
        assert_false(world_disk_damage(three.world, 1, WORLD_DAMAGE_FLIP, seed)); /* there is nothing yet */
        content = put_everywhere(&three, 1);
        assert_true(world_disk_damage(three.world, 1, WORLD_DAMAGE_FLIP, seed * 7919));
        world_run_for(three.world, 5000);
        assert_int_equal(state_at(&three, 1, &content), REPLICA_CONTENTS_COMPLETE);
        assert_int_equal(
            replica_contents_read(three.world->nodes[1].disk.contents, &content, 0, &byte, 1, &n),
            REPLICA_E_CORRUPT);
        assert_int_equal(state_at(&three, 1, &content), REPLICA_CONTENTS_ABSENT);
        world_run_for(three.world, 5000);
        assert_int_equal(state_at(&three, 1, &content), REPLICA_CONTENTS_COMPLETE);
        expect_file(&three, 1, 1);
        test_three_end(&three);
    }
}

/* A block lands on another one. Only the content that was overwritten is damaged, and it is fetched again. */
static void a_misdirected_write_is_found_and_healed(void **state)
{
    static uint8_t bytes[SIZE];
    (void)state;
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct replica_content_id ids[2];
        struct test_three three;
        size_t damaged = 0, n;
        begin(&three, seed);
        ids[0] = put_everywhere(&three, 1);
        ids[1] = put_everywhere(&three, 2);
        assert_true(world_disk_damage(three.world, 2, WORLD_DAMAGE_MISDIRECT, seed));
        struct replica_contents *contents = three.world->nodes[2].disk.contents;
        for (size_t i = 0; i < 2; i++)
            damaged += replica_contents_read(contents, &ids[i], 0, bytes, SIZE, &n) == REPLICA_E_CORRUPT;
        assert_int_equal(damaged, 1);
        world_run_for(three.world, 5000);
        assert_int_equal(replica_contents_read(contents, &ids[1], 0, bytes, SIZE, &n), 0);
        expect_file(&three, 2, 2);
        test_three_end(&three);
    }
}

/* Each record in turn: wherever it is met, at the start or later, the node goes on with a map that it
 * rebuilds. */
static void a_damaged_map_is_rebuilt(void **state)
{
    (void)state;
    for (uint64_t record = 0; record < 40; record++) {
        struct test_three three;
        begin(&three, 1);
        (void)put_everywhere(&three, 1);
        assert_true(world_disk_damage(three.world, 1, WORLD_DAMAGE_MAP, record));
        world_node_crash(three.world, 1, true);
        world_node_boot(three.world, 1);
        world_run_for(three.world, 1000);
        assert_true(world_node_is_up(three.world, 1));
        assert_false(world_disk_is_damaged(three.world, 1));
        expect_file(&three, 1, 1);
        test_three_end(&three);
    }
}

/* Damage in the log ends the store. The address may have a new one, which is another store to all. */
static void a_damaged_log_is_the_end_of_a_store(void **state)
{
    struct replica_id store;
    struct test_three three;
    bool met = false;
    (void)state;
    begin(&three, 1);
    (void)put_everywhere(&three, 1);
    store = world_store(three.world, 1);
    for (uint64_t record = 0; record < 1000 && !met; record++) {
        assert_true(world_disk_damage(three.world, 1, WORLD_DAMAGE_LOG, record));
        world_node_crash(three.world, 1, true);
        world_node_boot(three.world, 1);
        met = !world_node_is_up(three.world, 1);
    }
    assert_true(met);
    assert_true(world_disk_is_damaged(three.world, 1));
    world_node_boot(three.world, 1); /* again, and again in vain */
    assert_false(world_node_is_up(three.world, 1));
    world_disk_wipe(three.world, 1);
    assert_false(world_disk_is_damaged(three.world, 1));
    world_node_boot(three.world, 1);
    assert_true(world_node_is_up(three.world, 1));
    assert_false(replica_id_equal(&store, &(struct replica_id[]){world_store(three.world, 1)}[0]));
    test_sound(three.world);
    world_destroy(&three.world);
}

static uint64_t held(const struct test_three *three, size_t node)
{
    const struct replica_vector *vector =
        &replica_volume_state(world_volume(three->world, node, &three->volume))->stored;
    uint64_t sum = 0;
    for (size_t i = 0; i < vector->n; i++)
        sum += vector->entries[i].seq;
    return sum;
}

static void commit_text(struct test_three *three, const char *path)
{
    test_publish(three, 0, path, path);
    test_converge(three->world, ROOMY);
}

/* The whole disk, generation and all, as it was. What is not durable is in no copy. */
static void a_store_is_rolled_back(void **state)
{
    struct test_three three;
    uint64_t before;
    (void)state;
    begin(&three, 1);
    world_node_crash(three.world, 2, true);
    world_disk_roll_back(three.world, 2); /* nothing was kept: nothing happens */
    world_node_boot(three.world, 2);
    commit_text(&three, "a");
    world_run_for(three.world, 1000);
    before = held(&three, 2);
    assert_true(before > 0);
    world_disk_keep(three.world, 2);
    commit_text(&three, "b");
    assert_true(held(&three, 2) > before);
    world_node_crash(three.world, 2, true);
    for (int again = 0; again < 2; again++) { /* as often as one likes */
        world_disk_roll_back(three.world, 2);
        world_node_boot(three.world, 2);
        assert_int_equal(held(&three, 2), before);
        world_node_crash(three.world, 2, true);
    }
    assert_string_equal(world_failure(three.world) == NULL ? "" : world_failure(three.world), "");
    world_destroy(&three.world);
}

static void a_store_is_cloned(void **state)
{
    struct world_options options;
    struct test_three three;
    struct replica_id a, b;
    (void)state;
    world_options_default(&options);
    options.nodes = 4;
    test_three_begin(&three, &options);
    commit_text(&three, "a");
    world_run_for(three.world, 1000);
    world_node_crash(three.world, 3, true);
    world_disk_clone(three.world, 1, 3);
    a = world_store(three.world, 1);
    b = world_store(three.world, 3);
    assert_memory_equal(&a, &b, sizeof a);
    assert_true(strcmp(three.world->nodes[1].endpoint, three.world->nodes[3].endpoint) != 0);
    world_destroy(&three.world);
}

/* Nothing is acknowledged that the failed sync should have made durable. */
static void a_failed_sync_ends_voting(void **state)
{
    struct world_call *commit;
    struct test_three three;
    (void)state;
    begin(&three, 1);
    for (size_t node = 1; node < 3; node++)
        world_disk_fail_sync(three.world, node, true);
    test_put_text(three.world, 0, &three.views[0], "a", "1");
    commit = world_view_commit_start(three.world, 0, &three.views[0]);
    world_run_for(three.world, 500);
    assert_true(world_disk_has_failed(three.world, 1) && world_disk_has_failed(three.world, 2));
    assert_true(world_call_code(commit) != 0);
    for (size_t node = 1; node < 3; node++) {
        world_node_crash(three.world, node, false);
        world_node_boot(three.world, node);
    }
    test_converge(three.world, ROOMY);
    test_three_end(&three);
}

/* Who has no room for his log says so; who is merely gone says nothing, and is waited for. */
static void full_voters_are_not_waited_for(void **state)
{
    (void)state;
    for (int full = 0; full < 2; full++) {
        struct test_three three;
        begin(&three, 1);
        for (size_t node = 1; node < 3; node++) {
            test_put_text(three.world, node, &three.views[node], "own", "1");
            if (full)
                world_disk_fill(three.world, node, true);
            world_disk_fail_sync(three.world, node, true);
            (void)world_view_commit_start(three.world, node, &three.views[node]);
        }
        world_run_for(three.world, 1000);
        assert_true(world_disk_has_failed(three.world, 1) && world_disk_has_failed(three.world, 2));
        test_put_text(three.world, 0, &three.views[0], "a", "1");
        assert_int_equal(world_view_commit(three.world, 0, &three.views[0]),
                         full ? REPLICA_E_NOSPACE : REPLICA_E_UNAVAILABLE);
        assert_int_equal(world_view_reload(three.world, 0, &three.views[0]),
                         full ? REPLICA_E_NOSPACE : REPLICA_E_UNAVAILABLE);
        for (size_t node = 1; node < 3; node++) {
            world_disk_fill(three.world, node, false);
            world_node_crash(three.world, node, false);
            world_node_boot(three.world, node);
        }
        test_converge(three.world, ROOMY);
        test_three_end(&three);
    }
}

/* The process died first: what it had not synced is there for the next life, unless power is lost before
 * that. */
static void power_is_lost_after_the_process(void **state)
{
    size_t pending = 0, kept = 0;
    (void)state;
    for (uint64_t seed = 1; seed <= 20; seed++) {
        struct test_three three;
        const struct disk *disk;
        begin(&three, seed);
        test_put_text(three.world, 1, &three.views[1], "a", "1");
        (void)world_view_commit_start(three.world, 1, &three.views[1]);
        world_node_crash(three.world, 1, true);
        disk = &three.world->nodes[1].disk;
        pending += replica_kv_memory_pending(disk->log);
        world_node_crash(three.world, 1, false);
        assert_int_equal(replica_kv_memory_pending(disk->log), 0);
        world_node_boot(three.world, 1);
        kept += replica_view_info(
                    replica_view_find(gossip_peer_views(world_peer(three.world, 1)), &three.views[1]))
                    ->dirty > 0;
        test_converge(three.world, ROOMY);
        test_three_end(&three);
    }
    assert_true(pending >= 20);
    assert_in_range(kept, 1, 19); /* a drawn part of it */
}

/* In ms, once the disks have nothing else to do. */
static uint64_t time_commit(struct test_three *three, const char *path)
{
    uint64_t began_ms;
    world_run_for(three->world, 5000);
    test_put_text(three->world, 0, &three->views[0], path, path);
    began_ms = world_now(three->world);
    assert_int_equal(world_view_commit(three->world, 0, &three->views[0]), 0);
    return world_now(three->world) - began_ms;
}

/* How long a sync takes is each disk's own. */
static void a_slow_disk_is_waited_for(void **state)
{
    struct world_disk slow = {.sync = {2000, 2000, 0}};
    struct test_three three;
    (void)state;
    begin(&three, 1);
    world_disk_set(three.world, 1, &slow); /* one of three: the others are a majority */
    assert_true(time_commit(&three, "a") < 2000);
    world_disk_set(three.world, 2, &slow);
    assert_true(time_commit(&three, "b") >= 2000);
    world_disk_set(three.world, 2, NULL);
    assert_true(time_commit(&three, "c") < 2000);
    test_three_end(&three);
}

/* A reload ends in the step that completes its commit. Each write of the reader fails in turn. */
static void a_view_that_moved_in_a_lost_step_is_refused(void **state)
{
    size_t refused = 0;
    bool has_failed = true;
    (void)state;
    for (uint64_t write = 1; has_failed; write++) {
        struct test_three three;
        test_three_default(&three, 1, 4 /* nodes */);
        test_publish(&three, 0, "f", "first");
        test_see(&three, 3, "f", "first");
        test_converge(three.world, ROOMY);
        three.world->nodes[3].disk_is.sync =
            (struct world_delay){200, 200, 0}; /* The reload has to wait for the commit. */
        world_disk_fail_at_write(three.world, 3, write);
        test_publish(&three, 0, "f", "second");
        (void)world_view_reload(three.world, 3, &three.views[3]);
        has_failed = world_disk_has_failed(three.world, 3);
        struct gossip_peer *peer = world_peer(three.world, 3);
        const int rv =
            gossip_peer_failed_check_view(peer, replica_view_find(gossip_peer_views(peer), &three.views[3]));
        assert_true(has_failed || rv == 0);
        refused += rv != 0;
        world_destroy(&three.world);
    }
    assert_true(refused > 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_view_that_moved_in_a_lost_step_is_refused),
        cmocka_unit_test(a_flipped_bit_is_found_and_healed),
        cmocka_unit_test(a_misdirected_write_is_found_and_healed),
        cmocka_unit_test(a_damaged_map_is_rebuilt),
        cmocka_unit_test(a_damaged_log_is_the_end_of_a_store),
        cmocka_unit_test(a_store_is_rolled_back),
        cmocka_unit_test(a_store_is_cloned),
        cmocka_unit_test(a_failed_sync_ends_voting),
        cmocka_unit_test(full_voters_are_not_waited_for),
        cmocka_unit_test(power_is_lost_after_the_process),
        cmocka_unit_test(a_slow_disk_is_waited_for),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
