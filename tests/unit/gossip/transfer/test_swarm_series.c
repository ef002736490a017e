/* Which other files of a directory are prefetched for a reader, and which readers get none. */
/* Labels: full-sanitized */
#include "swarm_support.h"
#include "transfer/planner.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#define MIB    ((size_t)1 << 20)
#define MINUTE 60000
#define FILES  6
#define CHUNKS 10

enum { SEED, READER };

static struct swarm_net *net;
static const char *const NAMES[FILES] = {"shard-0", "shard-1", "shard-2", "shard-3", "shard-4", "vision"};
static struct swarm_net_file files[FILES];
static uint64_t snapshot; /* of the reader's view */

static int begin(void **state)
{
    (void)state;
    net = swarm_net_new(2, 1, NULL);
    for (size_t i = 0; i < FILES; i++)
        files[i] = (struct swarm_net_file){NAMES[i], swarm_net_put(net, SEED, i + 1, CHUNKS * MIB)};
    net->files = files;
    net->files_n = FILES;
    snapshot = 1;
    return 0;
}

static int end(void **state)
{
    (void)state;
    swarm_net_destroy(&net);
    return 0;
}

static void note_read(size_t file, uint32_t chunk, size_t bytes)
{
    const struct gossip_cache_read read = {.content = files[file].content, .offset = chunk * MIB, .n = bytes};
    planner_series_note_read(net->nodes[READER].swarm->planner, &read, net->now_ms);
}

static void miss(struct swarm_net_file file, uint32_t first, size_t bytes)
{
    static uint64_t token;
    const struct gossip_planner_place place = {
        .view = {{1}}, .snapshot = snapshot, .path = {file.name, strlen(file.name)}};
    swarm_net_step(net, READER,
                   &(struct gossip_swarm_event){.kind = GOSSIP_SWARM_EVENT_WANT_RANGE,
                                                .volume = net->volume,
                                                .content = file.content,
                                                .first = first,
                                                .count = (uint32_t)((bytes + MIB - 1) / MIB),
                                                .place = &place,
                                                .token = ++token});
    assert_true(swarm_net_run_until_answer(net, READER, token, MINUTE));
}

static void read_bytes(size_t file, uint32_t first, size_t bytes)
{
    miss(files[file], first, bytes);
    note_read(file, first, bytes);
}

static void scatter(size_t bytes)
{
    read_bytes(2, 3, bytes);
    read_bytes(0, 3, bytes);
    read_bytes(3, 3, bytes);
}

/* Once all fetches have ended, each file is absent (-), has one chunk (1), has more (+), or is whole (W). */
static void expect_cached(const char *expected)
{
    char found[FILES + 1] = "";
    swarm_net_run(net, MINUTE);
    assert_int_equal(swarm_net_status(net, READER).fetches, 0);
    for (size_t i = 0; i < FILES; i++) {
        const uint32_t n = swarm_net_chunks(net, READER, &files[i].content);
        found[i] = "-1+W"[n < 2 ? n : 2 + (n == CHUNKS)];
    }
    assert_string_equal(found, expected);
}

static void headers_and_one_shard_bring_only_further_headers(void **state)
{
    (void)state;
    read_bytes(0, 0, 100);
    read_bytes(1, 0, 100);
    read_bytes(3, 5, 5 * MIB);
    read_bytes(3, 0, 5 * MIB);
    expect_cached("111W11");
}

static void scattered_tensors_bring_the_files_of_their_pattern(void **state)
{
    (void)state;
    scatter(2 * MIB);
    expect_cached("WWWWW-");
}

static void short_records_bring_nothing(void **state)
{
    (void)state;
    scatter(MIB);
    expect_cached("1-11--");
}

/* The first page fault in a file reads a whole window, and later ones get leaves. */
static void page_faults_bring_nothing(void **state)
{
    (void)state;

    scatter(MIB);
    for (size_t i = 0; i < 1000; i++)
        note_read(0, 7 /* a chunk that is not stored */, 4096);
    read_bytes(1, 3, MIB);
    expect_cached("1111--");
}

static void columns_bring_nothing(void **state)
{
    (void)state;
    for (size_t i = 0; i < 4; i++)
        read_bytes(i, CHUNKS - 1, 100);
    scatter(2 * MIB);
    expect_cached("+1++--");
}

static void a_scan_that_only_skips_forward_brings_nothing(void **state)
{
    (void)state;
    for (size_t i = 0; i < 4; i++)
        read_bytes(i, 3, 2 * MIB);
    expect_cached("++++--");
}

static void a_model_that_does_not_fit_is_not_prefetched(void **state)
{
    (void)state;
    gossip_swarm_set_cache_size(net->nodes[READER].swarm, 5 * MIB * CHUNKS);
    scatter(2 * MIB);
    expect_cached("+-++--");
}

static void a_file_that_was_purged_since_the_listing_is_left_out(void **state)
{
    (void)state;
    read_bytes(2, 0, 100);
    net->purged = files[1].content;
    scatter(2 * MIB);
    expect_cached("W-WWW-");
}

static void prefetching_ends_soon_after_its_reader(void **state)
{
    (void)state;
    net->nodes[SEED].rate = 2 * MIB / 1000;
    scatter(2 * MIB);
    assert_int_equal(swarm_net_status(net, READER).fetches, 5);
    swarm_net_run(net, 6000);
    assert_int_equal(swarm_net_status(net, READER).fetches, 0);
    assert_int_equal(swarm_net_chunks(net, READER, &files[4].content), 0);
}

/* The snapshot lacks a file that was renamed in the view, or has been replaced since its open. */
static void a_file_that_the_listing_lacks_is_looked_for_once(void **state)
{
    const struct swarm_net_file renamed = {"renamed", swarm_net_put(net, SEED, 100 /* seed */, CHUNKS * MIB)};
    (void)state;

    miss(renamed, 1, MIB);
    const size_t walks = net->walks;
    for (uint32_t chunk = 3; chunk < CHUNKS; chunk += 2) {
        swarm_net_run(net, 1000);
        miss(renamed, chunk, MIB);
    }
    assert_int_equal(net->walks, walks);

    snapshot++;
    miss(renamed, 0, MIB);
    assert_true(net->walks > walks);
}

static void a_file_that_the_listing_lacks_delays_no_other_listing(void **state)
{
    (void)state;

    miss((struct swarm_net_file){"renamed", swarm_net_put(net, SEED, 100 /* seed */, CHUNKS * MIB)}, 1, MIB);
    read_bytes(0, 0, 100);
    read_bytes(1, 0, 100);
    expect_cached("111111");
}

/* Returns the content that the file had before. */
static struct replica_content_id replace_and_reload(size_t file)
{
    const struct replica_content_id old = files[file].content;

    files[file].content = swarm_net_put(net, SEED, 100 + file, CHUNKS * MIB);
    snapshot++;
    return old;
}

static void a_reload_keeps_the_pattern_and_brings_the_new_files(void **state)
{
    (void)state;

    read_bytes(0, 0, 100);
    const struct replica_content_id old = replace_and_reload(3);
    read_bytes(1, 0, 100);
    expect_cached("111111");
    assert_int_equal(swarm_net_chunks(net, READER, &old), 0);
}

static void a_reload_ends_the_prefetch_of_a_replaced_shard_only(void **state)
{
    (void)state;

    net->nodes[SEED].rate = 20 * MIB / 1000;
    scatter(2 * MIB);
    const struct replica_content_id old = replace_and_reload(4);
    read_bytes(2, 8, MIB);
    assert_false(gossip_swarm_is_fetching(net->nodes[READER].swarm, &old));
    expect_cached("WWWWW-");
    assert_true(swarm_net_chunks(net, READER, &old) < CHUNKS);
}

static void files_that_were_opened_before_a_reload_keep_their_listing(void **state)
{
    struct swarm_net_file opened[FILES];
    (void)state;

    memcpy(opened, files, sizeof files);
    read_bytes(0, 0, 100);
    for (size_t i = 0; i < FILES; i++)
        replace_and_reload(i);
    miss(opened[1], 0, 100);
    expect_cached("------");
    assert_int_equal(swarm_net_chunks(net, READER, &opened[FILES - 1].content), 1);
}

static void models_are_known_by_their_names(void **state)
{
    static const char *const MODELS[] = {"a/b.gguf", ".pt", "x.safetensors", "a/pytorch_model-1-of-2.bin"};
    static const char *const OTHERS[] = {"", "pt", "a.gguf/b", "train.bin", "pytorch_model.bin.index.json"};
    (void)state;

    for (size_t i = 0; i < sizeof MODELS / sizeof MODELS[0]; i++)
        assert_true(gossip_planner_is_model((struct replica_path){MODELS[i], strlen(MODELS[i])}));
    for (size_t i = 0; i < sizeof OTHERS / sizeof OTHERS[0]; i++)
        assert_false(gossip_planner_is_model((struct replica_path){OTHERS[i], strlen(OTHERS[i])}));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(headers_and_one_shard_bring_only_further_headers, begin, end),
        cmocka_unit_test_setup_teardown(scattered_tensors_bring_the_files_of_their_pattern, begin, end),
        cmocka_unit_test_setup_teardown(short_records_bring_nothing, begin, end),
        cmocka_unit_test_setup_teardown(page_faults_bring_nothing, begin, end),
        cmocka_unit_test_setup_teardown(columns_bring_nothing, begin, end),
        cmocka_unit_test_setup_teardown(a_scan_that_only_skips_forward_brings_nothing, begin, end),
        cmocka_unit_test_setup_teardown(a_model_that_does_not_fit_is_not_prefetched, begin, end),
        cmocka_unit_test_setup_teardown(a_file_that_was_purged_since_the_listing_is_left_out, begin, end),
        cmocka_unit_test_setup_teardown(prefetching_ends_soon_after_its_reader, begin, end),
        cmocka_unit_test_setup_teardown(a_file_that_the_listing_lacks_is_looked_for_once, begin, end),
        cmocka_unit_test_setup_teardown(a_file_that_the_listing_lacks_delays_no_other_listing, begin, end),
        cmocka_unit_test_setup_teardown(a_reload_keeps_the_pattern_and_brings_the_new_files, begin, end),
        cmocka_unit_test_setup_teardown(a_reload_ends_the_prefetch_of_a_replaced_shard_only, begin, end),
        cmocka_unit_test_setup_teardown(files_that_were_opened_before_a_reload_keep_their_listing, begin,
                                        end),
        cmocka_unit_test(models_are_known_by_their_names),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
