/* The bucket as a source of the swarm: what readers get, and how much the bucket sends for it. */
#include "bucket_support.h"

#include "bucket/read/bucket_read.h"
#include "replica/merkle.h"

#include <stdio.h>

#define MIB ((size_t)1 << 20)

#define VOTERS      3
#define WRITER      3
#define READER      4 /* the first one */
#define READERS_MAX 16

#define MBIT_100 12500000 /* bytes per second */
#define GBIT     125000000
#define HOUR_MS  3600000

/* Objects have their usual size, and the voters verify no claim while a test counts the traffic. */
static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    test_bucket_configure(context, node, options);
    options->bucket.object_bytes = 16 * MIB;
    options->bucket.url_ms = options->bucket.grace_ms = options->bucket.collect_ms = HOUR_MS;
}

static void configure_zones(void *context, size_t node, struct gossip_peer_options *options)
{
    configure(context, node, options);
    options->self.zone = node % 2 == 0 ? "east" : "west";
}

static void configure_group(void *context, size_t node, struct gossip_peer_options *options)
{
    configure(context, node, options);
    if (node >= READER) {
        options->self.group = "rack";
        options->self.weight = 1;
    }
}

/* The bucket answers after 30 ms, with 20 MB/s for each request. */
static void begin_with(struct test_bucket *test, size_t readers, uint64_t link_rate,
                       void (*configure_node)(void *, size_t, struct gossip_peer_options *))
{
    struct world_bucket_options bucket;
    struct world_options options;
    world_bucket_options_default(&bucket);
    bucket.latency = (struct world_delay){15, 15, 0};
    bucket.bytes_per_s = 20000000;
    world_options_default(&options);
    options.seed = 1;
    options.nodes = READER + readers;
    options.link = (struct world_link){.delay = {0, 1, 0}, .in_order = true};
    options.configure = configure_node;
    options.bucket = world_bucket_new(&bucket);
    test_bucket_begin(test, &options);
    for (size_t node = READER; node < options.nodes; node++)
        world_link_set_bandwidth(test->three.world, node, link_rate, link_rate);
}

static void begin(struct test_bucket *test, size_t readers)
{
    begin_with(test, readers, GBIT, configure);
}

static void reload_readers(struct test_bucket *test, size_t readers)
{
    for (size_t node = READER; node < READER + readers; node++)
        assert_int_equal(world_view_reload(test->three.world, node, &test->three.views[node]), 0);
}

/* Only the bucket has the data afterwards. */
static void lose_writer(struct test_bucket *test, size_t readers)
{
    world_node_leave(test->three.world, WRITER);
    world_run_for(test->three.world, 2000);
    reload_readers(test, readers);
}

static struct replica_content_id publish_cold(struct test_bucket *test, size_t readers, size_t size)
{
    const struct replica_content_id content = test_bucket_publish(test, WRITER, "large", size, 1 /* seed */);
    lose_writer(test, readers);
    for (size_t node = 0; node < VOTERS; node++)
        assert_false(test_bucket_node_has(test, node, &content));
    return content;
}

static struct world_call *start_fetch(struct test_bucket *test, size_t node,
                                      const struct replica_content_id *content)
{
    return world_call_request(test->three.world, node,
                              &(struct gossip_peer_request){.kind = GOSSIP_PEER_FETCH,
                                                            .volume = test->three.volume,
                                                            .content = *content});
}

static void expect_done(struct test_bucket *test, struct world_call *call)
{
    const int rv = world_call_wait(test->three.world, call);
    test_sound(test->three.world);
    assert_int_equal(rv, 0);
}

/* Returns the ms that it took. */
static uint64_t fetch_on_all(struct test_bucket *test, size_t readers,
                             const struct replica_content_id *content)
{
    const uint64_t began_ms = world_now(test->three.world);
    struct world_call *calls[READERS_MAX];
    for (size_t i = 0; i < readers; i++)
        calls[i] = start_fetch(test, READER + i, content);
    for (size_t i = 0; i < readers; i++)
        expect_done(test, calls[i]);
    return world_now(test->three.world) - began_ms;
}

/* Readers that each make one request after the other. */
struct loop {
    struct test_bucket *test;
    size_t readers, requests;
    const struct replica_content_id *contents;
    struct world_call *(*start)(const struct loop *loop, size_t reader, size_t request);
    struct world_call *calls[READERS_MAX];
    size_t next[READERS_MAX];
};

static bool has_answer(void *context)
{
    const struct loop *loop = context;
    for (size_t i = 0; i < loop->readers; i++)
        if (loop->calls[i] != NULL && world_call_code(loop->calls[i]) != WORLD_PENDING)
            return true;
    return false;
}

/* Returns the ms that it took. */
static uint64_t run_loop(struct loop *loop)
{
    struct world *world = loop->test->three.world;
    const uint64_t began_ms = world_now(world);
    for (;;) {
        bool is_running = false;
        for (size_t i = 0; i < loop->readers; i++) {
            if (loop->calls[i] != NULL && world_call_code(loop->calls[i]) != WORLD_PENDING) {
                assert_int_equal(world_call_code(loop->calls[i]), 0);
                loop->calls[i] = NULL;
            }
            if (loop->calls[i] == NULL && loop->next[i] < loop->requests)
                loop->calls[i] = loop->start(loop, i, loop->next[i]++);
            is_running = is_running || loop->calls[i] != NULL;
        }
        if (!is_running)
            return world_now(world) - began_ms;
        const bool is_answered = has_answer(loop) || world_run_until(world, has_answer, loop, 60000);
        test_sound(world);
        assert_true(is_answered);
    }
}

static struct world_call *start_chunk(const struct loop *loop, size_t reader, size_t chunk)
{
    struct test_three *three = &loop->test->three;
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH,
                                                .volume = three->volume,
                                                .content = *loop->contents,
                                                .first = (uint32_t)chunk,
                                                .count = 1};
    return world_call_request(three->world, READER + reader, &request);
}

static uint64_t read_in_order(struct test_bucket *test, size_t readers,
                              const struct replica_content_id *content)
{
    return run_loop(&(struct loop){.test = test,
                                   .readers = readers,
                                   .requests = replica_merkle_chunks(content->length),
                                   .contents = content,
                                   .start = start_chunk});
}

/* Of the nodes [first, first + n). */
static struct world_bucket_traffic traffic_of(const struct test_bucket *test, size_t first, size_t n)
{
    struct world_bucket_traffic sum = {.received_bytes = 0};
    for (size_t node = first; node < first + n; node++) {
        const struct world_bucket_traffic traffic = world_bucket_traffic(test->three.world, node);
        sum.received_bytes += traffic.received_bytes;
        sum.requests[GOSSIP_BUCKET_GET] +=
            traffic.requests[GOSSIP_BUCKET_GET] + traffic.requests[GOSSIP_BUCKET_FETCH];
    }
    return sum;
}

static uint64_t downloaded(const struct test_bucket *test, size_t readers)
{
    return traffic_of(test, READER, readers).received_bytes;
}

static void expect_downloaded_once(const struct test_bucket *test, size_t readers, size_t size)
{
    assert_in_range(downloaded(test, readers), size, size + size / 10);
}

/* The fetch fails with a reason that has this text. */
static void expect_failure(struct test_bucket *test, const struct replica_content_id *content, int code,
                           const char *text)
{
    struct world_call *call = start_fetch(test, READER, content);
    const uint64_t began_ms = world_now(test->three.world);
    const int rv = world_call_wait(test->three.world, call);
    const struct replica_buffer *answer = world_call_answer(call);
    test_sound(test->three.world);
    assert_int_equal(rv, code);
    assert_in_range(world_now(test->three.world) - began_ms, 0,
                    code == REPLICA_E_ABSENT ? 4000 : 29000 /* A node gives up after 30 s. */);
    assert_non_null(memmem(answer->data, answer->size, text, strlen(text)));
}

/* Large files */

static void one_reader_fills_its_link(void **state)
{
    const size_t size = 64 * MIB;
    struct test_bucket test;
    (void)state;
    begin(&test, 2);
    const struct replica_content_id content = publish_cold(&test, 2, size);
    assert_in_range(fetch_on_all(&test, 1, &content), 0, size * 1000 / GBIT + 250 /* ms */);
    expect_downloaded_once(&test, 1, size);
    assert_in_range(traffic_of(&test, READER, 1).requests[GOSSIP_BUCKET_GET], 1, size / (3 * MIB));

    /* A later reader finds the first one through the voters. */
    world_run_for(test.three.world, 120000);
    test_bucket_see(&test, READER + 1, "large", size, 1 /* seed */);
    assert_int_equal(traffic_of(&test, READER + 1, 1).received_bytes, 0);
    test_bucket_end(&test);
}

static void a_sequential_reader_gets_its_first_chunk_soon_and_then_fills_its_link(void **state)
{
    const size_t size = 64 * MIB;
    struct test_bucket test;
    (void)state;
    begin(&test, 1);
    const struct replica_content_id content = publish_cold(&test, 1, size);
    struct loop first = {
        .test = &test, .readers = 1, .requests = 1, .contents = &content, .start = start_chunk};
    assert_in_range(run_loop(&first), 0, 2 * 30 + 53 /* ms: two requests and a chunk */ + 40);
    assert_in_range(downloaded(&test, 1), MIB, 2 * MIB);
    assert_in_range(read_in_order(&test, 1, &content), 0, size * 1000 / GBIT + 350 /* ms */);
    expect_downloaded_once(&test, 1, size);
    test_bucket_end(&test);
}

static void sixteen_readers_download_a_file_once(void **state)
{
    const size_t size = 24 * MIB;
    struct test_bucket test;
    (void)state;
    begin_with(&test, 16, MBIT_100, configure);
    const struct replica_content_id content = publish_cold(&test, 16, size);
    assert_in_range(fetch_on_all(&test, 16, &content), 0, 3 * size * 1000 / MBIT_100);
    expect_downloaded_once(&test, 16, size);
    test_bucket_end(&test);
}

static void sequential_readers_download_a_file_once(void **state)
{
    const size_t size = 32 * MIB;
    struct test_bucket test;
    (void)state;
    begin(&test, 6);
    const struct replica_content_id content = publish_cold(&test, 6, size);
    assert_in_range(read_in_order(&test, 6, &content), 0, 1500 /* ms */);
    expect_downloaded_once(&test, 6, size);
    test_bucket_end(&test);
}

static void each_zone_downloads_a_file_once(void **state)
{
    const size_t size = 12 * MIB;
    struct test_bucket test;
    (void)state;
    begin_with(&test, 4, GBIT, configure_zones);
    const struct replica_content_id content = publish_cold(&test, 4, size);
    fetch_on_all(&test, 4, &content);
    expect_downloaded_once(&test, 4, 2 /* zones */ * size);
    test_bucket_end(&test);
}

static void a_cache_group_downloads_each_stripe_at_its_owner(void **state)
{
    const size_t size = 32 * MIB;
    struct test_bucket test;
    (void)state;
    begin_with(&test, 3, GBIT, configure_group);
    const struct replica_content_id content = publish_cold(&test, 3, size);
    fetch_on_all(&test, 1, &content);
    expect_downloaded_once(&test, 3, size);
    assert_in_range(downloaded(&test, 1), 0, size - 4 * MIB);
    test_bucket_end(&test);
}

static void the_writer_serves_its_file_unless_it_is_slow(void **state)
{
    const size_t size = 24 * MIB;
    struct test_bucket test;
    (void)state;
    begin(&test, 1);
    const struct replica_content_id first =
                                        test_bucket_publish(&test, WRITER, "first", 4 * MIB, 1 /* seed */),
                                    second = test_bucket_publish(&test, WRITER, "second", size, 2 /* seed */);
    reload_readers(&test, 1);
    fetch_on_all(&test, 1, &first);
    assert_int_equal(downloaded(&test, 1), 0);

    world_link_set_bandwidth(test.three.world, WRITER, MIB, GBIT); /* The file would take 24 s. */
    assert_in_range(fetch_on_all(&test, 1, &second), 0, 3500 /* ms */);
    test_bucket_end(&test);
}

static int hold_downloads_of_reader(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context;
    return node == READER && order->operation == GOSSIP_BUCKET_FETCH && order->extents[0].first > 0
               ? WORLD_BUCKET_HOLD
               : WORLD_BUCKET_PASS;
}

static void take_over_from_reader(bool dies)
{
    const size_t size = 8 * MIB;
    struct test_bucket test;
    struct world_call *calls[2];
    begin(&test, 3);
    struct world *world = test.three.world;
    const struct replica_content_id content = publish_cold(&test, 3, size);
    world_bucket_set_filter(world, hold_downloads_of_reader, NULL);
    start_fetch(&test, READER, &content);
    world_run_for(world, 200);
    assert_true(world_bucket_held(world) > 0);
    const uint64_t began_ms = world_now(world);
    for (size_t i = 0; i < 2; i++)
        calls[i] = start_fetch(&test, READER + 1 + i, &content);
    if (dies)
        world_node_crash(world, READER, false);
    for (size_t i = 0; i < 2; i++)
        expect_done(&test, calls[i]);
    assert_in_range(world_now(world) - began_ms, 0, 4000);
    assert_in_range(traffic_of(&test, READER + 1, 2).received_bytes, size, size + size / 10);
    world_bucket_set_filter(world, NULL, NULL);
    world_bucket_release(world);
    test_bucket_end(&test);
}

static void a_stuck_or_dead_reader_loses_its_ranges(void **state)
{
    (void)state;
    take_over_from_reader(false);
    take_over_from_reader(true);
}

static void a_file_passes_through_a_smaller_cache(void **state)
{
    const size_t size = 24 * MIB;
    struct test_bucket test;
    (void)state;
    begin(&test, 1);
    world_node_crash(test.three.world, READER, true);
    world_disk_set_cache_size(test.three.world, READER, 8 * MIB);
    world_node_boot(test.three.world, READER);
    const struct replica_content_id content = publish_cold(&test, 1, size);
    read_in_order(&test, 1, &content);
    expect_downloaded_once(&test, 1, size);
    assert_int_equal(world_call_wait(test.three.world, start_fetch(&test, READER, &content)),
                     REPLICA_E_NOSPACE);
    test_bucket_end(&test);
}

/* Small files */

#define FILES      600
#define FILE_BYTES (20 * 1024)

static void publish_small(struct test_bucket *test, size_t readers, struct replica_content_id contents[FILES])
{
    for (size_t i = 0; i < FILES; i++) {
        char path[32];
        snprintf(path, sizeof path, "tree/%04zu", i);
        contents[i] = test_bucket_put(test, WRITER, path, FILE_BYTES, i + 1);
    }
    assert_int_equal(world_view_commit(test->three.world, WRITER, &test->three.views[WRITER]), 0);
    lose_writer(test, readers);
}

static void expect_few_requests(const struct test_bucket *test, size_t readers)
{
    expect_downloaded_once(test, readers, (size_t)FILES * FILE_BYTES);
    assert_in_range(traffic_of(test, READER, readers).requests[GOSSIP_BUCKET_GET], 1, FILES / 50);
}

struct tree {
    struct test_bucket test;
    struct replica_content_id contents[FILES];
    struct world_call *calls[READERS_MAX][FILES];
};

static struct tree *begin_tree(size_t readers)
{
    static struct tree tree;
    begin(&tree.test, readers);
    publish_small(&tree.test, readers, tree.contents);
    return &tree;
}

/* The readers [first, end) fetch all files. */
static void start_tree(struct tree *tree, size_t first, size_t end)
{
    for (size_t i = 0; i < FILES; i++)
        for (size_t reader = first; reader < end; reader++)
            tree->calls[reader][i] = start_fetch(&tree->test, READER + reader, &tree->contents[i]);
}

static void expect_tree(struct tree *tree, size_t first, size_t end)
{
    for (size_t i = 0; i < FILES; i++)
        for (size_t reader = first; reader < end; reader++)
            expect_done(&tree->test, tree->calls[reader][i]);
}

static void end_tree(struct tree *tree, size_t readers)
{
    expect_tree(tree, 0, readers);
    expect_few_requests(&tree->test, readers);
    test_bucket_end(&tree->test);
}

static void sixteen_readers_of_a_tree_share_its_blocks(void **state)
{
    struct tree *tree = begin_tree(16);
    (void)state;
    start_tree(tree, 0, 16);
    end_tree(tree, 16);
}

#define SLOW_MS 3000 /* more than the deadline of a request */

static void a_lessee_that_pauses_keeps_its_blocks(void **state)
{
    struct tree *tree = begin_tree(3);
    (void)state;
    start_tree(tree, 0, 1);
    expect_tree(tree, 0, 1);
    world_node_pause(tree->test.three.world, READER, SLOW_MS);
    start_tree(tree, 1, 3);
    expect_tree(tree, 1, 3);
    expect_few_requests(&tree->test, 3);
    test_bucket_end(&tree->test);
}

static void readers_of_a_tree_wait_for_trackers_that_pause(void **state)
{
    struct tree *tree = begin_tree(3);
    (void)state;
    for (size_t node = 0; node < VOTERS; node++)
        world_node_pause(tree->test.three.world, node, SLOW_MS);
    start_tree(tree, 0, 3);
    end_tree(tree, 3);
}

static int hold_blocks_of_reader(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context;
    return node == READER && order->operation == GOSSIP_BUCKET_FETCH ? WORLD_BUCKET_HOLD : WORLD_BUCKET_PASS;
}

/* The first reader has leased all blocks, and its downloads do not end. */
static struct tree *begin_held_tree(size_t readers)
{
    struct tree *tree = begin_tree(readers);
    world_bucket_set_filter(tree->test.three.world, hold_blocks_of_reader, NULL);
    start_tree(tree, 0, 1);
    world_run_for(tree->test.three.world, 500);
    assert_true(world_bucket_held(tree->test.three.world) > 0);
    return tree;
}

static void release_tree(struct tree *tree)
{
    world_bucket_set_filter(tree->test.three.world, NULL, NULL);
    world_bucket_release(tree->test.three.world);
}

static void a_lessee_with_slow_downloads_keeps_its_blocks(void **state)
{
    struct tree *tree = begin_held_tree(3);
    (void)state;
    start_tree(tree, 1, 3);
    world_run_for(tree->test.three.world, SLOW_MS);
    release_tree(tree);
    end_tree(tree, 3);
}

static void take_blocks_over(bool dies)
{
    struct tree *tree = begin_held_tree(3);
    struct world *world = tree->test.three.world;
    const uint64_t began_ms = world_now(world);
    if (dies)
        world_node_crash(world, READER, false);
    start_tree(tree, 1, 3);
    expect_tree(tree, 1, 3);
    assert_in_range(world_now(world) - began_ms, 0, 15000);
    release_tree(tree);
    test_bucket_end(&tree->test);
}

static void a_stuck_or_dead_lessee_loses_its_blocks(void **state)
{
    (void)state;
    take_blocks_over(false);
    take_blocks_over(true);
}

static void a_reader_that_waits_for_a_file_leaves_a_stuck_lessee_sooner(void **state)
{
    struct tree *tree = begin_held_tree(2);
    const uint64_t began_ms = world_now(tree->test.three.world);
    (void)state;
    expect_done(&tree->test, start_chunk(&(struct loop){.test = &tree->test, .contents = tree->contents},
                                         1 /* reader */, 0 /* chunk */));
    assert_in_range(world_now(tree->test.three.world) - began_ms, 6000, 7000);
    release_tree(tree);
    test_bucket_end(&tree->test);
}

/* Each reader has its own order. */
static struct world_call *start_file(const struct loop *loop, size_t reader, size_t request)
{
    static const size_t STEPS[] = {1, 7, 11, 13}; /* coprime with FILES */
    return start_fetch(loop->test, READER + reader,
                       &loop->contents[(request + 100 * reader) * STEPS[reader] % FILES]);
}

static void readers_of_one_file_at_a_time_share_blocks_too(void **state)
{
    struct replica_content_id contents[FILES];
    struct test_bucket test;
    (void)state;
    begin(&test, 4);
    publish_small(&test, 4, contents);
    run_loop(&(struct loop){
        .test = &test, .readers = 4, .requests = FILES, .contents = contents, .start = start_file});
    expect_few_requests(&test, 4);
    test_bucket_end(&test);
}

static void one_small_file_is_downloaded_alone_and_once(void **state)
{
    struct replica_content_id contents[FILES];
    struct test_bucket test;
    (void)state;
    begin(&test, 4);
    publish_small(&test, 4, contents);
    fetch_on_all(&test, 4, &contents[77]);
    assert_int_equal(downloaded(&test, 4), FILE_BYTES);

    /* A damaged index costs the blocks, and no file. */
    for (size_t i = 0; i < world_bucket_count(test.bucket, TEST_BUCKET_DATA); i++)
        assert_true(
            world_bucket_flip(test.bucket, world_bucket_object(test.bucket, TEST_BUCKET_DATA, i)->path, 3));
    for (size_t i = 0; i < 10; i++)
        fetch_on_all(&test, 1, &contents[i]);
    assert_in_range(downloaded(&test, 4), 11 * FILE_BYTES, 20 * FILE_BYTES);
    test_bucket_end(&test);
}

/* Failures */

static void a_node_without_access_reads_through_voters_with_less_capacity(void **state)
{
    const size_t size = 40 * MIB;
    struct test_bucket test;
    (void)state;
    begin(&test, 1);
    for (size_t node = 0; node < VOTERS; node++) {
        world_node_crash(test.three.world, node, true);
        world_disk_set_cache_size(test.three.world, node, 10 * MIB);
        world_node_boot(test.three.world, node);
    }
    world_run_for(test.three.world, 3000);
    test_bucket_put(&test, WRITER, "small", FILE_BYTES, 2 /* seed */);
    publish_cold(&test, 1, size);
    world_bucket_set_reachable(test.three.world, READER, false);
    test_bucket_see(&test, READER, "large", size, 1 /* seed */);
    test_bucket_see(&test, READER, "small", FILE_BYTES, 2 /* seed */);
    assert_int_equal(downloaded(&test, 1), 0);
    assert_in_range(traffic_of(&test, 0, VOTERS).received_bytes, size, size + size / 4);
    test_bucket_end(&test);
}

static int hold_all_downloads(void *context, size_t node, const struct gossip_bucket_order *order)
{
    (void)context, (void)node;
    return order->operation == GOSSIP_BUCKET_FETCH ? WORLD_BUCKET_HOLD : WORLD_BUCKET_PASS;
}

static void an_outage_is_an_error_that_names_the_bucket(void **state)
{
    struct test_bucket test;
    (void)state;
    begin(&test, 2);
    const struct replica_content_id small = test_bucket_put(&test, WRITER, "small", FILE_BYTES, 2 /* seed */),
                                    cached = test_bucket_put(&test, WRITER, "cached", 2 * MIB, 3 /* seed */),
                                    large = publish_cold(&test, 2, 3 * MIB);
    expect_done(&test, start_fetch(&test, READER + 1, &cached));
    world_bucket_faults(test.bucket)->is_down = true;
    expect_failure(&test, &large, REPLICA_E_UNAVAILABLE, TEST_BUCKET_DATA);
    expect_failure(&test, &small, REPLICA_E_UNAVAILABLE, TEST_BUCKET_DATA);
    fetch_on_all(&test, 1, &cached); /* A peer still serves. */

    world_bucket_faults(test.bucket)->is_down = false;
    world_run_for(test.three.world, 60000);
    world_bucket_set_filter(test.three.world, hold_all_downloads, NULL);
    expect_failure(&test, &large, REPLICA_E_UNAVAILABLE, "has sent no data");

    world_bucket_set_filter(test.three.world, NULL, NULL);
    world_bucket_release(test.three.world);
    fetch_on_all(&test, 1, &large);
    fetch_on_all(&test, 1, &small);
    test_bucket_end(&test);
}

static void damage_and_expect_failure(size_t size, bool removes)
{
    char path[WORLD_BUCKET_PATH_SIZE];
    struct test_bucket test;
    begin(&test, 1);
    const struct replica_content_id content = publish_cold(&test, 1, size);
    const struct world_object *object = world_bucket_object(test.bucket, TEST_BUCKET_DATA, 0);
    snprintf(path, sizeof path, "%s", object->path);
    assert_true(removes ? world_bucket_remove(test.bucket, path)
                        : world_bucket_flip(test.bucket, path, object->size - 1));
    expect_failure(&test, &content, REPLICA_E_ABSENT, path);
    assert_false(test_bucket_node_has(&test, READER, &content));
    test_bucket_end(&test);
}

static void a_missing_or_changed_object_is_an_error_that_names_it(void **state)
{
    (void)state;
    damage_and_expect_failure(3 * MIB, true);
    damage_and_expect_failure(3 * MIB, false);
    damage_and_expect_failure(100 * 1024, true);
    damage_and_expect_failure(100 * 1024, false);
}

static int drop_replication_to_reader(void *context, size_t from, size_t to, enum gossip_module module,
                                      uint8_t type)
{
    (void)from, (void)type;
    return *(const bool *)context && to == READER && module == GOSSIP_MODULE_REPLICATION;
}

/* The reader knows only the first copy of a content, as after an object was repacked. */
static void find_second_copy(size_t size)
{
    char path[WORLD_BUCKET_PATH_SIZE];
    struct test_bucket test;
    bool drops = true;
    begin(&test, 2);
    struct world *world = test.three.world;
    const struct replica_content_id content = publish_cold(&test, 2, size);
    snprintf(path, sizeof path, "%s", world_bucket_object(test.bucket, TEST_BUCKET_DATA, 0)->path);
    world_network_set_filter(world, drop_replication_to_reader, &drops);
    test_bucket_publish(&test, READER + 1, "copy", size, 1 /* seed */);
    world_node_leave(world, READER + 1);
    world_run_for(world, 2000);
    assert_true(world_bucket_remove(test.bucket, path));
    drops = false;
    fetch_on_all(&test, 1, &content);
    expect_downloaded_once(&test, 1, size);
    test_bucket_end(&test);
}

static void a_reader_reloads_to_find_another_location(void **state)
{
    (void)state;
    find_second_copy(3 * MIB);
    find_second_copy(100 * 1024);
}

static void reads_survive_errors_and_wrong_bytes_of_the_bucket(void **state)
{
    const size_t size = 16 * MIB;
    struct test_bucket test;
    (void)state;
    begin(&test, 3);
    const struct replica_content_id content = publish_cold(&test, 3, size);
    *world_bucket_faults(test.bucket) =
        (struct world_bucket_faults){.error_percent = 10, .cut_percent = 10, .wrong_percent = 20};
    fetch_on_all(&test, 3, &content);
    for (size_t i = 0; i < 3; i++)
        test_bucket_see(&test, READER + i, "large", size, 1 /* seed */);
    test_bucket_end(&test);
}

/* URLs */

static uint64_t count_signed(const struct test_bucket *test)
{
    return world_bucket_traffic(test->three.world, WORLD_NODE_NONE).requests[GOSSIP_BUCKET_PRESIGN_GET];
}

static void read_chunk(struct test_bucket *test, const struct replica_content_id *content, uint32_t chunk)
{
    struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH,
                                          .volume = test->three.volume,
                                          .content = *content,
                                          .first = chunk,
                                          .count = 1,
                                          .is_exact = true};
    expect_done(test, world_call_request(test->three.world, READER, &request));
}

static void configure_short_urls(void *context, size_t node, struct gossip_peer_options *options)
{
    configure(context, node, options);
    options->bucket.url_ms = 20000;
}

static void a_url_is_reused_until_shortly_before_it_expires(void **state)
{
    struct test_bucket test;
    (void)state;
    begin_with(&test, 1, GBIT, configure_short_urls);
    const struct replica_content_id content = publish_cold(&test, 1, 4 * MIB);
    read_chunk(&test, &content, 3);
    const uint64_t signed_n = count_signed(&test);
    world_run_for(test.three.world, 14000);
    read_chunk(&test, &content, 1);
    assert_int_equal(count_signed(&test), signed_n);
    world_run_for(test.three.world, 1000);
    read_chunk(&test, &content, 2);
    assert_int_equal(count_signed(&test), signed_n + 1);
    test_bucket_end(&test);
}

/* Sends READ_URLS to a voter. Returns how many URLs the voter has signed. */
static uint64_t ask_for_url(struct test_bucket *test, const struct gossip_principal *from,
                            const struct replica_id *object)
{
    const uint64_t before = count_signed(test);
    struct replica_buffer payload = {.size = 0}, message = {.size = 0};
    replica_pack_array(&payload, 1);
    replica_pack_id(&payload, object);
    replica_pack_array(&message, 4);
    replica_pack_id(&message, &test->three.volume);
    replica_pack_id(&message, object); /* the id of the call */
    replica_pack_int(&message, BUCKET_METHOD_READ_URLS);
    replica_pack_bin(&message, payload.data, payload.size);
    world_say(test->three.world, 0, from, GOSSIP_MODULE_BUCKET, 1 /* ASK */, &message, NULL);
    world_run_for(test->three.world, 100);
    replica_buffer_close(&payload);
    replica_buffer_close(&message);
    return count_signed(test) - before;
}

static void a_voter_signs_only_catalogued_objects_for_readers_of_the_volume(void **state)
{
    struct gossip_principal from = {.role = GOSSIP_ROLE_CACHE};
    struct replica_id object;
    struct test_bucket test;
    (void)state;
    begin(&test, 1);
    publish_cold(&test, 1, MIB);
    from.store = world_store(test.three.world, READER);
    assert_int_equal(replica_id_parse(world_bucket_object(test.bucket, TEST_BUCKET_DATA, 0)->path +
                                          strlen(TEST_BUCKET_DATA),
                                      &object),
                     0);
    assert_int_equal(ask_for_url(&test, &from, &object), 0);
    from.every_volume = true;
    assert_int_equal(ask_for_url(&test, &from, &object), 1);
    object.bytes[0] ^= 1;
    assert_int_equal(ask_for_url(&test, &from, &object), 0);
    test_bucket_end(&test);
}

int main(int argc, char **argv)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_reader_fills_its_link),
        cmocka_unit_test(a_sequential_reader_gets_its_first_chunk_soon_and_then_fills_its_link),
        cmocka_unit_test(sixteen_readers_download_a_file_once),
        cmocka_unit_test(sequential_readers_download_a_file_once),
        cmocka_unit_test(each_zone_downloads_a_file_once),
        cmocka_unit_test(a_cache_group_downloads_each_stripe_at_its_owner),
        cmocka_unit_test(the_writer_serves_its_file_unless_it_is_slow),
        cmocka_unit_test(a_stuck_or_dead_reader_loses_its_ranges),
        cmocka_unit_test(a_file_passes_through_a_smaller_cache),
        cmocka_unit_test(sixteen_readers_of_a_tree_share_its_blocks),
        cmocka_unit_test(a_lessee_that_pauses_keeps_its_blocks),
        cmocka_unit_test(readers_of_a_tree_wait_for_trackers_that_pause),
        cmocka_unit_test(a_lessee_with_slow_downloads_keeps_its_blocks),
        cmocka_unit_test(a_stuck_or_dead_lessee_loses_its_blocks),
        cmocka_unit_test(a_reader_that_waits_for_a_file_leaves_a_stuck_lessee_sooner),
        cmocka_unit_test(readers_of_one_file_at_a_time_share_blocks_too),
        cmocka_unit_test(one_small_file_is_downloaded_alone_and_once),
        cmocka_unit_test(a_node_without_access_reads_through_voters_with_less_capacity),
        cmocka_unit_test(an_outage_is_an_error_that_names_the_bucket),
        cmocka_unit_test(a_missing_or_changed_object_is_an_error_that_names_it),
        cmocka_unit_test(a_reader_reloads_to_find_another_location),
        cmocka_unit_test(reads_survive_errors_and_wrong_bytes_of_the_bucket),
        cmocka_unit_test(a_url_is_reused_until_shortly_before_it_expires),
        cmocka_unit_test(a_voter_signs_only_catalogued_objects_for_readers_of_the_volume),
    };
    if (argc > 1)
        cmocka_set_test_filter(argv[1]);
    return cmocka_run_group_tests(tests, NULL, NULL);
}
