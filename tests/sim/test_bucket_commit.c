/* Commits to a volume with a bucket: what is uploaded, what goes to the voters, and what happens after failures. */
#include "bucket_support.h"

#include "peer/peer.h"
#include "replica/merkle.h"
#include "replica/nameless.h"

#include <stdio.h>

#define MIB             ((size_t)1 << 20)
#define WRITER          3
#define OTHER           4
#define INDEX_BYTES_MAX 4096 /* what a few objects add to the data */

static uint64_t sent_by(const struct test_bucket *test, size_t node)
{
    return world_bucket_traffic(test->three.world, node).sent_bytes;
}

static uint64_t puts_by(const struct test_bucket *test, size_t node)
{
    return world_bucket_traffic(test->three.world, node).requests[GOSSIP_BUCKET_PUT];
}

static uint64_t received_by_voters(const struct test_bucket *test)
{
    uint64_t bytes = 0;
    for (size_t node = 0; node < 3; node++) {
        struct gossip_swarm_status status;
        gossip_swarm_status(gossip_peer_swarm(world_peer(test->three.world, node)), &status);
        bytes += status.received_bytes;
    }
    return bytes;
}

static int commit(struct test_bucket *test, size_t node)
{
    const int rv = world_view_commit(test->three.world, node, &test->three.views[node]);
    test_sound(test->three.world);
    return rv;
}

static struct world_call *start_commit(struct test_bucket *test)
{
    return world_view_commit_start(test->three.world, WRITER, &test->three.views[WRITER]);
}

static void publish_bytes(struct test_bucket *test, size_t node, const char *path, const uint8_t *bytes,
                          size_t n)
{
    assert_int_equal(world_edit_put(test->three.world, node, &test->three.views[node], path, bytes, n), 0);
    assert_int_equal(commit(test, node), 0);
}

static void see_bytes(struct test_bucket *test, size_t node, const char *path, const uint8_t *bytes, size_t n)
{
    struct replica_buffer read = {0};
    assert_int_equal(world_view_reload(test->three.world, node, &test->three.views[node]), 0);
    assert_int_equal(world_view_read(test->three.world, node, &test->three.views[node], path, &read), 0);
    assert_int_equal(read.size, n);
    assert_true(memcmp(read.data, bytes, n) == 0);
    replica_buffer_close(&read);
}

static uint8_t *new_bytes(size_t n, uint64_t seed)
{
    uint8_t *bytes = malloc(n);
    assert_non_null(bytes);
    test_fill(bytes, n, seed);
    return bytes;
}

static void expect_failure(struct test_bucket *test, struct world_call *call, int code, const char *words)
{
    const struct replica_buffer *answer = world_call_answer(call);
    assert_int_equal(world_call_wait(test->three.world, call), code);
    assert_non_null(memmem(answer->data, answer->size, words, strlen(words)));
    assert_true(
        replica_view_info(world_view_find(test->three.world, WRITER, &test->three.views[WRITER]))->dirty > 0);
}

static void shrink_voters(struct test_bucket *test)
{
    for (size_t node = 0; node < 3; node++)
        world_disk_set_cache_size(test->three.world, node, 2 * MIB);
}

static void a_large_commit_bypasses_the_voters(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 1, 5);
    const struct replica_content_id content = test_bucket_publish(&test, WRITER, "a", 7 * MIB + 5, 1);
    assert_int_equal(received_by_voters(&test), 0);
    assert_in_range(sent_by(&test, WRITER) - 8 * 512 /* the leaf ids of its chunks */, content.length,
                    content.length + INDEX_BYTES_MAX);
    assert_int_equal(puts_by(&test, WRITER), 4 /* objects of 2 MiB */);
    assert_true(test_bucket_covers(&test, WRITER, &content, replica_catalog_is_usable));
    assert_false(test_bucket_covers(&test, WRITER, &content, replica_catalog_is_verified));
    world_node_crash(test.three.world, WRITER, false);
    test_bucket_see(&test, OTHER, "a", 7 * MIB + 5, 1);
    test_bucket_end(&test);
}

static void a_voter_uploads_with_its_own_credentials(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 2, 4);
    const struct replica_content_id content = test_bucket_publish(&test, 1, "a", 3 * MIB, 1);
    assert_true(test_bucket_covers(&test, 1, &content, replica_catalog_is_verified));
    assert_int_equal(
        world_bucket_traffic(test.three.world, WORLD_NODE_NONE).requests[GOSSIP_BUCKET_PRESIGN_PUT], 0);
    assert_int_equal(received_by_voters(&test), 0);
    test_bucket_end(&test);
}

static void only_commits_from_direct_bytes_on_are_uploaded(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 3, 4);
    test_bucket_publish(&test, WRITER, "below", TEST_BUCKET_DIRECT_BYTES - 1, 1);
    assert_int_equal(puts_by(&test, WRITER), 0);
    test_bucket_publish(&test, WRITER, "at", TEST_BUCKET_DIRECT_BYTES, 2);
    assert_int_equal(puts_by(&test, WRITER), 1);
    test_bucket_end(&test);
}

static int take_offset(void *context, const struct replica_location *location)
{
    *(uint64_t *)context = location->extent.offset;
    return 0;
}

static void small_files_are_packed_in_order_and_only_once(void **state)
{
    struct replica_content_id contents[800];
    struct test_bucket test;
    uint64_t last = 0;
    char path[16];
    (void)state;
    test_bucket_default(&test, 4, 5);
    for (size_t i = 800; i-- > 0;) {
        snprintf(path, sizeof path, "f%03zu", i);
        contents[i] = test_bucket_put(&test, WRITER, path, 1000, i == 799 ? 0 : i);
    }
    assert_int_equal(commit(&test, WRITER), 0);
    assert_int_equal(puts_by(&test, WRITER), 2 /* of at most 700 files */);
    struct replica_volume *replica = world_volume(test.three.world, WRITER, &test.three.volume);
    for (size_t i = 0, reads = 0; i < 700; i++) {
        uint64_t offset = 0;
        assert_int_equal(replica_catalog_locations(replica_volume_map(replica),
                                                   replica_volume_state(replica)->applied_seq, &contents[i],
                                                   &reads, take_offset, &offset),
                         0);
        assert_true(i == 0 || offset == last + 1000);
        last = offset;
    }
    test_bucket_see(&test, OTHER, "f798", 1000, 798);
    test_bucket_end(&test);
}

static void zero_chunks_become_holes(void **state)
{
    uint8_t *bytes = new_bytes(8 * MIB, 1);
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 5, 5);
    memset(bytes + MIB, 0, 6 * MIB);
    publish_bytes(&test, WRITER, "sparse", bytes, 8 * MIB);
    assert_in_range(sent_by(&test, WRITER), 2 * MIB, 2 * MIB + INDEX_BYTES_MAX);
    world_node_crash(test.three.world, WRITER, false);
    see_bytes(&test, OTHER, "sparse", bytes, 8 * MIB);
    free(bytes);
    test_bucket_end(&test);
}

static void files_of_holes_are_readable_from_the_bucket(void **state)
{
    const struct {
        size_t size, data_at; /* of its only byte that is not zero, if that lies within it */
    } files[] = {{257, SIZE_MAX},     {MIB - 1, SIZE_MAX},    {MIB, SIZE_MAX}, {MIB + 1, SIZE_MAX},
                 {2 * MIB, SIZE_MAX}, {2 * MIB, 2 * MIB - 1}, {2 * MIB, 0}};
    (void)state;
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        uint8_t *bytes = calloc(1, files[i].size);
        struct test_bucket test;
        assert_non_null(bytes);
        if (files[i].data_at < files[i].size)
            bytes[files[i].data_at] = 1;
        test_bucket_default(&test, 20, 6);
        test_bucket_put(&test, WRITER, "padding", TEST_BUCKET_DIRECT_BYTES, 1);
        publish_bytes(&test, WRITER, "a", bytes, files[i].size);
        assert_int_equal(received_by_voters(&test), 0);
        world_node_crash(test.three.world, WRITER, false);
        world_bucket_set_reachable(test.three.world, 5, false);
        see_bytes(&test, 5, "a", bytes, files[i].size);
        see_bytes(&test, OTHER, "a", bytes, files[i].size);
        free(bytes);
        test_bucket_end(&test);
    }
}

/* The second writer has never read the file, so it has to fetch the chunk ids of the previous version. */
static void a_changed_file_uploads_only_its_changed_chunks(void **state)
{
    uint8_t *bytes = new_bytes(9 * MIB, 1);
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 6, 6);
    publish_bytes(&test, WRITER, "a", bytes, 8 * MIB);
    assert_int_equal(world_view_reload(test.three.world, OTHER, &test.three.views[OTHER]), 0);
    bytes[3 * MIB + 7] ^= 1;
    publish_bytes(&test, OTHER, "a", bytes, 9 * MIB);
    assert_in_range(sent_by(&test, OTHER), 2 * MIB, 2 * MIB + INDEX_BYTES_MAX);
    assert_int_equal(received_by_voters(&test), 0);
    world_node_crash(test.three.world, WRITER, false);
    world_node_crash(test.three.world, OTHER, false);
    see_bytes(&test, 5, "a", bytes, 9 * MIB);
    free(bytes);
    test_bucket_end(&test);
}

/* The inherited claims keep their claimant. The file does not fit onto the voters, so they must count them. */
static void a_voter_changes_a_file_that_a_cache_has_uploaded(void **state)
{
    uint8_t *bytes = new_bytes(8 * MIB, 1);
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 6, 6);
    publish_bytes(&test, WRITER, "a", bytes, 8 * MIB);
    for (size_t node = 1; node < 3; node++)
        world_disk_set_cache_size(test.three.world, node, 2 * MIB);

    assert_int_equal(world_view_reload(test.three.world, 0, &test.three.views[0]), 0);
    bytes[3 * MIB + 7] ^= 1;
    publish_bytes(&test, 0 /* a voter */, "a", bytes, 8 * MIB);
    assert_in_range(received_by_voters(&test), 0, INDEX_BYTES_MAX /* the ids of the previous version */);

    see_bytes(&test, 5, "a", bytes, 8 * MIB);
    free(bytes);
    test_bucket_end(&test);
}

static void a_voter_inherits_verified_locations_as_verified(void **state)
{
    uint8_t *bytes = new_bytes(4 * MIB, 1);
    struct replica_content_id content;
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 7, 3);
    publish_bytes(&test, 1, "a", bytes, 4 * MIB);
    bytes[0] ^= 1;
    publish_bytes(&test, 1, "a", bytes, 4 * MIB);
    replica_merkle_content(bytes, 4 * MIB, &content);
    assert_true(test_bucket_covers(&test, 1, &content, replica_catalog_is_verified));
    assert_in_range(sent_by(&test, 1), 5 * MIB, 5 * MIB + INDEX_BYTES_MAX);
    free(bytes);
    test_bucket_end(&test);
}

static void a_rename_uploads_nothing(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 8, 5);
    test_bucket_publish(&test, WRITER, "a", 3 * MIB, 1);
    test_bucket_see(&test, OTHER, "a", 3 * MIB, 1);
    for (size_t node = WRITER; node <= OTHER; node++) {
        const uint64_t puts = puts_by(&test, node);
        struct world_call *call = world_edit_rename_start(test.three.world, node, &test.three.views[node],
                                                          "a", node == WRITER ? "b" : "c");
        assert_int_equal(world_call_wait(test.three.world, call), 0);
        assert_int_equal(commit(&test, node), 0);
        assert_int_equal(puts_by(&test, node), puts);
    }
    assert_int_equal(received_by_voters(&test), 0);
    test_bucket_end(&test);
}

static int put_content(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const struct replica_content_id *content = context;
    const struct replica_entry entry = {.kind = REPLICA_KIND_FILE,
                                        .mode = 0644,
                                        .size = content->length,
                                        .blob = {.kind = REPLICA_BLOB_CONTENT, .content = *content}};
    return replica_view_put(view, (struct replica_path){"a", 1}, &entry, log);
}

/* Writes the file "a" as the node's fs.put does: without a draft, and with an offer. */
static void put_and_offer(struct test_bucket *test, size_t n, uint64_t seed)
{
    struct world *world = test->three.world;
    uint8_t *bytes = new_bytes(n, seed);
    struct replica_content_id content;
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_OFFER, .volume = test->three.volume, .offered = &content, .offered_n = 1};
    assert_int_equal(replica_contents_ingest(world_peer(world, WRITER)->contents, bytes, n, &content), 0);
    assert_int_equal(world_call_wait(world, world_call_request(world, WRITER, &request)), 0);
    assert_int_equal(world_edit(world, WRITER, &test->three.views[WRITER], put_content, &content), 0);
    free(bytes);
}

static void a_writer_does_not_rely_on_the_claim_of_a_liar(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 9, 6);
    world_bucket_set_liar(test.three.world, OTHER, true);
    test_bucket_put(&test, OTHER, "padding", 3 * MIB, 1);
    test_bucket_publish(&test, OTHER, "forged", 1000, 2);
    world_node_crash(test.three.world, OTHER, false);
    assert_int_equal(world_view_reload(test.three.world, WRITER, &test.three.views[WRITER]), 0);
    put_and_offer(&test, 1000, 2);
    assert_int_equal(commit(&test, WRITER), 0);
    assert_int_equal(puts_by(&test, WRITER), 1);
    test_bucket_end(&test);
}

/* Holds the writer's PUTs, except for the first so many. */
static int hold_puts(void *context, size_t node, const struct gossip_bucket_order *order)
{
    unsigned *passes = context;
    if (node != WRITER || order->operation != GOSSIP_BUCKET_PUT)
        return WORLD_BUCKET_PASS;
    if (*passes == 0)
        return WORLD_BUCKET_HOLD;
    --*passes;
    return WORLD_BUCKET_PASS;
}

static void an_offer_starts_the_upload_and_the_commit_waits_for_it(void **state)
{
    struct test_bucket test;
    unsigned passes = 0;
    (void)state;
    test_bucket_default(&test, 10, 4);
    world_bucket_set_filter(test.three.world, hold_puts, &passes);
    put_and_offer(&test, 4 * MIB, 1);
    world_run_for(test.three.world, 1000);
    assert_int_equal(world_bucket_held(test.three.world), 2);
    struct world_call *call = start_commit(&test);
    world_run_for(test.three.world, 1000);
    assert_int_equal(world_call_code(call), WORLD_PENDING);
    world_bucket_release(test.three.world);
    assert_int_equal(world_call_wait(test.three.world, call), 0);
    assert_int_equal(puts_by(&test, WRITER), 2);
    assert_int_equal(received_by_voters(&test), 0);
    test_bucket_end(&test);
}

static void small_offers_wait_until_they_fill_an_object(void **state)
{
    const size_t size = TEST_BUCKET_OBJECT_BYTES / 4;
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 10, 4);
    for (uint64_t offers = 1; offers <= 4; offers++) {
        put_and_offer(&test, size, offers /* seed */);
        world_run_for(test.three.world, 500);
        assert_int_equal(puts_by(&test, WRITER), offers == 4);
    }
    test_bucket_end(&test);
}

static void the_upload_of_an_abandoned_offer_is_cancelled(void **state)
{
    struct test_bucket test;
    unsigned passes = 0;
    (void)state;
    test_bucket_default(&test, 11, 4);
    world_bucket_set_filter(test.three.world, hold_puts, &passes);
    put_and_offer(&test, 4 * MIB, 1);
    world_run_for(test.three.world, 6000);
    assert_int_equal(world_bucket_pending(test.three.world, WRITER), 2);
    assert_int_equal(world_edit_remove(test.three.world, WRITER, &test.three.views[WRITER], "a"), 0);
    world_run_for(test.three.world, 6000);
    assert_int_equal(world_bucket_pending(test.three.world, WRITER), 0);
    test_bucket_end(&test);
}

static void a_withdrawn_commit_resumes_by_object(void **state)
{
    struct test_bucket test;
    unsigned passes = 3;
    (void)state;
    test_bucket_default(&test, 12, 4);
    world_bucket_set_filter(test.three.world, hold_puts, &passes);
    test_bucket_put(&test, WRITER, "a", 8 * MIB, 1);
    struct world_call *call = start_commit(&test);
    world_run_for(test.three.world, 1000);
    const struct gossip_peer_request withdraw = {.kind = GOSSIP_PEER_WITHDRAW,
                                                 .view = test.three.views[WRITER]};
    assert_int_equal(
        world_call_wait(test.three.world, world_call_request(test.three.world, WRITER, &withdraw)), 0);
    expect_failure(&test, call, REPLICA_E_REFUSED, "cancelled the commit; nothing was committed");
    world_run_for(test.three.world, 500);
    assert_int_equal(world_bucket_pending(test.three.world, WRITER), 0);
    passes = 1;
    assert_int_equal(commit(&test, WRITER), 0);
    assert_int_equal(puts_by(&test, WRITER), 4 + 1);
    assert_int_equal(received_by_voters(&test), 0);
    test_bucket_end(&test);
}

/* The objects are too old to be registered by then, so they are uploaded again under new ids. */
static void a_slow_upload_outlasts_the_timeout_of_its_commit(void **state)
{
    struct test_bucket test;
    unsigned passes = 0;
    (void)state;
    test_bucket_default(&test, 13, 4);
    world_bucket_set_filter(test.three.world, hold_puts, &passes);
    test_bucket_put(&test, WRITER, "a", MIB, 1);
    struct world_call *call = start_commit(&test);
    world_run_for(test.three.world, 60000);
    passes = 1;
    world_bucket_release(test.three.world);
    assert_int_equal(world_call_wait(test.three.world, call), 0);
    assert_int_equal(puts_by(&test, WRITER), 2);
    assert_int_equal(received_by_voters(&test), 0);
    test_bucket_end(&test);
}

static void an_upload_without_voters_ends_at_the_timeout(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 14, 4);
    test_bucket_put(&test, WRITER, "a", MIB, 1);
    world_link_isolate(test.three.world, WRITER);
    expect_failure(&test, start_commit(&test), REPLICA_E_UNAVAILABLE, "no majority");
    test_bucket_end(&test);
}

static void without_the_bucket_commits_go_to_the_voters_and_only_the_first_waits(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 15, 5);
    world_bucket_set_reachable(test.three.world, WRITER, false);
    test_bucket_publish(&test, WRITER, "a", MIB, 1);
    test_bucket_publish(&test, WRITER, "b", MIB, 2);
    assert_int_equal(puts_by(&test, WRITER), 1);
    test_bucket_see(&test, OTHER, "b", MIB, 2);
    world_bucket_set_reachable(test.three.world, WRITER, true);
    world_run_for(test.three.world, 10000);
    test_bucket_publish(&test, WRITER, "c", MIB, 3);
    assert_int_equal(puts_by(&test, WRITER), 2);
    test_bucket_end(&test);
}

/* The second commit comes within the pause after the failure, so the voters refuse it before it tries the bucket. */
static void without_the_bucket_and_without_space_a_commit_names_the_bucket(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 16, 4);
    shrink_voters(&test);
    world_bucket_set_reachable(test.three.world, WRITER, false);
    test_bucket_put(&test, WRITER, "a", 6 * MIB, 1);
    expect_failure(&test, start_commit(&test), REPLICA_E_NOSPACE,
                   "the upload to the bucket " TEST_BUCKET " failed");
    world_bucket_set_reachable(test.three.world, WRITER, true);
    assert_int_equal(commit(&test, WRITER), 0);
    test_bucket_end(&test);
}

static int drop_prepares(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)to;
    if (from != WRITER || module != GOSSIP_MODULE_QUORUM || type != QUORUM_PREPARE)
        return 0;
    *(bool *)context = true;
    return 1;
}

static bool is_set(void *context)
{
    return *(bool *)context;
}

static void retire_first_object(struct test_bucket *test)
{
    const struct world_object *object = world_bucket_object(test->bucket, TEST_BUCKET_DATA, 0);
    struct replica_op_list list = {0};
    struct replica_id id;
    assert_int_equal(replica_id_parse(object->path + strlen(TEST_BUCKET_DATA), &id), 0);
    assert_int_equal(replica_catalog_edit_retire(&list, &id), 0);
    assert_int_equal(replica_op_list_finish(&list), 0);
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .volume = test->three.volume, .ops = &list};
    assert_int_equal(world_call_wait(test->three.world, world_call_request(test->three.world, 0, &request)),
                     0);
    replica_op_list_close(&list);
    world_run_for(test->three.world, 200);
}

static void a_commit_survives_the_retirement_of_its_object(void **state)
{
    (void)state;
    for (int are_voters_full = 0; are_voters_full <= 1; are_voters_full++) {
        struct test_bucket test;
        bool is_preparing = false;
        test_bucket_default(&test, 17, 5);
        if (are_voters_full)
            shrink_voters(&test);
        world_network_set_filter(test.three.world, drop_prepares, &is_preparing);
        test_bucket_put(&test, WRITER, "a", 6 * MIB, 1);
        struct world_call *call = start_commit(&test);
        assert_true(world_run_until(test.three.world, is_set, &is_preparing, 5000));
        retire_first_object(&test);
        world_network_set_filter(test.three.world, NULL, NULL);
        assert_int_equal(world_call_wait(test.three.world, call), 0);
        world_node_crash(test.three.world, WRITER, false);
        test_bucket_see(&test, OTHER, "a", 6 * MIB, 1);
        test_bucket_end(&test);
    }
}

static void fence_volume(struct world *world, size_t node)
{
    const struct gossip_control_request fence = {
        .kind = GOSSIP_CONTROL_SET, .name = "models", .settings.bucket.is_fenced = true};

    assert_int_equal(world_call_wait(world, world_cluster_control(world, node, &fence)), 0);
    world_run_for(world, 3000);
}

static void a_fenced_volume_refuses_commits(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 18, 4);
    fence_volume(test.three.world, 0);
    test_bucket_put(&test, WRITER, "a", 10, 1);
    expect_failure(&test, start_commit(&test), REPLICA_E_READONLY, "recovered elsewhere");
    test_bucket_end(&test);
}

static int link_a_to_b(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    (void)context;
    return replica_view_link(view, (struct replica_path){"a", 1}, (struct replica_path){"b", 1},
                             &(struct replica_id){{7}}, log);
}

static size_t find_first_voter(const struct test_bucket *test)
{
    const struct gossip_volume *volume =
        gossip_control_volume(world_peer(test->three.world, 0)->control, &test->three.volume);
    size_t node = 0;

    while (!replica_id_equal(&world_peer(test->three.world, node)->self, &volume->configuration.voters[0]))
        node++;
    return node;
}

static void the_first_voter_of_a_fenced_volume_stops_freeing_nameless_files(void **state)
{
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 18, 5);
    struct world *world = test.three.world;
    const struct replica_id *views = test.three.views;

    test_put_text(world, WRITER, &views[WRITER], "a", "linked");
    assert_int_equal(world_edit(world, WRITER, &views[WRITER], link_a_to_b, NULL), 0);
    test_publish(&test.three, WRITER, "c", "other");
    test_see(&test.three, OTHER, "b", "linked");

    /* Each writer removes one name while the first voter is away. */
    const size_t first = find_first_voter(&test);
    world_node_crash(world, first, false);
    assert_int_equal(world_edit_remove(world, WRITER, &views[WRITER], "a"), 0);
    assert_int_equal(world_edit_remove(world, OTHER, &views[OTHER], "b"), 0);
    test_publish(&test.three, WRITER, "d", "other");
    test_publish(&test.three, OTHER, "e", "other");
    world_run_for(world, 10000);
    fence_volume(world, (first + 1) % 3);
    world_node_boot(world, first);
    world_run_for(world, 3 * REPLICA_NAMELESS_PAUSE_MS);

    const struct gossip_peer *peer = world_peer(world, first);
    const uint64_t commits_n = peer->nameless.commits_n;
    world_run_for(world, 3 * REPLICA_NAMELESS_PAUSE_MS);
    assert_int_equal(peer->nameless.commits_n, commits_n);
    assert_true(replica_nameless_is_due(gossip_peer_volume(peer, &test.three.volume), UINT64_MAX));
    test_bucket_end(&test);
}

static void the_members_of_a_group_upload_their_parts(void **state)
{
    struct world_call *calls[2];
    struct test_bucket test;
    (void)state;
    test_bucket_default(&test, 19, 6);
    shrink_voters(&test);
    test_bucket_put(&test, WRITER, "shard0", 3 * MIB, 1);
    test_bucket_put(&test, OTHER, "shard1", 3 * MIB, 2);
    for (uint32_t rank = 0; rank < 2; rank++)
        calls[rank] =
            world_view_group_commit_start(test.three.world, WRITER + rank, &test.three.views[WRITER + rank],
                                          &(struct gossip_group_call){"step", 2, rank}, 0);
    for (uint32_t rank = 0; rank < 2; rank++)
        assert_int_equal(world_call_wait(test.three.world, calls[rank]), 0);
    assert_int_equal(received_by_voters(&test), 0);
    test_bucket_see(&test, 5, "shard0", 3 * MIB, 1);
    test_bucket_see(&test, 5, "shard1", 3 * MIB, 2);
    test_bucket_end(&test);
}

static void a_commit_survives_the_loss_of_a_voter_at_any_moment(void **state)
{
    (void)state;
    for (uint64_t ms = 0; ms < 200; ms += 20) {
        struct test_bucket test;
        test_bucket_default(&test, 100 + ms, 5);
        test_bucket_put(&test, WRITER, "a", 3 * MIB, 1);
        struct world_call *call = start_commit(&test);
        world_run_for(test.three.world, ms);
        world_node_crash(test.three.world, ms / 20 % 3, false);
        assert_int_equal(world_call_wait(test.three.world, call), 0);
        assert_int_equal(puts_by(&test, WRITER), 2);
        test_bucket_see(&test, OTHER, "a", 3 * MIB, 1);
        test_bucket_end(&test);
    }
}

static void configure_one_request(void *context, size_t node, struct gossip_peer_options *options)
{
    test_bucket_configure(context, node, options);
    options->bucket.requests = 1;
}

/* Each bit of the pattern, from the lowest one, lets a PUT of the writer time out. */
static int stall_puts(void *context, size_t node, const struct gossip_bucket_order *order)
{
    unsigned *pattern = context;
    const bool stalls = *pattern & 1;
    if (node != WRITER || order->operation != GOSSIP_BUCKET_PUT)
        return WORLD_BUCKET_PASS;
    *pattern >>= 1;
    return stalls ? REPLICA_E_UNAVAILABLE : WORLD_BUCKET_PASS;
}

static void a_later_object_survives_two_timeouts_but_not_three(void **state)
{
    (void)state;
    for (unsigned timeouts = 2; timeouts <= 3; timeouts++) {
        unsigned pattern = ((1u << timeouts) - 1) << 1;
        struct world_options options;
        struct test_bucket test;
        world_options_default(&options);
        options.seed = 21;
        options.nodes = 4;
        options.configure = configure_one_request;
        test_bucket_begin(&test, &options);
        world_bucket_set_filter(test.three.world, stall_puts, &pattern);
        test_bucket_publish(&test, WRITER, "a", 3 * MIB, 1);
        assert_int_equal(pattern, 0);
        assert_int_equal(received_by_voters(&test) > 0, timeouts == 3);
        test_bucket_end(&test);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_large_commit_bypasses_the_voters),
        cmocka_unit_test(a_voter_uploads_with_its_own_credentials),
        cmocka_unit_test(only_commits_from_direct_bytes_on_are_uploaded),
        cmocka_unit_test(small_files_are_packed_in_order_and_only_once),
        cmocka_unit_test(zero_chunks_become_holes),
        cmocka_unit_test(files_of_holes_are_readable_from_the_bucket),
        cmocka_unit_test(a_changed_file_uploads_only_its_changed_chunks),
        cmocka_unit_test(a_voter_changes_a_file_that_a_cache_has_uploaded),
        cmocka_unit_test(a_voter_inherits_verified_locations_as_verified),
        cmocka_unit_test(a_rename_uploads_nothing),
        cmocka_unit_test(a_writer_does_not_rely_on_the_claim_of_a_liar),
        cmocka_unit_test(an_offer_starts_the_upload_and_the_commit_waits_for_it),
        cmocka_unit_test(small_offers_wait_until_they_fill_an_object),
        cmocka_unit_test(the_upload_of_an_abandoned_offer_is_cancelled),
        cmocka_unit_test(a_withdrawn_commit_resumes_by_object),
        cmocka_unit_test(a_slow_upload_outlasts_the_timeout_of_its_commit),
        cmocka_unit_test(an_upload_without_voters_ends_at_the_timeout),
        cmocka_unit_test(without_the_bucket_commits_go_to_the_voters_and_only_the_first_waits),
        cmocka_unit_test(without_the_bucket_and_without_space_a_commit_names_the_bucket),
        cmocka_unit_test(a_commit_survives_the_retirement_of_its_object),
        cmocka_unit_test(a_fenced_volume_refuses_commits),
        cmocka_unit_test(the_first_voter_of_a_fenced_volume_stops_freeing_nameless_files),
        cmocka_unit_test(the_members_of_a_group_upload_their_parts),
        cmocka_unit_test(a_commit_survives_the_loss_of_a_voter_at_any_moment),
        cmocka_unit_test(a_later_object_survives_two_timeouts_but_not_three),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
