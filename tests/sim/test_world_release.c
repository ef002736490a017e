/* A release request removes cached file data at once, keeps all other data, and reports why it was kept. */
#include "world_support.h"

#include "peer/peer.h"
#include "replica/error.h"
#include "replica/merkle.h"

#define SIZE      100000 /* too large to travel in the delta */
#define SETTLE_MS 2000
#define VOTER     0
#define CACHE     3

/* A voter commits a file, and the cache reads it. */
static struct replica_content_id cache_file(struct test_three *three, const char *path, uint64_t seed)
{
    static uint8_t bytes[SIZE];
    struct replica_content_id content;
    struct replica_buffer read;
    test_fill(bytes, sizeof bytes, seed);
    replica_merkle_content(bytes, sizeof bytes, &content);
    assert_int_equal(world_edit_put(three->world, VOTER, &three->views[VOTER], path, bytes, sizeof bytes), 0);
    assert_int_equal(world_view_commit(three->world, VOTER, &three->views[VOTER]), 0);
    assert_int_equal(world_view_reload(three->world, CACHE, &three->views[CACHE]), 0);
    replica_buffer_init(&read);
    assert_int_equal(world_view_read(three->world, CACHE, &three->views[CACHE], path, &read), 0);
    replica_buffer_close(&read);
    world_run_for(three->world, SETTLE_MS);
    return content;
}

/* The cache stores data that nothing references yet. A scan finds only data that has been synced. */
static struct replica_content_id ingest(const struct test_three *three, size_t size, uint64_t seed)
{
    static uint8_t bytes[SIZE];
    struct replica_contents *contents = world_peer(three->world, CACHE)->contents;
    struct replica_content_id content;
    test_fill(bytes, size, seed);
    assert_int_equal(replica_contents_ingest(contents, bytes, size, &content), 0);
    assert_int_equal(replica_contents_sync(contents), 0);
    return content;
}

static bool has(const struct test_three *three, size_t node, const struct replica_content_id *content)
{
    return replica_contents_state(world_peer(three->world, node)->contents, content) !=
           REPLICA_CONTENTS_ABSENT;
}

static struct world_call *start_release(struct test_three *three, size_t node,
                                        struct gossip_peer_request request)
{
    request.kind = GOSSIP_PEER_RELEASE;
    return world_call_request(three->world, node, &request);
}

static void expect_answer(struct test_three *three, struct world_call *call, struct gossip_released expected)
{
    const struct replica_buffer *answer = world_call_answer(call);
    assert_int_equal(world_call_wait(three->world, call), 0);
    assert_int_equal(answer->size, sizeof expected);
    assert_memory_equal(answer->data, &expected, sizeof expected);
}

static void release_all(struct test_three *three, size_t node, struct gossip_released expected)
{
    expect_answer(three, start_release(three, node, (struct gossip_peer_request){0}), expected);
}

static void cached_data_is_removed_but_not_by_a_dry_run(void **state)
{
    const struct gossip_released one = {.contents = 1, .bytes = SIZE};
    struct test_three three;
    struct replica_content_id content;
    (void)state;
    test_three_default(&three, 1, 4 /* nodes */);
    content = cache_file(&three, "file", 1);
    expect_answer(&three, start_release(&three, CACHE, (struct gossip_peer_request){.dry_run = true}), one);
    assert_true(has(&three, CACHE, &content));
    release_all(&three, CACHE, one);
    assert_false(has(&three, CACHE, &content));
    release_all(&three, CACHE, (struct gossip_released){0});
    test_three_end(&three);
}

static void a_voter_and_a_pin_keep_their_data(void **state)
{
    struct gossip_peer_request pin = {.kind = GOSSIP_PEER_PIN, .path = {.text = "pinned", .size = 6}};
    struct test_three three;
    struct replica_content_id pinned, other;
    (void)state;
    test_three_default(&three, 1, 4 /* nodes */);
    pinned = cache_file(&three, "pinned", 1);
    other = cache_file(&three, "other", 2);
    pin.volume = three.volume;
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, CACHE, &pin)), 0);
    release_all(&three, CACHE, (struct gossip_released){.contents = 1, .bytes = SIZE, .pin_bytes = SIZE});
    assert_true(has(&three, CACHE, &pinned));
    assert_false(has(&three, CACHE, &other));
    release_all(&three, VOTER, (struct gossip_released){.seat_bytes = 2 * SIZE});
    assert_true(has(&three, VOTER, &other));
    test_three_end(&three);
}

static unsigned reasons_of(const struct test_three *three, enum retention_caller caller,
                           const struct replica_content_id *content)
{
    struct retention_verdict verdict = {.caller = caller,
                                        .content = *content,
                                        .volume = caller == RETENTION_BY_BUCKET ? &three->volume : NULL,
                                        .is_complete = true};
    assert_int_equal(retention_reasons_find(&world_peer(three->world, CACHE)->retention, &verdict), 0);
    return verdict.reasons;
}

/* Most voters are offline. One file is committed and pinned, and nothing references the other. */
static void each_caller_gets_the_reasons_that_it_may_not_override(void **state)
{
    static const struct {
        enum retention_caller caller;
        unsigned of_pinned, of_new;
    } cases[] = {
        {RETENTION_BY_COLLECTION, RETENTION_VERSION, 0},
        {RETENTION_BY_HISTORY, RETENTION_VERSION, 0},
        {RETENTION_BY_PURGE, RETENTION_VERSION, 0},
        {RETENTION_BY_BUCKET, RETENTION_VERSION, 0},
        {RETENTION_BY_EVICTION, RETENTION_PIN, RETENTION_UNVERSIONED},
        {RETENTION_BY_RELEASE, RETENTION_PIN | RETENTION_ALONE, RETENTION_UNVERSIONED | RETENTION_ALONE},
    };
    struct gossip_peer_request pin = {.kind = GOSSIP_PEER_PIN, .path = {.text = "pinned", .size = 6}};
    struct test_three three;
    struct replica_content_id pinned, new;
    (void)state;
    test_three_default(&three, 1, 4 /* nodes */);
    pinned = cache_file(&three, "pinned", 1);
    pin.volume = three.volume;
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, CACHE, &pin)), 0);
    world_node_crash(three.world, 1, false);
    world_node_crash(three.world, 2, false);
    world_run_for(three.world, 60000 /* ms: the failures are detected */);
    new = ingest(&three, SIZE, 2);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        assert_int_equal(reasons_of(&three, cases[i].caller, &pinned), cases[i].of_pinned);
        assert_int_equal(reasons_of(&three, cases[i].caller, &new), cases[i].of_new);
    }
    test_three_end(&three);
}

static void data_that_may_be_the_only_copy_is_kept(void **state)
{
    struct test_three three;
    struct replica_content_id content;
    (void)state;
    test_three_default(&three, 1, 4 /* nodes */);
    content = cache_file(&three, "file", 1);
    world_node_crash(three.world, 1, false);
    world_node_crash(three.world, 2, false);
    world_run_for(three.world, 60000 /* ms: the failures are detected */);
    release_all(&three, CACHE, (struct gossip_released){.alone_bytes = SIZE});
    assert_true(has(&three, CACHE, &content));
    test_three_end(&three);
}

static int put_content(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct replica_content_id *content = context;
    struct replica_entry entry = {.kind = REPLICA_KIND_FILE, .mode = 0644, .size = content->length};
    entry.blob.kind = REPLICA_BLOB_CONTENT;
    entry.blob.content = *content;
    return replica_view_put(view, (struct replica_path){.text = "file", .size = 4}, &entry, log);
}

static void uncommitted_data_is_kept(void **state)
{
    struct test_three three;
    struct replica_content_id content;
    (void)state;
    test_three_default(&three, 1, 4 /* nodes */);
    content = ingest(&three, SIZE, 1 /* seed */);
    assert_int_equal(world_edit(three.world, CACHE, &three.views[CACHE], put_content, &content), 0);
    release_all(&three, CACHE, (struct gossip_released){.use_bytes = SIZE});
    assert_true(has(&three, CACHE, &content));
    test_three_end(&three);
}

static void a_request_can_be_limited_to_contents_or_to_a_volume(void **state)
{
    const struct gossip_released one = {.contents = 1, .bytes = SIZE}, none = {0};
    struct test_three three;
    struct replica_content_id named, other;
    const struct gossip_peer_request by_content = {.offered = &named, .offered_n = 1};
    struct gossip_peer_request by_volume = {0};
    (void)state;
    test_three_default(&three, 1, 4 /* nodes */);
    named = cache_file(&three, "named", 1);
    other = cache_file(&three, "other", 2);
    expect_answer(&three, start_release(&three, CACHE, by_content), one);
    assert_false(has(&three, CACHE, &named));
    expect_answer(&three, start_release(&three, CACHE, by_content), none);
    assert_int_equal(world_cluster_create(three.world, VOTER, "empty", &by_volume.volume), 0);
    expect_answer(&three, start_release(&three, CACHE, by_volume), none);
    assert_true(has(&three, CACHE, &other));
    by_volume.volume = three.volume;
    expect_answer(&three, start_release(&three, CACHE, by_volume), one);
    assert_false(has(&three, CACHE, &other));
    test_three_end(&three);
}

/* The scan takes several steps. It keeps unreferenced data that no collection pass has seen yet. */
static void a_second_scan_is_refused_while_the_first_runs(void **state)
{
    const struct gossip_peer_request all = {0};
    const uint64_t contents_n = 200, size = 1000;
    struct test_three three;
    struct world_call *first;
    (void)state;
    test_three_default(&three, 1, 4 /* nodes */);
    for (uint64_t i = 0; i < contents_n; i++)
        (void)ingest(&three, size, i);
    first = start_release(&three, CACHE, all);
    assert_int_equal(world_call_wait(three.world, start_release(&three, CACHE, all)), REPLICA_E_BUSY);
    expect_answer(&three, first, (struct gossip_released){.use_bytes = contents_n * size});
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(cached_data_is_removed_but_not_by_a_dry_run),
        cmocka_unit_test(a_voter_and_a_pin_keep_their_data),
        cmocka_unit_test(each_caller_gets_the_reasons_that_it_may_not_override),
        cmocka_unit_test(data_that_may_be_the_only_copy_is_kept),
        cmocka_unit_test(uncommitted_data_is_kept),
        cmocka_unit_test(a_request_can_be_limited_to_contents_or_to_a_volume),
        cmocka_unit_test(a_second_scan_is_refused_while_the_first_runs),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
