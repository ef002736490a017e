/* The model behind remora-sim fanout: links, connections, threads, disks and readers. Most tests order the uploads
 * themselves, so that the swarm's scheduling has no part in the result. */
#include "fanout/inside.h"

#include "replica/error.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#define CHUNK      ((uint64_t)REPLICA_CHUNK_SIZE)
#define GBIT       ((uint64_t)125000000)
#define EVENTS_MAX 16384

/* A simulation whose swarms are never stepped. It records the events that they would get. */
struct bench {
    struct fanout_options options;
    struct fanout_result result;
    struct fan fan;
    struct happening events[EVENTS_MAX];
    size_t events_n;
};

static int make_bench(void **state)
{
    struct bench *bench = fanout_run_calloc(1, sizeof *bench);
    fanout_options_default(&bench->options);
    bench->options.nodes = 1;
    bench->options.size = 4096 * CHUNK;
    bench->options.rate = 100 * GBIT;
    bench->options.costs = (struct fanout_costs){0};
    *state = bench;
    return 0;
}

static void end_bench(struct bench *bench)
{
    if (bench->fan.options == NULL)
        return;
    fanout_run_end(&bench->fan);
    fanout_result_close(&bench->result);
    bench->fan.options = NULL;
}

static int free_bench(void **state)
{
    end_bench(*state);
    free(*state);
    return 0;
}

/* Starts with the current options. Every reader has the hashes, so that it accepts chunks. */
static void begin_bench(struct bench *bench)
{
    bool known;
    end_bench(bench);
    bench->events_n = 0;
    fanout_run_begin(&bench->fan, &bench->options, &bench->result);
    for (size_t node = 1; node < bench->fan.nodes_n; node++) {
        struct store *store = &bench->fan.nodes[node].store;
        bench->fan.nodes[node].joined = true;
        for (uint32_t file = 0; file < store->files_n; file++) {
            store->files[file].begun = store->files[file].root = true;
            for (uint32_t page = 0; page < store->files[file].pages; page++)
                store_take(store, (uint16_t)file,
                           (struct replica_piece){.kind = REPLICA_PIECE_PAGE, .index = page}, &known);
        }
    }
}

static void upload(struct bench *bench, uint32_t from, uint32_t to, uint16_t file, uint32_t first,
                   uint32_t count)
{
    sender_upload(&bench->fan, from, to,
                  &(struct gossip_upload){.content = bench->fan.contents[file],
                                          .piece = {.kind = REPLICA_PIECE_CHUNK, .index = first},
                                          .following = count - 1});
}

/* Returns the time of the last recorded event, in seconds. */
static double play(struct bench *bench)
{
    struct happening happening;
    while (happenings_pop(&bench->fan.queue, &happening)) {
        bench->fan.now_ns = happening.at_ns;
        if (happening.kind >= HAPPENING_TIMER) {
            assert_true(bench->events_n < EVENTS_MAX);
            bench->events[bench->events_n++] = happening;
        } else if (happening.kind != HAPPENING_JOIN && happening.kind != HAPPENING_DEAD) {
            fanout_run_handle(&bench->fan, &happening);
        }
    }
    return (double)bench->events[bench->events_n - 1].at_ns / NS_PER_S;
}

/* The seed sends everything to each reader in runs of 16 chunks, alternating between the files. Returns the bytes per
 * second that the readers got together. */
static double throughput(struct bench *bench)
{
    const struct fanout_options *options = &bench->options;
    double seconds;
    begin_bench(bench);
    for (uint32_t first = 0; first < options->size / CHUNK / options->files; first += 16)
        for (uint16_t file = 0; file < options->files; file++)
            for (uint32_t to = 1; to <= options->nodes; to++)
                upload(bench, 0, to, file, first, 16);
    seconds = play(bench);
    for (size_t to = 1; to <= options->nodes; to++)
        assert_true(bench->result.nodes[to].received == options->size);
    return (double)(options->size * options->nodes) / seconds;
}

/* A limit is never exceeded, and it is reached but for the start and the end of the transfer. */
#define assert_reaches(measured, limit)                                                                      \
    assert_in_range((uint64_t)(1000 * (measured) / (double)(limit)), 900, 1000)

/* The events of one kind, in order. */
static const struct happening *event(const struct bench *bench, enum happening_kind kind, size_t index)
{
    for (size_t i = 0; i < bench->events_n; i++)
        if (bench->events[i].kind == kind && index-- == 0)
            return &bench->events[i];
    return NULL;
}

static void a_link_reaches_its_rate_at_any_bandwidth_delay_product(void **state)
{
    static const struct {
        uint64_t rate, chunks;
        uint32_t latency_us;
    } LINKS[] = {
        {GBIT / 10, 64, 200}, {10 * GBIT, 1024, 200}, {100 * GBIT, 4096, 200}, {100 * GBIT, 32768, 2500}};
    struct bench *bench = *state;
    bench->options.window = 1024 * CHUNK;
    for (size_t i = 0; i < sizeof LINKS / sizeof *LINKS; i++) {
        bench->options.rate = LINKS[i].rate;
        bench->options.size = LINKS[i].chunks * CHUNK;
        bench->options.latency_us = LINKS[i].latency_us;
        assert_reaches(throughput(bench), LINKS[i].rate);
    }
}

static void senders_share_their_receivers_downlink(void **state)
{
    struct bench *bench = *state;
    bench->options.nodes = 4;
    begin_bench(bench);
    for (uint32_t run = 0; run < 256; run++)
        upload(bench, run % 4, 4, 0, run * 16, 16);
    assert_reaches((double)bench->options.size / play(bench), bench->options.rate);
}

static void a_distant_zone_is_limited_by_windows_and_then_by_its_link(void **state)
{
    struct bench *bench = *state;
    bench->options.zones = 2;
    bench->options.zone_rate = 2 * GBIT;
    bench->options.zone_latency_us = 25000;
    bench->options.connections = 1;
    assert_reaches(throughput(bench), 20 /* round trips per second */ * bench->options.window);
    bench->options.connections = 0;
    assert_reaches(throughput(bench), bench->options.zone_rate);
}

static void a_connection_is_limited_to_one_core_at_each_end(void **state)
{
    struct bench *bench = *state;
    bench->options.connections = 1;
    bench->options.costs = (struct fanout_costs){.send = 1000, .receive = 500};
    assert_reaches(throughput(bench), 1 * GIB);
    bench->options.costs = (struct fanout_costs){.send = 1000, .receive = 2000};
    assert_reaches(throughput(bench), 0.5 * GIB);
    bench->options.connections = 8;
    assert_reaches(throughput(bench), 4 * GIB);
    assert_float_equal(bench->result.nodes[1].bulk_s, 8 /* 4 GiB at 2 s each */, 0.01);
}

static void threads_share_the_cores_of_their_machine(void **state)
{
    struct bench *bench = *state;
    bench->options.costs = (struct fanout_costs){.send = 1000, .receive = 1000};
    bench->options.cores = 2;
    assert_reaches(throughput(bench), 2 * GIB);
    bench->options.one_machine = true;
    assert_reaches(throughput(bench), 1 * GIB);
    bench->options.cores = 0; /* CPU time is free */
    assert_reaches(throughput(bench), bench->options.rate);
}

static void the_inode_lock_serialises_writes_to_one_file(void **state)
{
    struct bench *bench = *state;
    bench->options.cores = 4;
    bench->options.connections = 16;
    bench->options.costs = (struct fanout_costs){.receive = 500, .locked = 500};
    assert_reaches(throughput(bench), 2 * GIB);
    bench->options.files = 2;
    assert_reaches(throughput(bench), 4 * GIB);
}

/* The lock admits 1 GiB per second. Each further GiB costs 2 s of CPU time instead of 1 s. */
static void more_cores_bypass_the_inode_lock_at_a_cost(void **state)
{
    struct bench *bench = *state;
    bench->options.rate = (uint64_t)(4 * GIB);
    bench->options.costs = (struct fanout_costs){.receive = 1000, .locked = 1000, .unlocked = 1000};
    assert_reaches(throughput(bench), bench->options.rate);
    assert_float_equal(bench->result.nodes[1].bulk_s, 1 + 3 * 2, 0.2);
}

static void disks_limit_writes_and_the_seeds_reads(void **state)
{
    struct bench *bench = *state;
    bench->options.nodes = 2;
    bench->options.disk_write = 1000000000;
    assert_reaches(throughput(bench), 2 /* disks */ * bench->options.disk_write);
    bench->options.disk_read = 500000000;
    assert_reaches(throughput(bench), bench->options.disk_read);
}

static void a_fast_run_is_one_event_at_each_end(void **state)
{
    struct bench *bench = *state;
    bench->options.size = 20 * CHUNK + 1;
    begin_bench(bench);
    upload(bench, 0, 1, 0, 5, 16);
    play(bench);
    assert_int_equal(bench->events_n, 2);
    assert_int_equal(bench->events[0].kind, HAPPENING_UPLOADED);
    assert_int_equal(bench->events[1].kind, HAPPENING_PIECE);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(bench->events[i].piece.index, 5);
        assert_int_equal(bench->events[i].following, 15);
        assert_int_equal(bench->events[i].size, 15 * CHUNK + 1);
    }
    assert_int_equal(bench->result.nodes[1].in_flight_max, 15 * CHUNK + 1);
    assert_int_equal(bench->fan.nodes[1].in_flight, 0);
}

/* A chunk takes 0.4 of the time between reports, so every third chunk causes one. */
static void a_slow_run_is_reported_in_parts(void **state)
{
    struct bench *bench = *state;
    bench->options.rate = CHUNK * 2500 / GOSSIP_RUN_REPORT_MS;
    begin_bench(bench);
    upload(bench, 0, 1, 0, 0, 7);
    play(bench);
    assert_int_equal(bench->events_n, 3 /* PIECE */ + 1 /* UPLOADED */);
    for (size_t i = 0; i < 3; i++) {
        assert_int_equal(event(bench, HAPPENING_PIECE, i)->piece.index, 3 * i);
        assert_int_equal(event(bench, HAPPENING_PIECE, i)->following, i < 2 ? 2 : 0);
    }
}

static void a_chunk_that_fails_is_an_event_of_its_own(void **state)
{
    struct bench *bench = *state;
    bench->options.size = 2 * REPLICA_PAGE_CHUNKS * CHUNK;
    begin_bench(bench);
    bench->fan.nodes[1].store.files[0].page_bits[0] = 1; /* The second page of hashes is missing. */
    upload(bench, 0, 1, 0, REPLICA_PAGE_CHUNKS - 3, 4);
    play(bench);
    assert_int_equal(event(bench, HAPPENING_PIECE, 0)->following, 2);
    assert_int_equal(event(bench, HAPPENING_PIECE, 0)->code, 0);
    assert_int_equal(event(bench, HAPPENING_PIECE, 1)->following, 0);
    assert_int_equal(event(bench, HAPPENING_PIECE, 1)->code, REPLICA_E_ABSENT);
}

/* A chunk takes 8.4 ms, so two are written within 25 ms. */
static void a_crash_ends_a_run_and_reports_what_was_written(void **state)
{
    struct bench *bench = *state;
    bench->options.rate = GBIT;
    begin_bench(bench);
    upload(bench, 0, 1, 0, 0, 16);
    happenings_push(
        &bench->fan.queue,
        &(struct happening){.kind = HAPPENING_CRASH, .at_ns = (uint64_t)25 * NS_PER_MS, .node = 0});
    play(bench);
    assert_int_equal(bench->events_n, 2);
    assert_int_equal(event(bench, HAPPENING_UPLOADED, 0)->code, REPLICA_E_UNAVAILABLE);
    assert_int_equal(event(bench, HAPPENING_PIECE, 0)->following, 1);
    assert_int_equal(bench->fan.nodes[1].store.present, 2);
    assert_int_equal(bench->fan.nodes[1].in_flight, 0);
}

/* The first 40 chunks are present, and take 3 ms to read. */
static void a_fast_reader_is_reported_in_batches(void **state)
{
    struct bench *bench = *state;
    bool known;
    begin_bench(bench);
    for (uint32_t i = 0; i < 40; i++)
        store_take(&bench->fan.nodes[1].store, 0,
                   (struct replica_piece){.kind = REPLICA_PIECE_CHUNK, .index = i}, &known);
    reader_init(&bench->fan, 1);
    reader_go_on(&bench->fan, 1);
    play(bench);
    assert_int_equal(bench->events_n, 2 /* WAS_READ */ + 1 /* WANT_RANGE */);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(event(bench, HAPPENING_WAS_READ, i)->piece.index, 16 * i);
        assert_int_equal(event(bench, HAPPENING_WAS_READ, i)->following, 15);
    }
    assert_int_equal(event(bench, HAPPENING_WANT_RANGE, 0)->piece.index, 40);
}

static void each_reader_has_its_own_order_of_tensors(void **state)
{
    struct bench *bench = *state;
    const struct reader *first, *second;
    size_t same = 0;
    bench->options.nodes = 2;
    bench->options.files = 4;
    bench->options.mapped = true;
    begin_bench(bench);
    reader_init(&bench->fan, 1);
    reader_init(&bench->fan, 2);
    first = &bench->fan.nodes[1].reader;
    second = &bench->fan.nodes[2].reader;
    assert_int_equal(first->extents_n, 4096 / FANOUT_TENSOR_CHUNKS);
    for (size_t i = 0; i < first->extents_n; i++)
        same += first->extents[i].file == second->extents[i].file &&
                first->extents[i].first == second->extents[i].first;
    assert_true(same < 10);
}

/* The remaining tests run the swarm. */

static struct fanout_summary run_swarm(const struct fanout_options *options)
{
    struct fanout_result result;
    struct fanout_summary summary;
    fanout_run(options, &result);
    fanout_result_summarize(options, &result, &summary);
    assert_int_equal(summary.complete, options->nodes);
    for (size_t i = 1; i < result.nodes_n; i++)
        assert_true(result.nodes[i].received - result.nodes[i].duplicate == options->size);
    fanout_result_close(&result);
    return summary;
}

static void files_arrive_whole_in_every_read_order(void **state)
{
    struct fanout_options *options = &((struct bench *)*state)->options;
    options->nodes = 5;
    options->size = 150 * CHUNK + 1;
    options->files = 7;
    for (int order = 0; order < 4; order++) {
        options->sequential = order == 1 || order == 2;
        options->headers = order == 2;
        options->mapped = order == 3;
        assert_true(run_swarm(options).last >= 1);
    }
}

/* With one reader, each message passes both nodes' transport threads. */
static void single_threads_are_charged_and_delay_the_transfer(void **state)
{
    struct fanout_options *options = &((struct bench *)*state)->options;
    struct fanout_summary free_of_cost, slow;
    options->size = 1024 * CHUNK;
    free_of_cost = run_swarm(options);
    assert_true(free_of_cost.single_s_per_gib == 0);
    options->costs.transport = 10000;
    slow = run_swarm(options);
    assert_reaches(slow.transport_s_per_gib - 1e-6, slow.messages_per_mib * 1024 * 2 /* ends */ * 0.01);
    assert_true(slow.loop_s_per_gib == 0);
    assert_true(slow.last_s > free_of_cost.last_s + 0.04 /* a request and its answer, at both ends */);
    options->costs = (struct fanout_costs){.loop = 10000};
    slow = run_swarm(options);
    assert_true(slow.loop_s_per_gib > slow.messages_per_mib * 1024 * 0.01);
    assert_true(slow.last_s > free_of_cost.last_s + 0.04);
}

static void costs_are_parsed_by_name(void **state)
{
    static const char *const INVALID[] = {"",      "send",    "send=",   "send=-1",
                                          "sen=1", "send=1x", "send=1,", "send=99999999999"};
    struct fanout_costs costs = {.receive = 7};
    (void)state;
    assert_true(fanout_costs_parse("send=900,loop=0,transport=5", &costs));
    assert_true(costs.send == 900 && costs.receive == 7 && costs.transport == 5);
    for (size_t i = 0; i < sizeof INVALID / sizeof *INVALID; i++)
        assert_false(fanout_costs_parse(INVALID[i], &costs));
}

#define BENCH_TEST(name) cmocka_unit_test_setup_teardown(name, make_bench, free_bench)

int main(void)
{
    const struct CMUnitTest tests[] = {
        BENCH_TEST(a_link_reaches_its_rate_at_any_bandwidth_delay_product),
        BENCH_TEST(senders_share_their_receivers_downlink),
        BENCH_TEST(a_distant_zone_is_limited_by_windows_and_then_by_its_link),
        BENCH_TEST(a_connection_is_limited_to_one_core_at_each_end),
        BENCH_TEST(threads_share_the_cores_of_their_machine),
        BENCH_TEST(the_inode_lock_serialises_writes_to_one_file),
        BENCH_TEST(more_cores_bypass_the_inode_lock_at_a_cost),
        BENCH_TEST(disks_limit_writes_and_the_seeds_reads),
        BENCH_TEST(a_fast_run_is_one_event_at_each_end),
        BENCH_TEST(a_slow_run_is_reported_in_parts),
        BENCH_TEST(a_chunk_that_fails_is_an_event_of_its_own),
        BENCH_TEST(a_crash_ends_a_run_and_reports_what_was_written),
        BENCH_TEST(a_fast_reader_is_reported_in_batches),
        BENCH_TEST(each_reader_has_its_own_order_of_tensors),
        BENCH_TEST(files_arrive_whole_in_every_read_order),
        BENCH_TEST(single_threads_are_charged_and_delay_the_transfer),
        BENCH_TEST(costs_are_parsed_by_name),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
