/* Many machines save a checkpoint at once, and others resume from it (sim/writers.h). These are small sizes of
 * the section `writers` of tests/bench/report.py. */
/* Labels: slow */
#include "world_support.h"

#include "sim/writers.h"

#define MIB ((uint64_t)1 << 20)

static struct writers_options make_options(size_t writers, uint64_t shard_mib, uint64_t gbit)
{
    struct writers_options options;

    writers_options_default(&options);
    options.writers = writers;
    options.shard_bytes = shard_mib * MIB;
    options.link_bytes_per_s = gbit * 125000000;
    return options;
}

static struct writers_result run(const struct writers_options *options)
{
    struct writers_result result;

    writers_run(options, &result);
    assert_string_equal(result.failure, "");
    print_message("%zu writers: committed after %llu ms, resumed in %llu ms\n", options->writers,
                  (unsigned long long)result.committed_ms, (unsigned long long)result.resumed_ms);
    return result;
}

/* The time of one shard on one link. */
static uint64_t shard_ms(const struct writers_options *options)
{
    return options->shard_bytes * 1000 / options->link_bytes_per_s;
}

static void with_a_bucket_all_writers_take_about_as_long_as_one(void **state)
{
    const struct writers_options one = make_options(1, 256 /* MiB */, 1 /* Gbit/s */);
    const struct writers_options many = make_options(16, 256 /* MiB */, 1 /* Gbit/s */);
    const uint64_t total = many.writers * many.shard_bytes;
    (void)state;

    const struct writers_result alone = run(&one), together = run(&many);
    assert_in_range(alone.committed_ms, shard_ms(&one), shard_ms(&one) * 11 / 10);
    assert_in_range(together.committed_ms, shard_ms(&many), alone.committed_ms * 11 / 10);
    assert_in_range(together.resumed_ms, shard_ms(&many), shard_ms(&many) * 13 / 10);

    assert_int_equal(together.voter_bytes, 0);
    assert_in_range(together.bucket_sent_bytes, total, total * 101 / 100);
    assert_in_range(together.bucket_received_bytes, total, total * 101 / 100);
}

/* An append makes a commit conditional, so all of them pass the sequencer. So do background commits after a long upload. */
static void writers_that_also_append_to_their_logs_take_little_longer(void **state)
{
    struct writers_options options = make_options(16, 256 /* MiB */, 1 /* Gbit/s */);
    (void)state;

    options.skips_resume = true;
    const uint64_t plain_ms = run(&options).committed_ms;

    options.has_logs = true;
    assert_in_range(run(&options).committed_ms, shard_ms(&options), plain_ms * 11 / 10);
    options.is_background = true;
    assert_in_range(run(&options).committed_ms, shard_ms(&options), plain_ms * 11 / 10);
}

/* A commit needs two of the three voters, and each reader can use any of them. */
static void without_a_bucket_the_links_of_the_voters_are_the_limit(void **state)
{
    struct writers_options options = make_options(9, 256 /* MiB */, 1 /* Gbit/s */);
    const uint64_t all_ms = options.writers * shard_ms(&options);
    const uint64_t total = options.writers * options.shard_bytes;
    (void)state;

    options.has_bucket = false;
    const struct writers_result result = run(&options);
    assert_in_range(result.committed_ms, all_ms * 2 / WRITERS_VOTERS, all_ms * 11 / 10);
    assert_in_range(result.resumed_ms, all_ms / WRITERS_VOTERS, all_ms / WRITERS_VOTERS * 12 / 10);
    assert_in_range(result.voter_bytes, 2 * total, WRITERS_VOTERS * total * 101 / 100);
}

/* Eight writers load such slow loops about as 40 writers load real ones. With objects of the usual size, the
 * voters would need three times as long as a link. */
static void writers_make_larger_objects_for_busy_voters(void **state)
{
    struct writers_options options = make_options(8, 6144 /* MiB */, 25 /* Gbit/s */);
    (void)state;

    options.loop_us = 300;
    assert_in_range(run(&options).committed_ms, shard_ms(&options), shard_ms(&options) * 15 / 10);
}

/* These loops are as busy as with 64 writers. If the objects grew only after the first registration, the voters'
 * queues would outlast the interval at which writers repeat their requests, and the commits would take five
 * times as long as a link. */
static void objects_grow_before_the_voters_are_overrun(void **state)
{
    struct writers_options options = make_options(8, 6144 /* MiB */, 25 /* Gbit/s */);
    (void)state;

    options.loop_us = 460;
    assert_in_range(run(&options).committed_ms, shard_ms(&options), 2 * shard_ms(&options));
}

static void a_run_is_a_function_of_its_options(void **state)
{
    const struct writers_options options = make_options(3, 1100 /* MiB: two pages of ids */, 10 /* Gbit/s */);
    (void)state;

    const struct writers_result first = run(&options), second = run(&options);
    assert_memory_equal(&first, &second, sizeof first);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(with_a_bucket_all_writers_take_about_as_long_as_one),
        cmocka_unit_test(writers_that_also_append_to_their_logs_take_little_longer),
        cmocka_unit_test(without_a_bucket_the_links_of_the_voters_are_the_limit),
        cmocka_unit_test(writers_make_larger_objects_for_busy_voters),
        cmocka_unit_test(objects_grow_before_the_voters_are_overrun),
        cmocka_unit_test(a_run_is_a_function_of_its_options),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
