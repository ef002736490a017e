/* The readiness check passes only while any other voter may be stopped. */
#include "world_support.h"

#include "replica/error.h"
#include "volume/quorum/quorum.h"

#define SEEDS 10

static struct world_call *start_check(struct test_three *three, size_t node)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_READINESS};
    return world_call_request(three->world, node, &request);
}

static int check(struct test_three *three, size_t node)
{
    return world_call_wait(three->world, start_check(three, node));
}

static void wait_ready(struct test_three *three, size_t node, uint64_t limit_ms)
{
    uint64_t until_ms = world_now(three->world) + limit_ms;
    while (check(three, node) != 0) {
        test_sound(three->world);
        assert_true(world_now(three->world) < until_ms);
        world_run_for(three->world, 50);
    }
}

static bool holds_all_commits(const struct test_three *three, size_t node, size_t writer)
{
    return replica_vector_covers(
        &replica_volume_state(world_volume(three->world, node, &three->volume))->held,
        &replica_volume_state(world_volume(three->world, writer, &three->volume))->committed);
}

/* Each voter misses a commit while it is down. It has that commit by the time it reports ready. */
static void a_rolling_update_waits_for_each_voter_to_catch_up(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= SEEDS; seed++) {
        struct test_three three;
        test_three_default(&three, seed, 4 /* nodes */);
        world_link_set_faults(three.world, 5 /* % lost */, 5 /* % doubled */, 0);
        for (size_t node = 0; node < 3; node++) {
            world_node_crash(three.world, node, false);
            test_publish(&three, 3, "file", node % 2 == 0 ? "even" : "odd");
            assert_int_equal(check(&three, (node + 1) % 3), REPLICA_E_UNAVAILABLE);
            world_node_boot(three.world, node);
            wait_ready(&three, node, 60000);
            assert_true(holds_all_commits(&three, node, 3));
        }
        test_three_end(&three);
    }
}

/* Keeps the commits of volumes from node 2, which still replies to polls. */
static int starve(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;
    return to == 2 && (module == GOSSIP_MODULE_REPLICATION ||
                       (module == GOSSIP_MODULE_QUORUM && type == QUORUM_REPLICATE));
}

static void no_voter_is_ready_while_one_lags(void **state)
{
    struct test_three three;
    (void)state;
    test_three_default(&three, 1, 3 /* nodes */);
    wait_ready(&three, 2, 60000);
    world_network_set_filter(three.world, starve, NULL);
    test_publish(&three, 0, "file", "text");
    assert_false(holds_all_commits(&three, 2, 0));
    for (size_t node = 0; node < 3; node++)
        assert_int_equal(check(&three, node), REPLICA_E_UNAVAILABLE);
    world_network_set_filter(three.world, NULL, NULL);
    wait_ready(&three, 2, 60000);
    test_three_end(&three);
}

/* With five members the control log can spare a second one. A volume with three voters cannot. */
static void each_group_of_voters_counts_by_itself(void **state)
{
    struct world_options options;
    struct test_three three;
    const struct gossip_volume *volume;
    size_t voter = 0, other = 0;
    (void)state;
    world_options_default(&options);
    options.nodes = options.founders = 5;
    test_three_begin(&three, &options);
    volume = gossip_control_volume(gossip_peer_control(world_peer(three.world, 0)), &three.volume);
    for (size_t node = 0; node < 5; node++) {
        struct replica_id store = world_store(three.world, node);
        *(gossip_configuration_is_voter(&volume->configuration, &store) ? &voter : &other) = node;
    }
    world_node_crash(three.world, other, false);
    wait_ready(&three, voter, 60000);
    world_node_boot(three.world, other);
    wait_ready(&three, other, 60000);
    world_node_crash(three.world, voter, false);
    world_run_for(three.world, 10000); /* enough for an election */
    assert_int_equal(check(&three, other), REPLICA_E_UNAVAILABLE);
    test_three_end(&three);
}

static void a_cache_and_a_second_check_are_refused(void **state)
{
    struct test_three three;
    struct world_call *first;
    (void)state;
    test_three_default(&three, 1, 4 /* nodes */);
    assert_int_equal(check(&three, 3), REPLICA_E_REFUSED);
    wait_ready(&three, 0, 60000);
    first = start_check(&three, 0);
    assert_int_equal(check(&three, 0), REPLICA_E_BUSY);
    assert_int_equal(world_call_wait(three.world, first), 0);
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_rolling_update_waits_for_each_voter_to_catch_up),
        cmocka_unit_test(no_voter_is_ready_while_one_lags),
        cmocka_unit_test(each_group_of_voters_counts_by_itself),
        cmocka_unit_test(a_cache_and_a_second_check_are_refused),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
