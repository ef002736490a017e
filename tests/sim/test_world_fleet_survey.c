/* The survey behind `remora volume nodes` and `remora status --cluster` (gossip/fleet.h). The test stands in for the shell:
 * each node has one mount and one problem. */
/* Labels: long */
#include "trials.h"
#include "world_support.h"

#include "gossip/fleet.h"
#include "replica/merkle.h"
#include "sim/nat.h"

#define MIB ((size_t)1 << 20)

enum { VOTERS = 3, WHOLE = VOTERS, PART, EMPTY, OLD, NODES, CROWD = 1000 };

static struct test_three three;
static struct gossip_fleet fleets[CROWD];
static struct fleet_survey survey;
static struct fleet_report report;
static struct fleet_sample sample; /* of the volume's files */
static struct replica_content_id large, small;
static size_t received[CROWD][GOSSIP_FLEET_REPORT + 1]; /* messages of surveys, by node and type */

static void describe(void *context, const struct fleet_question *question, struct fleet_report *ret_report)
{
    (void)context;
    ret_report->mounts[ret_report->mounts_n++] =
        (struct fleet_mount){.volume = three.volume, .path = "/models"};
    if (replica_id_is_zero(&question->volume))
        ret_report->problems[ret_report->problems_n++] = (struct fleet_problem){.code = "disk_low"};
}

static int count_message(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)from;
    if ((int)module == GOSSIP_MODULE_SURVEY && type >= GOSSIP_FLEET_ASK && type <= GOSSIP_FLEET_REPORT)
        received[to][type]++;
    return 0;
}

static void serve_all(size_t nodes)
{
    for (size_t node = 0; node < nodes; node++) {
        fleets[node] = (struct gossip_fleet){.peer = world_peer(three.world, node), .describe = describe};
        gossip_fleet_serve(&fleets[node]);
    }
    memset(received, 0, sizeof received);
    world_network_set_filter(three.world, count_message, NULL);
}

static void make_one_old(void *context, size_t node, struct gossip_peer_options *options)
{
    (void)context;
    if (node == OLD)
        options->self.features = GOSSIP_REQUIRED_FEATURES;
}

static void call(size_t node, struct gossip_peer_request request)
{
    request.volume = three.volume;
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, node, &request)), 0);
}

static void fetch(size_t node, const struct replica_content_id *content)
{
    assert_int_equal(world_view_reload(three.world, node, &three.views[node]), 0);
    call(node, (struct gossip_peer_request){.kind = GOSSIP_PEER_FETCH, .content = *content});
}

static struct replica_content_id publish(const struct replica_id *view, const char *path, size_t size)
{
    uint8_t *bytes = malloc(size);
    struct replica_content_id content;

    assert_non_null(bytes);
    test_fill(bytes, size, size /* seed */);
    replica_merkle_content(bytes, size, &content);
    assert_int_equal(world_edit_put(three.world, 0, view, path, bytes, size), 0);
    assert_int_equal(world_view_commit(three.world, 0, view), 0);
    free(bytes);
    return content;
}

/* The volume has files of 3 MiB and 1 MiB. WHOLE has both, and PART the smaller one. */
static int set_up(void **state)
{
    struct world_options options;

    (void)state;
    world_options_default(&options);
    options.nodes = NODES;
    options.configure = make_one_old;
    test_three_begin(&three, &options);
    serve_all(NODES);

    large = publish(&three.views[0], "large", 3 * MIB);
    small = publish(&three.views[0], "small", MIB);
    sample = (struct fleet_sample){0};
    gossip_fleet_sample_add(&sample, &large);
    gossip_fleet_sample_add(&sample, &small);
    gossip_fleet_sample_finish(&sample);

    fetch(WHOLE, &large);
    fetch(WHOLE, &small);
    fetch(PART, &small);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    gossip_rpc_close(&survey.call);
    test_three_end(&three);
    return 0;
}

static bool has_ended(void *context)
{
    (void)context;
    return !gossip_rpc_is_running(&survey.call);
}

/* Measures `measured` in the volume, or with NULL asks about the nodes as a whole. Returns how many milliseconds that took,
 * including the wait for the node's next step, which a real shell starts at once. */
static uint64_t run_survey(size_t node, const struct fleet_sample *measured)
{
    static uint64_t surveys;
    const uint64_t began_ms = world_now(three.world);

    gossip_rpc_close(&survey.call);
    survey = (struct fleet_survey){.question.id = gossip_rpc_id(++surveys)};
    if (measured != NULL) {
        survey.question.volume = three.volume;
        survey.question.measures = true;
        survey.question.version.sample = *measured;
    }

    assert_int_equal(gossip_fleet_ask(gossip_peer_rpc(world_peer(three.world, node)), &survey), 0);
    assert_true(world_run_until(three.world, has_ended, NULL, 10000));
    test_sound(three.world);
    return world_now(three.world) - began_ms;
}

static const struct gossip_rpc_target *target_of(size_t node)
{
    const struct replica_id store = world_store(three.world, node);

    return gossip_rpc_find(&survey.call, &store);
}

static enum fleet_state state_of(size_t node)
{
    return gossip_fleet_state(gossip_peer_member(world_peer(three.world, 0)), target_of(node));
}

/* It leaves the node's report in `report`. */
static uint64_t cached_on(size_t node)
{
    assert_true(gossip_fleet_read(target_of(node), &report));
    return gossip_fleet_sample_estimate(&survey.question.version.sample, report.cached_weight);
}

static void each_node_reports_its_share_and_its_pins(void **state)
{
    (void)state;
    call(PART, (struct gossip_peer_request){.kind = GOSSIP_PEER_PIN, .path = {"small", 5}});
    run_survey(EMPTY, &sample);

    assert_int_equal(cached_on(0), 4 * MIB);
    assert_int_equal(cached_on(WHOLE), 4 * MIB);
    assert_int_equal(cached_on(EMPTY), 0);
    assert_int_equal(report.pins_n, 0);

    assert_int_equal(cached_on(PART), MIB);
    assert_int_equal(report.pins_n, 1);
    assert_int_equal(report.pins[0].path.size, 5);
    assert_memory_equal(report.pins[0].path.text, "small", 5);
    assert_string_equal(report.mounts[0].path, "/models");
}

static void the_chunks_of_an_incomplete_file_count(void **state)
{
    (void)state;
    assert_int_equal(world_view_reload(three.world, EMPTY, &three.views[EMPTY]), 0);
    call(EMPTY, (struct gossip_peer_request){
                    .kind = GOSSIP_PEER_FETCH, .content = large, .first = 1, .count = 1, .is_exact = true});
    run_survey(0, &sample);
    assert_int_equal(cached_on(EMPTY), MIB);
}

static void nothing_is_sent_unasked_and_nothing_to_an_old_node(void **state)
{
    static const size_t NONE[CROWD][GOSSIP_FLEET_REPORT + 1];

    (void)state;
    world_run_for(three.world, 60000);
    assert_memory_equal(received, NONE, sizeof received);

    run_survey(0, &sample);
    assert_int_equal(state_of(OLD), FLEET_TOO_OLD);
    assert_false(gossip_fleet_read(target_of(OLD), &report));
    assert_int_equal(received[OLD][GOSSIP_FLEET_ASK], 0);

    memset(received, 0, sizeof received);
    world_run_for(three.world, 60000);
    assert_memory_equal(received, NONE, sizeof received);
}

static void each_absence_has_its_reason(void **state)
{
    (void)state;
    world_node_crash(three.world, WHOLE, true);
    world_node_leave(three.world, PART);
    world_run_for(three.world, 60000);
    world_node_crash(three.world, EMPTY, true);

    run_survey(0, NULL);
    assert_int_equal(state_of(WHOLE), FLEET_OFFLINE);
    assert_int_equal(state_of(PART), FLEET_LEFT);
    assert_int_equal(state_of(EMPTY), FLEET_SILENT);
    assert_int_equal(state_of(1), FLEET_ANSWERED);
}

static int drop_once(void *dropped_type, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    if ((from != WHOLE && to != WHOLE) || (int)module != GOSSIP_MODULE_SURVEY || type != *(int *)dropped_type)
        return 0;
    *(int *)dropped_type = -1;
    return 1;
}

static void any_message_may_be_lost(void **state)
{
    (void)state;
    for (int type = GOSSIP_FLEET_ASK; type <= GOSSIP_FLEET_REPORT; type++) {
        int dropped_type = type;

        world_network_set_filter(three.world, drop_once, &dropped_type);
        run_survey(0, &sample);
        world_network_set_filter(three.world, NULL, NULL);

        assert_int_equal(dropped_type, -1);
        assert_int_equal(cached_on(WHOLE), 4 * MIB);
    }
}

/* The others see the new credential at once. */
static void limit_credential(size_t node, const char *volume, bool read_only)
{
    struct gossip_principal principal = {
        .role = GOSSIP_ROLE_CACHE, .volumes_n = 1, .volumes[0].read_only = read_only};
    struct replica_hash hash;

    replica_merkle_hash_bytes(volume, strlen(volume), &hash);
    memcpy(principal.volumes[0].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE);
    world_set_principal(three.world, node, &principal);
}

static void a_node_that_may_not_read_the_volume_learns_nothing_of_it(void **state)
{
    (void)state;
    limit_credential(PART, "other", false);

    run_survey(0, &sample);
    assert_int_equal(state_of(PART), FLEET_REFUSED);
    assert_int_equal(received[PART][GOSSIP_FLEET_MEASURE], 0);

    run_survey(PART, &sample);
    assert_int_equal(state_of(WHOLE), FLEET_REFUSED);
}

static void a_reader_sees_shares_but_no_paths_or_problems(void **state)
{
    (void)state;
    limit_credential(PART, "models", true);

    run_survey(PART, &sample);
    assert_int_equal(cached_on(WHOLE), 4 * MIB);
    assert_int_equal(report.mounts_n, 1);
    assert_string_equal(report.mounts[0].path, "");

    run_survey(PART, NULL);
    assert_int_equal(state_of(WHOLE), FLEET_REFUSED);

    run_survey(EMPTY, NULL);
    assert_true(gossip_fleet_read(target_of(PART), &report));
    assert_string_equal(report.problems[0].code, "disk_low");
}

static void a_scoped_node_cannot_probe_for_the_files_of_other_volumes(void **state)
{
    struct replica_id other, view;

    (void)state;
    assert_int_equal(world_cluster_create(three.world, 0, "other", &other), 0);
    assert_int_equal(world_view_open(three.world, 0, &other, &view), 0);
    const struct replica_content_id secret = publish(&view, "secret", 2 * MIB);
    sample = (struct fleet_sample){0};
    gossip_fleet_sample_add(&sample, &secret);
    gossip_fleet_sample_finish(&sample);

    run_survey(PART, &sample);
    assert_int_equal(cached_on(0), 2 * MIB);

    limit_credential(PART, "models", false);
    run_survey(PART, &sample);
    assert_int_equal(cached_on(0), 0);
}

/* The sample has the large file, and as many others as fit, which no node has. */
static void fill_sample(void)
{
    sample = (struct fleet_sample){0};
    gossip_fleet_sample_add(&sample, &large);
    for (uint64_t i = 1; i < FLEET_SAMPLE_MAX; i++) {
        struct replica_content_id absent;

        replica_merkle_content(&i, sizeof i, &absent);
        gossip_fleet_sample_add(&sample, &absent);
    }
    gossip_fleet_sample_finish(&sample);
}

/* Each sample takes 440 ms to leave, so the last node gets it long after the time at which a silent one is given up. */
static void a_slow_link_of_the_asking_node_makes_no_node_silent(void **state)
{
    (void)state;
    fill_sample();
    world_link_set_bandwidth(three.world, 0, 50000 /* bytes per second */, 125000000);

    assert_true(run_survey(0, &sample) > 2000);
    for (size_t node = 0; node < OLD; node++)
        assert_int_equal(state_of(node), FLEET_ANSWERED);
}

static void nodes_behind_nat_answer_a_voter_but_not_each_other(void **state)
{
    enum { FIRST = VOTERS, SECOND, ALL };
    struct world_options options;

    (void)state;
    world_options_default(&options);
    options.nodes = ALL;
    three.world = test_world(&options);
    world_nat_place(three.world, FIRST, (struct world_nat){.nat = 1});
    world_nat_place(three.world, SECOND, (struct world_nat){.nat = 2});
    assert_true(world_cluster_begin(three.world, 60000));
    world_run_for(three.world, 30000);
    serve_all(ALL);

    run_survey(0, NULL);
    assert_int_equal(state_of(FIRST), FLEET_ANSWERED);
    assert_int_equal(state_of(SECOND), FLEET_ANSWERED);

    run_survey(FIRST, NULL);
    assert_int_equal(state_of(0), FLEET_ANSWERED);
    assert_int_equal(state_of(SECOND), FLEET_UNREACHABLE);
}

/* The worst case: the sample is full, and the dead have only just died, so that the survey has to wait for them. Every node has
 * a gigabit link, on which each message takes 50 µs besides. */
static void a_thousand_nodes_answer_within_two_seconds_although_a_tenth_are_dead(void **state)
{
    const size_t nodes = trials(CROWD);
    struct world_options options;
    size_t messages = 0;

    (void)state;
    world_options_default(&options);
    options.nodes = nodes;
    options.invariants_every = 1000;
    three.world = test_world(&options);
    for (size_t node = 0; node < nodes; node++)
        world_node_boot(three.world, node);
    assert_true(world_cluster_begin(three.world, 60000));
    assert_int_equal(world_cluster_create(three.world, 0, "models", &three.volume), 0);
    assert_int_equal(world_view_open(three.world, 0, &three.volume, &three.views[0]), 0);
    serve_all(nodes);

    large = publish(&three.views[0], "large", MIB);
    fill_sample();

    for (size_t node = 0; node < nodes; node++) {
        world_link_set_bandwidth(three.world, node, 125000000, 125000000);
        world_link_set_message_cost(three.world, node, 50);
        if (node % 10 == 9)
            world_node_crash(three.world, node, true);
    }
    const uint64_t elapsed_ms = run_survey(0, &sample);

    assert_int_equal(survey.call.n, nodes);
    assert_int_equal(cached_on(0), MIB);
    for (size_t node = 0; node < nodes; node++) {
        assert_int_equal(state_of(node) == FLEET_ANSWERED, node % 10 != 9);
        for (size_t type = GOSSIP_FLEET_ASK; type <= GOSSIP_FLEET_REPORT; type++)
            messages += received[node][type];
    }
    print_message("%zu nodes: %llu ms, %zu messages\n", nodes, (unsigned long long)elapsed_ms, messages);
    assert_in_range(elapsed_ms, 0, 2000);
    assert_in_range(messages, 0, 4 * nodes);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(each_node_reports_its_share_and_its_pins, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_chunks_of_an_incomplete_file_count, set_up, tear_down),
        cmocka_unit_test_setup_teardown(nothing_is_sent_unasked_and_nothing_to_an_old_node, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(each_absence_has_its_reason, set_up, tear_down),
        cmocka_unit_test_setup_teardown(any_message_may_be_lost, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_node_that_may_not_read_the_volume_learns_nothing_of_it, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_reader_sees_shares_but_no_paths_or_problems, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_scoped_node_cannot_probe_for_the_files_of_other_volumes, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_slow_link_of_the_asking_node_makes_no_node_silent, set_up,
                                        tear_down),
        cmocka_unit_test_teardown(nodes_behind_nat_answer_a_voter_but_not_each_other, tear_down),
        cmocka_unit_test_teardown(a_thousand_nodes_answer_within_two_seconds_although_a_tenth_are_dead,
                                  tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
