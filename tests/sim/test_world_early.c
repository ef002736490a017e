/* Data that leaves its writer before the commit, for the voters or for the bucket. */
#include "bucket_support.h"

#include "gossip/purge.h"
#include "peer/peer.h"
#include "replica/contents_store.h"
#include "sim/early.h"
#include "sim/purge.h"
#include "volume/quorum/early/quorum_early.h"

#define MIB      ((size_t)1 << 20)
#define SIZE     (4 * MIB) /* two spans */
#define LINK     MIB       /* bytes per second, so that a commit's time shows what it has sent */
#define EARLY_MS 15000     /* enough to send everything */

enum { VOTERS = 3, WRITER = VOTERS, OTHER, NODES };
enum route { TO_VOTERS, TO_BUCKET };

static struct test_bucket test;
static struct world *world;
static uint8_t data[SIZE + MIB];

static void begin(enum route route, uint64_t seed)
{
    struct world_options options;
    world_options_default(&options);
    options.seed = seed;
    options.nodes = NODES;
    options.sends_early = true;
    options.commit_timeout_ms = 30000;
    (route == TO_BUCKET ? test_bucket_begin : test_bucket_begin_without)(&test, &options);
    world = test.three.world;
    world_run_for(world, 3000);
    world_link_set_bandwidth(world, WRITER, LINK, LINK);
    test_fill(data, sizeof data, seed);
}

static void write_early(uint64_t ms)
{
    assert_int_equal(world_early_write(world, WRITER, &test.three.views[WRITER], data, SIZE), 0);
    world_run_for(world, ms);
}

static void put(size_t size)
{
    assert_int_equal(world_edit_put(world, WRITER, &test.three.views[WRITER], WORLD_SECRET, data, size), 0);
}

/* Returns the whole chunks that the writer's link could carry during the commit. */
static uint64_t commit(size_t size)
{
    struct replica_buffer found = {0};
    put(size);
    const uint64_t began_ms = world_now(world);
    assert_int_equal(world_view_commit(world, WRITER, &test.three.views[WRITER]), 0);
    const uint64_t chunks = (world_now(world) - began_ms) / 1000;
    world_node_crash(world, WRITER, true); /* The reader must not get the data from the writer. */
    assert_int_equal(world_view_reload(world, OTHER, &test.three.views[OTHER]), 0);
    assert_int_equal(world_view_read(world, OTHER, &test.three.views[OTHER], WORLD_SECRET, &found), 0);
    assert_int_equal(found.size, size);
    assert_true(memcmp(found.data, data, size) == 0);
    replica_buffer_close(&found);
    world_node_boot(world, WRITER);
    return chunks;
}

static void expect_early(uint64_t bytes)
{
    for (size_t voter = 0; voter < VOTERS; voter++)
        assert_int_equal(world_early_bytes(world, voter), bytes);
}

/* Verifying also checks that the file has zeros in the places of holes. */
static void expect_whole(size_t size)
{
    struct replica_content_id content;
    replica_merkle_content(data, size, &content);
    test_converge(world, 120000);
    for (size_t voter = 0; voter < VOTERS; voter++) {
        struct replica_contents *contents = world_peer(world, voter)->contents;
        assert_int_equal(replica_contents_gather_bytes(contents, &content), 0);
        assert_int_equal(replica_contents_verify(contents, &content, NULL, NULL), 0);
    }
}

static uint64_t bucket_chunks(void)
{
    return world_bucket_bytes(test.bucket, TEST_BUCKET_DATA) / MIB;
}

static void end(void)
{
    world_run_for(world, EARLY_LEASE_MS + 3 * EARLY_RENEW_MS);
    for (size_t voter = 0; voter < VOTERS; voter++)
        assert_int_equal(world_early_bytes(world, voter), 0);
    test_bucket_end(&test);
}

static void voters_relay_spans_and_get_a_whole_file(void **state)
{
    (void)state;
    begin(TO_VOTERS, 1);
    write_early(2 * SIZE / LINK * 1000); /* too short for three copies */
    expect_early(SIZE);
    world_run_for(world, 2 * EARLY_LEASE_MS);
    assert_int_equal(commit(SIZE + 1000), 0);
    expect_whole(SIZE + 1000);
    end();
}

static void voters_inherit_no_rewritten_chunks(void **state)
{
    (void)state;
    begin(TO_VOTERS, 2);
    write_early(EARLY_MS);
    data[0] ^= 1;
    memset(data + MIB, 0, MIB);
    (void)commit(3 * MIB + 10);
    expect_whole(3 * MIB + 10);
    end();
}

static void the_data_of_a_lost_writer_expires(void **state)
{
    (void)state;
    begin(TO_VOTERS, 3);
    write_early(EARLY_MS);
    world_node_crash(world, WRITER, false);
    world_run_for(world, EARLY_LEASE_MS - EARLY_RENEW_MS - 100);
    expect_early(SIZE);
    world_run_for(world, EARLY_RENEW_MS + 200);
    expect_early(0);
    assert_int_equal(world_peer(world, 0)->quorum.early.writers.n, 0);
    world_node_boot(world, WRITER);
    end();
}

static void a_removed_file_is_taken_back(void **state)
{
    (void)state;
    begin(TO_VOTERS, 4);
    put(SIZE);
    world_run_for(world, EARLY_MS);
    expect_early(SIZE);
    assert_int_equal(world_edit_remove(world, WRITER, &test.three.views[WRITER], WORLD_SECRET), 0);
    test_publish(&test.three, WRITER, "other", "Its sync removes the draft.");
    world_run_for(world, 2 * EARLY_RENEW_MS);
    expect_early(0);
    end();
}

static void limit_voters(void)
{
    for (size_t voter = 0; voter < VOTERS; voter++)
        world_disk_set_cache_size(world, voter, SIZE + MIB / 2);
}

static void a_commit_gets_the_space_of_early_data(void **state)
{
    (void)state;
    begin(TO_VOTERS, 5);
    limit_voters();
    write_early(EARLY_MS);
    expect_early(SIZE);
    (void)test_bucket_publish(&test, OTHER, "other", 3 * MIB / 2, 50 /* seed */);
    end();
}

static void a_file_needs_its_space_only_once(void **state)
{
    (void)state;
    begin(TO_VOTERS, 6);
    limit_voters();
    write_early(EARLY_MS);
    assert_int_equal(commit(SIZE + 1000), 0);
    end();
}

static void purge(void)
{
    test_publish(&test.three, 0, WORLD_SECRET, "an earlier version");
    assert_int_equal(world_view_reload(world, 0, &test.three.views[0]), 0);
    assert_int_equal(world_call_wait(world, world_purge_start(world, 0, &test.three.views[0], WORLD_SECRET)),
                     0);
    world_run_for(world, EARLY_MS);
    assert_int_equal(gossip_purge_progress(world_peer(world, 0), &test.three.volume), GOSSIP_PURGE_DONE);
}

static int hide_commits(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context, (void)from, (void)type;
    return to == WRITER && module == GOSSIP_MODULE_REPLICATION;
}

static void a_purge_drops_early_data_and_keeps_a_stale_writer_out(void **state)
{
    (void)state;
    begin(TO_VOTERS, 7);
    put(SIZE);
    world_run_for(world, EARLY_MS);
    world_network_set_filter(world, hide_commits, NULL);
    purge();
    expect_early(0);
    write_early(EARLY_MS);
    expect_early(0);
    world_network_set_filter(world, NULL, NULL);
    end();
}

static void the_bucket_keeps_spans_until_their_commit(void **state)
{
    (void)state;
    begin(TO_BUCKET, 8);
    memset(data + MIB, 0, MIB);
    write_early(4 * TEST_BUCKET_GRACE_MS);
    assert_int_equal(bucket_chunks(), 3);
    expect_early(0);
    assert_int_equal(commit(SIZE + 1000), 0);
    world_run_for(world, 4 * TEST_BUCKET_GRACE_MS);
    assert_int_equal(bucket_chunks(), 3);
    end();
}

static void a_commit_awaits_the_spans_in_flight(void **state)
{
    (void)state;
    begin(TO_BUCKET, 9);

    /* At the usual rate, five chunks take as long as a URL lasts here, and may be sent again. */
    world_link_set_bandwidth(world, WRITER, 2 * LINK, 2 * LINK);
    write_early(500);
    (void)commit(SIZE + MIB);
    assert_int_equal(world_bucket_traffic(world, WRITER).sent_bytes / MIB, 5);
    end();
}

static void a_rewritten_chunk_is_uploaded_again(void **state)
{
    (void)state;
    begin(TO_BUCKET, 10);
    write_early(EARLY_MS);
    data[2 * MIB] ^= 1;
    (void)commit(SIZE);
    assert_int_equal(world_bucket_traffic(world, WRITER).sent_bytes / MIB, 5);
    end();
}

static void the_objects_of_a_lost_writer_are_collected(void **state)
{
    (void)state;
    begin(TO_BUCKET, 11);
    write_early(EARLY_MS);
    assert_int_equal(bucket_chunks(), 4);
    world_node_crash(world, WRITER, false);
    world_run_for(world, 6 * TEST_BUCKET_GRACE_MS);
    assert_int_equal(bucket_chunks(), 0);
    world_node_boot(world, WRITER);
    end();
}

static void an_idle_file_does_not_hold_up_the_collector(void **state)
{
    (void)state;
    begin(TO_BUCKET, 16);
    write_early(14 * TEST_BUCKET_GRACE_MS);
    assert_int_equal(bucket_chunks(), 0);
    (void)commit(SIZE);
    end();
}

static void a_purge_wipes_early_objects(void **state)
{
    (void)state;
    begin(TO_BUCKET, 12);
    write_early(EARLY_MS);
    purge();
    assert_int_equal(bucket_chunks(), 0);
    assert_int_equal(world_view_reload(world, WRITER, &test.three.views[WRITER]), 0);
    assert_true(commit(SIZE) >= 4);
    end();
}

static void a_missing_object_is_uploaded_again(void **state)
{
    (void)state;
    begin(TO_BUCKET, 13);
    write_early(EARLY_MS);
    assert_true(
        world_bucket_remove(test.bucket, world_bucket_object(test.bucket, TEST_BUCKET_DATA, 0)->path));
    (void)commit(SIZE);
    end();
}

static void put_with_base(size_t size)
{
    struct replica_content_id content;
    replica_merkle_content(data, size, &content);
    put(size);
    const struct gossip_peer_request offer = {.kind = GOSSIP_PEER_OFFER,
                                              .volume = test.three.volume,
                                              .offered = &content,
                                              .offered_n = 1,
                                              .has_base = true};
    assert_int_equal(world_call_wait(world, world_call_request(world, WRITER, &offer)), 0);
}

static void a_file_with_a_base_reaches_the_bucket_through_the_voters(void **state)
{
    (void)state;
    begin(TO_BUCKET, 14);
    (void)test_bucket_put(&test, WRITER, "dense", MIB, 50 /* seed */);
    put_with_base(MIB);
    (void)commit(MIB);
    assert_int_equal(world_bucket_traffic(world, WRITER).sent_bytes / MIB, 1);
    world_run_for(world, EARLY_MS);
    assert_int_equal(bucket_chunks(), 2);
    end();
}

static void full_voters_leave_a_file_with_a_base_to_its_writer(void **state)
{
    (void)state;
    begin(TO_BUCKET, 15);
    for (size_t voter = 0; voter < VOTERS; voter++)
        world_disk_set_cache_size(world, voter, MIB / 2);
    put_with_base(MIB);
    (void)commit(MIB);
    assert_int_equal(world_bucket_traffic(world, WRITER).sent_bytes / MIB, 1);
    end();
}

/* The change, the loss of messages and the crash all hit transfers that are under way. */
static void faults_cost_only_the_head_start(void **state)
{
    (void)state;
    for (uint64_t seed = 100; seed < 100 + 6; seed++) {
        begin(seed % 2 == 0 ? TO_VOTERS : TO_BUCKET, seed);
        world_link_set_faults(world, 5 /* lost */, 5 /* doubled */, 5 /* late */);
        world_bucket_faults(test.bucket)->error_percent = 20;
        write_early(gossip_mix(seed) % 4000);
        world_node_crash(world, seed % VOTERS, false);
        world_node_boot(world, seed % VOTERS);
        data[gossip_mix(~seed) % SIZE] ^= 1;
        world_link_heal(world);
        world_bucket_faults(test.bucket)->error_percent = 0;
        (void)commit(SIZE - MIB + gossip_mix(seed) % (2 * MIB));
        end();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(voters_relay_spans_and_get_a_whole_file),
        cmocka_unit_test(voters_inherit_no_rewritten_chunks),
        cmocka_unit_test(the_data_of_a_lost_writer_expires),
        cmocka_unit_test(a_removed_file_is_taken_back),
        cmocka_unit_test(a_commit_gets_the_space_of_early_data),
        cmocka_unit_test(a_file_needs_its_space_only_once),
        cmocka_unit_test(a_purge_drops_early_data_and_keeps_a_stale_writer_out),
        cmocka_unit_test(the_bucket_keeps_spans_until_their_commit),
        cmocka_unit_test(a_commit_awaits_the_spans_in_flight),
        cmocka_unit_test(a_rewritten_chunk_is_uploaded_again),
        cmocka_unit_test(the_objects_of_a_lost_writer_are_collected),
        cmocka_unit_test(an_idle_file_does_not_hold_up_the_collector),
        cmocka_unit_test(a_purge_wipes_early_objects),
        cmocka_unit_test(a_missing_object_is_uploaded_again),
        cmocka_unit_test(a_file_with_a_base_reaches_the_bucket_through_the_voters),
        cmocka_unit_test(full_voters_leave_a_file_with_a_base_to_its_writer),
        cmocka_unit_test(faults_cost_only_the_head_start),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
