/* remora-sim fanout: one node has a content, many want it, over links with buffers. */
/* Labels: full */
#include "fanout/fanout.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#define MIB ((uint64_t)1 << 20)

/* Runs it, and looks at what must hold whatever the options are. */
static struct fanout_summary run(const struct fanout_options *options, struct fanout_result *ret_result)
{
    struct fanout_summary summary;
    uint64_t sent = 0, received = 0;
    fanout_run(options, ret_result);
    fanout_result_summarize(options, ret_result, &summary);
    for (size_t i = 0; i < ret_result->nodes_n; i++) {
        const struct fanout_node *node = &ret_result->nodes[i];
        sent += node->sent;
        received += node->received;
        if (i > 0 && node->complete && !node->left) {
            assert_true(node->received - node->duplicate == options->size);
            assert_true(node->done_s - node->joined_s >= (double)options->size / (double)options->rate);
        }
    }
    assert_true(sent == received);
    assert_int_equal(summary.complete, summary.expected);
    return summary;
}

static struct fanout_summary run_and_forget(const struct fanout_options *options)
{
    struct fanout_result result;
    struct fanout_summary summary = run(options, &result);
    fanout_result_close(&result);
    return summary;
}

static void begin(struct fanout_options *options)
{
    fanout_options_default(options);
    options->nodes = 12;
    options->size = 64 * MIB;
}

static void the_same_seed_gives_the_same_run(void **state)
{
    struct fanout_options options;
    struct fanout_result first, second, other;
    (void)state;
    begin(&options);
    options.slow = options.crash = 20;
    run(&options, &first);
    run(&options, &second);
    options.seed++;
    run(&options, &other);
    assert_true(first.hash == second.hash && first.events == second.events);
    assert_true(first.hash != other.hash);
    fanout_result_close(&first);
    fanout_result_close(&second);
    fanout_result_close(&other);
}

static void differences_reach_another_zone_faster_than_its_link(void **state)
{
    struct fanout_options options;
    (void)state;
    begin(&options);
    options.size = 1024 * MIB;
    options.rate = 12500000000; /* 100 Gbit/s */
    options.between = 1;
    options.zones = 2;
    options.apart = true;
    options.difference = 15300;
    const struct fanout_summary summary = run_and_forget(&options);
    assert_true(summary.last < 0.1);
    assert_true(summary.zone < 0.025);
}

/* What has left cannot be taken back: a receiver that asks again elsewhere has it twice. Only nodes of the first versions
 * do that: those that take turns ask for a chunk when it is about to leave. */
static void links_and_buffers_are_those_of_a_real_network(void **state)
{
    struct fanout_options options;
    struct fanout_summary summary;
    (void)state;
    begin(&options);
    options.nodes = 1;
    summary = run_and_forget(&options);
    assert_true(summary.last < 1.1); /* nothing but the link holds a single reader up */
    assert_true(summary.duplicate == 0);
    begin(&options);
    options.rate = 3750000;
    options.swarm.request_ms_min = 300; /* a chunk takes as long on an idle link */
    assert_true(run_and_forget(&options).duplicate < 0.01);
}

/* Where the nodes share few processors, messages are what keeps real links from being full. */
static void a_long_transfer_is_near_the_bound_with_few_messages(void **state)
{
    struct fanout_options options;
    struct fanout_result result;
    struct fanout_summary summary;
    (void)state;
    begin(&options);
    options.nodes = 16;
    options.size = 512 * MIB;
    summary = run(&options, &result);
    assert_true(summary.last < 1.08);
    assert_true(summary.last_s > (double)options.size / (double)options.rate);
    assert_true(summary.seed < 1.1);
    assert_true(summary.duplicate < 0.01);
    assert_true(result.messages <
                11 /* for each chunk that arrives */ * options.nodes * (options.size / MIB));
    fanout_result_close(&result);
}

static void slow_nodes_get_it_too(void **state)
{
    struct fanout_options options;
    struct fanout_result result;
    size_t slow = 0;
    (void)state;
    begin(&options);
    options.slow = 30;
    run(&options, &result);
    for (size_t i = 1; i < result.nodes_n; i++) {
        slow += result.nodes[i].slow;
        assert_true(result.nodes[i].complete);
    }
    assert_in_range(slow, 1, options.nodes - 1);
    fanout_result_close(&result);
}

static void crashes_leave_the_others_whole(void **state)
{
    struct fanout_options options;
    struct fanout_summary summary;
    (void)state;
    begin(&options);
    options.crash = 30;
    summary = run_and_forget(&options);
    assert_in_range(summary.expected, 1, options.nodes - 1);
}

/* It had not given everything: nobody can have it, and the run ends and says so. */
static void the_seed_ends_when_it_is_told_to(void **state)
{
    struct fanout_options options;
    struct fanout_result result;
    struct fanout_summary summary;
    (void)state;
    begin(&options);
    options.kill_seed = 50;
    fanout_run(&options, &result);
    fanout_result_summarize(&options, &result, &summary);
    assert_true(result.nodes[0].crashed);
    assert_in_range(result.nodes[0].sent, options.size / 2, options.size - 1);
    assert_int_equal(summary.expected, options.nodes);
    assert_int_equal(summary.complete, 0);
    fanout_result_close(&result);
}

/* The seed gives each chunk once before it gives many twice, also to readers who all want the same one first. */
static void a_twentieth_more_than_the_content_is_enough(void **state)
{
    (void)state;
    for (uint64_t seed = 2; seed <= 6; seed += 4) {
        struct fanout_options options;
        begin(&options);
        options.seed = seed;
        options.nodes = 31;
        options.size = 256 * MIB;
        options.sequential = true;
        options.kill_seed = 105;
        assert_true(run_and_forget(&options).last < 1.25);
    }
}

static void who_comes_later_gets_it_too(void **state)
{
    struct fanout_options options;
    struct fanout_result result;
    double last = 0;
    (void)state;
    begin(&options);
    options.join_over = 200;
    run(&options, &result);
    for (size_t i = 1; i < result.nodes_n; i++)
        if (result.nodes[i].joined_s > last)
            last = result.nodes[i].joined_s;
    assert_true(last > (double)options.size / (double)options.rate);
    fanout_result_close(&result);
}

/* All but the first catch up with each other. They must not all ask him, or the seed, for the same chunk from then on: that
 * took seven times as long. */
static void readers_who_come_one_by_one_make_no_star(void **state)
{
    struct fanout_options options;
    struct fanout_summary summary;
    (void)state;
    fanout_options_default(&options);
    options.sequential = true;
    options.join_over = 100;
    summary = run_and_forget(&options);
    assert_true(summary.last < 1.8);
    assert_true(summary.median < 1.3);
    assert_true(summary.seed < 2);
}

/* Many who begin at the same moment know each other at random, not only those who came just before and after: so
 * a chunk reaches all of them within a few steps. And few get the ids of chunks from the seed. */
static void a_crowd_is_a_few_steps_wide(void **state)
{
    struct fanout_options options;
    struct fanout_summary summary;
    (void)state;
    begin(&options);
    options.nodes = 400;
    summary = run_and_forget(&options);
    assert_true(summary.median < 1.5);
    assert_true(summary.last < 1.6);
}

/* However many receivers a zone has, the content comes into it about once, and the slow links between zones are what all of
 * it waits for. */
static void a_content_comes_into_each_zone_about_once(void **state)
{
    (void)state;
    for (size_t nodes = 11; nodes <= 99; nodes += 88) {
        struct fanout_options options;
        struct fanout_summary summary;
        begin(&options);
        options.nodes = nodes;
        options.zones = 3;
        summary = run_and_forget(&options);
        assert_in_range((uint64_t)(summary.zone * 100), 100, 125);
        assert_true(summary.last < 1.5);
    }
}

/* … even if those end who bring it in. */
static void a_zone_gets_everything_whoever_ends(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 6; seed++) {
        struct fanout_options options;
        begin(&options);
        options.seed = seed;
        options.zones = 3;
        options.crash = 50;
        run_and_forget(&options);
    }
}

/* … whether they fetch all of it at once or read it in order, and though half of them read only the beginning: the others do not
 * go on waiting for these. */
static void readers_share_the_links_between_zones(void **state)
{
    (void)state;
    for (size_t leave = 0; leave <= 50; leave += 50)
        for (int sequential = 0; sequential <= 1; sequential++) {
            struct fanout_options options;
            struct fanout_summary summary;
            begin(&options);
            options.nodes = 31;
            options.zones = 4;
            options.leave = (uint32_t)leave;
            options.sequential = sequential;
            summary = run_and_forget(&options);
            assert_in_range((uint64_t)(summary.zone * 100), 100, 150);
            assert_true(summary.last < 2.5);
        }
}

/* Those with slow links bring nothing into their zones: it would come as slowly to all others there. */
static void slow_receivers_hold_up_no_zone(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 2; seed++) {
        struct fanout_options options;
        begin(&options);
        options.seed = seed;
        options.nodes = 31;
        options.size = 128 * MIB;
        options.zones = 4;
        options.between = 100;
        options.slow = 50;
        assert_true(run_and_forget(&options).last < 5);
    }
}

/* What they read next comes before what is rare. If only the chunk that one waits for did, it would be 0.20.
 * The worst of 100 readers varies from 0.13 to 0.17 with the seed, so the median of three runs counts. */
static void readers_in_order_seldom_stand_still(void **state)
{
    struct fanout_options options;
    (void)state;
    begin(&options);
    options.nodes = 100;
    options.size = 512 * MIB;
    options.sequential = true;

    unsigned runs_below = 0;
    for (options.seed = 1; options.seed <= 3; options.seed++)
        if (run_and_forget(&options).stalled_max < 0.16)
            runs_below++;
    assert_in_range(runs_below, 2, 3);
}

/* Fast links, with the measured CPU costs. The long cases are in tests/bench/fanout_rows.py. */

#define GBIT ((uint64_t)125000000)

static void one_reader_fills_a_link_of_100_gbit(void **state)
{
    struct fanout_options options;
    (void)state;
    fanout_options_default(&options);
    options.nodes = 1;
    options.size = 16384 * MIB;
    options.rate = 100 * GBIT;
    assert_true(run_and_forget(&options).last < 1.10);
}

/* Whether they want it whole or read it in order. */
static void readers_fill_links_of_25_gbit_with_few_messages(void **state)
{
    (void)state;
    for (int sequential = 0; sequential <= 1; sequential++) {
        struct fanout_options options;
        struct fanout_result result;
        struct fanout_summary summary;
        begin(&options);
        options.size = 4096 * MIB;
        options.rate = 25 * GBIT;
        options.sequential = sequential;
        summary = run(&options, &result);
        assert_true(summary.last < (sequential ? 1.35 : 1.15));
        assert_true(summary.duplicate < 0.01);
        assert_true(result.messages < 2 /* per chunk */ * options.nodes * (options.size / MIB));
        fanout_result_close(&result);
    }
}

/* With priority for each reader's next tensor, the seed would send a third of the data twice. */
static void warmed_shards_spread_whatever_order_they_are_read_in(void **state)
{
    struct fanout_options options;
    struct fanout_summary summary;
    (void)state;
    fanout_options_default(&options);
    options.size = 4096 * MIB;
    options.files = 8;
    options.rate = 10 * GBIT;
    options.mapped = options.warm = true;
    summary = run_and_forget(&options);
    assert_true(summary.fetched < 1.35);
    assert_true(summary.seed < 1.2);
}

static void a_long_link_between_zones_is_filled(void **state)
{
    struct fanout_options options;
    struct fanout_summary summary;
    (void)state;
    fanout_options_default(&options);
    options.nodes = 7;
    options.size = 16384 * MIB;
    options.rate = 25 * GBIT;
    options.zones = 2;
    options.zone_rate = 10 * GBIT;
    options.zone_latency_us = 25000; /* one way */
    summary = run_and_forget(&options);
    assert_true(summary.last < 1.25);
    assert_true(summary.zone < 1.1);
}

static void begin_model(struct fanout_options *options, int order)
{
    fanout_options_default(options);
    options->nodes = 8;
    options->files = 8;
    options->size = 512 * MIB;
    options->tensor = 2;
    options->read_rate = 500 * MIB;
    options->sequential = order == 0;
    options->mapped = options->headers = order > 0;
    options->same_order = order == 1;
}

static void a_model_leaves_its_bucket_once_in_every_read_order(void **state)
{
    (void)state;
    for (int order = 0; order < 3; order++) {
        struct fanout_options options;
        struct fanout_summary summary;
        begin_model(&options, order);
        options.bucket = true;
        summary = run_and_forget(&options);
        assert_true(summary.last < 1.2);
        assert_true(summary.seed < 1.05);
    }
}

/* llama.cpp learns a file's size by a seek to its end, and then reads all of it in order. */
static void a_loader_that_seeks_the_end_first_is_about_as_fast(void **state)
{
    double sums[2] = {0};
    (void)state;

    for (int seeks_end = 0; seeks_end < 2; seeks_end++)
        for (uint64_t seed = 1; seed <= 4; seed++) {
            struct fanout_options options;
            begin_model(&options, 0 /* in order */);
            options.seed = seed;
            options.files = 1;
            options.size = 130 * MIB;
            options.rate = 160 * GBIT / 1000;
            options.join_over = 2;
            options.bucket = true;
            options.seeks_end = seeks_end;
            sums[seeks_end] += run_and_forget(&options).last;
        }
    print_message("%.2f T from the start, %.2f T after a seek\n", sums[0] / 4, sums[1] / 4);
    assert_true(sums[1] < 1.1 * sums[0]);
}

/* The bucket's link alone needs 7 s. */
static void a_small_model_loses_little_time_at_its_start(void **state)
{
    (void)state;
    for (int order = 0; order < 2; order++) {
        double sum = 0;

        for (uint64_t seed = 1; seed <= 8; seed++) {
            struct fanout_options options;
            begin_model(&options, order);
            options.seed = seed;
            options.size = 96 * MIB;
            options.rate = 115 * GBIT / 1000;
            options.join_over = 2;
            options.bucket = true;
            sum += run_and_forget(&options).last;
        }
        assert_true(sum / 8 < (order == 0 ? 1.14 : 1.22));
    }
}

/* The first reader gets all leases of a small shard, so the others must not all ask it for the same chunks. */
static void readers_keep_up_with_the_first_at_a_fast_bucket(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 3; seed++) {
        struct fanout_options options;
        begin_model(&options, 0);
        options.seed = seed;
        options.size = 256 * MIB;
        options.rate = 153 * GBIT / 1000;
        options.join_over = 1;
        options.bucket = options.fast_seed = true;
        const struct fanout_summary summary = run_and_forget(&options);
        assert_true(summary.last < 1.15);
        assert_true(summary.seed < 1.05);
    }
}

static void begin_distant_bucket(struct fanout_options *options, uint32_t latency_ms)
{
    fanout_options_default(options);
    options->nodes = 1;
    options->size = 12288 * MIB;
    options->rate = 100 * GBIT;
    options->bucket = options->sequential = options->mounted = true;
    options->read_threads = 8;
    options->request_rate = 90000000;
    options->request_ms = latency_ms;
}

static void one_reader_gets_7_gb_per_second_from_a_distant_bucket(void **state)
{
    struct fanout_options options;
    (void)state;
    begin_distant_bucket(&options, 30);
    assert_true(run_and_forget(&options).steady_rate > 7e9);
    begin_distant_bucket(&options, 100);
    assert_true(run_and_forget(&options).steady_rate > 8e9); /* Late ids would leave about 7. */
}

static void the_link_and_the_setting_limit_the_window(void **state)
{
    struct fanout_options options;
    struct fanout_summary summary;
    (void)state;
    begin_distant_bucket(&options, 100);
    options.size = 4096 * MIB;
    options.rate = 10 * GBIT; /* It takes 44 requests of 4 MiB. */
    summary = run_and_forget(&options);
    assert_true(summary.steady_rate > 0.9 * (double)options.rate);
    assert_in_range(summary.in_flight_max / (4 * MIB), 44, 4 * 44);
    options.requests = 20;
    summary = run_and_forget(&options);
    assert_int_equal(summary.in_flight_max, 20 * 4 * MIB);
    assert_true(summary.steady_rate < 0.5 * (double)options.rate);
}

static void a_bucket_sends_several_pages_of_ids_at_once(void **state)
{
    struct fanout_options options;
    (void)state;
    begin_distant_bucket(&options, 0);
    options.size = 3072 * MIB;
    options.sequential = false;
    assert_true(run_and_forget(&options).seed < 1.001);
}

static void one_thread_is_limited_by_the_mount(void **state)
{
    struct fanout_options options;
    (void)state;
    begin_distant_bucket(&options, 0);
    options.bucket = false;
    options.size = 1024 * MIB;
    options.read_threads = 1;
    options.costs.read = 1000;
    assert_in_range(run_and_forget(&options).last_s * 1000, 1000, 1100 /* ms */);
    options.costs.mount = 2000;
    assert_in_range(run_and_forget(&options).last_s * 1000, 2000, 2100);
}

static void a_slow_disk_holds_up_warming_but_no_reader(void **state)
{
    struct fanout_options options;
    (void)state;
    begin_distant_bucket(&options, 30);
    options.size = 4096 * MIB;
    options.buffer = 1024 * MIB;
    options.rate = 10 * GBIT;
    options.disk_write = options.rate / 10;
    assert_true(run_and_forget(&options).last < 1.15);
    options.sequential = false;
    assert_true(run_and_forget(&options).last > 9.9);
}

static void readers_download_equal_parts_of_a_fast_bucket(void **state)
{
    struct fanout_options options;
    struct fanout_result result;
    (void)state;
    begin_model(&options, 0);
    options.size = 256 * MIB;
    options.join_over = 1;
    options.bucket = options.fast_seed = true;
    assert_true(run(&options, &result).last < 1.03);
    for (size_t i = 1; i <= options.nodes; i++)
        assert_in_range(result.pairs[i] * options.nodes * 100 / options.size, 70, 130 /* % */);
    fanout_result_close(&result);
}

static void a_model_arrives_among_crashes(void **state)
{
    (void)state;
    for (int order = 0; order < 3; order++) {
        struct fanout_options options;
        begin_model(&options, order);
        options.crash = 30;
        options.bucket = order == 1;
        assert_true(run_and_forget(&options).last < 1.6);
    }
}

static void small_shards_cost_about_as_much_as_one_file(void **state)
{
    struct fanout_options options;
    struct fanout_summary one, shards;
    (void)state;
    begin(&options);
    options.size = 2048 * MIB;
    options.rate = 100 * GBIT;
    one = run_and_forget(&options);
    options.files = 16;
    shards = run_and_forget(&options);
    assert_true(shards.last < 1.2 * one.last);
    assert_true(shards.messages_per_mib < 1.2 * one.messages_per_mib);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(the_same_seed_gives_the_same_run),
        cmocka_unit_test(differences_reach_another_zone_faster_than_its_link),
        cmocka_unit_test(links_and_buffers_are_those_of_a_real_network),
        cmocka_unit_test(a_long_transfer_is_near_the_bound_with_few_messages),
        cmocka_unit_test(slow_nodes_get_it_too),
        cmocka_unit_test(crashes_leave_the_others_whole),
        cmocka_unit_test(the_seed_ends_when_it_is_told_to),
        cmocka_unit_test(a_twentieth_more_than_the_content_is_enough),
        cmocka_unit_test(who_comes_later_gets_it_too),
        cmocka_unit_test(readers_who_come_one_by_one_make_no_star),
        cmocka_unit_test(a_crowd_is_a_few_steps_wide),
        cmocka_unit_test(a_content_comes_into_each_zone_about_once),
        cmocka_unit_test(a_zone_gets_everything_whoever_ends),
        cmocka_unit_test(readers_share_the_links_between_zones),
        cmocka_unit_test(slow_receivers_hold_up_no_zone),
        cmocka_unit_test(readers_in_order_seldom_stand_still),
        cmocka_unit_test(one_reader_fills_a_link_of_100_gbit),
        cmocka_unit_test(readers_fill_links_of_25_gbit_with_few_messages),
        cmocka_unit_test(warmed_shards_spread_whatever_order_they_are_read_in),
        cmocka_unit_test(a_long_link_between_zones_is_filled),
        cmocka_unit_test(a_model_leaves_its_bucket_once_in_every_read_order),
        cmocka_unit_test(a_loader_that_seeks_the_end_first_is_about_as_fast),
        cmocka_unit_test(a_small_model_loses_little_time_at_its_start),
        cmocka_unit_test(readers_keep_up_with_the_first_at_a_fast_bucket),
        cmocka_unit_test(one_reader_gets_7_gb_per_second_from_a_distant_bucket),
        cmocka_unit_test(the_link_and_the_setting_limit_the_window),
        cmocka_unit_test(a_bucket_sends_several_pages_of_ids_at_once),
        cmocka_unit_test(one_thread_is_limited_by_the_mount),
        cmocka_unit_test(a_slow_disk_holds_up_warming_but_no_reader),
        cmocka_unit_test(readers_download_equal_parts_of_a_fast_bucket),
        cmocka_unit_test(a_model_arrives_among_crashes),
        cmocka_unit_test(small_shards_cost_about_as_much_as_one_file),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
