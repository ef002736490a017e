/* The window of uploads in a whole cluster. Objects and rates are a 256th of the real ones, so requests take as long. */
#include "read_support.h"

#include "gossip/bucket_window.h"

#include <stdio.h>

#define SCALE        256
#define OBJECT_BYTES (16 * MIB / SCALE)

static uint32_t limit;

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    test_read_configure(context, node, options);
    options->bucket.object_bytes = OBJECT_BYTES;
    options->bucket.requests = limit;
}

struct starts {
    struct world *world;
    uint64_t ms[1024];
    size_t n;
};

static int note_start(void *context, size_t node, const struct gossip_bucket_order *order)
{
    struct starts *starts = context;
    if (node == WRITER && order->operation == GOSSIP_BUCKET_PUT) {
        assert_true(starts->n < sizeof starts->ms / sizeof *starts->ms);
        starts->ms[starts->n++] = world_now(starts->world);
    }
    return WORLD_BUCKET_PASS;
}

/* Returns the MB/s of the second half. */
static uint64_t upload(uint32_t latency_ms, size_t objects)
{
    struct world_bucket_options bucket;
    struct world_options options;
    struct test_bucket test;
    world_bucket_options_default(&bucket);
    bucket.latency = (struct world_delay){latency_ms / 4, 3 * latency_ms / 4, 0};
    bucket.bytes_per_s = 90000000 / SCALE;
    world_options_default(&options);
    options.nodes = WRITER + 1;
    options.link = (struct world_link){.delay = {0, 1, 0}, .in_order = true};
    options.configure = configure;
    options.bucket = world_bucket_new(&bucket);
    test_bucket_begin(&test, &options);
    struct starts starts = {.world = test.three.world};
    world_bucket_set_filter(starts.world, note_start, &starts);
    for (size_t i = 0; i < objects; i++) {
        char path[32];
        snprintf(path, sizeof path, "file%zu", i);
        test_bucket_put(&test, WRITER, path, OBJECT_BYTES, i + 1);
    }
    assert_int_equal(world_view_commit(starts.world, WRITER, &test.three.views[WRITER]), 0);
    test_bucket_end(&test);
    assert_int_equal(starts.n, objects);
    const uint64_t rate =
        objects / 2 * OBJECT_BYTES * SCALE / 1000 / (starts.ms[objects - 1] - starts.ms[objects / 2 - 1]);
    print_message("%u ms, at most %u requests: %.2f GB/s\n", latency_ms, limit, (double)rate / 1000);
    return rate;
}

static void one_writer_sends_7_gb_per_second(void **state)
{
    (void)state;
    limit = GOSSIP_WINDOW_MAX;
    assert_true(upload(30 /* ms */, 1024) > 7000);
    assert_true(upload(100, 1024) > 7000);
}

static void the_setting_is_the_limit(void **state)
{
    (void)state;
    limit = 40;
    assert_in_range(upload(30, 240), 32 * 80, 40 * 90);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_writer_sends_7_gb_per_second),
        cmocka_unit_test(the_setting_is_the_limit),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
