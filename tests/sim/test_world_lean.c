/* Caches get nothing of the trees of tags until they need them. */
#include "change_support.h"
#include "tag_support.h"

#include "metadata/volume/log_key.h"
#include "replica/history.h"
#include "replica/lean.h"
#include "replica/purge.h"
#include "sim/lean.h"
#include "volume/replication/image.h"
#include "world/inside.h"

#define CACHE     3
#define SETTLE_MS 5000

static const struct replica_volume *replica_of(const struct test_three *three, size_t node)
{
    return world_volume(three->world, node, &three->volume);
}

static bool is_lean(const struct test_three *three, size_t node)
{
    return replica_volume_state(replica_of(three, node))->is_lean;
}

static uint64_t received(const struct test_three *three)
{
    struct gossip_swarm_status swarm;
    gossip_swarm_status(gossip_peer_swarm(world_peer(three->world, CACHE)), &swarm);
    return swarm.received_bytes +
           world_network_traffic(three->world, CACHE)->received[GOSSIP_MODULE_REPLICATION].bytes;
}

static void write_files(struct test_three *three, unsigned n)
{
    assert_int_equal(world_cluster_enable_features(three->world, 0, "models"), 0);
    assert_int_equal(
        world_edit(three->world, 0, &three->views[0], test_put_many, &(struct test_many){.n = n}), 0);
    test_publish(three, 0, "file", "text");
    test_see(three, CACHE, "file", "text");
}

static void begin(struct test_three *three, unsigned files,
                  void (*configure)(void *, size_t, struct gossip_peer_options *))
{
    struct world_options options;
    world_options_default(&options);
    options.nodes = CACHE + 1;
    options.configure = configure;
    test_three_begin(three, &options);
    write_files(three, files);
}

static void change_tag(struct test_three *three, size_t node, enum replica_tag_action action)
{
    assert_int_equal(test_tag_change(three, node, action), 0);
    world_run_for(three->world, SETTLE_MS);
}

static void expect_trees(const struct test_three *three, size_t node)
{
    struct replica_id tree;
    assert_false(is_lean(three, node));
    assert_int_equal(replica_tag_find(replica_volume_map(replica_of(three, node)), UINT64_MAX, "t", &tree),
                     0);
}

static void fill(struct test_three *three)
{
    const struct gossip_peer_request open = {
        .kind = GOSSIP_PEER_VIEW_OPEN, .view_options.volume = three->volume, .needs_trees = true};
    assert_true(is_lean(three, CACHE));
    assert_int_equal(world_call_wait(three->world, world_call_request(three->world, CACHE, &open)), 0);
    expect_trees(three, CACHE);
}

static void end(struct test_three *three)
{
    test_converge(three->world, 60000);
    test_three_end(three);
}

/* The op lists lie in the records, or are contents. */
static void later_tags_cost_a_cache_only_their_pointers(void **state)
{
    (void)state;
    for (unsigned files = 500; files <= 2000; files *= 4) {
        struct test_three three;
        begin(&three, files, NULL);
        const uint64_t before = received(&three);
        change_tag(&three, 0, REPLICA_TAG_CREATE);
        change_tag(&three, 1, REPLICA_TAG_DELETE);
        test_see(&three, CACHE, "file", "text");
        assert_in_range(received(&three) - before, 1, 10000);
        assert_false(replica_lean_finds_trees(replica_volume_map(replica_of(&three, CACHE))));
        end(&three);
    }
}

static void keep_no_log(void *context, size_t node, struct gossip_peer_options *options)
{
    test_forget_soon(context, node, options);
    options->replication.log_bytes = 1;
}

static void make_checkpoint_older(struct test_three *three, size_t node)
{
    const struct replica_log_key key = replica_log_key_trees(&three->volume);
    struct replica_kv_batch batch = {0};
    replica_kv_batch_delete(&batch, key.bytes, key.size);
    assert_int_equal(replica_kv_write(node_at(three->world, node)->disk.log, &batch), 0);
    replica_kv_batch_close(&batch);
}

/* The voters restart from checkpoints, one of which is as an earlier release wrote it. The fill brings entries that are older than the cache's floor. */
static void an_image_omits_the_trees_and_a_fill_brings_them(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 100, keep_no_log);
    world_node_crash(three.world, CACHE, true);
    change_tag(&three, 0, REPLICA_TAG_CREATE);
    world_run_for(three.world, 5 * TEST_SHORT_MS);
    const struct replica_totals_trees trees = replica_volume_state(replica_of(&three, 0))->totals.trees;
    make_checkpoint_older(&three, 0);
    for (size_t node = 0; node <= CACHE; node++) {
        if (node != CACHE)
            world_node_crash(three.world, node, true);
        world_node_boot(three.world, node);
    }
    for (size_t node = 0; node < CACHE; node++)
        assert_memory_equal(&replica_volume_state(replica_of(&three, node))->totals.trees, &trees,
                            sizeof trees);
    test_see(&three, CACHE, "file", "text");
    assert_false(replica_lean_finds_trees(replica_volume_map(replica_of(&three, CACHE))));
    world_run_for(three.world, 5 * TEST_SHORT_MS);
    assert_true(replica_volume_state(replica_of(&three, CACHE))->swept_floor > 0);
    fill(&three);
    end(&three);
}

static void a_fill_keeps_the_history_unless_it_has_missed_a_tree(void **state)
{
    (void)state;
    for (int is_moved = 0; is_moved <= 1; is_moved++) {
        struct test_three three;
        begin(&three, 10, NULL);
        change_tag(&three, 0, REPLICA_TAG_CREATE);
        if (is_moved) {
            change_tag(&three, 0, REPLICA_TAG_DELETE);
            change_tag(&three, 0, REPLICA_TAG_CREATE);
        }
        assert_false(replica_purge_has_history(replica_of(&three, CACHE)));
        fill(&three);
        assert_int_equal(replica_purge_has_history(replica_of(&three, CACHE)), !is_moved);
        end(&three);
    }
}

static void a_fill_survives_a_crash_at_each_write(void **state)
{
    (void)state;
    for (uint64_t write = 1; write <= 8; write++) {
        struct test_three three;
        begin(&three, 10, NULL);
        change_tag(&three, 0, REPLICA_TAG_CREATE);
        world_node_crash_at_write(three.world, CACHE, write);
        assert_true(world_lean_want_trees(three.world, CACHE, &three.volume));
        world_run_for(three.world, SETTLE_MS);
        test_converge(three.world, 60000);
        change_tag(&three, CACHE, REPLICA_TAG_MOVE);
        expect_trees(&three, CACHE);
        end(&three);
    }
}

static int drop_parts(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;
    return to == CACHE && module == GOSSIP_MODULE_REPLICATION && type == MESSAGE_IMAGE_PART;
}

static void a_reload_without_new_commits_does_not_wait_for_a_fill(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 10, NULL);
    change_tag(&three, 0, REPLICA_TAG_CREATE);
    world_network_set_filter(three.world, drop_parts, NULL);
    assert_true(world_lean_want_trees(three.world, CACHE, &three.volume));
    test_see(&three, CACHE, "file", "text");
    assert_true(is_lean(&three, CACHE));
    end(&three);
}

static void a_whole_cache_pulls_what_was_pushed_stripped(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 10, NULL);
    change_tag(&three, CACHE, REPLICA_TAG_CREATE);
    struct world_call *follow =
        world_call_request(three.world, CACHE,
                           &(struct gossip_peer_request){.kind = GOSSIP_PEER_FOLLOW, .volume = three.volume});
    test_publish(&three, 0, "file", "new");
    change_tag(&three, 0, REPLICA_TAG_MOVE);
    world_call_cancel(three.world, follow);
    expect_trees(&three, CACHE);
    end(&three);
}

static void a_lean_cache_gets_the_trees_before_it_votes(void **state)
{
    struct test_three three;
    (void)state;
    test_change_begin(&three, 1, 4 /* nodes */);
    const struct test_roles roles = test_roles_of(&three, 4);
    const size_t next[] = {roles.voters[0], roles.voters[1], roles.others[0]};
    write_files(&three, 10);
    change_tag(&three, next[0], REPLICA_TAG_CREATE);
    assert_true(is_lean(&three, next[2]));
    test_change_ask(&three, next[0], next, 3);
    test_converge(three.world, 60000);
    expect_trees(&three, next[2]);
    /* A recovery point must not list the place of the fill. */
    assert_int_equal(replica_volume_summaries(replica_of(&three, next[2]), 0, 1, NULL, NULL),
                     REPLICA_E_EXPIRED);
    world_node_crash(three.world, next[0], true);
    test_publish(&three, next[1], "file", "new");
    end(&three);
}

/* The voters give the lost commit's dot to another one, so only the fingerprints differ. */
static void a_lean_cache_notices_restored_voters(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three, 10, NULL);
    change_tag(&three, 0, REPLICA_TAG_CREATE);
    for (size_t node = 0; node < CACHE; node++)
        world_disk_keep(three.world, node);
    test_publish(&three, 0, "file", "lost");
    test_see(&three, CACHE, "file", "lost");
    world_expect_lost_history(three.world);
    for (size_t node = 0; node <= CACHE; node++)
        world_node_crash(three.world, node, true);
    for (size_t node = 0; node < CACHE; node++) {
        world_disk_roll_back(three.world, node);
        world_node_boot(three.world, node);
    }
    world_run_for(three.world, SETTLE_MS);
    test_publish(&three, 0, "file", "new");
    world_node_boot(three.world, CACHE);
    test_see(&three, CACHE, "file", "new");
    assert_true(is_lean(&three, CACHE));
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(later_tags_cost_a_cache_only_their_pointers),
        cmocka_unit_test(an_image_omits_the_trees_and_a_fill_brings_them),
        cmocka_unit_test(a_fill_keeps_the_history_unless_it_has_missed_a_tree),
        cmocka_unit_test(a_fill_survives_a_crash_at_each_write),
        cmocka_unit_test(a_reload_without_new_commits_does_not_wait_for_a_fill),
        cmocka_unit_test(a_whole_cache_pulls_what_was_pushed_stripped),
        cmocka_unit_test(a_lean_cache_gets_the_trees_before_it_votes),
        cmocka_unit_test(a_lean_cache_notices_restored_voters),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
