/* What views show across a rewind: open snapshots, hard links and uncommitted changes. Each test runs one small
 * world. test_world_restored.c tests when a cache decides to rewind. */
#include "world_support.h"

#include "replica/error.h"
#include "volume/replication/rescue.h"

#define VOTERS    3
#define CACHE     3     /* node */
#define FOLLOW_MS 60000 /* An idle cache has followed the voters within this time. */

static int link_names(void *context, struct replica_view *view, struct replica_kv_batch *log)
{
    const char *const *names = context;
    const struct replica_id object = {.bytes = "sixteen bytes: 7"};
    return replica_view_link(view, (struct replica_path){names[0], strlen(names[0])},
                             (struct replica_path){names[1], strlen(names[1])}, &object, log);
}

static void add_link(struct test_three *three, size_t node, const char *from, const char *to)
{
    const char *names[] = {from, to};
    assert_int_equal(world_edit(three->world, node, &three->views[node], link_names, names), 0);
}

/* The number of names of the file at path, or 0 if the view has no such file. */
static uint64_t links_of(struct test_three *three, size_t node, const struct replica_id *view,
                         const char *path)
{
    struct replica_version version;
    uint64_t links;
    int rv;
    replica_version_init(&version);
    rv = replica_view_lookup(world_view_find(three->world, node, view),
                             (struct replica_path){path, strlen(path)}, &version);
    links = rv == 0 ? version.links : 0;
    replica_version_close(&version);
    assert_true(rv == 0 || rv == REPLICA_E_NOTFOUND);
    return links;
}

/* The snapshot has one file. Later commits change that file and add another file with two names. */
static void begin_diverged(struct test_three *three, uint64_t seed)
{
    test_three_default(three, seed, VOTERS + 1);
    test_publish(three, 0, "changed", "in the snapshot");
    world_run_for(three->world, 3000);
    for (size_t i = 0; i < VOTERS; i++)
        world_disk_keep(three->world, i);
    test_put_text(three->world, 0, &three->views[0], "only/deep/first", "linked");
    add_link(three, 0, "only/deep/first", "second");
    test_publish(three, 0, "changed", "after the snapshot");
    test_see(three, CACHE, "changed", "after the snapshot");
    world_run_for(three->world, 1000);
}

static void restore_voters(struct world *world)
{
    world_expect_lost_history(world);
    for (size_t i = 0; i < VOTERS; i++)
        world_node_crash(world, i, false);
    for (size_t i = 0; i < VOTERS; i++) {
        world_disk_roll_back(world, i);
        world_node_boot(world, i);
    }
}

static void restart_cache(struct world *world)
{
    world_node_crash(world, CACHE, true);
    world_node_boot(world, CACHE);
    world_run_for(world, 3000);
}

static struct replica_id rescue_of(struct test_three *three)
{
    const struct replica_view_options *rescue =
        rescue_find(gossip_peer_views(world_peer(three->world, CACHE)), &three->volume);
    assert_non_null(rescue);
    return rescue->id;
}

static void expect_state_of_voters(struct test_three *three)
{
    const struct replica_volume *cache = world_volume(three->world, CACHE, &three->volume);
    const struct replica_volume_state *here = replica_volume_state(cache),
                                      *voter =
                                          replica_volume_state(world_volume(three->world, 0, &three->volume));
    uint8_t hash[REPLICA_HASH_SIZE];
    assert_true(here->rewound);
    assert_true(replica_vector_equal(&here->applied, &voter->applied));
    assert_int_equal(replica_map_state_hash(replica_volume_map(cache), here->applied_seq, hash), 0);
    assert_memory_equal(hash, voter->totals.state_hash, sizeof hash);
}

static void expect_former_state(struct test_three *three, const struct replica_id *view)
{
    test_expect_text(three->world, CACHE, view, "changed", "after the snapshot");
    test_expect_text(three->world, CACHE, view, "only/deep/first", "linked");
    test_expect_text(three->world, CACHE, view, "second", "linked");
    assert_int_equal(links_of(three, CACHE, view, "second"), 2);
}

/* An open view keeps the former state until it is reloaded. The rescue keeps that state for longer. */
static void an_open_view_and_the_rescue_survive_a_restart(void **state)
{
    struct replica_id rescue;
    struct test_three three;
    (void)state;
    begin_diverged(&three, 1);
    restore_voters(three.world);
    world_run_for(three.world, FOLLOW_MS);
    expect_state_of_voters(&three);
    expect_former_state(&three, &three.views[CACHE]);
    restart_cache(three.world);
    expect_state_of_voters(&three);
    expect_former_state(&three, &three.views[CACHE]);
    test_see(&three, CACHE, "changed", "in the snapshot");
    assert_int_equal(links_of(&three, CACHE, &three.views[CACHE], "only"), 0);
    assert_int_equal(links_of(&three, CACHE, &three.views[CACHE], "second"), 0);
    rescue = rescue_of(&three);
    expect_former_state(&three, &rescue);
    test_three_end(&three);
}

/* The commit adds the file and the directories that the rewind has removed, but not the file's former names. */
static void an_uncommitted_link_brings_its_file_back(void **state)
{
    struct test_three three;
    (void)state;
    begin_diverged(&three, 2);
    add_link(&three, CACHE, "second", "only/deep/third");
    test_put_text(three.world, CACHE, &three.views[CACHE], "only/draft", "uncommitted");
    restore_voters(three.world);
    world_run_for(three.world, FOLLOW_MS);
    restart_cache(three.world);
    assert_int_equal(world_view_commit(three.world, CACHE, &three.views[CACHE]), 0);
    test_see(&three, 0, "only/deep/third", "linked");
    test_expect_text(three.world, 0, &three.views[0], "only/draft", "uncommitted");
    test_expect_text(three.world, 0, &three.views[0], "changed", "in the snapshot");
    assert_int_equal(links_of(&three, 0, &three.views[0], "only/deep/third"), 1);
    assert_int_equal(links_of(&three, 0, &three.views[0], "only/deep/first"), 0);
    assert_int_equal(links_of(&three, 0, &three.views[0], "second"), 0);
    test_see(&three, CACHE, "only/deep/third", "linked");
    expect_state_of_voters(&three);
    test_three_end(&three);
}

/* The restored voters have overwritten the file several times before the cache can reach them. */
static void the_rescue_shows_no_commit_of_the_restored_voters(void **state)
{
    struct gossip_peer_request close = {.kind = GOSSIP_PEER_VIEW_CLOSE};
    struct test_three three;
    (void)state;
    begin_diverged(&three, 3);
    world_link_isolate(three.world, CACHE);
    restore_voters(three.world);
    for (unsigned i = 0; i < 3; i++)
        test_publish(&three, 0, "changed", "of the restored voters");
    world_link_rejoin(three.world, CACHE);
    world_run_for(three.world, FOLLOW_MS);
    test_see(&three, CACHE, "changed", "of the restored voters");
    close.view = rescue_of(&three);
    expect_former_state(&three, &close.view);
    assert_int_equal(world_call_wait(three.world, world_call_request(three.world, CACHE, &close)), 0);
    world_run_for(three.world, 1000);
    restart_cache(three.world);
    assert_null(rescue_find(gossip_peer_views(world_peer(three.world, CACHE)), &three.volume));
    expect_state_of_voters(&three);
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(an_open_view_and_the_rescue_survive_a_restart),
        cmocka_unit_test(an_uncommitted_link_brings_its_file_back),
        cmocka_unit_test(the_rescue_shows_no_commit_of_the_restored_voters),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
