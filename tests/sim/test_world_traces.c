/* The fleet learns a start once: a later node replays what an earlier one has read. The nodes are in zones of
 * their own, so traffic is billed, and the planner guesses as little as with a bucket. */
#include "start_support.h"

#include "gossip/cache.h"
#include "sim/purge.h"
#include "transfer/traces.h"

#include <stdio.h>

#define MODULE_BYTES  70000 /* A commit carries smaller files to the caches by itself. */
#define MODULES       100   /* that a program reads */
#define SHARED        20    /* the first of these, which all programs read */
#define LIBRARY_BYTES (12 * REPLICA_CHUNK_SIZE)
#define FEW           (MODULES / 8) /* misses of a start that is replayed */

enum { VOTERS = 3, FIRST = VOTERS, SECOND, THIRD, FOURTH, NODES };

static struct test_three three;
static struct test_program server, trainer;
static size_t old_voters;                    /* So many run the previous release. */
static unsigned sent[NODES][TRACE_KEEP + 1]; /* by their receiver and type */

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    static const char *const ZONES[NODES] = {"a", "a", "a", "b", "c", "d", "e"};
    (void)context;

    options->self.zone = ZONES[node];
    if (node < old_voters)
        options->self.features = GOSSIP_REQUIRED_FEATURES;
}

static int count_message(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    (void)from;

    if (module == GOSSIP_MODULE_SWARM && type >= TRACE_ASK && type <= TRACE_KEEP)
        sent[to][type]++;
    return 0;
}

/* Equal names and versions give equal files. */
static struct test_read put_module(size_t number, uint64_t version)
{
    char path[32];

    snprintf(path, sizeof path, "lib/%llx/%zu.pyc", (unsigned long long)gossip_mix(number) % 16, number);
    return test_start_put(&three, 0, path, MODULE_BYTES, 1 + number + 1000 * version);
}

static void commit(void)
{
    assert_int_equal(world_view_commit(three.world, 0, &three.views[0]), 0);
    for (size_t node = 1; node < NODES; node++)
        assert_int_equal(world_view_reload(three.world, node, &three.views[node]), 0);
}

/* The server also reads three chunks of a library. */
static void begin_with(size_t old_voters_n)
{
    struct world_options options;

    old_voters = old_voters_n;
    world_options_default(&options);
    options.nodes = NODES;
    options.link = (struct world_link){.delay = {3, 3, 0}, .in_order = true};
    options.configure = configure;
    test_three_begin(&three, &options);
    assert_int_equal(world_cluster_enable_features(three.world, 0, "models"), 0);
    memset(sent, 0, sizeof sent);
    world_network_set_filter(three.world, count_message, NULL);

    server.n = trainer.n = 0;
    struct test_read library = test_start_put(&three, 0, "library.so", LIBRARY_BYTES, 9999 /* seed */);
    for (size_t i = 0; i < MODULES; i++) {
        test_start_add(&server, put_module(i, 0));
        test_start_add(&trainer, i < SHARED ? server.reads[i] : put_module(MODULES + i, 0));
    }
    for (library.chunk.index = 0; library.chunk.index < 9; library.chunk.index += 4)
        test_start_add(&server, library);
    commit();
}

static int begin(void **state)
{
    (void)state;
    begin_with(0 /* old voters */);
    return 0;
}

static int end(void **state)
{
    (void)state;
    test_three_end(&three);
    return 0;
}

/* Returns the number of misses. */
static size_t start(size_t node, const struct test_program *program)
{
    struct test_run run = {.program = program, .node = node, .view = three.views[node]};

    test_start_run(&three, &run, 1);
    return run.misses;
}

static uint64_t received(size_t node)
{
    return gossip_peer_swarm(world_peer(three.world, node))->received_bytes;
}

static size_t count_kept(size_t voter)
{
    return gossip_peer_swarm(world_peer(three.world, voter))->traces->kept.n;
}

static void a_later_node_fetches_what_it_reads_and_hardly_waits(void **state)
{
    (void)state;

    assert_in_range(start(FIRST, &server), 3 * FEW, server.n);
    world_node_crash(three.world, FIRST, false);

    assert_in_range(start(SECOND, &server), 1, FEW);
    assert_in_range(received(SECOND), 0, test_start_bytes(&server) * 102 / 100);
    assert_int_equal(sent[0][TRACE_KEEP], 1); /* The trace was good, so the later node has sent none. */
}

static void two_programs_on_one_environment_both_gain(void **state)
{
    (void)state;

    start(FIRST, &server);
    start(SECOND, &trainer);
    assert_int_equal(count_kept(0), 2);

    assert_in_range(start(THIRD, &server), 1, 2 * FEW);
    assert_in_range(start(FOURTH, &trainer), 1, 2 * FEW);
    assert_in_range(received(THIRD), 0, test_start_bytes(&server) * 3 / 2);
    assert_in_range(received(FOURTH), 0, test_start_bytes(&trainer) * 3 / 2);
}

static void two_programs_at_once_both_gain(void **state)
{
    struct test_run runs[] = {{.program = &server, .node = THIRD, .view = three.views[THIRD]},
                              {.program = &trainer, .node = THIRD, .view = three.views[THIRD]}};
    (void)state;

    start(FIRST, &server);
    start(SECOND, &trainer);

    test_start_run(&three, runs, 2);
    assert_in_range(runs[0].misses, 1, 2 * FEW);
    assert_in_range(runs[1].misses, 1, 2 * FEW);
}

static void a_trace_serves_the_unchanged_files_of_a_new_version(void **state)
{
    (void)state;

    start(FIRST, &server);
    for (size_t i = 0; i < MODULES; i += 5)
        server.reads[i] = put_module(i, 1 /* version */);
    commit();

    assert_in_range(start(SECOND, &server), MODULES / 10, MODULES / 5 + FEW);
    assert_in_range(start(THIRD, &server), 1, FEW);
}

static void a_longer_start_replaces_its_earlier_part(void **state)
{
    struct test_program part = server;
    (void)state;

    part.n = MODULES / 2;
    start(FIRST, &part);
    start(FIRST, &server);

    assert_int_equal(sent[0][TRACE_KEEP], 2);
    assert_int_equal(count_kept(0), 1);
    assert_in_range(start(SECOND, &server), 1, FEW);
}

static void a_wrong_trace_costs_no_more_than_the_budget(void **state)
{
    struct test_program other = trainer;
    (void)state;

    start(FIRST, &server);
    other.n = 2;
    start(SECOND, &other);

    assert_int_equal(sent[SECOND][TRACE_ANSWER], 1);
    assert_in_range(received(SECOND), REPLICA_CHUNK_SIZE, REPLICA_CHUNK_SIZE + 6 * MODULE_BYTES);
}

static void a_large_file_that_is_read_whole_is_left_out(void **state)
{
    struct test_read data = test_start_put(&three, 0, "data", 16 * REPLICA_CHUNK_SIZE, 8888 /* seed */);
    struct test_program loader = trainer;
    (void)state;

    commit();
    for (; data.chunk.index < 16; data.chunk.index++)
        test_start_add(&loader, data);
    start(FIRST, &loader);

    assert_in_range(start(SECOND, &trainer), 1, FEW);
    assert_int_equal(received(SECOND), test_start_bytes(&trainer));
}

static void a_node_that_leaves_sends_its_recording_first(void **state)
{
    struct gossip_peer *peer = world_peer(three.world, FIRST);
    (void)state;

    for (size_t i = 0; i < TRACE_READS_MIN; i++) {
        const struct gossip_cache_read read = {
            .content = server.reads[i].chunk.content, .n = 1, .is_miss = true, .volume = three.volume};
        gossip_cache_note_read(peer, &read, world_time(three.world, FIRST).now_ms);
    }
    world_node_leave(three.world, FIRST);
    world_run_for(three.world, 100);

    assert_int_equal(count_kept(0), 1);
}

static void another_voter_stands_in_for_those_that_have_restarted(void **state)
{
    (void)state;

    start(FIRST, &server);
    for (size_t voter = 0; voter < VOTERS - 1; voter++) {
        world_node_crash(three.world, voter, true);
        world_node_boot(three.world, voter);
        world_run_for(three.world, 5000);
        assert_int_equal(count_kept(voter), 0);
    }

    assert_in_range(start(SECOND, &server), 1, 2 * FEW);
}

static void voters_of_the_previous_release_get_no_messages(void **state)
{
    (void)state;

    begin_with(VOTERS - 1 /* old voters */);
    start(FIRST, &server);
    assert_in_range(start(SECOND, &server), 1, FEW);

    for (size_t voter = 0; voter < old_voters; voter++)
        assert_int_equal(sent[voter][TRACE_ASK] + sent[voter][TRACE_KEEP], 0);
}

static void a_purge_drops_the_traces(void **state)
{
    (void)state;

    test_start_add(&server, test_start_put(&three, 0, WORLD_SECRET, MODULE_BYTES, 7777 /* seed */));
    commit();
    start(FIRST, &server);
    assert_int_equal(count_kept(0), 1);

    const struct world_purge *purge =
        world_purge_command_start(three.world, 0, &three.views[0], WORLD_SECRET);
    assert_true(world_purge_command_wait(three.world, purge));
    world_run_for(three.world, 1000);
    for (size_t voter = 0; voter < VOTERS; voter++)
        assert_int_equal(count_kept(voter), 0);

    /* The volume can have new ones. */
    start(SECOND, &trainer);
    world_run_for(three.world, TRACES_PAUSE_MS);
    start(THIRD, &trainer);
    assert_in_range(start(FOURTH, &trainer), 1, FEW);
}

static void an_audited_volume_has_no_traces(void **state)
{
    const struct gossip_control_request request = {
        .kind = GOSSIP_CONTROL_SET, .name = "models", .settings.safeguards_on = GOSSIP_SAFEGUARD_AUDIT};
    (void)state;

    start(FIRST, &server);
    assert_int_equal(world_call_wait(three.world, world_cluster_control(three.world, 0, &request)), 0);
    world_run_for(three.world, 5000);
    memset(sent, 0, sizeof sent);
    start(SECOND, &server);

    for (size_t voter = 0; voter < VOTERS; voter++) {
        assert_int_equal(count_kept(voter), 0);
        assert_int_equal(sent[voter][TRACE_ASK] + sent[voter][TRACE_KEEP], 0);
    }
}

/* Invented nodes */

static struct gossip_principal invent(bool may_read)
{
    return (struct gossip_principal){.store = {{0xee}}, .role = GOSSIP_ROLE_CACHE, .every_volume = may_read};
}

static void say_trace(size_t node, const struct gossip_principal *from, uint8_t type,
                      const struct test_read *reads, size_t n)
{
    struct trace *trace = trace_new(n, 1 /* seed */);
    struct replica_buffer payload = {0};

    for (size_t i = 0; i < n; i++)
        assert_int_equal(trace_add(trace, &reads[i].chunk), 0);
    trace_encode(trace, &three.volume, &payload);
    world_say(three.world, node, from, GOSSIP_MODULE_SWARM, type, &payload, NULL);
    world_run_for(three.world, 100);

    replica_buffer_close(&payload);
    trace_destroy(&trace);
}

/* The length of the trace with which voter 0 answers that miss; 0: it does not answer. */
static size_t ask(const struct gossip_principal *from, const struct test_read *miss)
{
    const struct trace_question question = {.volume = three.volume, .misses = {miss->chunk}, .misses_n = 1};
    struct replica_buffer payload = {0};
    struct world_heard heard = {0};
    struct trace_message answer = {0};

    REPLICA_ENCODE(&payload, trace_code_question, &question);
    if (world_say(three.world, 0, from, GOSSIP_MODULE_SWARM, TRACE_ASK, &payload, &heard) > 0)
        assert_int_equal(REPLICA_DECODE(heard.payload.data, heard.payload.size, trace_code_message, &answer),
                         0);

    replica_buffer_close(&heard.payload);
    replica_buffer_close(&payload);
    return answer.reads.n;
}

static void only_recorded_readers_get_and_give_traces(void **state)
{
    const struct gossip_principal reader = invent(true), outsider = invent(false);
    (void)state;

    start(FIRST, &server);
    say_trace(0, &reader, TRACE_KEEP, trainer.reads, trainer.n);
    assert_int_equal(ask(&reader, &server.reads[0]), 0);

    /* It is the same node, with a credential that has been narrowed since. */
    test_introduce(three.world, 0, &reader, &three.volume);
    say_trace(0, &outsider, TRACE_KEEP, trainer.reads, trainer.n);
    assert_int_equal(ask(&outsider, &server.reads[0]), 0);

    assert_int_equal(count_kept(0), 1);
    assert_int_equal(ask(&reader, &server.reads[0]), server.n);
}

static void a_voter_keeps_no_content_that_the_volume_lacks(void **state)
{
    const struct gossip_principal reader = invent(true);
    (void)state;

    test_introduce(three.world, 0, &reader, &three.volume);
    trainer.reads[1].chunk.content.root[0] ^= 1;
    say_trace(0, &reader, TRACE_KEEP, trainer.reads, trainer.n);

    assert_int_equal(ask(&reader, &trainer.reads[0]), trainer.n - 1);
    assert_int_equal(ask(&reader, &trainer.reads[1]), 0);
}

static void a_reader_takes_traces_only_from_its_voters(void **state)
{
    struct gossip_principal stranger = invent(true);
    struct test_program part = server;
    (void)state;

    part.n = 1;
    start(FIRST, &part);
    say_trace(FIRST, &stranger, TRACE_ANSWER, server.reads, server.n);
    stranger.role = GOSSIP_ROLE_VOTER;
    say_trace(FIRST, &stranger, TRACE_ANSWER, server.reads, server.n);

    assert_int_equal(received(FIRST), MODULE_BYTES);
}

static void the_oldest_trace_of_a_volume_makes_way(void **state)
{
    const struct gossip_principal reader = invent(true);
    const size_t shift = TRACE_READS_MIN / 4; /* No trace replaces its neighbour. */
    (void)state;

    test_introduce(three.world, 0, &reader, &three.volume);
    for (size_t i = 0; i < TRACES_PER_VOLUME_MAX; i++)
        say_trace(0, &reader, TRACE_KEEP, &server.reads[i * shift], TRACE_READS_MIN);
    assert_int_equal(count_kept(0), TRACES_PER_VOLUME_MAX);

    say_trace(0, &reader, TRACE_KEEP, &trainer.reads[SHARED], TRACE_READS_MIN);
    assert_int_equal(count_kept(0), TRACES_PER_VOLUME_MAX);
    assert_int_equal(ask(&reader, &server.reads[0]), 0);
    assert_int_equal(ask(&reader, &server.reads[shift]), TRACE_READS_MIN);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_later_node_fetches_what_it_reads_and_hardly_waits),
        TEST(two_programs_on_one_environment_both_gain),
        TEST(two_programs_at_once_both_gain),
        TEST(a_trace_serves_the_unchanged_files_of_a_new_version),
        TEST(a_longer_start_replaces_its_earlier_part),
        TEST(a_wrong_trace_costs_no_more_than_the_budget),
        TEST(a_large_file_that_is_read_whole_is_left_out),
        TEST(a_node_that_leaves_sends_its_recording_first),
        TEST(another_voter_stands_in_for_those_that_have_restarted),
        cmocka_unit_test_teardown(voters_of_the_previous_release_get_no_messages, end),
        TEST(a_purge_drops_the_traces),
        TEST(an_audited_volume_has_no_traces),
        TEST(only_recorded_readers_get_and_give_traces),
        TEST(a_voter_keeps_no_content_that_the_volume_lacks),
        TEST(a_reader_takes_traces_only_from_its_voters),
        TEST(the_oldest_trace_of_a_volume_makes_way),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
