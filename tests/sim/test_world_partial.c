/* A new cache reads before it has the map (gossip/src/volume/quorum/partial/quorum_partial.h). Each slice has one record. */
#include "tag_support.h"

#include "gossip/partial.h"
#include "peer/peer.h"
#include "replica/merkle.h"
#include "sim/open.h"
#include "sim/partial.h"
#include "sim/purge.h"
#include "volume/quorum/partial/quorum_partial.h"
#include "volume/replication/bundle.h"

#include <stdio.h>

#define LAGGARD      2
#define READER       3
#define SECRET       "no other file has these bytes"
#define SETTLE_MS    20000
#define EXPIRY_MS    60000
#define SLOW_STEP_MS 800

enum { PASS, DROP, HOLD };

struct scene {
    struct test_three three;
    struct world *world;
    struct replica_id view;
    bool forgets_soon;
    int map, slices, snapshots;   /* what happens to these on their way to the reader */
    struct replica_id slow_voter; /* It takes SLOW_STEP_MS for each part of a large delta. */
    uint64_t partial_steps;
};

static void configure(void *context, size_t node, struct gossip_peer_options *options)
{
    if (((struct scene *)context)->forgets_soon) {
        test_forget_soon(NULL, node, options);
        options->replication.log_bytes = 1;
    }
    options->quorum.partial_inodes_min = 0;
    options->quorum.slice_size_max = 1;
}

static int filter(void *context, size_t from, size_t to, enum gossip_module module, uint8_t type)
{
    const struct scene *scene = context;
    if (from == READER && module == GOSSIP_MODULE_REPLICATION)
        return scene->map;
    if (from != LAGGARD && module == GOSSIP_MODULE_QUORUM && type == QUORUM_SNAPSHOT)
        return scene->snapshots;
    return to == READER && module == GOSSIP_MODULE_QUORUM && type == QUORUM_SLICE ? scene->slices : PASS;
}

static void slow_down(void *context, size_t node)
{
    struct scene *scene = context;
    const struct gossip_peer *peer = world_peer(scene->world, node);

    if (peer == NULL || !replica_id_equal(&peer->table.self, &scene->slow_voter))
        return;

    const struct attached_volume *attached = attached_volume_find(&peer->table, &scene->three.volume);
    if (attached->partial_steps != scene->partial_steps)
        world_node_pause(scene->world, node, SLOW_STEP_MS);
    scene->partial_steps = attached->partial_steps;
}

static void begin(struct scene *scene)
{
    static const char *const PATHS[] = {"a", "d/a", "d/b", "d/c", "e/a", "z"};
    struct test_three *three = &scene->three;
    struct world_options options;
    world_options_default(&options);
    options.commit_timeout_ms = 30000;
    options.nodes = READER + 1;
    options.configure = configure;
    options.after_step = slow_down;
    options.context = scene;
    scene->world = three->world = test_world(&options);
    assert_true(world_cluster_begin(scene->world, 30000));
    assert_int_equal(world_cluster_create(scene->world, 0, "v", &three->volume), 0);
    assert_int_equal(world_cluster_enable_features(scene->world, 0, "v"), 0);
    for (size_t i = 0; i < READER; i++)
        assert_int_equal(world_view_open(scene->world, i, &three->volume, &three->views[i]), 0);
    for (size_t i = 0; i < sizeof PATHS / sizeof *PATHS; i++)
        test_put_text(scene->world, 0, &three->views[0], PATHS[i], "first");
    test_publish(three, 0, WORLD_SECRET, SECRET);
    assert_int_equal(test_tag_change(three, 0, REPLICA_TAG_CREATE), 0);
    world_network_set_filter(scene->world, filter, scene);
}

static const struct partial_layer *layer_of(const struct scene *scene)
{
    return quorum_partial_of_view(&world_peer(scene->world, READER)->quorum,
                                  world_view_find(scene->world, READER, &scene->view));
}

static void open_on_layer(struct scene *scene, const char *tag)
{
    struct world_call *call = world_partial_open_start(scene->world, READER, &scene->three.volume, tag);
    assert_int_equal(world_call_wait(scene->world, call), 0);
    scene->view = world_view_opened(call);
    assert_non_null(layer_of(scene));
}

static int await_path(struct scene *scene, const char *path)
{
    const int code =
        world_call_wait(scene->world, world_partial_await_start(scene->world, READER, &scene->view, path));
    world_partial_check(scene->world, READER, &scene->view);
    test_sound(scene->world);
    return code;
}

static void expect_file(struct scene *scene, const char *path, const char *text)
{
    assert_int_equal(await_path(scene, path), 0);
    test_expect_text(scene->world, READER, &scene->view, path, text);
}

static void change_files(struct scene *scene, size_t node)
{
    const struct replica_id *view = &scene->three.views[node];
    assert_int_equal(world_view_reload(scene->world, node, view), 0);
    assert_int_equal(world_edit_remove(scene->world, node, view, "e/a"), 0);
    test_put_text(scene->world, node, view, "d/new", "second");
    test_publish(&scene->three, node, "d/b", "second");
}

static void purge_secret(struct scene *scene)
{
    assert_int_equal(world_view_reload(scene->world, 0, &scene->three.views[0]), 0);
    assert_int_equal(world_call_wait(scene->world, world_purge_start(scene->world, 0, &scene->three.views[0],
                                                                     WORLD_SECRET)),
                     0);
}

static void end_scene(struct scene *scene)
{
    test_converge(scene->world, 120000);
    world_partial_check(scene->world, READER, &scene->view);
    test_three_end(&scene->three);
}

static void a_missing_slice_is_never_an_empty_one(void **state)
{
    struct scene scene = {.map = DROP};
    (void)state;
    begin(&scene);
    open_on_layer(&scene, NULL);
    expect_file(&scene, "d/a", "first");
    scene.slices = DROP;
    world_node_crash(scene.world, READER, true);
    world_node_boot(scene.world, READER);
    expect_file(&scene, "d/a", "first");
    assert_int_equal(await_path(&scene, "d"), REPLICA_E_UNAVAILABLE);
    scene.slices = PASS;
    assert_int_equal(await_path(&scene, "d"), 0);
    end_scene(&scene);
}

/* At first, only the voter that has missed the commit can describe a snapshot. */
static void the_snapshot_has_every_commit_that_has_returned(void **state)
{
    struct scene scene = {.map = DROP};
    (void)state;
    begin(&scene);
    open_on_layer(&scene, NULL); /* An isolated voter serves only readers that it has recorded. */
    world_run_for(scene.world, SETTLE_MS);
    scene.snapshots = DROP;
    world_link_cut(scene.world, 0, LAGGARD);
    world_link_cut(scene.world, 1, LAGGARD);
    test_publish(&scene.three, 0, "z", "second");
    struct world_call *call = world_partial_open_start(scene.world, READER, &scene.three.volume, NULL);
    world_run_for(scene.world, 4000);
    scene.snapshots = PASS;
    assert_int_equal(world_call_wait(scene.world, call), 0);
    scene.view = world_view_opened(call);
    expect_file(&scene, "z", "second");
    test_three_end(&scene.three);
}

static void another_voter_continues_the_snapshot(void **state)
{
    struct scene scene = {.map = DROP};
    size_t origin = 0;
    (void)state;
    begin(&scene);
    open_on_layer(&scene, NULL);
    for (struct replica_id store = world_store(scene.world, 0);
         !replica_id_equal(&store, &layer_of(&scene)->voter);)
        store = world_store(scene.world, ++origin);
    world_node_crash(scene.world, origin, false);
    change_files(&scene, (origin + 1) % READER);
    expect_file(&scene, "d/b", "first");
    expect_file(&scene, "e/a", "first");
    assert_int_equal(await_path(&scene, "d"), 0);
    scene.map = PASS;
    assert_int_equal(await_path(&scene, NULL), 0);
    test_three_end(&scene.three);
}

static void a_write_waits_and_the_view_keeps_its_snapshot(void **state)
{
    struct scene scene = {.map = DROP};
    (void)state;
    begin(&scene);
    open_on_layer(&scene, NULL);
    change_files(&scene, 0);
    struct world_call *rename = world_edit_rename_start(scene.world, READER, &scene.view, "d", "moved");
    world_run_for(scene.world, 1000);
    assert_int_equal(world_call_code(rename), WORLD_PENDING);
    scene.map = PASS;
    assert_int_equal(world_call_wait(scene.world, rename), 0);
    expect_file(&scene, "e/a", "first");
    assert_int_equal(world_view_commit(scene.world, READER, &scene.view), 0);
    test_see(&scene.three, 1, "moved/c", "first");
    end_scene(&scene);
}

static void an_expired_snapshot_fails_until_the_reload(void **state)
{
    struct scene scene = {.map = DROP, .forgets_soon = true};
    (void)state;
    begin(&scene);
    open_on_layer(&scene, NULL);
    change_files(&scene, 0);
    world_run_for(scene.world, EXPIRY_MS);
    assert_int_equal(await_path(&scene, "d/b"), REPLICA_E_STALE);
    scene.map = PASS;
    world_run_for(scene.world, SETTLE_MS);
    assert_int_equal(await_path(&scene, "e/a"), REPLICA_E_STALE);
    assert_int_equal(world_view_reload(scene.world, READER, &scene.view), 0);
    expect_file(&scene, "d/b", "second");
    end_scene(&scene);
}

static void an_expired_snapshot_of_a_deleted_volume_names_the_deletion(void **state)
{
    const struct gossip_control_request deletion = {.kind = GOSSIP_CONTROL_DELETE, .name = "v"};
    struct scene scene = {.map = DROP, .forgets_soon = true};
    (void)state;
    begin(&scene);
    open_on_layer(&scene, NULL);
    change_files(&scene, 0);
    world_run_for(scene.world, EXPIRY_MS);
    assert_int_equal(world_call_wait(scene.world, world_cluster_control(scene.world, 0, &deletion)), 0);
    world_run_for(scene.world, SETTLE_MS);
    assert_int_equal(await_path(&scene, "d/b"), REPLICA_E_DELETED);
    assert_int_equal(world_edit_put(scene.world, READER, &scene.view, "new", "text", 4), REPLICA_E_DELETED);
    test_three_end(&scene.three);
}

static void an_open_file_outlives_its_tag(void **state)
{
    static uint8_t bytes[2 * GOSSIP_CARRIED_MAX];
    struct scene scene = {.forgets_soon = true};
    struct replica_content_id content;
    (void)state;
    begin(&scene);
    replica_merkle_content(bytes, sizeof bytes, &content);
    assert_int_equal(world_edit_put(scene.world, 0, &scene.three.views[0], "large", bytes, sizeof bytes), 0);
    change_files(&scene, 0);
    assert_int_equal(test_tag_change(&scene.three, 0, REPLICA_TAG_MOVE), 0);
    open_on_layer(&scene, "t");
    world_open_file(scene.world, READER, &scene.three.volume, &content);
    world_run_for(scene.world, SETTLE_MS);
    test_publish(&scene.three, 0, "large", "replaced");
    assert_int_equal(test_tag_change(&scene.three, 0, REPLICA_TAG_DELETE), 0);
    world_run_for(scene.world, EXPIRY_MS);
    assert_true(world_open_is_leased(scene.world, READER, &scene.three.volume, &content));
    assert_int_equal(world_open_read(scene.world, READER, &scene.three.volume, &content), 0);
    world_link_isolate(scene.world, READER);
    expect_file(&scene, "d/b", "second");
    assert_int_equal(
        replica_volume_state(world_volume(scene.world, READER, &scene.three.volume))->ordered_seq, 0);
    test_three_end(&scene.three);
}

/* The node that would ask for confirmations is gone. */
static void the_reader_of_a_tag_notices_a_purge(void **state)
{
    struct scene scene = {0};
    (void)state;
    begin(&scene);
    open_on_layer(&scene, "t");
    expect_file(&scene, WORLD_SECRET, SECRET);
    world_link_cut(scene.world, 0, READER);
    purge_secret(&scene);
    world_node_crash(scene.world, 0, true);
    world_run_for(scene.world, EXPIRY_MS);
    assert_false(world_purge_finds(scene.world, READER, SECRET, strlen(SECRET)));
    expect_file(&scene, "z", "first");
    test_three_end(&scene.three);
}

static void a_late_slice_does_not_undo_a_purge(void **state)
{
    struct scene scene = {0};
    (void)state;
    begin(&scene);
    open_on_layer(&scene, "t");
    scene.slices = HOLD;
    (void)world_partial_await_start(scene.world, READER, &scene.view, WORLD_SECRET);
    world_run_for(scene.world, 100);
    scene.slices = DROP;
    purge_secret(&scene);
    world_run_for(scene.world, SETTLE_MS);
    scene.slices = PASS;
    world_network_release(scene.world);
    assert_int_equal(await_path(&scene, NULL), 0);
    assert_false(world_purge_finds(scene.world, READER, SECRET, strlen(SECRET)));
    end_scene(&scene);
}

static void follow_tag(struct scene *scene, uint64_t slices_max)
{
    assert_int_equal(world_view_reload(scene->world, READER, &scene->view), 0);
    assert_in_range(layer_of(scene)->slices, 1, slices_max);
    assert_int_equal(await_path(scene, NULL), 0);
}

/* There are more moves than a node has places for bundles. The first one finds the shown layer incomplete. */
static void a_moved_tag_comes_as_a_patch(void **state)
{
    struct scene scene = {0};
    (void)state;
    begin(&scene);
    change_files(&scene, 0);
    open_on_layer(&scene, "t");
    for (size_t i = 0; i < 40; i++) {
        test_publish(&scene.three, 0, "a", i % 2 == 0 ? "even" : "odd");
        assert_int_equal(test_tag_change(&scene.three, 0, REPLICA_TAG_MOVE), 0);
        follow_tag(&scene, 2 /* the counts, and the rebuilt names */);
    }
    end_scene(&scene);
}

/* The reader skips the tag's tree in the delta, so it asks long before the voter has applied the move. */
static void a_patch_waits_for_a_voter_that_is_applying_the_move(void **state)
{
    struct scene scene = {0};
    (void)state;
    begin(&scene);
    open_on_layer(&scene, "t");
    assert_int_equal(await_path(&scene, NULL), 0);

    for (size_t i = 0; i < 5000; i++) {
        char path[32];
        snprintf(path, sizeof path, "many/%zu", i);
        test_put_text(scene.world, 0, &scene.three.views[0], path, "");
    }
    test_publish(&scene.three, 0, "a", "second");
    world_run_for(scene.world, SETTLE_MS);

    const uint64_t began_ms = world_now(scene.world);
    scene.slow_voter = bundle_fetch_choose_voter(world_peer(scene.world, READER)->quorum.replication,
                                                 &scene.three.volume, &scene.slow_voter);
    const size_t mover = replica_id_equal(&world_peer(scene.world, 0)->table.self, &scene.slow_voter) ? 1 : 0;
    assert_int_equal(test_tag_change(&scene.three, mover, REPLICA_TAG_MOVE), 0);
    follow_tag(&scene, 100 /* far fewer than one for each file */);
    assert_true(world_now(scene.world) - began_ms > 12000 /* the limit for a bundle without progress */);
    test_three_end(&scene.three);
}

/* The first release is the tree of the base itself. */
static void a_release_comes_as_a_patch(void **state)
{
    const struct replica_view_version tag = {.kind = REPLICA_VIEW_TAG, .text = "t"};
    struct scene scene = {0};
    (void)state;
    begin(&scene);
    open_on_layer(&scene, "t");
    assert_int_equal(await_path(&scene, NULL), 0);
    struct replica_id tree = layer_of(&scene)->stored.snapshot.tree;
    for (size_t i = 0; i < 2; i++) {
        const struct gossip_peer_request request = {
            .kind = GOSSIP_PEER_VIEW_OPEN,
            .view_options = {.volume = scene.three.volume,
                             .sub = {"", 0},
                             .flags = REPLICA_VIEW_READ_ONLY,
                             .id = gossip_rpc_id(i + 1),
                             .version = replica_view_release_version(tag, &tree)}};
        struct world_call *call = world_call_request(scene.world, READER, &request);
        struct test_tagging next;
        assert_int_equal(world_call_wait(scene.world, call), 0);
        scene.view = request.view_options.id;
        assert_in_range(layer_of(&scene)->slices, 1, 2);
        test_publish(&scene.three, 0, "a", "changed");
        test_tag_prepare(&scene.three, 0, REPLICA_TAG_MOVE, &next);
        tree = next.view;
        assert_int_equal(test_tag_commit(&scene.three, 0, &next), 0);
    }
    test_expect_text(scene.world, READER, &scene.view, "a", "changed");
    test_converge(scene.world, 120000);
    test_three_end(&scene.three);
}

static void a_tag_comes_whole_once_its_base_has_expired(void **state)
{
    struct scene scene = {.forgets_soon = true};
    (void)state;
    begin(&scene);
    open_on_layer(&scene, "t");
    assert_int_equal(await_path(&scene, NULL), 0);
    change_files(&scene, 0);
    assert_int_equal(test_tag_change(&scene.three, 0, REPLICA_TAG_MOVE), 0);
    for (size_t node = 0; node < READER; node++) { /* The voters' views would keep the history. */
        struct replica_views *views = gossip_peer_views(world_peer(scene.world, node));
        for (size_t i = 0; i < replica_view_table_count(views); i++) {
            const struct replica_id view = replica_view_info(replica_view_table_at(views, i))->options.id;
            assert_int_equal(world_view_reload(scene.world, node, &view), 0);
        }
    }
    world_run_for(scene.world, 2 * (uint64_t)EXPIRY_MS);
    follow_tag(&scene, 20);
    assert_true(layer_of(&scene)->slices > 2);
    end_scene(&scene);
}

static void a_patch_does_not_undo_a_purge(void **state)
{
    struct scene scene = {0};
    (void)state;
    begin(&scene);
    open_on_layer(&scene, "t");
    assert_int_equal(await_path(&scene, NULL), 0);
    assert_int_equal(test_tag_change(&scene.three, 0, REPLICA_TAG_MOVE), 0);
    purge_secret(&scene);
    follow_tag(&scene, 20);
    world_run_for(scene.world, SETTLE_MS);
    assert_false(world_purge_finds(scene.world, READER, SECRET, strlen(SECRET)));
    end_scene(&scene);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_missing_slice_is_never_an_empty_one),
        cmocka_unit_test(the_snapshot_has_every_commit_that_has_returned),
        cmocka_unit_test(another_voter_continues_the_snapshot),
        cmocka_unit_test(a_write_waits_and_the_view_keeps_its_snapshot),
        cmocka_unit_test(an_expired_snapshot_fails_until_the_reload),
        cmocka_unit_test(an_expired_snapshot_of_a_deleted_volume_names_the_deletion),
        cmocka_unit_test(an_open_file_outlives_its_tag),
        cmocka_unit_test(the_reader_of_a_tag_notices_a_purge),
        cmocka_unit_test(a_late_slice_does_not_undo_a_purge),
        cmocka_unit_test(a_moved_tag_comes_as_a_patch),
        cmocka_unit_test(a_patch_waits_for_a_voter_that_is_applying_the_move),
        cmocka_unit_test(a_release_comes_as_a_patch),
        cmocka_unit_test(a_tag_comes_whole_once_its_base_has_expired),
        cmocka_unit_test(a_patch_does_not_undo_a_purge),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
