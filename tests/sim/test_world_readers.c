/* The voters' records of readers, and the surveys that rest on them. */
#include "change_support.h"

#include "cluster/member/member.h"
#include "gossip/purge.h"
#include "peer/peer.h"
#include "replica/scan.h"
#include "sim/purge.h"
#include "volume/replication/replication_wire.h"

#define ROOMY_MS 120000
#define TEXT     "a password that nobody should have committed"

/* Only the voters and CACHE have opened the volume. */
enum { VOTERS = 3, SPARE = VOTERS, SPARE_2, SPARE_3, CACHE, STRANGER, NODES };
enum { ABSENT = GOSSIP_SURVEY_STATES_N, GAP = NODES };

static struct test_three three;
static struct gossip_survey *survey;
static const struct gossip_survey_result *result;
static uint32_t ephemeral; /* a set of nodes */

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    static const char *const NAMES[NODES] = {"n0", "n1", "n2", "n3", "n4", "n5", "cache", "stranger"};
    (void)context;
    options->self.name = NAMES[node];
    options->control.changes = 0;
    if (ephemeral >> node & 1)
        options->self.features |= GOSSIP_MEMBER_EPHEMERAL;
}

static void open_view(size_t node)
{
    assert_int_equal(world_view_open(three.world, node, &three.volume, &three.views[node]), 0);
}

static void begin(uint64_t seed)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = NODES;
    options.candidates = CACHE;
    options.configure = configure;
    three = (struct test_three){.world = test_world(&options)};
    assert_true(world_cluster_begin(three.world, ROOMY_MS));
    for (size_t node = VOTERS; node < NODES; node++) /* so that the founders become the voters */
        world_node_leave(three.world, node);
    world_run_for(three.world, 3000);
    assert_int_equal(world_cluster_create(three.world, 0, "models", &three.volume), 0);
    assert_int_equal(world_cluster_enable_features(three.world, 0, "models"), 0);
    for (size_t node = VOTERS; node < NODES; node++)
        world_node_boot(three.world, node);
    world_run_for(three.world, 5000);
    open_view(0);
    test_publish(&three, 0, WORLD_SECRET, TEXT);
    open_view(CACHE);
    test_expect_text(three.world, CACHE, &three.views[CACHE], WORLD_SECRET, TEXT);
}

static int end(void **state)
{
    (void)state;
    gossip_survey_destroy(&survey);
    ephemeral = 0;
    test_three_end(&three);
    return 0;
}

static void stop(size_t node)
{
    world_run_for(three.world, 1000);
    world_node_crash(three.world, node, false);
    world_run_for(three.world, 30000);
}

static void restart(size_t node)
{
    world_node_crash(three.world, node, false);
    world_node_boot(three.world, node);
}

static void purge(size_t node)
{
    open_view(node);
    assert_int_equal(
        world_call_wait(three.world, world_purge_start(three.world, node, &three.views[node], WORLD_SECRET)),
        0);
    world_run_for(three.world, 15000);
}

static bool is_confirmed(size_t node)
{
    gossip_survey_destroy(&survey);
    result = world_purge_survey(three.world, node, &three.volume, &survey);
    test_sound(three.world);
    return result->is_confirmed;
}

static int state_of(size_t node)
{
    const struct replica_id store = node == GAP ? *READERS_GAP : world_store(three.world, node);
    for (size_t i = 0; i < result->n; i++)
        if (replica_id_equal(&result->nodes[i].reader.store, &store))
            return (int)result->nodes[i].state;
    return ABSENT;
}

static size_t forget(size_t node, const char *name)
{
    return world_purge_forget(three.world, node, name, 0);
}

static const struct gossip_readers *readers_of(size_t node)
{
    return &world_peer(three.world, node)->readers;
}

static void an_offline_reader_is_awaited_across_restarts(void **state)
{
    (void)state;
    begin(1);
    stop(CACHE);
    stop(STRANGER);
    purge(0);
    assert_false(is_confirmed(0));
    assert_int_equal(state_of(STRANGER), ABSENT);
    for (size_t node = 0; node < CACHE; node++)
        world_node_crash(three.world, node, false);
    for (size_t node = 0; node < CACHE; node++)
        world_node_boot(three.world, node);
    world_run_for(three.world, 2 * GOSSIP_READERS_EPHEMERAL_MS);
    assert_false(is_confirmed(0));
    assert_int_equal(state_of(CACHE), GOSSIP_SURVEY_OFFLINE);
    assert_int_equal(result->counts[GOSSIP_SURVEY_OFFLINE], 1);
    world_node_boot(three.world, CACHE);
    world_run_for(three.world, 20000);
    assert_true(is_confirmed(0));
    assert_int_equal(state_of(CACHE), GOSSIP_SURVEY_CONFIRMED);
}

/* It passes only the messages that a voter sends to itself. */
static int drop_records(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    *(unsigned *)context += (int)module == GOSSIP_MODULE_SURVEY && type == GOSSIP_READERS_RECORD;
    return from != to && (int)module == GOSSIP_MODULE_SURVEY;
}

static void a_new_reader_needs_a_quorum_and_a_known_one_does_not(void **state)
{
    unsigned records = 0;
    (void)state;
    begin(2);
    world_run_for(three.world, 3000);
    world_network_set_filter(three.world, drop_records, &records);
    test_publish(&three, 0, "other", "text");
    test_see(&three, CACHE, "other", "text");
    assert_int_equal(records, 0);
    struct world_call *opening = world_view_open_start(three.world, STRANGER, &three.volume);
    world_run_for(three.world, 4000);
    assert_false(world_purge_finds(three.world, STRANGER, TEXT, strlen(TEXT)));
    world_network_set_filter(three.world, NULL, NULL);
    assert_int_equal(world_call_wait(three.world, opening), 0);
    assert_true(world_purge_finds(three.world, STRANGER, TEXT, strlen(TEXT)));
    for (size_t node = 0; node < VOTERS; node++)
        stop(node);
    test_expect_text(three.world, CACHE, &three.views[CACHE], WORLD_SECRET, TEXT);
}

static int count_messages(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    unsigned *counts = context;
    (void)to;
    counts[0] += (int)module == GOSSIP_MODULE_SURVEY;
    counts[1] += from == STRANGER && module == GOSSIP_MODULE_REPLICATION && type == MESSAGE_PULL;
    return 0;
}

/* The first pull waits at the voter, and is not repeated. */
static void recording_costs_one_round(void **state)
{
    unsigned counts[2] = {0};
    (void)state;
    begin(3);
    world_run_for(three.world, 3000);
    world_network_set_filter(three.world, count_messages, counts);
    open_view(STRANGER);
    world_run_for(three.world, 10000);
    assert_int_equal(counts[0], VOTERS * (VOTERS - 1)); /* Each voter tells each other voter once. */
    assert_int_equal(counts[1], 1);
    world_network_set_filter(three.world, NULL, NULL);
}

static void the_next_voters_remember_readers_and_former_voters(void **state)
{
    (void)state;
    begin(4);
    stop(CACHE);
    stop(2);
    test_change_ask(&three, 0, (size_t[]){SPARE, SPARE_2, SPARE_3}, 3);
    world_run_for(three.world, 20000);
    assert_int_equal(readers_of(0)->records_n, 0);
    purge(SPARE);
    assert_false(is_confirmed(SPARE));
    assert_int_equal(state_of(CACHE), GOSSIP_SURVEY_OFFLINE);
    assert_int_equal(state_of(2), GOSSIP_SURVEY_OFFLINE);
    assert_int_equal(state_of(1), GOSSIP_SURVEY_CONFIRMED);
    assert_int_equal(forget(0, "cache") + forget(0, "n2"), 2);
    assert_true(is_confirmed(SPARE));
}

static void a_voter_can_be_forgotten_before_it_is_replaced(void **state)
{
    (void)state;
    begin(5);
    stop(2);
    purge(0);
    assert_int_equal(forget(0, "n2"), 1);
    world_run_for(three.world, 20000);
    assert_false(is_confirmed(0));
    test_change_ask(&three, 0, (size_t[]){0, 1, SPARE}, 3);
    world_run_for(three.world, 30000);
    assert_true(is_confirmed(0));
    assert_int_equal(readers_of(SPARE)->records_n, VOTERS + 1 /* CACHE */);
}

static void the_time_offline_survives_restarts_and_ignores_the_wall_clock(void **state)
{
    (void)state;
    begin(6);
    world_clock_set(three.world, 1, -3600000);
    stop(CACHE);
    world_clock_set(three.world, 1, 0);
    world_run_for(three.world, 60000);
    for (size_t node = 0; node < VOTERS; node++)
        restart(node);
    world_run_for(three.world, 10000);
    assert_int_equal(world_purge_forget(three.world, 1, NULL, 1800000), 0);
    assert_int_equal(world_purge_forget(three.world, 1, NULL, 50000), 1);
}

static void forgetting_takes_only_offline_nodes_and_leaves_nothing(void **state)
{
    (void)state;
    begin(6);
    assert_int_equal(forget(0, "cache"), 0);
    stop(CACHE);
    world_run_for(three.world, 100000);
    purge(0);
    assert_int_equal(world_purge_forget(three.world, 1, NULL, 200000), 0);
    assert_false(is_confirmed(0));
    assert_int_equal(world_purge_forget(three.world, 1, NULL, 100000), 1);
    assert_true(is_confirmed(0));
    world_run_for(three.world, 10000);
    for (size_t node = 0; node < VOTERS; node++) {
        restart(node);
        assert_int_equal(readers_of(node)->nodes_n, VOTERS);
        assert_int_equal(readers_of(node)->records_n, VOTERS);
    }
    world_node_boot(three.world, CACHE);
    world_run_for(three.world, 20000);
    assert_false(world_purge_finds(three.world, CACHE, TEXT, strlen(TEXT)));
    stop(CACHE);
    assert_false(is_confirmed(0));
}

static bool serves_reads(void *context)
{
    (void)context;
    return !gossip_purge_defers_reads(world_peer(three.world, CACHE), &three.volume);
}

static int drop_replication(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)from, (void)type;
    return to == CACHE && module == GOSSIP_MODULE_REPLICATION;
}

static void a_forgotten_node_purges_before_it_serves(void **state)
{
    struct replica_buffer bytes = {0};
    (void)state;
    begin(12);
    stop(CACHE);
    purge(0);
    assert_int_equal(forget(0, "cache"), 1);
    world_network_set_filter(three.world, drop_replication, NULL);
    world_node_boot(three.world, CACHE);
    assert_false(world_run_until(three.world, serves_reads, NULL, 10000));
    world_network_set_filter(three.world, NULL, NULL);
    assert_true(world_run_until(three.world, serves_reads, NULL, ROOMY_MS));
    assert_int_equal(world_view_read(three.world, CACHE, &three.views[CACHE], WORLD_SECRET, &bytes),
                     REPLICA_E_NOTFOUND);
    replica_buffer_close(&bytes);
    world_link_isolate(three.world, CACHE);
    restart(CACHE);
    assert_false(world_run_until(three.world, serves_reads, NULL, PURGE_RETURN_WAIT_MS - 100));
    assert_true(world_run_until(three.world, serves_reads, NULL, 200));
}

static void ephemeral_nodes_are_forgotten_when_they_are_gone(void **state)
{
    (void)state;
    ephemeral = 1 << CACHE | 1 << STRANGER;
    begin(7);
    open_view(STRANGER);
    purge(0);
    world_node_leave(three.world, STRANGER);
    stop(CACHE);
    assert_false(is_confirmed(0));
    assert_int_equal(state_of(STRANGER), ABSENT);
    world_run_for(three.world, GOSSIP_READERS_EPHEMERAL_MS);
    assert_true(is_confirmed(0));
    for (size_t node = 0; node < VOTERS; node++)
        assert_int_equal(readers_of(node)->nodes_n, VOTERS);
}

/* The voters hear only from another cache that the node is ephemeral and has left. That cache could have invented both. */
static void a_relayed_description_makes_no_node_ephemeral(void **state)
{
    struct gossip_member_record record;
    (void)state;
    begin(7);
    const struct replica_id cache = world_store(three.world, CACHE);
    for (size_t node = 0; node < VOTERS; node++)
        world_link_cut(three.world, CACHE, node);
    ephemeral = 1 << CACHE;
    restart(CACHE);
    world_run_for(three.world, 20000);
    world_node_leave(three.world, CACHE);
    world_run_for(three.world, 2 * GOSSIP_READERS_EPHEMERAL_MS);
    assert_true(gossip_member_find(world_peer(three.world, 0)->member, &cache, &record));
    assert_true((record.features & GOSSIP_MEMBER_EPHEMERAL) != 0);
    purge(0);
    assert_false(is_confirmed(0));
    assert_int_equal(state_of(CACHE), GOSSIP_SURVEY_OFFLINE);
}

/* It drops the pings of a node, and whatever else it sends on its own in the membership protocol. */
static int pass_only_acks(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    return from == STRANGER && to < VOTERS && module == GOSSIP_MODULE_MEMBER && type != MEMBER_ACK;
}

/* In a large cluster, a voter's turn to probe a new reader may not come within that reader's life. */
static void the_voters_ask_a_new_reader_whether_it_is_ephemeral(void **state)
{
    (void)state;
    begin(7);
    world_network_set_filter(three.world, pass_only_acks, NULL);
    ephemeral = 1 << STRANGER;
    restart(STRANGER);
    world_run_for(three.world, 1000);
    open_view(STRANGER);
    world_run_for(three.world, 100);
    world_node_crash(three.world, STRANGER, false);
    world_run_for(three.world, 2 * GOSSIP_READERS_EPHEMERAL_MS);
    purge(0);
    assert_true(is_confirmed(0));
}

/* All voters record the reader before it has confirmed its description, and its confirmation never reaches voter 0. */
static void a_voter_learns_from_the_others_that_a_dead_reader_was_ephemeral(void **state)
{
    (void)state;
    begin(7);
    world_link_cut(three.world, CACHE, 0);
    ephemeral = 1 << CACHE;
    restart(CACHE);
    world_run_for(three.world, 10000);
    world_node_crash(three.world, CACHE, false);
    world_run_for(three.world, 2 * GOSSIP_READERS_EPHEMERAL_MS);
    for (size_t node = 0; node < VOTERS; node++)
        assert_int_equal(readers_of(node)->nodes_n, VOTERS);
}

/* The voters lose all of their records, as if an older release had written their stores. */
static void a_volume_from_before_the_upgrade_has_a_gap(void **state)
{
    (void)state;
    begin(8);
    stop(CACHE);
    for (size_t node = 0; node < VOTERS; node++) {
        struct replica_kv *log = world_peer(three.world, node)->log;
        struct replica_kv_batch batch = {0};
        struct replica_scan scan = REPLICA_SCAN(log, "W", 1);
        assert_int_equal(replica_scan_delete(&scan, &batch), 0);
        assert_int_equal(replica_kv_write(log, &batch), 0);
        replica_kv_batch_close(&batch);
        world_node_crash(three.world, node, true);
    }
    for (size_t node = 0; node < VOTERS; node++)
        world_node_boot(three.world, node);
    world_run_for(three.world, 20000);
    purge(0);
    assert_false(is_confirmed(0));
    assert_int_equal(state_of(GAP), GOSSIP_SURVEY_OFFLINE);
    world_node_boot(three.world, CACHE);
    world_run_for(three.world, 20000);
    assert_false(is_confirmed(0));
    assert_int_equal(forget(0, GOSSIP_READERS_GAP), 1);
    assert_true(is_confirmed(0));
}

/* Loses the first message of each type on each link. */
static int lose_first(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    unsigned *seen = &((unsigned *)context)[from * NODES + to], before = *seen;
    if ((int)module != GOSSIP_MODULE_SURVEY)
        return 0;
    *seen |= 1u << type;
    return *seen != before;
}

static int deafen_cache(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)from, (void)type;
    return (int)module == GOSSIP_MODULE_SURVEY && to >= CACHE;
}

static void a_survey_survives_loss_and_waits_only_for_silent_readers(void **state)
{
    unsigned seen[NODES * NODES] = {0};
    (void)state;
    begin(10);
    purge(0);
    world_network_set_filter(three.world, lose_first, seen);
    assert_true(is_confirmed(CACHE));
    assert_int_equal(state_of(STRANGER), GOSSIP_SURVEY_UNUSED);
    world_network_set_filter(three.world, deafen_cache, NULL);
    assert_false(is_confirmed(0));
    assert_int_equal(state_of(CACHE), GOSSIP_SURVEY_ERASING);
    assert_int_equal(state_of(STRANGER), ABSENT);
}

/* Invented nodes pull, so that the records take several pages. */
static void many_readers_are_handed_over_listed_and_forgotten(void **state)
{
    enum { MANY = GOSSIP_READERS_PAGE_MAX + 100 };
    struct replica_buffer pull = {0};
    (void)state;
    begin(11);
    VOLUME_ENCODE(&pull, &three.volume, replication_wire_pull, &(struct pull){.volume = three.volume});
    for (uint64_t i = 1; i <= MANY; i++) {
        const struct gossip_principal reader = {
            .store = gossip_rpc_id(i), .role = GOSSIP_ROLE_CACHE, .every_volume = true};
        world_say(three.world, 0, &reader, GOSSIP_MODULE_REPLICATION, MESSAGE_PULL, &pull, NULL);
        world_run_for(three.world, 2);
    }
    replica_buffer_close(&pull);
    test_change_ask(&three, 0, (size_t[]){SPARE, SPARE_2, SPARE_3}, 3);
    world_run_for(three.world, 10000);
    purge(SPARE);
    assert_false(is_confirmed(SPARE));
    assert_int_equal(result->counts[GOSSIP_SURVEY_OFFLINE], MANY);
    world_purge_forget(three.world, 0, NULL, 1000);
    assert_true(is_confirmed(SPARE));
    world_run_for(three.world, 10000);
    assert_int_equal(readers_of(SPARE)->nodes_n, NODES - 1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_teardown(an_offline_reader_is_awaited_across_restarts, end),
        cmocka_unit_test_teardown(a_new_reader_needs_a_quorum_and_a_known_one_does_not, end),
        cmocka_unit_test_teardown(recording_costs_one_round, end),
        cmocka_unit_test_teardown(the_next_voters_remember_readers_and_former_voters, end),
        cmocka_unit_test_teardown(a_voter_can_be_forgotten_before_it_is_replaced, end),
        cmocka_unit_test_teardown(the_time_offline_survives_restarts_and_ignores_the_wall_clock, end),
        cmocka_unit_test_teardown(forgetting_takes_only_offline_nodes_and_leaves_nothing, end),
        cmocka_unit_test_teardown(a_forgotten_node_purges_before_it_serves, end),
        cmocka_unit_test_teardown(ephemeral_nodes_are_forgotten_when_they_are_gone, end),
        cmocka_unit_test_teardown(a_volume_from_before_the_upgrade_has_a_gap, end),
        cmocka_unit_test_teardown(a_survey_survives_loss_and_waits_only_for_silent_readers, end),
        cmocka_unit_test_teardown(many_readers_are_handed_over_listed_and_forgotten, end),
        cmocka_unit_test_teardown(a_relayed_description_makes_no_node_ephemeral, end),
        cmocka_unit_test_teardown(the_voters_ask_a_new_reader_whether_it_is_ephemeral, end),
        cmocka_unit_test_teardown(a_voter_learns_from_the_others_that_a_dead_reader_was_ephemeral, end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
