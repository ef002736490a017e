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

static int begin(void **state)
{
    (void)state;
    net = swarm_net_new(2, 1, NULL);
    for (size_t i = 0; i < FILES; i++)
        files[i] = (struct swarm_net_file){NAMES[i], swarm_net_put(net, SEED, i + 1, CHUNKS * MIB)};
    net->files = files;
    net->files_n = FILES;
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

static void read_bytes(size_t file, uint32_t first, size_t bytes)
{
    static uint64_t token;
    const struct gossip_planner_place place = {.view = {{1}}, .path = {NAMES[file], strlen(NAMES[file])}};
    swarm_net_step(net, READER,
                   &(struct gossip_swarm_event){.kind = GOSSIP_SWARM_EVENT_WANT_RANGE,
                                                .volume = net->volume,
                                                .content = files[file].content,
                                                .first = first,
                                                .count = (uint32_t)((bytes + MIB - 1) / MIB),
                                                .place = &place,
                                                .token = ++token});
    assert_true(swarm_net_run_until_answer(net, READER, token, MINUTE));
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
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
