/* The snapshot of a live mount stays readable after its versions have expired, unless the voters need the space. */
#include "bucket_support.h"

#include "gossip/open_files.h"
#include "peer/peer.h"
#include "replica/merkle.h"
#include "sim/open.h"
#include "sim/purge.h"

#include <stdio.h>

#define SIZE         100000 /* too large to travel in a delta */
#define VOTERS       3
#define COLLECTED_MS 150000 /* expiry, and two passes of collection */

enum { WRITER = VOTERS, SERVER, NODES };

static uint8_t bytes[SIZE];

static struct world_options options_of(uint64_t seed,
                                       void (*configure)(void *, size_t, struct gossip_peer_options *))
{
    struct world_options options;

    world_options_default(&options);
    options.seed = seed;
    options.nodes = NODES;
    options.founders = VOTERS;
    options.commit_timeout_ms = 30000;
    options.configure = configure;
    return options;
}

static struct replica_content_id write_file(struct test_three *three, size_t node, const char *path,
                                            unsigned fill)
{
    struct replica_content_id content;

    test_fill(bytes, sizeof bytes, fill);
    replica_merkle_content(bytes, sizeof bytes, &content);
    assert_int_equal(world_edit_put(three->world, node, &three->views[node], path, bytes, sizeof bytes), 0);
    return content;
}

static void reload(struct test_three *three, size_t node)
{
    assert_int_equal(world_view_reload(three->world, node, &three->views[node]), 0);
}

/* All views but the server's move on. */
static struct replica_content_id publish(struct test_three *three, const char *path, unsigned fill)
{
    const struct replica_content_id content = write_file(three, WRITER, path, fill);

    assert_int_equal(world_view_commit(three->world, WRITER, &three->views[WRITER]), 0);
    for (size_t node = 0; node < SERVER; node++)
        reload(three, node);
    return content;
}

/* The server mounts a file, which is then replaced. It has read none of it. */
static struct replica_content_id mount_replaced(struct test_three *three)
{
    const struct replica_content_id content = publish(three, "deep/in/model", 1);

    reload(three, SERVER);
    world_open_mount(three->world, SERVER, true);
    (void)publish(three, "deep/in/model", 2);
    return content;
}

static size_t copies(const struct test_three *three, const struct replica_content_id *content)
{
    size_t n = 0;

    for (size_t i = 0; i < VOTERS; i++)
        n +=
            replica_contents_state(world_peer(three->world, i)->contents, content) >= REPLICA_CONTENTS_FILLED;
    return n;
}

static void expect_expired_but_readable(struct test_three *three, const struct replica_content_id *content)
{
    bool refers = true;

    assert_int_equal(replica_map_refers(world_peer(three->world, 0)->map, NULL, content, &refers), 0);
    assert_false(refers);
    assert_int_equal(world_open_read(three->world, SERVER, &three->volume, content), 0);
    test_sound(three->world);
}

static void finish(struct test_three *three)
{
    test_converge(three->world, COLLECTED_MS);
    test_three_end(three);
}

static void a_mount_keeps_what_it_shows_and_nothing_else_until_it_reloads(void **state)
{
    const struct world_options options = options_of(1, test_forget_soon);
    struct test_three three;
    (void)state;

    test_three_begin(&three, &options);
    (void)publish(&three, "current", 3);
    const struct replica_content_id shown = mount_replaced(&three);
    const struct replica_content_id between = publish(&three, "deep/in/model", 4);
    (void)publish(&three, "deep/in/model", 5);

    world_run_for(three.world, 1000 * WORLD_OPEN_PATIENCE_S + LEASE_MARGIN_MS + COLLECTED_MS);
    assert_int_equal(copies(&three, &between), 0);
    assert_int_equal(world_peer(three.world, 0)->retention.leased.files.n, 1);
    expect_expired_but_readable(&three, &shown);

    reload(&three, SERVER);
    world_run_for(three.world, COLLECTED_MS);
    assert_int_equal(copies(&three, &shown), 0);
    assert_int_equal(world_peer(three.world, 0)->retention.leased.n, 0);
    finish(&three);
}

/* The server has committed one file itself, and overwritten another, which it then no longer shows. */
static void a_mount_keeps_its_own_commits_until_it_ends(void **state)
{
    const struct world_options options = options_of(2, test_forget_soon);
    struct test_three three;
    (void)state;

    test_three_begin(&three, &options);
    const struct replica_content_id overwritten = publish(&three, "result", 1);
    reload(&three, SERVER);
    world_open_mount(three.world, SERVER, true);
    const struct replica_content_id own = write_file(&three, SERVER, "result", 2);
    assert_int_equal(world_view_commit(three.world, SERVER, &three.views[SERVER]), 0);
    reload(&three, WRITER);
    (void)publish(&three, "result", 3);

    world_run_for(three.world, COLLECTED_MS);
    assert_int_equal(copies(&three, &overwritten), 0);
    assert_int_equal(copies(&three, &own), VOTERS);

    world_open_mount(three.world, SERVER, false);
    world_run_for(three.world, COLLECTED_MS);
    assert_int_equal(copies(&three, &own), 0);
    finish(&three);
}

/* The search takes many steps, and passes through directories before, between and after files. */
static void every_file_of_a_large_tree_is_kept(void **state)
{
    enum { FILES = 300 /* more than two leases */, SMALL = 1000 /* bytes: not inline */ };
    const struct world_options options = options_of(3, test_forget_soon);
    struct test_three three;
    (void)state;

    test_three_begin(&three, &options);
    for (unsigned round = 0; round < 2; round++) {
        for (unsigned i = 0; i < FILES; i++) {
            char path[32];
            snprintf(path, sizeof path, i % 3 == 0 ? "%u/%u" : i % 3 == 1 ? "%u/5x/%u" : "%u-%u", i % 2, i);
            test_fill(bytes, SMALL, 1 + round * FILES + i);
            assert_int_equal(world_edit_put(three.world, WRITER, &three.views[WRITER], path, bytes, SMALL),
                             0);
        }
        assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), 0);
        if (round == 0)
            reload(&three, SERVER);
        world_open_mount(three.world, SERVER, true);
    }

    world_run_for(three.world, COLLECTED_MS);
    assert_int_equal(world_peer(three.world, 0)->retention.leased.files.n, FILES);
    finish(&three);
}

static void a_snapshot_survives_the_restart_of_all_nodes(void **state)
{
    const struct world_options options = options_of(4, test_forget_soon);
    struct test_three three;
    (void)state;

    test_three_begin(&three, &options);
    const struct replica_content_id shown = mount_replaced(&three);
    world_run_for(three.world, COLLECTED_MS);

    for (size_t node = 0; node < NODES; node++)
        world_node_crash(three.world, node, true);
    for (size_t node = 0; node < NODES; node++)
        world_node_boot(three.world, node);

    world_run_for(three.world, 1000 * WORLD_OPEN_PATIENCE_S + LEASE_MARGIN_MS + COLLECTED_MS);
    expect_expired_but_readable(&three, &shown);
    finish(&three);
}

static void configure_bucket(void *context, size_t node, struct gossip_peer_options *options)
{
    test_bucket_configure(context, node, options);
    test_forget_soon(context, node, options);
}

/* The writer has uploaded the file itself, so no voter has a copy. */
static void the_bucket_keeps_the_snapshot_until_the_reload(void **state)
{
    const struct world_options options = options_of(5, configure_bucket);
    struct test_bucket test;
    (void)state;

    test_bucket_begin(&test, &options);
    const struct replica_content_id shown = mount_replaced(&test.three);
    world_run_for(test.three.world, COLLECTED_MS);
    assert_int_equal(copies(&test.three, &shown), 0);
    assert_in_range(world_bucket_bytes(test.bucket, TEST_BUCKET_DATA), 2 * SIZE, 3 * SIZE - 1);
    expect_expired_but_readable(&test.three, &shown);

    reload(&test.three, SERVER);
    world_run_for(test.three.world, COLLECTED_MS);
    assert_in_range(world_bucket_bytes(test.bucket, TEST_BUCKET_DATA), SIZE, 2 * SIZE - 1);
    test_bucket_end(&test);
}

/* A voter learns a leased file's path when its version expires. A mount takes up to two seconds to lease a replaced file, so
 * the version must last longer than that, as it does on real nodes. */
static void forget_after_the_lease(void *context, size_t node, struct gossip_peer_options *options)
{
    test_forget_soon(context, node, options);
    options->replication.history_min_ms = options->replication.history_ms;
}

static void a_purge_erases_an_expired_file_of_a_snapshot_and_no_other(void **state)
{
    const struct world_options options = options_of(8, forget_after_the_lease);
    struct test_three three;
    (void)state;

    test_three_begin(&three, &options);
    const struct replica_content_id secret = publish(&three, WORLD_SECRET, 3);
    const struct replica_content_id shown = mount_replaced(&three);
    (void)publish(&three, WORLD_SECRET, 4);
    world_run_for(three.world, COLLECTED_MS);
    assert_int_equal(copies(&three, &secret), VOTERS);

    struct world_call *purge = world_purge_start(three.world, 0, &three.views[0], WORLD_SECRET);
    assert_int_equal(world_call_wait(three.world, purge), 0);
    world_run_for(three.world, 2 * LEASE_RENEW_MS);
    assert_int_equal(copies(&three, &secret), 0);
    expect_expired_but_readable(&three, &shown);
    finish(&three);
}

/* Space */

#define CAPACITY (7 * SIZE / 2) /* three files */

static void limit_voters(void *context, size_t node, struct gossip_peer_options *options)
{
    test_forget_soon(context, node, options);
    options->contents_limit = node < VOTERS ? CAPACITY : 0;
}

/* The voters have the expired file that the server shows, its successor, and room for one more. */
static struct replica_content_id begin_nearly_full(struct test_three *three, uint64_t seed)
{
    const struct world_options options = options_of(seed, limit_voters);

    test_three_begin(three, &options);
    for (size_t i = 0; i < VOTERS; i++)
        world_disk_set_cache_size(three->world, i, CAPACITY);

    const struct replica_content_id shown = mount_replaced(three);
    world_run_for(three->world, COLLECTED_MS);
    return shown;
}

static void a_snapshot_yields_only_to_a_commit_that_would_be_refused(void **state)
{
    struct test_three three;
    (void)state;

    const struct replica_content_id shown = begin_nearly_full(&three, 6);
    (void)publish(&three, "fits", 3);
    const struct gossip_peer_request freeing = {.kind = GOSSIP_PEER_FREE_HISTORY, .volume = three.volume};
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, 0, &freeing)), 0);
    assert_int_equal(copies(&three, &shown), VOTERS);

    /* The server goes on asking for the lease, which must not bring the data back. */
    const struct replica_content_id needed = publish(&three, "needs the space", 4);
    world_run_for(three.world, COLLECTED_MS);
    assert_int_equal(copies(&three, &needed), VOTERS);
    assert_int_equal(copies(&three, &shown), 0);
    finish(&three);
}

static void an_open_file_of_a_snapshot_does_not_yield(void **state)
{
    struct test_three three;
    (void)state;

    const struct replica_content_id shown = begin_nearly_full(&three, 7);
    world_open_file(three.world, SERVER, &three.volume, &shown);
    (void)publish(&three, "fits", 3);
    world_run_for(three.world, 3000 /* two scans, and the answers */);

    (void)write_file(&three, WRITER, "needs the space", 4);
    assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), REPLICA_E_NOSPACE);
    expect_expired_but_readable(&three, &shown);

    world_open_close(three.world, SERVER, &shown);
    world_run_for(three.world, 3000);
    assert_int_equal(world_view_commit(three.world, WRITER, &three.views[WRITER]), 0);
    finish(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_mount_keeps_what_it_shows_and_nothing_else_until_it_reloads),
        cmocka_unit_test(a_mount_keeps_its_own_commits_until_it_ends),
        cmocka_unit_test(every_file_of_a_large_tree_is_kept),
        cmocka_unit_test(a_snapshot_survives_the_restart_of_all_nodes),
        cmocka_unit_test(the_bucket_keeps_the_snapshot_until_the_reload),
        cmocka_unit_test(a_purge_erases_an_expired_file_of_a_snapshot_and_no_other),
        cmocka_unit_test(a_snapshot_yields_only_to_a_commit_that_would_be_refused),
        cmocka_unit_test(an_open_file_of_a_snapshot_does_not_yield),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
