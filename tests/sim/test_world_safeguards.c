/* Scenarios too rare for seeds, each the reason for one safeguard (replica/mutant.h): with it all goes well,
 * without it something is violated. */
#include "world_support.h"

#include "replica/error.h"
#include "replica/hlc.h"
#include "trials.h"
#include "volume/quorum/quorum.h"

#include <stdio.h>

#define HOUR_MS ((int64_t)3600 * 1000)
#define LARGE   70000 /* bytes: a voter fetches them, and syncs before it is ready */

static void begin(struct test_three *three, uint64_t seed, size_t nodes)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = nodes;
    options.commit_timeout_ms = 60000;
    test_three_begin(three, &options);
}

/* Node 2 is ready for the commit, but neither mints it nor ever hears of the delta. */
static int keep_the_delta_from_two(void *context, size_t from, size_t to, enum gossip_module module,
                                   uint8_t type)
{
    (void)context;
    (void)from;
    return to == 2 && (module == GOSSIP_MODULE_REPLICATION ||
                       (module == GOSSIP_MODULE_QUORUM && (type == QUORUM_REPLICATE || type == QUORUM_MINT)));
}

static bool is_answered(void *context)
{
    return world_call_code(context) != WORLD_PENDING;
}

/* The writer is a voter with a slow disk; another one coordinates, and says that it holds the delta. The
 * writer's own copy, which is only in memory, must not make that a majority: power is lost at the writer, and
 * the coordinator is cut off. */
static void an_own_copy_counts_once_it_is_synced(void **state)
{
    const struct world_disk slow = {.sync = {.min_ms = 4000, .max_ms = 4000}};
    static char text[LARGE + 1];
    (void)state;
    memset(text, 'x', LARGE);
    for (uint64_t seed = 1; seed <= 5; seed++) {
        struct test_three three;
        struct world_call *commit;
        begin(&three, seed, 3);
        world_run_for(three.world, 1000); /* each seat has asked what it may have forgotten */
        world_disk_set(three.world, 1, &slow);
        world_network_set_filter(three.world, keep_the_delta_from_two, NULL);
        test_put_text(three.world, 1, &three.views[1], "file", text);
        commit = world_view_commit_start(three.world, 1, &three.views[1]);
        assert_true(world_run_until(three.world, is_answered, commit, 60000));
        assert_int_equal(world_call_code(commit), 0);
        world_node_crash(three.world, 1, false);
        world_network_set_filter(three.world, NULL, NULL);
        world_link_isolate(three.world, 0);
        world_disk_set(three.world, 1, NULL);
        world_node_boot(three.world, 1);
        test_see(&three, 2, "file", text);
        test_converge(three.world, 60000);
        test_three_end(&three);
    }
}

static bool has_minted(void *context)
{
    const struct test_three *three = context;
    return replica_volume_state(world_volume(three->world, 1, &three->volume))->stored.n > 0;
}

/* A coordinator is asked what it holds right after it minted, and says nothing of that before it is
 * synced, though the step that answers writes nothing itself: after a loss of power the dot will mean
 * something else. */
static void an_answer_waits_for_what_came_before(void **state)
{
    const struct world_disk slow = {.sync = {.min_ms = 200, .max_ms = 200}};
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct test_three three;
        begin(&three, seed, 3);
        world_disk_set(three.world, 1, &slow);
        test_put_text(three.world, 1, &three.views[1], "file", "text");
        (void)world_view_commit_start(three.world, 1, &three.views[1]);
        assert_true(world_run_until(three.world, has_minted, &three, 10000));
        (void)world_view_reload_start(three.world, 2, &three.views[2]);
        world_run_for(three.world, 50);
        world_node_crash(three.world, 1, false);
        test_converge(three.world, 60000);
        test_three_end(&three);
    }
}

/* A writer whose clock is hours ahead does not carry the volume with it: else everybody's commits had its
 * time from then on. */
static void one_fast_clock_moves_no_stamp(void **state)
{
    struct test_three three;
    uint64_t stamped_ms;
    (void)state;
    begin(&three, 1, 3);
    world_clock_set(three.world, 1, 5 * HOUR_MS);
    test_publish(&three, 1, "file", "text");
    stamped_ms =
        replica_hlc_to_ms(replica_volume_state(world_volume(three.world, 1, &three.volume))->hlc_high);
    assert_true(stamped_ms <= world_time(three.world, 0).wall_ms);
    test_converge(three.world, 60000);
    test_three_end(&three);
}

#define WRITER 3 /* a cache */

static int drop_mints(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;
    (void)to;
    return module == GOSSIP_MODULE_QUORUM && type == QUORUM_MINT;
}

#define LOG_BYTES 100 /* some five commits: who is alone keeps more than others */

static void keep_short_logs(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    (void)node;
    options->replication.log_bytes = LOG_BYTES;
}

/* The log is cut while the map lags behind on a slow disk, and power is lost: what the log has no more, the
 * map must have kept. A cluster of one, so that nobody else has it. */
static void a_log_is_cut_behind_a_synced_map(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= trials(240); seed++) {
        struct world_options options;
        struct test_three three;
        world_options_default(&options);
        options.seed = seed;
        options.nodes = options.founders = 1;
        options.disk.sync = (struct world_delay){.min_ms = 1, .max_ms = 120};
        options.configure = keep_short_logs;
        test_three_begin(&three, &options);
        for (unsigned i = 0; i < 20 + seed % 8 /* between two checkpoints */; i++) {
            char path[16];
            snprintf(path, sizeof path, "f%u", i);
            test_publish(&three, 0, path, path);
        }
        world_run_for(three.world, seed / 8);
        world_node_crash(three.world, 0, false);
        test_converge(three.world, 60000);
        test_expect_text(three.world, 0, &three.views[0], "f0", "f0");
        test_three_end(&three);
    }
}

static void forget_soon(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    (void)node;
    options->replication.floor_ms = 3000;
    options->replication.history_ms = options->replication.history_min_ms = 1000;
}

struct forgetting {
    const struct test_three *three;
    uint64_t stamp;
};

static bool is_forgotten(void *context)
{
    const struct forgetting *forgetting = context;
    const struct test_three *three = forgetting->three;
    bool all = true;
    for (size_t i = 0; i < 3; i++)
        all = all && replica_volume_state(world_volume(three->world, i, &three->volume))->swept_floor >
                         forgetting->stamp;
    return all;
}

/* A commit is stamped, and nobody is asked to mint it for a long time. Meanwhile the file is written and
 * removed by somebody else, and that it was removed is forgotten: so the late one must not take place any
 * more. */
static void what_is_older_than_removals_comes_too_late(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct world_options options;
        struct test_three three;
        struct forgetting forgetting = {.three = &three};
        world_options_default(&options);
        options.seed = seed;
        options.nodes = WRITER + 1;
        options.configure = forget_soon;
        test_three_begin(&three, &options);
        world_network_set_filter(three.world, drop_mints, NULL);
        test_put_text(three.world, WRITER, &three.views[WRITER], "file", "old");
        (void)world_view_commit_start(three.world, WRITER, &three.views[WRITER]);
        world_run_for(three.world, 1000);
        world_link_isolate(three.world, WRITER);
        world_network_set_filter(three.world, NULL, NULL);
        test_publish(&three, 0, "file", "new");
        assert_int_equal(world_edit_remove(three.world, 0, &three.views[0], "file"), 0);
        assert_int_equal(world_view_commit(three.world, 0, &three.views[0]), 0);
        forgetting.stamp = replica_volume_state(world_volume(three.world, 0, &three.volume))->hlc_high;
        for (unsigned i = 0; i < 60 && !is_forgotten(&forgetting); i++) {
            test_publish(&three, 0, "other", "text");
            world_run_for(three.world, 1000);
        }
        assert_true(is_forgotten(&forgetting));
        world_run_for(three.world, seed * 500); /* who comes back learns from the log, or from an image */
        world_link_rejoin(three.world, WRITER);
        test_converge(three.world, 120000);
        test_three_end(&three);
    }
}

static void change_members(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    (void)node;
    options->control.changes = 1;
    options->control.settle_ms = 5000;
}

static int keep_the_log_from_others(void *context, size_t from, size_t to, enum gossip_module module,
                                    uint8_t type)
{
    (void)context;
    (void)from;
    (void)to;
    (void)type;
    return module == GOSSIP_MODULE_CONTROL;
}

/* Two more would be members of the control log, and seem alive, but do not get it: the one that has it goes
 * on alone. */
static void who_does_not_get_the_log_gets_no_seat(void **state)
{
    struct world_options options;
    struct replica_id volume;
    struct world *world;
    (void)state;
    world_options_default(&options);
    options.founders = 1;
    options.candidates = options.nodes;
    options.configure = change_members;
    world = test_world(&options);
    assert_true(world_cluster_begin(world, 30000));
    world_network_set_filter(world, keep_the_log_from_others, NULL);
    world_run_for(world, 60000);
    assert_int_equal(world_call_wait(world, world_cluster_create_start(world, 0, "first")), 0);
    world_network_set_filter(world, NULL, NULL);
    assert_int_equal(world_cluster_create(world, 1, "second", &volume), 0);
    test_sound(world);
    world_destroy(&world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_own_copy_counts_once_it_is_synced),
        cmocka_unit_test(an_answer_waits_for_what_came_before),
        cmocka_unit_test(one_fast_clock_moves_no_stamp),
        cmocka_unit_test(a_log_is_cut_behind_a_synced_map),
        cmocka_unit_test(what_is_older_than_removals_comes_too_late),
        cmocka_unit_test(who_does_not_get_the_log_gets_no_seat),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
