/* Reading from the bucket with the wide window of a fast link. It would take gigabytes to open that window, so
 * the tests set its size. */
#include "read_support.h"

#include "transfer/swarm_import_job.h"

#include <stdio.h>

#define SMALL_FILES 400
#define SMALL_BYTES 4096
#define LARGE_MIB   12
#define WIDE        64

struct scene {
    struct test_bucket test;
    struct replica_content_id large, small[SMALL_FILES];

    /* The filter notes these at the orders for the chunks of the large file. */
    size_t queued_small; /* at the first such order */
    size_t orders, quiet_orders;
    bool is_first_chunk_quiet;
};

static struct swarm_imports *imports_of(const struct scene *scene)
{
    return gossip_peer_swarm(world_peer(scene->test.three.world, READER))->imports;
}

static int note_order(void *context, size_t node, const struct gossip_bucket_order *order)
{
    struct scene *scene = context;
    if (node != READER || order->operation != GOSSIP_BUCKET_FETCH ||
        !replica_content_id_equal(&order->extents[0].content, &scene->large))
        return WORLD_BUCKET_PASS;

    const struct replica_piece piece = replica_extent_piece(scene->large.length, order->extents[0].first);
    if (piece.kind != REPLICA_PIECE_CHUNK)
        return WORLD_BUCKET_PASS;

    if (scene->orders++ == 0)
        scene->queued_small = imports_of(scene)->queued.n;
    if (order->quiet_ms > 0)
        scene->quiet_orders++;
    if (piece.index == 0)
        scene->is_first_chunk_quiet = order->quiet_ms > 0;
    return WORLD_BUCKET_PASS;
}

/* Each small file and each chunk gets an object, and thus a request, of its own. */
static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    test_read_configure(context, node, options);
    options->bucket.object_bytes = SMALL_BYTES;
}

static void begin(struct scene *scene, size_t small_files, uint32_t window)
{
    struct test_bucket *test = &scene->test;

    test_read_begin_with(test, 1 /* reader */, 10 * (uint64_t)GBIT, configure);
    for (size_t i = 0; i < small_files; i++) {
        char path[32];
        snprintf(path, sizeof path, "small%zu", i);
        scene->small[i] = test_bucket_put(test, WRITER, path, SMALL_BYTES, i + 2 /* seed */);
    }
    scene->large = test_read_publish_cold(test, 1, LARGE_MIB * MIB);
    world_bucket_set_filter(test->three.world, note_order, scene);

    /* The first download creates the window. */
    test_read_fetch_on_all(test, 1, &scene->small[0]);
    imports_of(scene)->pace.window.size = window;
    imports_of(scene)->pace.window.sample_ms =
        gossip_peer_swarm(world_peer(test->three.world, READER))->now_ms;
}

static struct world_call *read_first_chunk(struct scene *scene)
{
    return test_read_start_chunk(&(struct loop){.test = &scene->test, .contents = &scene->large}, 0, 0);
}

static void a_queue_of_small_files_does_not_hold_up_a_reader_of_a_large_one(void **state)
{
    struct scene scene = {0};
    struct world_call *calls[SMALL_FILES];
    (void)state;

    begin(&scene, SMALL_FILES, WIDE);
    for (size_t i = 0; i < SMALL_FILES; i++)
        calls[i] = test_read_start_fetch(&scene.test, READER, &scene.small[i]);
    world_run_for(scene.test.three.world, 20);
    assert_true(imports_of(&scene)->places >= WIDE);

    test_read_expect_done(&scene.test, read_first_chunk(&scene));
    assert_true(scene.queued_small > SMALL_FILES / 2);

    for (size_t i = 0; i < SMALL_FILES; i++)
        test_read_expect_done(&scene.test, calls[i]);
    test_bucket_end(&scene.test);
}

/* A program waits for the first chunk, while all others are prefetched. */
static void read_and_warm(struct scene *scene, uint32_t window)
{
    begin(scene, 1 /* small file */, window);

    struct world_call *read = read_first_chunk(scene);
    test_read_fetch_on_all(&scene->test, 1, &scene->large);
    test_read_expect_done(&scene->test, read);
    assert_int_equal(scene->orders, LARGE_MIB);
    test_bucket_end(&scene->test);
}

static void reports_wait_only_in_a_wide_window_and_if_no_reader_does(void **state)
{
    struct scene usual = {0}, wide = {0};
    (void)state;

    read_and_warm(&usual, GOSSIP_WINDOW_USUAL);
    assert_int_equal(usual.quiet_orders, 0);

    read_and_warm(&wide, GOSSIP_WINDOW_USUAL + 1);
    assert_int_equal(wide.quiet_orders, LARGE_MIB - 1);
    assert_false(wide.is_first_chunk_quiet);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_queue_of_small_files_does_not_hold_up_a_reader_of_a_large_one),
        cmocka_unit_test(reports_wait_only_in_a_wide_window_and_if_no_reader_does),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
