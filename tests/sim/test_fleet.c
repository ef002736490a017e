/* How the times of a cold start and of a checkpoint grow with the fleet, on virtual time. docs/internals/profiles.md
 * has the larger sizes. */
/* Labels: gate full-sanitized long */
#include "world_support.h"

#include "fanout/fanout.h"
#include "sim/writers.h"

#define MIB ((uint64_t)1 << 20)

/* Returns the time of the last reader in ms. */
static uint64_t start_cold(size_t nodes)
{
    struct fanout_options options;
    struct fanout_result result;
    struct fanout_summary summary;

    fanout_options_default(&options);
    options.nodes = nodes;
    options.size = 2048 * MIB;
    options.files = 4;
    options.rate = 25000000000 / 8;
    options.bucket = options.sequential = options.mounted = true;
    options.read_threads = 4;
    options.request_rate = 90000000;
    options.request_ms = 30;

    fanout_run(&options, &result);
    fanout_result_summarize(&options, &result, &summary);
    fanout_result_close(&result);
    print_message("%zu readers: %.2f s, %.2f copies\n", nodes, summary.last_s, summary.seed);

    assert_int_equal(summary.complete, nodes);
    assert_true(summary.seed < 1.05);
    return (uint64_t)(summary.last_s * 1000);
}

static void eight_times_the_readers_take_little_longer(void **state)
{
    (void)state;

    const uint64_t few_ms = start_cold(31 /* nodes */);
    assert_in_range(start_cold(255 /* nodes */), 0, few_ms * 135 / 100);
}

static uint64_t commit_at_slow_voters(size_t writers)
{
    struct writers_options options;
    struct writers_result result;

    writers_options_default(&options);
    options.writers = writers;
    options.shard_bytes = 512 * MIB;
    options.loop_us *= 4;

    writers_run(&options, &result);
    assert_string_equal(result.failure, "");
    print_message("%zu writers: %llu ms\n", writers, (unsigned long long)result.committed_ms);
    return result.committed_ms;
}

static void twice_the_writers_take_about_twice_as_long_at_overloaded_voters(void **state)
{
    (void)state;

    const uint64_t half_ms = commit_at_slow_voters(32 /* writers */);
    assert_in_range(commit_at_slow_voters(64 /* writers */), 0, half_ms * 22 / 10);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(eight_times_the_readers_take_little_longer),
        cmocka_unit_test(twice_the_writers_take_about_twice_as_long_at_overloaded_voters),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
