/* A scan of a node's holdings counts each stored byte once, for the right reason, and names its holder. */
#include "world_support.h"

#include "gossip/holdings.h"
#include "peer/peer.h"
#include "replica/error.h"

#include <stdio.h>
#include <string.h>

#define SIZE  100000 /* too large to travel in a delta */
#define VOTER 1
#define CACHE 3

struct scan {
    struct gossip_holdings *holdings;
    struct gossip_holdings_report report;
    size_t pieces;
};

static void begin(struct test_three *three)
{
    test_three_default(three, 1, 4 /* nodes */);
}

static void put(struct test_three *three, size_t node, const char *path, size_t size, uint64_t fill)
{
    static uint8_t bytes[8 * SIZE];
    test_fill(bytes, size, fill);
    assert_int_equal(world_edit_put(three->world, node, &three->views[node], path, bytes, size), 0);
}

static void commit_and_reload(struct test_three *three, size_t node, size_t readers)
{
    assert_int_equal(world_view_commit(three->world, node, &three->views[node]), 0);
    for (size_t i = 0; i < readers; i++)
        assert_int_equal(world_view_reload(three->world, i, &three->views[i]), 0);
    world_run_for(three->world, 2000);
}

/* The sum must be the store's usage. */
static struct scan scan_node(struct test_three *three, size_t node, const struct replica_id *volume)
{
    const struct gossip_peer *peer = world_peer(three->world, node);
    struct replica_contents_totals totals;
    struct scan scan = {.pieces = 0};
    int rv;
    assert_int_equal(gossip_peer_holdings_new(peer, volume, &scan.holdings), 0);
    while ((rv = gossip_holdings_continue(scan.holdings)) != 0) {
        assert_true(rv == REPLICA_E_AGAIN || rv == REPLICA_E_BUSY);
        scan.pieces += rv == REPLICA_E_AGAIN;
        world_run_for(three->world, 10);
    }
    scan.report = gossip_holdings_report(scan.holdings);
    replica_contents_totals(peer->contents, &totals);
    assert_int_equal(scan.report.total, totals.bytes);
    return scan;
}

static void assert_holder(const struct test_three *three, const struct scan *scan,
                          enum gossip_holding_reason reason, size_t node, uint64_t bytes)
{
    const struct replica_id store = world_store(three->world, node);
    uint64_t found = 0;
    for (size_t i = 0; i < scan->report.holders_n; i++)
        if (scan->report.holders[i].reason == reason &&
            replica_id_equal(&scan->report.holders[i].node, &store))
            found += scan->report.holders[i].bytes;
    assert_int_equal(found, bytes);
    assert_int_equal(scan->report.bytes[reason], bytes);
}

static void old_versions_count_for_the_views_that_show_them(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three);
    put(&three, 0, "file", SIZE, 1);
    commit_and_reload(&three, 0, 4);
    put(&three, 0, "file", 2 * SIZE, 2);
    commit_and_reload(&three, 0, 4);
    put(&three, 0, "file", 4 * SIZE, 3);
    put(&three, 0, "copy", 4 * SIZE, 3);
    commit_and_reload(&three, 0, CACHE /* all but the cache */);

    struct scan scan = scan_node(&three, VOTER, &three.volume);
    assert_int_equal(scan.report.bytes[GOSSIP_HOLDING_FILES], 4 * SIZE);
    assert_int_equal(scan.report.bytes[GOSSIP_HOLDING_HISTORY], SIZE);
    assert_holder(&three, &scan, GOSSIP_HOLDING_VIEWS, CACHE, 2 * SIZE);
    assert_int_equal(scan.report.silent_n, 0);
    gossip_holdings_destroy(&scan.holdings);

    scan = scan_node(&three, VOTER, &(struct replica_id){{1}});
    assert_int_equal(scan.report.bytes[GOSSIP_HOLDING_OTHER_VOLUMES], 7 * SIZE);
    gossip_holdings_destroy(&scan.holdings);

    world_node_crash(three.world, CACHE, true);
    scan = scan_node(&three, VOTER, &three.volume);
    assert_int_equal(scan.report.bytes[GOSSIP_HOLDING_HISTORY], 3 * SIZE);
    gossip_holdings_destroy(&scan.holdings);
    world_destroy(&three.world);
}

static int drop_prepared(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    (void)context;
    return module == GOSSIP_MODULE_QUORUM && type == QUORUM_PREPARED && from != to;
}

static void a_pending_commit_names_its_writer(void **state)
{
    struct test_three three;
    (void)state;
    begin(&three);
    put(&three, CACHE, "committed", SIZE, 1);
    commit_and_reload(&three, CACHE, 4);
    put(&three, CACHE, "pending", 2 * SIZE, 2);
    world_network_set_filter(three.world, drop_prepared, NULL);
    (void)world_view_commit_start(three.world, CACHE, &three.views[CACHE]);
    world_run_for(three.world, 3000);

    struct scan scan = scan_node(&three, VOTER, &three.volume);
    assert_holder(&three, &scan, GOSSIP_HOLDING_PENDING, CACHE, 2 * SIZE);
    gossip_holdings_destroy(&scan.holdings);

    scan = scan_node(&three, CACHE, &three.volume);
    assert_int_equal(scan.report.bytes[GOSSIP_HOLDING_CACHE], SIZE);
    assert_holder(&three, &scan, GOSSIP_HOLDING_DRAFTS, CACHE, 2 * SIZE);
    gossip_holdings_destroy(&scan.holdings);
    world_destroy(&three.world);
}

static void a_large_store_takes_many_pieces(void **state)
{
    const size_t n = 1000;
    struct test_three three;
    (void)state;
    begin(&three);
    struct replica_contents *contents = world_peer(three.world, CACHE)->contents;
    for (size_t i = 0; i < n; i++)
        assert_int_equal(replica_contents_ingest(contents, &i, sizeof i, &(struct replica_content_id){0}), 0);
    assert_int_equal(replica_contents_sync(contents), 0);
    struct scan scan = scan_node(&three, CACHE, &three.volume);
    assert_int_equal(scan.report.bytes[GOSSIP_HOLDING_UNREFERENCED], n * sizeof n);
    assert_true(scan.pieces >= n / 100);
    gossip_holdings_destroy(&scan.holdings);
    world_destroy(&three.world);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(old_versions_count_for_the_views_that_show_them),
        cmocka_unit_test(a_pending_commit_names_its_writer),
        cmocka_unit_test(a_large_store_takes_many_pieces),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
