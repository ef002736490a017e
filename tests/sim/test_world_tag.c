/* Tags in a cluster: exclusive creation , views of tags, and pins of versions. */
#include "tag_support.h"

#include "peer/peer.h"
#include "replica/error.h"
#include "replica/pin_path.h"
#include "replica/tag_edit.h"
#include "sim/lean.h"
#include "sim/tag.h"
#include "volume/quorum/quorum.h"

#include <stdio.h>

#define WRITER 3 /* the two caches */
#define RIVAL  4
#define LARGE  (2 * GOSSIP_CARRIED_MAX)

static void begin_cluster(struct test_three *three, uint64_t seed)
{
    test_three_default(three, seed, 5 /* nodes */);
    test_publish(three, 0, "file", "first");
}

static void exactly_one_of_concurrent_creations_succeeds(void **state)
{
    (void)state;
    for (uint64_t seed = 1; seed <= 10; seed++) {
        struct world_call *calls[2];
        struct test_tagging taggings[2];
        struct test_three three;
        begin_cluster(&three, seed);
        if (seed % 2 == 0)
            world_node_crash(three.world, 2, false);
        for (size_t i = 0; i < 2; i++)
            test_tag_prepare(&three, WRITER + i, REPLICA_TAG_CREATE, &taggings[i]);
        for (size_t i = 0; i < 2; i++)
            calls[i] = test_tag_start(&three, WRITER + i, &taggings[i]);
        const int first = world_call_wait(three.world, calls[0]),
                  second = world_call_wait(three.world, calls[1]);
        assert_true(first == 0 || second == 0);
        assert_int_equal(first + second, REPLICA_E_CONFLICT);
        test_three_end(&three);
    }
}

static void a_voter_that_missed_the_deletion_accepts_the_name_again(void **state)
{
    struct test_tagging again;
    struct test_three three;
    (void)state;
    begin_cluster(&three, 1);
    assert_int_equal(test_tag_change(&three, WRITER, REPLICA_TAG_CREATE), 0);
    world_run_for(three.world, 2000);
    world_link_isolate(three.world, 2);
    assert_int_equal(test_tag_change(&three, WRITER, REPLICA_TAG_DELETE), 0);
    test_tag_prepare(&three, WRITER, REPLICA_TAG_CREATE, &again);
    world_link_isolate(three.world, 1);
    world_link_rejoin(three.world, 2);
    assert_int_equal(test_tag_commit(&three, WRITER, &again), 0);
    test_three_end(&three);
}

/* Moves the tag "t" as `tag --force` does, on the snapshot of that view. */
static int force_move(struct test_three *three, size_t node, const struct replica_id *id)
{
    struct replica_view *view = world_view_find(three->world, node, id);
    const struct replica_tag_edit_options options = {.base = view,
                                                     .source = view,
                                                     .action = REPLICA_TAG_MOVE,
                                                     .name = "t",
                                                     .tree = *id,
                                                     .list_size = REPLICA_TAG_LIST_SIZE,
                                                     .keeps_times = true};
    struct replica_op_list ops = {.op_count = 0};
    struct replica_buffer conditions = {0};
    struct replica_tag_edit *edit;

    assert_int_equal(replica_tag_edit_new(&options, &edit), 0);
    while (replica_tag_edit_step(edit, 100 /* names */, &ops) == REPLICA_E_AGAIN)
        continue;
    assert_int_equal(replica_tag_edit_add_conditions(edit, &conditions), 0);
    replica_tag_edit_destroy(&edit);

    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_COMMIT, .view = *id, .ops = &ops, .conditions = &conditions};
    struct world_call *call = world_call_request(three->world, node, &request);
    replica_op_list_close(&ops);
    replica_buffer_close(&conditions);
    return world_call_wait(three->world, call);
}

static struct replica_id open_with_trees(struct test_three *three, size_t node)
{
    struct replica_id view;

    (void)world_lean_want_trees(three->world, node, &three->volume);
    assert_int_equal(world_view_open(three->world, node, &three->volume, &view), 0);
    return view;
}

/* The times in a pointer build on the previous pointer, so a move that has missed one must start again. */
static void a_forced_move_cannot_pass_over_a_rival(void **state)
{
    static const enum replica_tag_action RIVAL_ACTIONS[] = {REPLICA_TAG_CREATE, REPLICA_TAG_MOVE,
                                                            REPLICA_TAG_DELETE};
    struct test_three three;
    (void)state;

    begin_cluster(&three, 1);
    for (size_t i = 0; i < sizeof RIVAL_ACTIONS / sizeof *RIVAL_ACTIONS; i++) {
        const struct replica_id stale = open_with_trees(&three, WRITER);
        assert_int_equal(test_tag_change(&three, RIVAL, RIVAL_ACTIONS[i]), 0);
        assert_int_equal(force_move(&three, WRITER, &stale), REPLICA_E_CONFLICT);

        const struct replica_id latest = open_with_trees(&three, WRITER);
        assert_int_equal(force_move(&three, WRITER, &latest), 0);
    }
    test_three_end(&three);
}

static void voters_refuse_an_ordinary_commit_of_reserved_paths(void **state)
{
    struct test_tagging disguised;
    struct test_three three;
    (void)state;
    begin_cluster(&three, 1);
    test_tag_prepare(&three, WRITER, REPLICA_TAG_MOVE, &disguised);
    disguised.ops.tag.action = REPLICA_TAG_NONE;
    assert_int_equal(test_tag_commit(&three, WRITER, &disguised), REPLICA_E_READONLY);
    test_three_end(&three);
}

/* Views and pins */

static int open_version(struct test_three *three, enum replica_view_version_kind kind, const char *text,
                        const char *label, struct replica_id *ret_view)
{
    struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_VIEW_OPEN,
        .view_options = {
            .volume = three->volume, .sub = {"", 0}, .flags = REPLICA_VIEW_READ_ONLY, .version.kind = kind}};
    int code;
    strcpy(request.view_options.version.text, text);
    strcpy(request.view_options.label, label);
    code = world_call_wait(three->world, world_call_request(three->world, RIVAL, &request));
    if (code == 0)
        *ret_view =
            replica_view_info(replica_view_find_label(gossip_peer_views(world_peer(three->world, RIVAL)),
                                                      &three->volume, label))
                ->options.id;
    return code;
}

static int reload_view(struct test_three *three, const struct replica_id *view)
{
    const struct gossip_peer_request request = {.kind = GOSSIP_PEER_RELOAD, .view = *view};
    return world_call_wait(three->world, world_call_request(three->world, RIVAL, &request));
}

static struct replica_entry entry_in(struct test_three *three, const struct replica_id *view,
                                     struct replica_stamp *ret_stamp)
{
    struct replica_version version;
    struct replica_entry entry;
    replica_version_init(&version);
    assert_int_equal(replica_view_lookup(world_view_find(three->world, RIVAL, view),
                                         (struct replica_path){"file", 4}, &version),
                     0);
    entry = version.entry;
    if (ret_stamp != NULL)
        *ret_stamp = version.stamp;
    replica_version_close(&version);
    return entry;
}

static void a_reload_resolves_the_tag_again(void **state)
{
    struct test_three three;
    struct replica_id view;
    (void)state;
    begin_cluster(&three, 1);
    assert_int_equal(open_version(&three, REPLICA_VIEW_TAG, "t", "reader", &view), REPLICA_E_NOTFOUND);
    assert_int_equal(test_tag_change(&three, WRITER, REPLICA_TAG_CREATE), 0);
    assert_int_equal(open_version(&three, REPLICA_VIEW_TAG, "t", "reader", &view), 0);
    test_publish(&three, 0, "file", "the second");
    assert_int_equal(reload_view(&three, &view), 0);
    assert_int_equal(entry_in(&three, &view, NULL).size, strlen("first"));
    assert_int_equal(test_tag_change(&three, WRITER, REPLICA_TAG_MOVE), 0);
    assert_int_equal(reload_view(&three, &view), 0);
    world_node_crash(three.world, RIVAL, false);
    world_node_boot(three.world, RIVAL);
    assert_int_equal(test_tag_change(&three, WRITER, REPLICA_TAG_DELETE), 0);
    assert_int_equal(reload_view(&three, &view), REPLICA_E_NOTFOUND);
    assert_int_equal(entry_in(&three, &view, NULL).size, strlen("the second"));
    test_three_end(&three);
}

static struct replica_content_id publish_large(struct test_three *three, uint64_t seed,
                                               struct replica_stamp *ret_stamp)
{
    static uint8_t bytes[LARGE];
    test_fill(bytes, sizeof bytes, seed);
    assert_int_equal(world_edit_put(three->world, 0, &three->views[0], "file", bytes, sizeof bytes), 0);
    assert_int_equal(world_view_commit(three->world, 0, &three->views[0]), 0);
    assert_int_equal(world_view_reload(three->world, RIVAL, &three->views[RIVAL]), 0);
    return entry_in(three, &three->views[RIVAL], ret_stamp).blob.content;
}

static void pin_path(struct test_three *three, const char *path)
{
    const struct gossip_peer_request request = {
        .kind = GOSSIP_PEER_PIN, .volume = three->volume, .path = {path, strlen(path)}};
    assert_int_equal(world_call_wait(three->world, world_call_request(three->world, RIVAL, &request)), 0);
}

static bool is_pinned(struct test_three *three, const struct replica_content_id *content)
{
    bool pinned;
    assert_int_equal(world_view_reload(three->world, RIVAL, &three->views[RIVAL]), 0);
    world_run_for(three->world, 1000); /* The pin of a tag makes the cache fetch the trees. */
    assert_int_equal(
        retention_pins_keep(&world_peer(three->world, RIVAL)->retention, PIN_ANY, content, &pinned), 0);
    return pinned;
}

static void a_pin_keeps_the_data_of_its_own_version_only(void **state)
{
    char commit[2 * REPLICA_ID_SIZE + 1], root[REPLICA_VIEW_LABEL_MAX + 1];
    struct replica_content_id first, second;
    struct replica_stamp stamp;
    struct test_three three;
    struct replica_id view;
    (void)state;
    begin_cluster(&three, 1);
    first = publish_large(&three, 1, &stamp);
    assert_int_equal(test_tag_change(&three, WRITER, REPLICA_TAG_CREATE), 0);
    second = publish_large(&three, 2, NULL);
    pin_path(&three, "");
    pin_path(&three, REPLICA_TAG_POINTERS "/t/other");
    assert_true(is_pinned(&three, &second));
    assert_false(is_pinned(&three, &first));
    pin_path(&three, REPLICA_TAG_POINTERS "/t/file");
    assert_true(is_pinned(&three, &first));
    assert_int_equal(test_tag_change(&three, WRITER, REPLICA_TAG_MOVE), 0);
    publish_large(&three, 3, NULL);
    assert_true(is_pinned(&three, &second));
    assert_false(is_pinned(&three, &first));
    replica_id_format(&stamp.commit, commit);
    snprintf(root, sizeof root, REPLICA_PIN_PATH_CUTS "/%s", commit);
    assert_int_equal(open_version(&three, REPLICA_VIEW_COMMIT, commit, root, &view), 0);
    assert_true(
        replica_pin_path_owns(&replica_view_info(world_view_find(three.world, RIVAL, &view))->options));
    assert_false(is_pinned(&three, &first));
    pin_path(&three, root);
    assert_true(is_pinned(&three, &first));
    test_three_end(&three);
}

/* Shared tags. An oracle compares each of them with the tree that was tagged. */

static void begin_shared(struct test_three *three)
{
    begin_cluster(three, 1);
    const char *name =
        gossip_control_volume(gossip_peer_control(world_peer(three->world, 0)), &three->volume)->name;
    for (size_t node = 0; node < 3; node++)
        assert_int_equal(world_tag_enable_shared(three->world, node, name), 0);
}

static int edit_shared(struct test_three *three, size_t node, const char *name,
                       enum replica_tag_action action, uint64_t number)
{
    struct replica_id view;
    assert_int_equal(world_view_open(three->world, node, &three->volume, &view), 0);
    return world_call_wait(three->world, world_tag_start(three->world, node, &view, name, action, number));
}

static void a_shared_tag_cannot_build_on_removed_records(void **state)
{
    struct test_three three;
    struct replica_id stale;
    (void)state;
    begin_shared(&three);
    assert_int_equal(edit_shared(&three, 0, "old", REPLICA_TAG_MOVE, 1), 0);
    assert_int_equal(world_view_open(three.world, 1, &three.volume, &stale), 0);
    assert_int_equal(edit_shared(&three, 0, "old", REPLICA_TAG_DELETE, 2), 0);
    assert_int_equal(
        world_call_wait(three.world, world_tag_start(three.world, 1, &stale, "new", REPLICA_TAG_MOVE, 3)),
        REPLICA_E_CONFLICT);
    assert_int_equal(edit_shared(&three, 1, "new", REPLICA_TAG_MOVE, 4), 0);
    test_three_end(&three);
}

static void a_dead_writer_blocks_no_shared_tag(void **state)
{
    struct test_three three;
    (void)state;
    begin_shared(&three);
    for (char name[] = "a"; name[0] < 'g'; name[0]++)
        test_publish(&three, 0, name, "data");
    assert_int_equal(edit_shared(&three, 0, "t", REPLICA_TAG_CREATE, WORLD_TAG_STOPS), 0);
    world_node_crash(three.world, 0, false);
    test_publish(&three, 1, "a", "changed");
    assert_int_equal(edit_shared(&three, 2, "t", REPLICA_TAG_CREATE, 2 * WORLD_TAG_STOPS), 0);
    assert_int_equal(edit_shared(&three, 1, "t", REPLICA_TAG_CREATE, 2), 0);
    assert_int_equal(edit_shared(&three, 2, "missing", REPLICA_TAG_DELETE, 4),
                     0); /* It collects both partial generations. */
    test_three_end(&three);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_shared_tag_cannot_build_on_removed_records),
        cmocka_unit_test(a_dead_writer_blocks_no_shared_tag),
        cmocka_unit_test(exactly_one_of_concurrent_creations_succeeds),
        cmocka_unit_test(a_voter_that_missed_the_deletion_accepts_the_name_again),
        cmocka_unit_test(a_forced_move_cannot_pass_over_a_rival),
        cmocka_unit_test(voters_refuse_an_ordinary_commit_of_reserved_paths),
        cmocka_unit_test(a_reload_resolves_the_tag_again),
        cmocka_unit_test(a_pin_keeps_the_data_of_its_own_version_only),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
