/* Releases that mounts keep (gossip/releases.h). The head has mounted the tag's first tree, and the tag has moved twice. */
#include "tag_support.h"

#include "gossip/releases.h"
#include "replica/merkle.h"

#include <stdio.h>

enum { VOTERS = 3, HEAD = VOTERS, WORKER, NODES };
enum { FILE_SIZE = 20000, MINUTE_MS = 60000, LIFE_MS = 45000 };

static struct test_three three;
static struct replica_id trees[3];
static char texts[3][FILE_SIZE];
static bool is_mounted;

static bool keeps(void *context, const struct replica_view *view)
{
    (void)context;
    (void)view;
    return is_mounted;
}

static int call(size_t node, struct gossip_peer_request request)
{
    return world_call_wait(three.world, world_call_request(three.world, node, &request));
}

static int open_view(size_t node, struct replica_id id, struct replica_view_version version)
{
    return call(node, (struct gossip_peer_request){.kind = GOSSIP_PEER_VIEW_OPEN,
                                                   .view_options = {.id = id,
                                                                    .volume = three.volume,
                                                                    .sub = {"", 0},
                                                                    .flags = REPLICA_VIEW_READ_ONLY,
                                                                    .version = version}});
}

/* The worker opens a release, and checks its file. */
static int load(const char *tag, size_t release)
{
    static struct replica_id view = {{2}};
    struct replica_view_version version = {.kind = REPLICA_VIEW_TAG};
    snprintf(version.text, sizeof version.text, "%s", tag);
    view.bytes[1]++;
    const int rv = open_view(WORKER, view, replica_view_release_version(version, &trees[release]));
    if (rv != 0)
        return rv;
    test_expect_text(three.world, WORKER, &view, "file", texts[release]);
    return call(WORKER, (struct gossip_peer_request){.kind = GOSSIP_PEER_VIEW_CLOSE, .view = view});
}

static void deploy(size_t release)
{
    struct test_tagging tagging;
    memset(texts[release], 'a' + (int)release, FILE_SIZE - 1);
    test_publish(&three, 0, "file", texts[release]);
    test_tag_prepare(&three, 0, release == 0 ? REPLICA_TAG_CREATE : REPLICA_TAG_MOVE, &tagging);
    trees[release] = tagging.view;
    assert_int_equal(test_tag_commit(&three, 0, &tagging), 0);
    assert_int_equal(
        call(0, (struct gossip_peer_request){.kind = GOSSIP_PEER_VIEW_CLOSE, .view = tagging.view}), 0);
    for (size_t node = 0; node < NODES; node++)
        assert_int_equal(world_view_reload(three.world, node, &three.views[node]), 0);
}

static int set_up(void **state)
{
    struct world_options options;
    (void)state;
    world_options_default(&options);
    options.seed = 1;
    options.nodes = NODES;
    options.configure = test_forget_soon;
    test_three_begin(&three, &options);
    deploy(0);
    assert_int_equal(open_view(HEAD, (struct replica_id){{1}},
                               (struct replica_view_version){.kind = REPLICA_VIEW_TAG, .text = "t"}),
                     0);
    is_mounted = true;
    gossip_releases_announce(world_peer(three.world, HEAD), keeps, NULL);
    deploy(1);
    deploy(2);
    return 0;
}

static int tear_down(void **state)
{
    (void)state;
    test_three_end(&three);
    return 0;
}

static size_t count_voters_with_data(size_t release)
{
    struct replica_content_id content;
    size_t n = 0;
    replica_merkle_content(texts[release], FILE_SIZE - 1, &content);
    for (size_t node = 0; node < VOTERS; node++) {
        bool refers = false;
        assert_int_equal(
            replica_map_refers(replica_volume_map(world_volume(three.world, node, &three.volume))->kv,
                               &three.volume, &content, &refers),
            0);
        n += refers;
    }
    return n;
}

static void a_kept_release_outlasts_the_retention(void **state)
{
    (void)state;
    world_run_for(three.world, MINUTE_MS);
    assert_int_equal(count_voters_with_data(1), 0);
    for (size_t node = 0; node < VOTERS; node++) {
        world_node_crash(three.world, node, true);
        world_node_boot(three.world, node);
    }
    world_run_for(three.world, 11ull * MINUTE_MS);
    assert_int_equal(count_voters_with_data(0), VOTERS);
    assert_int_equal(load("t", 0), 0);

    is_mounted = false;
    world_run_for(three.world, 10000);
    assert_int_equal(load("t", 0), REPLICA_E_NOTFOUND);
    assert_int_equal(count_voters_with_data(0), 0);
}

static void a_release_opens_only_under_its_own_tag(void **state)
{
    (void)state;
    assert_int_equal(load("another", 0), REPLICA_E_NOTFOUND);
    assert_int_equal(load("another", 2), REPLICA_E_NOTFOUND);
    assert_int_equal(load("t", 1 /* which no mount keeps */), REPLICA_E_NOTFOUND);
    assert_int_equal(load("t", 0), 0);
    assert_int_equal(load("t", 2), 0);
}

static void the_release_of_a_dead_node_closes_and_later_expires(void **state)
{
    (void)state;
    world_node_crash(three.world, HEAD, true);
    world_run_for(three.world, MINUTE_MS / 2);
    assert_int_equal(load("t", 0), 0);
    world_run_for(three.world, MINUTE_MS / 2);
    assert_int_equal(load("t", 0), REPLICA_E_NOTFOUND);
    world_run_for(three.world, 8ull * MINUTE_MS);
    assert_int_equal(count_voters_with_data(0), VOTERS);
    world_run_for(three.world, 2ull * MINUTE_MS);
    assert_int_equal(count_voters_with_data(0), 0);
}

static void restart_voters_often(size_t minutes)
{
    for (uint64_t ms = 0; ms < minutes * MINUTE_MS; ms += LIFE_MS) {
        for (size_t node = 0; node < VOTERS; node++) {
            world_node_crash(three.world, node, true);
            world_node_boot(three.world, node);
        }
        world_run_for(three.world, LIFE_MS);
    }
}

static void restarts_of_the_voters_neither_end_nor_extend_a_release(void **state)
{
    (void)state;
    restart_voters_often(12);
    assert_int_equal(count_voters_with_data(0), VOTERS);

    world_node_crash(three.world, HEAD, true);
    restart_voters_often(9);
    assert_int_equal(count_voters_with_data(0), VOTERS);
    restart_voters_often(3);
    assert_int_equal(count_voters_with_data(0), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_kept_release_outlasts_the_retention, set_up, tear_down),
        cmocka_unit_test_setup_teardown(a_release_opens_only_under_its_own_tag, set_up, tear_down),
        cmocka_unit_test_setup_teardown(the_release_of_a_dead_node_closes_and_later_expires, set_up,
                                        tear_down),
        cmocka_unit_test_setup_teardown(restarts_of_the_voters_neither_end_nor_extend_a_release, set_up,
                                        tear_down),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
