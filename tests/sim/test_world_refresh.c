/* Who lists an origin, and when (gossip/refresh.h). The test is the voters' shell, and ends each run by hand. */
#include "world_support.h"

#include "gossip/refresh.h"
#include "replica/merkle.h"
#include "replica/number.h"

enum { VOTERS = 3, CACHE = VOTERS, NODES = 6, FLEET = 100, MOMENT_MS = 90 /* less than any repetition */ };

#define IMPLICIT "s3-b-0123abcd"

static struct test_three three;
static struct replica_id volume;
static struct shell {
    struct gossip_refresh refresh;
    struct gossip_refresh_call call;
    struct gossip_refresh_run *run;
} shells[FLEET], *voters[VOTERS]; /* in the order of the configuration */
static size_t nodes_n;
static unsigned runs_n;
static uint64_t clock_ms;

static int begin_run(void *context, struct gossip_refresh_run *run)
{
    struct shell *shell = context;
    assert_null(shell->run);
    shell->run = run;
    runs_n++;
    return 0;
}

/* The simulator's shell does not step when a call is started between steps, so any request stands in for that. */
static void wake(void *shell)
{
    (void)world_call_request(
        three.world, (size_t)((struct shell *)shell - shells),
        &(struct gossip_peer_request){.kind = GOSSIP_PEER_UNPIN, .volume = three.volume, .path = {"", 0}});
}

/* The result has the number of runs so far in place of its time. */
static void end_run(struct shell *shell, int code)
{
    struct gossip_refresh_run *run = shell->run;
    assert_non_null(run);
    shell->run = NULL;
    run->result = (struct gossip_refresh_result){.code = code,
                                                 .keys = run->result.keys,
                                                 .commits = code == 0,
                                                 .freshness = code == 0 ? GOSSIP_REFRESH_LISTED : 0,
                                                 .checked_ms = runs_n,
                                                 .listing = {.is_complete = true, .time_ms = runs_n}};
    gossip_refresh_end(&shell->refresh, run);
    world_run_for(three.world, MOMENT_MS);
}

static void perform(const struct gossip_peer_request *request)
{
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, 0, request)), 0);
    world_run_for(three.world, 3000);
}

static void begin_world(size_t nodes, const char *name)
{
    struct world_options options;

    nodes_n = nodes;
    runs_n = 0;
    clock_ms = 1000000;

    world_options_default(&options);
    options.seed = 1;
    options.nodes = nodes;
    three.world = test_world(&options);
    assert_true(world_cluster_begin(three.world, 30000));
    assert_int_equal(world_cluster_create(three.world, 0, "models", &three.volume), 0);

    perform(&(struct gossip_peer_request){
        .kind = GOSSIP_PEER_CONTROL,
        .control = {.kind = GOSSIP_CONTROL_CREATE,
                    .name = name,
                    .settings.origin = {.kind = GOSSIP_ORIGIN_S3, .url = "s3://b"}}});
    const struct gossip_volume *entry =
        gossip_control_volume_by_name(gossip_peer_control(world_peer(three.world, 0)), name);
    volume = entry->id;
    for (size_t node = 0; node < nodes; node++) {
        const struct replica_id store = world_store(three.world, node);
        shells[node] = (struct shell){.refresh = {.peer = world_peer(three.world, node),
                                                  .seed = (node + 1) << 32,
                                                  .begin = begin_run,
                                                  .context = &shells[node]}};
        gossip_peer_rpc(shells[node].refresh.peer)->wake = wake;
        gossip_peer_rpc(shells[node].refresh.peer)->wake_context = &shells[node];
        gossip_refresh_serve(&shells[node].refresh);
        for (size_t i = 0; i < VOTERS; i++)
            if (replica_id_equal(&entry->configuration.voters[i], &store))
                voters[i] = &shells[node];
    }
}

static int set_up(void **state)
{
    (void)state;
    begin_world(NODES, "o");
    return 0;
}

static int set_up_implicit(void **state)
{
    (void)state;
    begin_world(NODES, IMPLICIT);
    return 0;
}

static int set_up_fleet(void **state)
{
    (void)state;
    begin_world(FLEET, IMPLICIT);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    for (size_t node = 0; node < nodes_n; node++) {
        gossip_rpc_close(&shells[node].call.rpc);
        gossip_refresh_close(&shells[node].refresh);
    }
    test_three_end(&three);
    return 0;
}

static void ask(size_t node, uint64_t since_ms)
{
    gossip_rpc_close(&shells[node].call.rpc);
    gossip_refresh_ask(&shells[node].refresh, &shells[node].call, &volume, since_ms, 0);
    world_run_for(three.world, 1000);
}

static void expect_outcome(size_t node, int code, uint64_t time_ms)
{
    assert_false(gossip_rpc_is_running(&shells[node].call.rpc));
    assert_int_equal(shells[node].call.result.code, code);
    assert_int_equal(shells[node].call.result.listing.time_ms, time_ms);
}

static void tick_for(unsigned seconds)
{
    while (seconds-- > 0) {
        clock_ms += 1000;
        for (size_t node = 0; node < NODES; node++)
            if (shells[node].refresh.peer != NULL)
                gossip_refresh_tick(&shells[node].refresh,
                                    (struct gossip_time){.now_ms = clock_ms, .wall_ms = clock_ms});
        world_run_for(three.world, 1000);
    }
}

static void crash(struct shell *shell)
{
    gossip_refresh_close(&shell->refresh);
    shell->refresh.peer = NULL;
    world_node_crash(three.world, (size_t)(shell - shells), false);
}

static void commit_marker(bool is_complete)
{
    const struct replica_id view = {{1}};
    struct replica_op_list ops = {0};
    struct replica_buffer conditions = {0};
    assert_int_equal(
        replica_origin_mark(&(struct replica_origin_listing){.is_complete = is_complete, .time_ms = clock_ms},
                            &ops, &conditions),
        0);
    perform(&(struct gossip_peer_request){.kind = GOSSIP_PEER_VIEW_OPEN,
                                          .view_options = {.id = view, .volume = volume, .sub = {"", 0}}});
    perform(&(struct gossip_peer_request){
        .kind = GOSSIP_PEER_COMMIT, .view = view, .ops = &ops, .conditions = &conditions});
    replica_op_list_close(&ops);
    replica_buffer_close(&conditions);
}

static void requests_share_the_first_run_that_is_recent_enough(void **state)
{
    (void)state;
    ask(0, GOSSIP_REFRESH_NEW);
    voters[0]->run->result.keys = 7;
    ask(1, GOSSIP_REFRESH_ANY);
    for (size_t node = 2; node < NODES; node++)
        ask(node, GOSSIP_REFRESH_NEW);
    world_run_for(three.world, 60000);
    assert_int_equal(shells[CACHE].call.keys, 7);
    end_run(voters[0], 0);
    end_run(voters[0], 0);
    for (size_t node = 0; node < NODES; node++)
        expect_outcome(node, 0, node < 2 ? 1 : 2);
    assert_int_equal(runs_n, 2);
}

static int drop_some(void *count, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)from, (void)to;
    return module == GOSSIP_MODULE_REPLICATION && type >= GOSSIP_REFRESH_ASK &&
           (type == GOSSIP_REFRESH_ENDED || ++*(unsigned *)count % 5 < 2);
}

static void lost_messages_cause_no_further_run(void **state)
{
    unsigned count = 0;
    (void)state;
    world_network_set_filter(three.world, drop_some, &count);
    ask(CACHE, GOSSIP_REFRESH_ANY);
    world_run_for(three.world, 20000);
    end_run(voters[0], 0);
    world_run_for(three.world, 4000);
    expect_outcome(CACHE, 0, 1);
    assert_int_equal(runs_n, 1);
    world_network_set_filter(three.world, NULL, NULL);
}

static void each_voter_is_tried_unless_the_origin_is_too_large(void **state)
{
    (void)state;
    ask(CACHE, GOSSIP_REFRESH_NEW);
    end_run(voters[0], REPLICA_E_DENIED);
    end_run(voters[1], REPLICA_E_NOTFOUND);
    end_run(voters[2], REPLICA_E_DENIED);
    expect_outcome(CACHE, REPLICA_E_NOTFOUND, 2);
    ask(CACHE, GOSSIP_REFRESH_NEW);
    end_run(voters[0], REPLICA_E_CONFLICT);
    end_run(voters[0], REPLICA_E_TOOBIG);
    expect_outcome(CACHE, REPLICA_E_TOOBIG, 5);
}

static void fail_after_ten_pages(int code)
{
    assert_non_null(voters[0]->run);
    voters[0]->run->result.keys = 10000;
    end_run(voters[0], code);
}

static void a_costly_failure_of_the_first_listing_is_repeated_for_a_while(void **state)
{
    (void)state;
    ask(CACHE, GOSSIP_REFRESH_ANY);
    fail_after_ten_pages(REPLICA_E_TOOBIG);
    tick_for(9);
    ask(CACHE, GOSSIP_REFRESH_ANY);
    expect_outcome(CACHE, REPLICA_E_TOOBIG, 1);
    tick_for(1);
    ask(CACHE, GOSSIP_REFRESH_ANY);
    fail_after_ten_pages(REPLICA_E_TOOBIG);

    /* An explicit refresh, new credentials, a conflict and an interrupted listing do not wait. */
    ask(CACHE, GOSSIP_REFRESH_NEW);
    fail_after_ten_pages(REPLICA_E_DENIED);
    end_run(voters[1], REPLICA_E_TOOBIG);
    ask(CACHE, GOSSIP_REFRESH_ANY);
    fail_after_ten_pages(REPLICA_E_CONFLICT);
    fail_after_ten_pages(REPLICA_E_TOOBIG);
    commit_marker(false);
    ask(CACHE, GOSSIP_REFRESH_ANY);
    end_run(voters[0], 0);
}

static void a_dead_voter_is_replaced_until_none_is_left(void **state)
{
    (void)state;
    crash(voters[0]);
    ask(CACHE, GOSSIP_REFRESH_NEW);
    world_run_for(three.world, 5000);
    end_run(voters[1], 0);
    expect_outcome(CACHE, 0, 1);
    crash(voters[1]);
    crash(voters[2]);
    ask(CACHE, GOSSIP_REFRESH_NEW);
    world_run_for(three.world, 30000);
    expect_outcome(CACHE, REPLICA_E_UNAVAILABLE, 0);
}

static void make_reader_of(const char *name)
{
    struct gossip_principal principal = {
        .role = GOSSIP_ROLE_CACHE, .volumes_n = 1, .volumes[0].read_only = true};
    struct replica_hash hash;
    replica_merkle_hash_bytes(name, strlen(name), &hash);
    memcpy(principal.volumes[0].volume_name_hash.bytes, hash.bytes, REPLICA_ID_SIZE);
    world_set_principal(three.world, CACHE, &principal);
}

static void a_reader_gets_only_the_existing_listing(void **state)
{
    (void)state;
    commit_marker(true);
    make_reader_of("o");
    ask(CACHE, GOSSIP_REFRESH_NEW);
    expect_outcome(CACHE, REPLICA_E_DENIED, 0);
    ask(CACHE, GOSSIP_REFRESH_ANY);
    expect_outcome(CACHE, 0, clock_ms);
    make_reader_of("another");
    ask(CACHE, GOSSIP_REFRESH_ANY);
    expect_outcome(CACHE, REPLICA_E_DENIED, 0);
    assert_int_equal(runs_n, 0);
}

static void the_next_voter_continues_the_timer_and_backs_off(void **state)
{
    (void)state;
    commit_marker(true);
    perform(&(struct gossip_peer_request){
        .kind = GOSSIP_PEER_CONTROL,
        .control = {.kind = GOSSIP_CONTROL_SET,
                    .name = "o",
                    .settings.origin_change = {.has_refresh = true, .refresh_ms = 60000}}});
    crash(voters[0]);
    tick_for(59);
    for (unsigned i = 0; i < 6; i++) {
        assert_int_equal(runs_n, i);
        tick_for(1);
        end_run(voters[1], REPLICA_E_TOOBIG);
        tick_for((unsigned)replica_min(5u << i, 60));
    }
}

static void an_interrupted_listing_is_completed_without_a_timer(void **state)
{
    (void)state;
    tick_for(10);
    assert_int_equal(runs_n, 0);
    commit_marker(false);
    tick_for(10);
    assert_int_equal(runs_n, 1);
    end_run(voters[0], 0);
}

/* Opening URLs */

static void start_open(size_t node, const char *path)
{
    gossip_rpc_close(&shells[node].call.rpc);
    gossip_refresh_open(&shells[node].refresh, &shells[node].call, &volume, path, 0);
}

/* It runs for longer than any pause. */
static void open_path(size_t node, const char *path)
{
    start_open(node, path);
    world_run_for(three.world, 2000);
}

static void end_listing(const char *scope, uint64_t keys)
{
    assert_non_null(voters[0]->run);
    assert_string_equal(voters[0]->run->scope, scope);
    voters[0]->run->result.keys = keys;
    end_run(voters[0], 0);
}

static void expect_freshness(size_t node, enum gossip_refresh_freshness freshness)
{
    assert_false(gossip_rpc_is_running(&shells[node].call.rpc));
    assert_int_equal(shells[node].call.result.code, 0);
    assert_int_equal(shells[node].call.result.freshness, freshness);
}

static void opens_share_a_later_run_that_covers_their_paths(void **state)
{
    (void)state;
    commit_marker(true);
    make_reader_of(IMPLICIT);
    open_path(CACHE, "a/b");
    open_path(4, "a/b/c");
    open_path(5, "a/bc");

    end_listing("a/b", 1);
    expect_outcome(CACHE, 0, 1);
    assert_null(voters[0]->run); /* It pauses. */

    world_run_for(three.world, 2000);
    end_listing("a", 1);
    expect_outcome(4, 0, 2);
    expect_outcome(5, 0, 2);
}

/* Such a run would not restore a purged object. */
static void a_refresh_does_not_settle_for_the_run_of_an_open(void **state)
{
    (void)state;
    commit_marker(true);
    open_path(CACHE, "");
    ask(4, GOSSIP_REFRESH_NEW);
    open_path(5, "a");

    end_listing("", 1);
    assert_false(voters[0]->run->is_open);
    end_listing("", 1);
    expect_outcome(4, 0, 2);
    expect_outcome(5, 0, 2);
}

static int drop_questions_of(void *asker, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)to;
    return module == GOSSIP_MODULE_REPLICATION && type == GOSSIP_REFRESH_ASK && from == *(size_t *)asker;
}

/* The run that its ticket names goes to an open, because the repetition of its question is lost. */
static void a_refresh_that_asks_late_still_gets_its_own_run(void **state)
{
    size_t asker = 4;

    (void)state;
    commit_marker(true);
    open_path(CACHE, "");
    ask(asker, GOSSIP_REFRESH_NEW);

    world_network_set_filter(three.world, drop_questions_of, &asker);
    end_listing("", 1);
    open_path(5, "");
    end_listing("", 1);
    world_network_set_filter(three.world, NULL, NULL);

    world_run_for(three.world, 1000);
    end_listing("", 1);
    expect_outcome(asker, 0, 3);
}

static void a_recheck_reuses_no_listing(void **state)
{
    (void)state;
    commit_marker(true);
    open_path(CACHE, "a");
    end_listing("a", GOSSIP_REFRESH_KEYS_FRESH + 1);

    gossip_refresh_recheck(&shells[4].refresh, &shells[4].call, &volume, "a", 0);
    world_run_for(three.world, 2000);
    assert_non_null(voters[0]->run);
    assert_true(voters[0]->run->is_open);
    end_listing("a", 1);
    expect_freshness(4, GOSSIP_REFRESH_LISTED);
}

static void a_named_volume_is_not_listed_for_an_open(void **state)
{
    (void)state;
    commit_marker(true);
    open_path(CACHE, "");
    expect_freshness(CACHE, GOSSIP_REFRESH_UNCHECKED);

    gossip_refresh_follow(&shells[CACHE].refresh, &volume, "");
    tick_for(2);
    assert_int_equal(runs_n, 0);
}

static void only_a_large_scope_reuses_its_listing_and_only_for_a_while(void **state)
{
    (void)state;
    commit_marker(true);
    open_path(CACHE, "a");
    end_listing("a", GOSSIP_REFRESH_KEYS_FRESH);
    open_path(CACHE, "a");
    end_listing("a", GOSSIP_REFRESH_KEYS_FRESH + 1);

    /* A path below it may be new. */
    open_path(CACHE, "a/b");
    end_listing("a/b", 1);

    /* These keys earn 20 s. */
    world_run_for(three.world, 17000);
    open_path(CACHE, "a");
    expect_freshness(CACHE, GOSSIP_REFRESH_REUSED);
    open_path(CACHE, "a");
    end_listing("a", GOSSIP_REFRESH_KEYS_FRESH + 1);

    /* A failed read on another node ends the reuse. */
    gossip_refresh_doubt(&shells[4].refresh, &volume);
    world_run_for(three.world, MOMENT_MS);
    open_path(CACHE, "a");
    end_listing("a", 1);
    expect_freshness(CACHE, GOSSIP_REFRESH_LISTED);
}

static void an_open_learns_the_last_listing_while_the_origin_is_down(void **state)
{
    (void)state;
    commit_marker(true);
    open_path(CACHE, "");
    end_listing("", 1);

    open_path(CACHE, "a");
    end_run(voters[0], REPLICA_E_UNAVAILABLE);
    end_run(voters[1], REPLICA_E_UNAVAILABLE);
    expect_outcome(CACHE, REPLICA_E_UNAVAILABLE, clock_ms);
    assert_int_equal(shells[CACHE].call.result.checked_ms, 1 /* the first run */);

    /* It does not wait behind a refresh that is stalled. */
    ask(4, GOSSIP_REFRESH_NEW);
    voters[0]->run->is_stalled = true;
    open_path(CACHE, "a");
    end_run(voters[1], REPLICA_E_UNAVAILABLE);
    expect_outcome(CACHE, REPLICA_E_UNAVAILABLE, clock_ms);
    end_run(voters[0], 0);
}

static void followers_share_a_listing_in_each_interval(void **state)
{
    (void)state;
    commit_marker(true);

    for (unsigned second = 0; second < 60; second++) {
        for (size_t node = 0; node < NODES && node <= second; node++)
            gossip_refresh_follow(&shells[node].refresh, &volume, "a");
        tick_for(1);
        if (voters[0]->run != NULL)
            end_listing("a", 1);
    }
    assert_in_range(runs_n, 4, 6);

    /* The mounts have ended. */
    runs_n = 0;
    tick_for(30);
    assert_int_equal(runs_n, 0);
}

static void only_the_third_run_of_a_burst_waits_long(void **state)
{
    (void)state;
    commit_marker(true);
    open_path(CACHE, "");
    end_listing("", 1);

    start_open(4, "");
    world_run_for(three.world, 300);
    end_listing("", 1);

    start_open(5, "");
    world_run_for(three.world, 800);
    assert_null(voters[0]->run);
    world_run_for(three.world, 1000);
    end_listing("", 1);
}

/* They start within two seconds. A listing is so quick that hardly any would share one without the pause. */
static void a_hundred_nodes_that_start_together_cost_five_listings(void **state)
{
    unsigned runs_before[FLEET];

    (void)state;
    commit_marker(true);

    for (size_t step = 0; step < 3 * FLEET; step++) {
        if (step < FLEET) {
            runs_before[step] = runs_n;
            start_open(step, "");
        }
        world_run_for(three.world, 20);
        if (voters[0]->run != NULL)
            end_listing("", 1);
    }

    for (size_t node = 0; node < FLEET; node++) {
        expect_freshness(node, GOSSIP_REFRESH_LISTED);
        assert_true(shells[node].call.result.listing.time_ms > runs_before[node]);
    }
    print_message("%u listings\n", runs_n);
    assert_in_range(runs_n, 1, 5);
}

static void every_report_survives_a_round_trip_and_no_part_of_it_decodes(void **state)
{
    (void)state;
    for (int code = 0; code >= -UINT8_MAX; code--) {
        struct gossip_refresh_report report = {.result = {.code = code, .text = "why"}}, decoded;
        struct replica_buffer bytes = {0};
        test_fill((uint8_t *)&report.result.counts, sizeof report.result.counts, (uint64_t)-code);
        REPLICA_ENCODE(&bytes, gossip_refresh_code_report, &report);
        for (size_t n = 0; n <= bytes.size; n++) {
            decoded = (struct gossip_refresh_report){0};
            assert_int_equal(REPLICA_DECODE(bytes.data, n, gossip_refresh_code_report, &decoded) == 0,
                             n == bytes.size);
        }
        assert_int_equal(decoded.result.code, code);
        assert_memory_equal(&decoded.result.counts, &report.result.counts, sizeof report.result.counts);
        replica_buffer_close(&bytes);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(requests_share_the_first_run_that_is_recent_enough, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(lost_messages_cause_no_further_run, set_up, tear_down),
        cmocka_unit_test_setup_teardown(each_voter_is_tried_unless_the_origin_is_too_large, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_costly_failure_of_the_first_listing_is_repeated_for_a_while, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_dead_voter_is_replaced_until_none_is_left, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_reader_gets_only_the_existing_listing, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_next_voter_continues_the_timer_and_backs_off, set_up, tear_down),
        cmocka_unit_test_setup_teardown(an_interrupted_listing_is_completed_without_a_timer, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(opens_share_a_later_run_that_covers_their_paths, set_up_implicit,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_refresh_does_not_settle_for_the_run_of_an_open, set_up_implicit,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_refresh_that_asks_late_still_gets_its_own_run, set_up_implicit,
                                        tear_down),
        cmocka_unit_test_setup_teardown(a_recheck_reuses_no_listing, set_up_implicit, tear_down),
        cmocka_unit_test_setup_teardown(a_named_volume_is_not_listed_for_an_open, set_up, tear_down),
        cmocka_unit_test_setup_teardown(only_a_large_scope_reuses_its_listing_and_only_for_a_while,
                                        set_up_implicit, tear_down),
        cmocka_unit_test_setup_teardown(an_open_learns_the_last_listing_while_the_origin_is_down,
                                        set_up_implicit, tear_down),
        cmocka_unit_test_setup_teardown(followers_share_a_listing_in_each_interval, set_up_implicit,
                                        tear_down),
        cmocka_unit_test_setup_teardown(only_the_third_run_of_a_burst_waits_long, set_up_fleet, tear_down),
        cmocka_unit_test_setup_teardown(a_hundred_nodes_that_start_together_cost_five_listings, set_up_fleet,
                                        tear_down),
        cmocka_unit_test(every_report_survives_a_round_trip_and_no_part_of_it_decodes),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
