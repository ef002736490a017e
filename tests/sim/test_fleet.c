/* How the times of a cold start and of a checkpoint grow with the fleet, on virtual time. docs/reference/performance.md
 * has the larger sizes. */
/* Labels: gate full-sanitized long */
#include "world_support.h"

#include "fanout/fanout.h"
#include "sim/writers.h"

#define MIB ((uint64_t)1 << 20)

enum source { BUCKET, ORIGIN };

/* Returns the time of the last reader in ms. */
static uint64_t start_cold(enum source source, size_t nodes)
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
    options.origin = source == ORIGIN;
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

    const uint64_t few_ms = start_cold(BUCKET, 31 /* nodes */);
    assert_in_range(start_cold(BUCKET, 255 /* nodes */), 0, few_ms * 135 / 100);
}

static void eight_times_the_readers_of_an_origin_take_little_longer(void **state)
{
    (void)state;

    const uint64_t few_ms = start_cold(ORIGIN, 31 /* nodes */);
    assert_in_range(start_cold(ORIGIN, 255 /* nodes */), 0, few_ms * 135 / 100);
}

static struct writers_options make_checkpoint(uint64_t shard_mib)
{
    struct writers_options options;

    writers_options_default(&options);
    options.shard_bytes = shard_mib * MIB;
    options.skips_resume = true;
    return options;
}

/* Returns the time of the last commit in ms. Whatever the load, all data goes to the bucket, and the voters have time
 * for another volume. */
static uint64_t commit(struct writers_options options, size_t writers)
{
    struct writers_result result;

    options.writers = writers;
    writers_run(&options, &result);
    assert_string_equal(result.failure, "");
    print_message("%zu writers: %llu ms; a small commit: %llu ms\n", writers,
                  (unsigned long long)result.committed_ms, (unsigned long long)result.bystander_ms);

    assert_int_equal(result.voter_bytes, 0);
    assert_in_range(result.bystander_ms, 1, 1000);
    return result.committed_ms;
}

static void hundreds_of_writers_take_little_longer_than_one(void **state)
{
    const struct writers_options small = make_checkpoint(512 /* MiB */),
                                 large = make_checkpoint(9537 /* MiB */);
    (void)state;

    /* The voters' event loops limit small shards. A multiple of one writer's time would fail when only that improves. */
    assert_in_range(commit(small, 256 /* writers */), 0, 995 /* ms, or about 6 shards on one link */);
    assert_in_range(commit(large, 128 /* writers */), 0, commit(large, 1 /* writer */) * 15 / 10);
}

static void expect_a_queue(struct writers_options options, size_t writers_max)
{
    uint64_t half_ms = commit(options, 32 /* writers */);

    for (size_t writers = 64; writers <= writers_max; writers *= 2) {
        const uint64_t ms = commit(options, writers);
        assert_in_range(ms, 0, half_ms * 22 / 10);
        half_ms = ms;
    }
}

static void twice_the_writers_take_about_twice_as_long_at_overloaded_voters(void **state)
{
    struct writers_options options = make_checkpoint(512 /* MiB */);
    (void)state;

    options.loop_us *= 4;
    expect_a_queue(options, 512 /* writers */);
}

static void twice_the_writers_take_about_twice_as_long_at_a_bucket_that_throttles(void **state)
{
    struct writers_options options = make_checkpoint(512 /* MiB */);
    (void)state;

    options.uploads_per_s = 500;
    expect_a_queue(options, 128 /* writers */);
}

/* The bucket needs well over a minute for all objects. Each writer has begun most of its own before it learns of
 * the throttling, and each repetition of a PUT asks the voters for another URL. */
static void writers_slow_down_for_a_bucket_that_throttles_for_long(void **state)
{
    enum { WRITERS = 16, OBJECTS_NEEDED = WRITERS * 26 };
    struct writers_options options = make_checkpoint(256 /* MiB */);
    struct writers_result result;
    (void)state;

    options.writers = WRITERS;
    options.uploads_per_s = 5;
    writers_run(&options, &result);
    print_message("%llu ms, %llu URLs\n", (unsigned long long)result.committed_ms,
                  (unsigned long long)result.objects);

    assert_string_equal(result.failure, "");
    assert_int_equal(result.voter_bytes, 0);
    assert_in_range(result.committed_ms, 70000, 110000);
    assert_in_range(result.objects, OBJECTS_NEEDED, 4 * OBJECTS_NEEDED);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(eight_times_the_readers_take_little_longer),
        cmocka_unit_test(eight_times_the_readers_of_an_origin_take_little_longer),
        cmocka_unit_test(hundreds_of_writers_take_little_longer_than_one),
        cmocka_unit_test(twice_the_writers_take_about_twice_as_long_at_overloaded_voters),
        cmocka_unit_test(twice_the_writers_take_about_twice_as_long_at_a_bucket_that_throttles),
        cmocka_unit_test(writers_slow_down_for_a_bucket_that_throttles_for_long),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
