/* The planner prefetches the files beside a miss, as the reader's view shows them. */
#include "start_support.h"
#include "tag_support.h"

#include "gossip/answer.h"
#include "replica/merkle.h"
#include "transfer/planner.h"

#include <stdio.h>

#define IMAGE  70000 /* A commit carries smaller files to the caches by itself. */
#define IMAGES 60
#define SHARD  (4 * REPLICA_CHUNK_SIZE + 1)
#define SHARDS 4
#define READ   4 /* files, after which a tree is prefetched */

#define LIBRARY_CHUNKS 20
#define PACKAGE_FILES  8

enum { WRITER = 0, READER = 3, NODES };

static struct test_three three;

/* Files DIRECTORY/00, DIRECTORY/01 and so on. */
struct files {
    const char *directory;
    const char *suffix; /* may be NULL */
    size_t n;
    bool has_uneven_names; /* Suffixes give the names lengths that are unrelated to their order. */
    struct replica_content_id contents[IMAGES];
};

static int begin(void **state)
{
    (void)state;
    test_three_default(&three, 1 /* seed */, NODES);
    return world_cluster_enable_features(three.world, WRITER, "models");
}

static int end(void **state)
{
    (void)state;
    test_three_end(&three);
    return 0;
}

static const char *path_of(const struct files *files, size_t i)
{
    static char text[64];
    const int suffix_n = files->has_uneven_names ? (int)(gossip_mix(i) % 8) : 0;

    snprintf(text, sizeof text, "%s%s%02zu%.*s%s", files->directory, files->directory[0] != '\0' ? "/" : "",
             i, suffix_n, "xxxxxxx", files->suffix != NULL ? files->suffix : "");
    return text;
}

/* The first `shared` files are equal in all versions. */
static struct files publish_files(struct files files, size_t size, size_t shared, uint64_t version)
{
    uint8_t *bytes = malloc(size);

    assert_non_null(bytes);
    for (size_t i = 0; i < files.n; i++) {
        test_fill(bytes, size, 1 + i + (i < shared ? 0 : version * IMAGES));
        replica_merkle_content(bytes, size, &files.contents[i]);
        assert_int_equal(
            world_edit_put(three.world, WRITER, &three.views[WRITER], path_of(&files, i), bytes, size), 0);
    }
    free(bytes);

    assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), 0);
    return files;
}

static struct files publish(const char *directory, size_t n, size_t size, size_t shared, uint64_t version)
{
    return publish_files((struct files){.directory = directory, .n = n}, size, shared, version);
}

static struct files publish_with_suffix(const char *directory, const char *suffix, uint64_t version)
{
    const struct files files = {.directory = directory, .suffix = suffix, .n = PACKAGE_FILES};

    return publish_files(files, IMAGE, 0 /* shared */, version);
}

static struct replica_id open_view(struct replica_view_options options)
{
    options.volume = three.volume;
    options.flags = REPLICA_VIEW_READ_ONLY;

    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_VIEW_OPEN, .view_options = options};
    struct world_call *call = world_call_request(three.world, READER, &request);
    assert_int_equal(world_call_wait(three.world, call), 0);

    const struct replica_buffer *answer = world_call_answer(call);
    return GOSSIP_ANSWER(struct gossip_opened, answer->data, answer->size).view;
}

static struct replica_id open_latest(void)
{
    return open_view((struct replica_view_options){0});
}

/* count: chunks; 0: all. */
static struct world_call *start_miss(struct replica_id view, const struct files *files, size_t i,
                                     uint32_t count)
{
    const char *path = path_of(files, i);
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_FETCH,
                                                .volume = three.volume,
                                                .content = files->contents[i],
                                                .count = count,
                                                .view = view,
                                                .read.path = {path, strlen(path)}};

    return world_call_request(three.world, READER, &request);
}

static int miss(struct replica_id view, const struct files *files, size_t i, uint32_t count)
{
    return world_call_wait(three.world, start_miss(view, files, i, count));
}

static void read_first(struct replica_id view, const struct files *files, size_t n, uint32_t count)
{
    for (size_t i = 0; i < n; i++)
        assert_int_equal(miss(view, files, i, count), 0);
    world_run_for(three.world, 3000);
}

/* The files from `first` on of which the reader has the first chunk. */
static size_t count_cached(const struct files *files, size_t first)
{
    struct replica_contents *contents = gossip_peer_swarm(world_peer(three.world, READER))->contents;
    size_t n = 0;

    for (size_t i = first; i < files->n; i++)
        n += replica_contents_has(contents, &files->contents[i],
                                  (struct replica_piece){REPLICA_PIECE_CHUNK, 0});
    return n;
}

static void an_old_view_gets_its_own_small_files(void **state)
{
    const struct files old = publish("d", IMAGES, IMAGE, READ, 1 /* version */);
    const struct replica_id view = open_latest();
    const struct files new = publish("d", IMAGES, IMAGE, READ, 2 /* version */);
    (void)state;

    open_latest();
    read_first(view, &old, READ, 0);
    assert_int_equal(count_cached(&old, 0), IMAGES);
    assert_int_equal(count_cached(&new, READ), 0);
}

static void a_tag_gets_its_own_headers(void **state)
{
    const struct files tagged = publish("d", SHARDS, SHARD, 2 /* shared */, 1 /* version */);
    (void)state;

    assert_int_equal(test_tag_change(&three, WRITER, REPLICA_TAG_CREATE), 0);
    const struct files new = publish("d", SHARDS, SHARD, 2 /* shared */, 2 /* version */);
    open_latest();

    read_first(open_view((struct replica_view_options){.version = {REPLICA_VIEW_TAG, "t"}}), &tagged, 2, 1);
    assert_int_equal(count_cached(&tagged, 0), SHARDS);
    assert_int_equal(count_cached(&new, 2), 0);
}

static void equal_shards_lead_to_the_directory_that_is_read(void **state)
{
    const struct files a = publish("a", SHARDS, SHARD, 2 /* shared */, 1 /* version */);
    const struct files b = publish("b", SHARDS, SHARD, 2 /* shared */, 2 /* version */);
    (void)state;

    read_first(open_latest(), &b, 2, 0);
    assert_int_equal(count_cached(&b, 2), 1);
    assert_int_equal(count_cached(&a, 2), 0);
}

static void a_view_of_a_subdirectory_gets_its_small_files(void **state)
{
    const struct files a = publish("a", IMAGES, IMAGE, READ, 1 /* version */);
    struct files b = publish("b", IMAGES, IMAGE, READ, 2 /* version */);
    (void)state;

    b.directory = "";
    read_first(open_view((struct replica_view_options){.sub = {"b", 1}}), &b, READ, 0);
    assert_int_equal(count_cached(&b, 0), IMAGES);
    assert_int_equal(count_cached(&a, READ), 0);
}

static void the_views_of_one_snapshot_are_planned_together(void **state)
{
    const struct files files = publish("d", IMAGES, IMAGE, 0, 1 /* version */);
    (void)state;

    open_latest();
    world_run_for(three.world, 3000);
    for (size_t i = 0; i < READ; i++)
        assert_int_equal(miss(open_latest(), &files, i, 0), 0);
    world_run_for(three.world, 3000);
    assert_int_equal(count_cached(&files, 0), IMAGES);
}

/* The simulator checks the planner's invariants after each step. */
static void a_pass_goes_on_after_its_sources_were_unreachable(void **state)
{
    const struct files files = publish("d", IMAGES, IMAGE, 0, 1 /* version */);
    const struct replica_id view = open_latest();
    (void)state;

    for (size_t i = 0; i < READ; i++)
        assert_int_equal(miss(view, &files, i, 0), 0);
    world_link_isolate(three.world, READER);
    assert_int_equal(miss(view, &files, IMAGES - 1, 0), REPLICA_E_UNAVAILABLE);
    world_run_for(three.world, 5000);
    assert_in_range(count_cached(&files, 0), READ, IMAGES / 2);

    world_link_rejoin(three.world, READER);
    world_run_for(three.world, 10000);
    assert_int_equal(miss(view, &files, IMAGES - 2, 0), 0);
    world_run_for(three.world, 3000);
    assert_int_equal(count_cached(&files, 0), IMAGES);
}

static void a_reload_ends_the_rest_after_a_pass(void **state)
{
    const struct files old = publish("d", IMAGES, IMAGE, 0, 1 /* version */);
    const struct replica_id view = open_latest();
    (void)state;

    read_first(view, &old, READ, 0);
    assert_int_equal(count_cached(&old, 0), IMAGES);

    const struct files new = publish("d", IMAGES, IMAGE, 0, 2 /* version */);
    assert_int_equal(world_view_reload(three.world, READER, &view), 0);
    for (size_t i = READ; i < 2 * READ; i++)
        assert_int_equal(miss(view, &new, i, 0), 0);
    world_run_for(three.world, 3000);
    assert_int_equal(count_cached(&new, 0), IMAGES);
}

/* The files that only a prefetch wants. */
static size_t count_fetching(const struct files *files)
{
    size_t n = 0;

    for (size_t i = READ; i < files->n; i++)
        n +=
            gossip_swarm_is_fetching(gossip_peer_swarm(world_peer(three.world, READER)), &files->contents[i]);
    return n;
}

/* Leaves a tree whose orders are stuck on the link, and returns when its last miss was made. */
static uint64_t begin_stuck_pass(struct replica_id view, const struct files *files)
{
    for (size_t i = 0; i < READ - 1; i++)
        assert_int_equal(miss(view, files, i, 0), 0);
    for (size_t node = 0; node < READER; node++)
        world_link_clog(three.world, node, READER, 2 * SWARM_READER_MS);

    const uint64_t missed_ms = world_now(three.world);
    start_miss(view, files, READ - 1, 0);
    world_run_for(three.world, 10);
    assert_true(count_fetching(files) > 0);
    return missed_ms;
}

static void orders_are_cancelled_when_their_reader_has_gone(void **state)
{
    const struct files files = publish("d", IMAGES, IMAGE, 0, 1 /* version */);
    (void)state;

    const uint64_t gone_ms = begin_stuck_pass(open_latest(), &files) + SWARM_READER_MS;
    world_run_for(three.world, gone_ms - 100 - world_now(three.world));
    assert_true(count_fetching(&files) > 0);
    world_run_for(three.world, 200);
    assert_int_equal(count_fetching(&files), 0);
}

/* The misses of a view stay within its subdirectory, so each view has a tree of its own. */
static void orders_are_cancelled_when_their_tree_makes_way(void **state)
{
    static const char *const DIRECTORIES[PLANNER_SCOPES_MAX] = {"0", "1", "2", "3", "4", "5", "6", "7"};
    const struct files first = publish("d", IMAGES, IMAGE, 0, 1 /* version */);
    struct files others[PLANNER_SCOPES_MAX];
    struct replica_id views[PLANNER_SCOPES_MAX];
    (void)state;

    for (size_t i = 0; i < PLANNER_SCOPES_MAX; i++)
        others[i] = publish(DIRECTORIES[i], READ, IMAGE, 0, 2 + i /* version */);
    for (size_t i = 0; i < PLANNER_SCOPES_MAX; i++) {
        views[i] = open_view((struct replica_view_options){.sub = {DIRECTORIES[i], 1}});
        others[i].directory = "";
    }

    const uint64_t gone_ms = begin_stuck_pass(open_latest(), &first) + SWARM_READER_MS;
    for (size_t i = 0; i < PLANNER_SCOPES_MAX; i++) {
        assert_true(count_fetching(&first) > 0);
        for (size_t file = 0; file < READ; file++)
            start_miss(views[i], &others[i], file, 0);
        world_run_for(three.world, 10);
    }
    assert_true(world_now(three.world) < gone_ms);
    assert_int_equal(count_fetching(&first), 0);
}

/* Misses all files with uneven names in that order, and returns what the planner has counted. */
static struct planner_sample sample_uneven_names(const size_t order[IMAGES])
{
    const struct files files = publish_files(
        (struct files){.directory = "d", .n = IMAGES, .has_uneven_names = true}, IMAGE, 0, 1 /* version */);
    const struct replica_id view = open_latest();

    for (size_t node = 0; node < READER; node++)
        world_link_clog(three.world, node, READER, SWARM_READER_MS);
    for (size_t i = 0; i < IMAGES; i++) {
        start_miss(view, &files, order[i], 0);
        world_run_for(three.world, 1);
    }

    const struct planner *planner = gossip_peer_swarm(world_peer(three.world, READER))->planner;
    assert_int_equal(planner->trees.n, 1);
    return REPLICA_ITEM(planner->trees.first, struct planner_scope, link)->sample;
}

static void a_shuffled_order_of_uneven_names_is_an_epoch(void **state)
{
    size_t order[IMAGES] = {0};
    (void)state;

    for (size_t i = 0; i < IMAGES; i++) {
        const size_t other = gossip_mix(IMAGES + i) % (i + 1);
        order[i] = order[other];
        order[other] = i;
    }

    const struct planner_sample sample = sample_uneven_names(order);
    assert_true(planner_random_reads_all(&sample, PLANNER_SMALL_FILES, IMAGES));
}

static void a_sorted_order_of_uneven_names_never_goes_back(void **state)
{
    size_t order[IMAGES];
    (void)state;

    for (size_t i = 0; i < IMAGES; i++)
        order[i] = i;

    const struct planner_sample sample = sample_uneven_names(order);
    assert_true(sample.jumps > 0);
    assert_int_equal(sample.jumps_back, 0);
}

/* Numbers without leading zeros have this order too. */
static void an_order_by_length_never_goes_back(void **state)
{
    const struct files files = {.directory = "", .has_uneven_names = true};
    size_t order[IMAGES], n = 0;
    (void)state;

    for (size_t length = 1; n < IMAGES; length++)
        for (size_t i = 0; i < IMAGES; i++)
            if (strlen(path_of(&files, i)) == length)
                order[n++] = i;

    const struct planner_sample sample = sample_uneven_names(order);
    assert_true(sample.jumps > 0);
    assert_int_equal(sample.jumps_back, 0);
}

/* The chunks that a reader of the first few gets of a new file. */
static uint64_t count_after_reading(const char *path, uint32_t chunks, uint64_t seed)
{
    static struct test_program program;
    const struct gossip_swarm *swarm = gossip_peer_swarm(world_peer(three.world, READER));
    struct test_read read = test_start_put(&three, WRITER, path, LIBRARY_CHUNKS * REPLICA_CHUNK_SIZE, seed);

    assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), 0);
    for (program.n = 0; read.chunk.index < chunks; read.chunk.index++)
        test_start_add(&program, read);

    const uint64_t before = swarm->received_bytes;
    test_start_run(&three, &(struct test_run){.program = &program, .node = READER, .view = open_latest()}, 1);
    return (swarm->received_bytes - before) / REPLICA_CHUNK_SIZE;
}

static void the_start_of_a_library_does_not_bring_its_rest(void **state)
{
    (void)state;

    assert_int_equal(count_after_reading("a/libx.so", 2 /* chunks */, 1 /* seed */), 2);
    assert_int_equal(count_after_reading("b/libx.so.3.10", 15 /* chunks */, 2 /* seed */), 15);
    assert_int_equal(count_after_reading("c/x.sound", 3 /* chunks */, 3 /* seed */), LIBRARY_CHUNKS);
}

static void a_library_that_is_copied_gets_a_window(void **state)
{
    (void)state;

    assert_int_equal(count_after_reading("libx.so", 17 /* chunks */, 1 /* seed */), LIBRARY_CHUNKS);
}

static void imports_bring_only_the_modules_of_their_directories(void **state)
{
    const struct files imported[] = {publish_with_suffix("a", ".py", 1 /* version */),
                                     publish_with_suffix("b/cache", ".pyc", 2 /* version */)};
    const struct files others[] = {publish_with_suffix("a", ".json", 3 /* version */),
                                   publish_with_suffix("a", ".so", 4 /* version */),
                                   publish_with_suffix("a/deeper", ".py", 5 /* version */),
                                   publish_with_suffix("c", ".py", 6 /* version */)};
    const struct replica_id view = open_latest();
    (void)state;

    read_first(view, &imported[0], READ - 1, 0 /* all */);
    assert_int_equal(count_cached(&imported[0], 0), READ - 1);

    /* From now on, one miss in a directory is enough. */
    assert_int_equal(miss(view, &imported[0], READ, 0 /* all */), 0);
    read_first(view, &imported[1], 1, 0 /* all */);
    for (size_t i = 0; i < 2; i++)
        assert_int_equal(count_cached(&imported[i], 0), PACKAGE_FILES);
    for (size_t i = 0; i < 4; i++)
        assert_int_equal(count_cached(&others[i], 0), 0);
}

static void neither_data_nor_libraries_bring_code(void **state)
{
    const struct files data = publish_with_suffix("a", ".json", 1 /* version */);
    const struct files modules = publish_with_suffix("a", ".py", 2 /* version */);
    const struct files libraries = publish_with_suffix("a", ".so", 3 /* version */);
    const struct replica_id view = open_latest();
    (void)state;

    read_first(view, &libraries, READ, 0 /* all */);
    assert_int_equal(count_cached(&data, 0), 0);

    read_first(view, &data, READ, 0 /* all */);
    assert_int_equal(count_cached(&data, 0), PACKAGE_FILES);
    assert_int_equal(count_cached(&modules, 0), 0);
    assert_int_equal(count_cached(&libraries, 0), READ);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, begin, end)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(an_old_view_gets_its_own_small_files),
        TEST(a_tag_gets_its_own_headers),
        TEST(equal_shards_lead_to_the_directory_that_is_read),
        TEST(a_view_of_a_subdirectory_gets_its_small_files),
        TEST(the_views_of_one_snapshot_are_planned_together),
        TEST(a_pass_goes_on_after_its_sources_were_unreachable),
        TEST(a_reload_ends_the_rest_after_a_pass),
        TEST(orders_are_cancelled_when_their_reader_has_gone),
        TEST(orders_are_cancelled_when_their_tree_makes_way),
        TEST(a_shuffled_order_of_uneven_names_is_an_epoch),
        TEST(a_sorted_order_of_uneven_names_never_goes_back),
        TEST(an_order_by_length_never_goes_back),
        TEST(the_start_of_a_library_does_not_bring_its_rest),
        TEST(a_library_that_is_copied_gets_a_window),
        TEST(imports_bring_only_the_modules_of_their_directories),
        TEST(neither_data_nor_libraries_bring_code),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
