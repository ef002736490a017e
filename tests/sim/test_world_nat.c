/* Nodes that cannot be dialled (sim/nat.h). Nodes 0 to 2 are voters with public addresses. */
#include "nat_support.h"
#include "read_support.h"

#include "cluster/member/member.h"
#include "gossip/group.h"
#include "sim/locks.h"
#include "sim/purge.h"

enum { A = VOTERS, B, C, D };

#define SETTLE_MS 20000 /* until all nodes know who only dials out */
#define PUBLIC    ((struct world_nat){.nat = 0})
#define NAT(n)    ((struct world_nat){.nat = (n)})
#define CLOSED    ((struct world_nat){.is_closed = true})
/* Equal private addresses, one public address, and no path between the two networks. */
#define OTHER_LAN(n) ((struct world_nat){.nat = (n), .lan = 1})

static struct test_bucket test;
static struct world *world;
static struct world_options options;
static const char *group;

static void configure(void *context, size_t node, struct gossip_peer_options *peer)
{
    test_read_configure(context, node, peer);
    peer->control.changes = 4;
    peer->control.settle_ms = 10000;
    if (node >= VOTERS) {
        peer->self.group = group;
        peer->self.weight = 1;
    }
}

static int set_up(void **state)
{
    (void)state;
    world_options_default(&options);
    options.seed = 1;
    options.link = (struct world_link){.delay = {1, 3, 0}, .in_order = true};
    options.configure = configure;
    group = NULL;
    return 0;
}

static void begin_with(const struct world_nat *places, size_t n)
{
    options.nodes = VOTERS + n;
    world = test_world(&options);
    test = (struct test_bucket){.three.world = world, .bucket = options.bucket};
    for (size_t i = 0; i < n; i++)
        world_nat_place(world, VOTERS + i, places[i]);

    assert_true(world_cluster_begin(world, 30000));
    world_run_for(world, SETTLE_MS);
    assert_int_equal(world_cluster_create(world, 0, "models", &test.three.volume), 0);
    assert_int_equal(world_cluster_enable_features(world, 0, "models"), 0);
    for (size_t i = 0; i < options.nodes; i++)
        assert_int_equal(world_view_open(world, i, &test.three.volume, &test.three.views[i]), 0);
}
/* The places of the nodes from A on. */
#define BEGIN(...)                                                                                           \
    begin_with((struct world_nat[]){__VA_ARGS__},                                                            \
               sizeof((struct world_nat[]){__VA_ARGS__}) / sizeof(struct world_nat))

static void end(void)
{
    test_converge(world, 120000);
    test_three_end(&test.three);
    world_bucket_destroy(&test.bucket);
}

static bool reaches(size_t from, size_t to)
{
    const struct replica_id store = world_store(world, to);
    return gossip_member_reaches(gossip_peer_member(world_peer(world, from)), &store);
}

/* A suspicion would have raised the incarnation, since the node refutes it. */
static void expect_no_suspicion(size_t node, uint64_t ms)
{
    const uint32_t incarnation = test_nat_record(world, node, node).incarnation;

    world_run_for(world, ms);
    assert_int_equal(test_nat_record(world, node, node).incarnation, incarnation);
    for (size_t at = 0; at < options.nodes; at++)
        assert_int_equal(test_nat_record(world, at, node).state, GOSSIP_MEMBER_ALIVE);
}

/* Returns the ms until all caches from `first` on have the content. */
static uint64_t fetch_on_all(size_t first, const struct replica_content_id *content)
{
    struct world_call *calls[TEST_NODES_MAX];
    for (size_t node = first; node < options.nodes; node++)
        assert_int_equal(world_view_reload(world, node, &test.three.views[node]), 0);

    const uint64_t began_ms = world_now(world);
    for (size_t node = first; node < options.nodes; node++)
        calls[node] = test_read_start_fetch(&test, node, content);
    for (size_t node = first; node < options.nodes; node++)
        test_read_expect_done(&test, calls[node]);
    return world_now(world) - began_ms;
}

/* Finding out */

static void a_cache_finds_out_and_does_all_its_jobs(void **state)
{
    struct gossip_survey *survey;
    (void)state;
    BEGIN(NAT(1), NAT(2), PUBLIC);
    for (size_t at = 0; at < options.nodes; at++)
        for (size_t of = 0; of < options.nodes; of++)
            assert_int_equal(test_nat_record(world, at, of).site != 0, of == A || of == B);

    test_bucket_publish(&test, A, "large", 3 * MIB, 1 /* seed */);
    test_bucket_see(&test, B, "large", 3 * MIB, 1);
    test_bucket_see(&test, C, "large", 3 * MIB, 1);

    const struct world_lock_program program = {
        .mode = GOSSIP_LOCK_WAIT, .is_exclusive = true, .closes = true, .hold_ms = 500};
    const struct world_lock_program *first = world_locks_start(world, A, &test.three.volume, program);
    const struct world_lock_program *second = world_locks_start(world, B, &test.three.volume, program);
    assert_int_equal(world_locks_wait(world, first), 0);
    assert_int_equal(world_locks_wait(world, second), 0);
    assert_int_equal(first->value + second->value, 1);

    test_publish(&test.three, A, WORLD_SECRET, "the bytes of a secret");
    test_see(&test.three, B, WORLD_SECRET, "the bytes of a secret");
    test_see(&test.three, C, WORLD_SECRET, "the bytes of a secret");
    test_see(&test.three, 0, WORLD_SECRET, "the bytes of a secret");
    assert_true(world_purge_command_wait(
        world, world_purge_command_start(world, 0, &test.three.views[0], WORLD_SECRET)));
    world_run_for(world, 60000);
    const struct gossip_survey_result *result = world_purge_survey(world, C, &test.three.volume, &survey);
    assert_int_equal(result->n, options.nodes);
    for (size_t i = 0; i < result->n; i++)
        assert_int_equal(result->nodes[i].state, GOSSIP_SURVEY_CONFIRMED);
    gossip_survey_destroy(&survey);
    end();
}

static void a_node_notices_when_its_port_opens_and_closes(void **state)
{
    (void)state;
    BEGIN(CLOSED, PUBLIC);
    assert_true(test_nat_only_dials(world, A));

    world_nat_close(world, A, false);
    world_run_for(world, 90000);
    assert_int_equal(test_nat_record(world, B, A).site, 0);

    world_nat_close(world, A, true);
    world_run_for(world, SETTLE_MS);
    assert_int_not_equal(test_nat_record(world, B, A).site, 0);
    expect_no_suspicion(A, 60000);
    end();
}

static void an_outage_makes_no_node_undialable(void **state)
{
    (void)state;
    BEGIN(NAT(1), PUBLIC);

    for (uint64_t ms = 1000; ms < 40000; ms += 3500) {
        world_link_isolate(world, 1);
        world_link_cut(world, B, 0);
        world_link_cut(world, B, 2);
        world_run_for(world, ms);
        world_link_heal(world);
        for (int i = 0; i < 100; i++) {
            world_run_for(world, 100);
            assert_false(test_nat_only_dials(world, 1));
            assert_false(test_nat_only_dials(world, B));
            assert_true(test_nat_only_dials(world, A));
        }
    }
    end();
}

/* Liveness */

static void only_a_dead_cache_is_declared_dead(void **state)
{
    (void)state;
    BEGIN(NAT(1), NAT(1), NAT(2), PUBLIC);
    expect_no_suspicion(A, 300000);

    world_node_crash(world, A, true);
    world_run_for(world, 25000);
    for (size_t at = 0; at < options.nodes; at++)
        assert_true(at == A || test_nat_is_dead(world, at, A));

    world_node_boot(world, A);
    world_run_for(world, SETTLE_MS);
    expect_no_suspicion(A, 60000);
    end();
}

static void a_cache_that_one_watcher_misses_is_not_suspected(void **state)
{
    (void)state;
    BEGIN(NAT(1), PUBLIC);

    world_link_cut(world, 0, A);
    world_link_cut(world, A, 0);
    expect_no_suspicion(A, 120000);
    world_link_heal(world);
    end();
}

static void a_cache_notices_the_death_of_its_only_voter(void **state)
{
    (void)state;
    options.founders = 1;
    BEGIN(NAT(1));

    world_node_crash(world, 0, true);
    world_run_for(world, 60000);
    assert_true(test_nat_is_dead(world, A, 0));

    world_node_boot(world, 0);
    world_run_for(world, SETTLE_MS);
    test_publish(&test.three, A, "after", "1");
    end();
}

/* Twins */

static bool have_parted(void *context)
{
    const struct replica_id original = world_store(world, A), copy = world_store(world, B);
    (void)context;
    return !replica_id_equal(&original, &copy);
}

static void a_copied_store_takes_a_new_identity(void **state)
{
    const struct world_nat places[][2] = {
        {NAT(1), NAT(1)}, {NAT(1), NAT(2)}, {NAT(1), OTHER_LAN(1)}, {CLOSED, CLOSED}, {PUBLIC, NAT(1)}};
    (void)state;

    for (size_t i = 0; i < sizeof places / sizeof *places; i++) {
        begin_with(places[i], 2);
        const struct replica_id before = world_store(world, A);
        world_node_crash(world, B, true);
        world_disk_clone(world, A, B);
        world_node_boot(world, B);

        assert_true(world_run_until(world, have_parted, NULL, 60000));
        world_run_for(world, 60000);
        const struct replica_id after = world_store(world, A);
        assert_true(replica_id_equal(&after, &before));
        test_publish(&test.three, A, "after", "1");
        end();
    }
}

static int hold_notices(void *has_notice, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)from;
    if (module != GOSSIP_MODULE_MEMBER || type != MEMBER_COPIED)
        return 0;

    *(bool *)has_notice |= to == B;
    return 2; /* hold it back */
}

static bool is_set(void *flag)
{
    return *(bool *)flag;
}

/* The other twin may have given way by the time that a notice arrives. */
static void the_last_twin_keeps_its_identity(void **state)
{
    bool has_notice = false;
    (void)state;
    BEGIN(NAT(1), NAT(1));
    world_node_crash(world, B, true);
    world_disk_clone(world, A, B);
    world_node_boot(world, B);

    world_network_set_filter(world, hold_notices, &has_notice);
    assert_true(world_run_until(world, is_set, &has_notice, 60000));
    world_node_crash(world, A, true);
    world_run_for(world, 10000);

    world_network_set_filter(world, NULL, NULL);
    world_network_release(world);
    assert_false(world_run_until(world, have_parted, NULL, 60000));
    test_three_end(&test.three);
}

/* Only A gets the notices, which name B. */
struct notices {
    bool are_held, has_come;
};

static int keep_notices_from_b(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    struct notices *notices = context;
    (void)from;
    if (module != GOSSIP_MODULE_MEMBER || type != MEMBER_COPIED)
        return 0;

    notices->has_come |= to == A;
    return to == B || notices->are_held ? 2 /* hold it back */ : 0;
}

/* The named twin has gone shortly before the other would give way in its place. */
static void the_last_twin_keeps_its_identity_after_many_notices(void **state)
{
    struct notices notices = {.are_held = false};
    (void)state;
    BEGIN(NAT(1), NAT(1));
    world_node_crash(world, B, true);
    world_disk_clone(world, A, B);
    world_node_boot(world, B);

    world_network_set_filter(world, keep_notices_from_b, &notices);
    assert_true(world_run_until(world, is_set, &notices.has_come, 60000));
    world_run_for(world, 15000);

    notices = (struct notices){.are_held = true};
    assert_true(world_run_until(world, is_set, &notices.has_come, 60000));
    world_node_crash(world, B, true);
    world_run_for(world, 10000);

    world_network_set_filter(world, NULL, NULL);
    world_network_release(world);
    assert_false(world_run_until(world, have_parted, NULL, 60000));
    test_three_end(&test.three);
}

static void restarts_are_not_taken_for_twins(void **state)
{
    (void)state;
    options.link = (struct world_link){.delay = {1, 10, 0}, .straggle_percent = 20, .straggle_ms = 3000};
    BEGIN(NAT(1));
    const struct replica_id before = world_store(world, A);

    for (uint64_t ms = 1000; ms < 16000; ms += 1000) {
        world_node_crash(world, A, true);
        world_node_boot(world, A);
        world_run_for(world, ms);
    }
    const struct replica_id after = world_store(world, A);
    assert_true(replica_id_equal(&after, &before));
    end();
}

/* Who reaches whom */

static void a_cache_calls_back_a_node_that_needs_it(void **state)
{
    struct gossip_survey *survey;
    (void)state;
    BEGIN(NAT(1), PUBLIC);
    world_run_for(world, 200000);
    assert_int_equal(world_nat_connections(world, A).dialled, VOTERS);

    const struct gossip_survey_result *result = world_purge_survey(world, B, &test.three.volume, &survey);
    assert_int_equal(result->n, options.nodes);
    for (size_t i = 0; i < result->n; i++)
        assert_non_null(result->nodes[i].report);
    gossip_survey_destroy(&survey);
    end();
}

static void equal_addresses_confuse_nobody(void **state)
{
    (void)state;
    BEGIN(NAT(1), NAT(1), NAT(2), NAT(2), OTHER_LAN(1), OTHER_LAN(1));
    assert_string_equal(test_nat_record(world, 0, A).endpoint, test_nat_record(world, 0, C).endpoint);

    for (size_t from = A; from < options.nodes; from++)
        for (size_t to = A; to < options.nodes; to++)
            assert_int_equal(reaches(from, to), (from - A) / 2 == (to - A) / 2);
    expect_no_suspicion(A, 60000);
    end();
}

/* Each deadline of the swarm is at least 2 s. */
static void expect_no_waiting(void)
{
    BEGIN(NAT(1), NAT(1), NAT(2), OTHER_LAN(1), PUBLIC);
    if (options.bucket != NULL)
        test_bucket_attach(world, "models", TEST_BUCKET);

    for (size_t size = 100000; size < 20 * MIB; size *= 12) {
        const struct replica_content_id content = test_bucket_publish(&test, A, "file", size, size);
        assert_in_range(fetch_on_all(B, &content), 0, 1500);
    }
    end();
}

static void caches_do_not_wait_for_unreachable_sources(void **state)
{
    (void)state;
    expect_no_waiting();
}

static void caches_do_not_wait_for_unreachable_stripes(void **state)
{
    (void)state;
    group = "rack";
    expect_no_waiting();
}

static void caches_do_not_wait_for_unreachable_leases(void **state)
{
    struct world_bucket_options bucket;
    (void)state;
    world_bucket_options_default(&bucket);
    options.bucket = world_bucket_new(&bucket);
    expect_no_waiting();
}

static void a_cache_group_has_a_part_at_each_site(void **state)
{
    (void)state;
    group = "rack";
    BEGIN(NAT(1), NAT(1), NAT(2), PUBLIC);

    for (size_t node = A; node <= D; node++)
        assert_int_equal(gossip_group_size(gossip_peer_member(world_peer(world, node))), node <= B ? 2 : 1);
    end();
}

/* Voters */

static void a_storage_node_gets_no_seat(void **state)
{
    struct replica_id volume;
    (void)state;
    options.candidates = VOTERS + 2;
    BEGIN(NAT(1), PUBLIC);
    const struct replica_id store = world_store(world, A);

    for (char name[] = "a"; name[0] <= 'h'; name[0]++) {
        assert_int_equal(world_cluster_create(world, A, name, &volume), 0);
        assert_false(gossip_control_has_seat(gossip_peer_control(world_peer(world, 0)), &volume, &store));
    }
    world_run_for(world, 60000);
    assert_false(gossip_configuration_has_seat(
        gossip_control_members(gossip_peer_control(world_peer(world, 0))), &store));

    const struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_VOTERS, .name = "a", .voters = {store}, .voters_n = 1};
    assert_int_equal(world_call_wait(world, world_cluster_control(world, 0, &request)), REPLICA_E_REFUSED);
    end();
}

static void a_voter_whose_port_closes_is_replaced(void **state)
{
    (void)state;
    options.candidates = VOTERS + 1;
    BEGIN(PUBLIC, NAT(1));
    const struct gossip_control *control = gossip_peer_control(world_peer(world, B));
    const struct replica_id store =
        gossip_control_volume(control, &test.three.volume)->configuration.voters[0];

    for (size_t node = 0; node <= A; node++) {
        const struct replica_id other = world_store(world, node);
        world_nat_close(world, node, replica_id_equal(&other, &store));
    }
    world_run_for(world, 120000);
    assert_false(gossip_control_has_seat(control, &test.three.volume, &store));
    test_publish(&test.three, B, "after", "1");
    end();
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup(a_cache_finds_out_and_does_all_its_jobs, set_up),
        cmocka_unit_test_setup(a_node_notices_when_its_port_opens_and_closes, set_up),
        cmocka_unit_test_setup(an_outage_makes_no_node_undialable, set_up),
        cmocka_unit_test_setup(only_a_dead_cache_is_declared_dead, set_up),
        cmocka_unit_test_setup(a_cache_that_one_watcher_misses_is_not_suspected, set_up),
        cmocka_unit_test_setup(a_cache_notices_the_death_of_its_only_voter, set_up),
        cmocka_unit_test_setup(a_copied_store_takes_a_new_identity, set_up),
        cmocka_unit_test_setup(the_last_twin_keeps_its_identity, set_up),
        cmocka_unit_test_setup(the_last_twin_keeps_its_identity_after_many_notices, set_up),
        cmocka_unit_test_setup(restarts_are_not_taken_for_twins, set_up),
        cmocka_unit_test_setup(a_cache_calls_back_a_node_that_needs_it, set_up),
        cmocka_unit_test_setup(equal_addresses_confuse_nobody, set_up),
        cmocka_unit_test_setup(caches_do_not_wait_for_unreachable_sources, set_up),
        cmocka_unit_test_setup(caches_do_not_wait_for_unreachable_stripes, set_up),
        cmocka_unit_test_setup(caches_do_not_wait_for_unreachable_leases, set_up),
        cmocka_unit_test_setup(a_cache_group_has_a_part_at_each_site, set_up),
        cmocka_unit_test_setup(a_storage_node_gets_no_seat, set_up),
        cmocka_unit_test_setup(a_voter_whose_port_closes_is_replaced, set_up),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
