/* Tags (replica/tag.h): their op lists, views of them, and the reserved part of the map. */
#include "view_fixture.h"

#include "replica/hlc.h"
#include "replica/pin_path.h"
#include "replica/resolve.h"
#include "replica/tag_edit.h"
#include "replica/tag_note.h"
#include "replica/view_files.h"
#include "replica/view_reader.h"
#include "replica/view_sub.h"

#define ONE_LIST   REPLICA_TAG_LIST_SIZE
#define TINY_LISTS 150 /* bytes: about two ops */
#define ALL_LISTS  SIZE_MAX

static const struct replica_volume_state *state_of(struct fixture *fixture)
{
    return replica_volume_state(fixture->volume);
}

static struct replica_view *open_latest(struct fixture *fixture)
{
    return open_view(fixture, 100 + replica_view_table_count(fixture->views), "", 0);
}

/* NULL: there is no such tag. */
static struct replica_view *open_tag(struct fixture *fixture, const char *name)
{
    struct replica_view_options options = {.id = support_id(6, replica_view_table_count(fixture->views)),
                                           .volume = support_id(9, 9),
                                           .flags = REPLICA_VIEW_READ_ONLY,
                                           .snapshot = state_of(fixture)->applied_seq,
                                           .version.kind = REPLICA_VIEW_TAG};
    struct replica_tag_path root;
    struct replica_view *view;
    struct replica_id tree;
    if (replica_tag_find(replica_volume_map(fixture->volume), options.snapshot, name, &tree) != 0)
        return NULL;
    root = replica_tag_tree_path(&tree);
    options.sub = replica_tag_path_of(&root);
    strcpy(options.version.text, name);
    assert_int_equal(done(fixture, replica_view_open(fixture->views, &options, &fixture->log, &view)), 0);
    return view;
}

static struct replica_tag_edit_options plan(struct fixture *fixture, enum replica_tag_action action,
                                            const char *name, size_t list_size)
{
    struct replica_view *base = open_latest(fixture);
    return (struct replica_tag_edit_options){
        .source_name = "v1",
        .base = base,
        .source = action == REPLICA_TAG_DELETE || action == REPLICA_TAG_PART ? NULL : base,
        .action = action,
        .name = name,
        .tree = support_id(8, ++fixture->objects),
        .list_size = list_size};
}

/* Commits up to max lists of an edit. Returns their number, or an error. */
static int commit_lists(struct fixture *fixture, struct replica_tag_edit *edit, size_t max)
{
    for (size_t n = 0;; n++) {
        struct replica_op_list ops = {0};
        int rv = 0;
        while (n < max && (rv = replica_tag_edit_step(edit, 2, &ops)) == REPLICA_E_AGAIN)
            continue;
        if (rv != 0 || ops.op_count == 0) {
            replica_op_list_close(&ops);
            return rv != 0 ? rv : (int)n;
        }
        apply_list(fixture, &ops);
        replica_op_list_close(&ops);
    }
}

static int run_edit(struct fixture *fixture, struct replica_tag_edit_options options, size_t max)
{
    struct replica_tag_edit *edit = NULL;
    int rv = replica_tag_edit_new(&options, &edit);
    if (rv == 0)
        rv = commit_lists(fixture, edit, max);
    replica_tag_edit_destroy(&edit);
    return rv;
}

static int tag(struct fixture *fixture, enum replica_tag_action action, const char *name)
{
    return run_edit(fixture, plan(fixture, action, name, ONE_LIST), ALL_LISTS);
}

static void put_symlink(struct fixture *fixture, struct replica_view *view, const char *path,
                        const char *target)
{
    const struct replica_entry entry = {
        .kind = REPLICA_KIND_SYMLINK, .target = target, .target_size = strlen(target)};
    assert_int_equal(done(fixture, replica_view_put(view, support_path(path), &entry, &fixture->log)), 0);
}

/* Five inodes: two directories, a file with two names, and two others. */
static struct replica_view *fill(struct fixture *fixture)
{
    const struct replica_entry large = support_content_file(1, 1000);
    struct replica_view *view = open_latest(fixture);
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(mkdir_at(fixture, view, "d/e"), 0);
    assert_int_equal(put(fixture, view, "a", "one"), 0);
    assert_int_equal(put(fixture, view, "d/b", "shared"), 0);
    assert_int_equal(link_at(fixture, view, "d/b", "z"), 0);
    assert_int_equal(done(fixture, replica_view_put(view, support_path("d/e/large"), &large, &fixture->log)),
                     0);
    commit(fixture, view);
    reload(fixture, view);
    return view;
}

static void change(struct fixture *fixture, struct replica_view *view)
{
    assert_int_equal(put(fixture, view, "a", "two"), 0);
    assert_int_equal(write_at(fixture, view, "z", "changed"), 0);
    assert_int_equal(remove_at(fixture, view, "d/e/large"), 0);
    commit(fixture, view);
    reload(fixture, view);
}

static void expect_first_tree(struct replica_view *view)
{
    assert_non_null(view);
    assert_string_equal(list(view, ""), "a d/ z ");
    assert_string_equal(list(view, "d/e"), "large ");
    assert_string_equal(shown(view, "a"), "one*1");
    assert_string_equal(shown(view, "d/b"), "shared*2");
    assert_string_equal(shown(view, "z"), "shared*2");
}

static void a_tag_keeps_its_tree_and_counts_only_as_inodes(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = fill(fixture);
    const struct replica_totals before = state_of(fixture)->totals;
    assert_int_equal(tag(fixture, REPLICA_TAG_CREATE, "t"), 1);
    assert_int_equal(state_of(fixture)->totals.inodes, 2 * before.inodes + 2 /* its root and its pointer */);
    assert_int_equal(state_of(fixture)->totals.files, before.files);
    assert_int_equal(state_of(fixture)->totals.bytes, before.bytes);
    assert_int_equal(tag(fixture, REPLICA_TAG_CREATE, "t"), REPLICA_E_EXISTS);
    assert_int_equal(tag(fixture, REPLICA_TAG_MOVE, "t"), 1);
    assert_int_equal(tag(fixture, REPLICA_TAG_DELETE, "t"), 1);
    assert_int_equal(tag(fixture, REPLICA_TAG_DELETE, "t"), REPLICA_E_NOTFOUND);
    assert_memory_equal(&state_of(fixture)->totals, &before, sizeof before);
    assert_int_equal(tag(fixture, REPLICA_TAG_CREATE, "t"), 1);
    change(fixture, view);
    expect_first_tree(open_tag(fixture, "t"));
}

static void a_tag_in_several_commits_is_whole_after_each(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = fill(fixture), *seen;
    struct replica_tag_edit_options options;
    struct replica_tag_edit *edit;
    int before = 0, after = 0;
    assert_true(run_edit(fixture, plan(fixture, REPLICA_TAG_CREATE, "t", TINY_LISTS), ALL_LISTS) > 2);
    change(fixture, view);
    options = plan(fixture, REPLICA_TAG_MOVE, "t", TINY_LISTS);
    assert_int_equal(replica_tag_edit_new(&options, &edit), 0);
    while (commit_lists(fixture, edit, 1) == 1) {
        seen = open_tag(fixture, "t");
        if (strcmp(shown(seen, "a"), "one*1") == 0) {
            expect_first_tree(seen);
            before++;
            assert_true(tag(fixture, REPLICA_TAG_MOVE, "other") > 0); /* It leaves the growing tree alone. */
            continue;
        }
        assert_string_equal(list(seen, "d"), "b e/ ");
        assert_string_equal(shown(seen, "z"), "changed*2");
        after++;
    }
    assert_true(before > 1 && after > 1);
    assert_int_equal(replica_tag_edit_totals(edit).files, 3);
    replica_tag_edit_destroy(&edit);
    assert_true(run_edit(fixture, plan(fixture, REPLICA_TAG_DELETE, "t", TINY_LISTS), ALL_LISTS) > 2);
    assert_int_equal(tag(fixture, REPLICA_TAG_DELETE, "other"), 1);
    assert_int_equal(state_of(fixture)->totals.inodes, 4);
}

static void later_edits_remove_the_trees_that_no_pointer_names(void **state)
{
    struct fixture *fixture = *state;
    struct replica_tag_edit_options loser, options;
    uint64_t inodes, stamped_ms;
    fill(fixture);
    inodes = state_of(fixture)->totals.inodes;
    loser = plan(fixture, REPLICA_TAG_MOVE, "t", ONE_LIST);
    assert_int_equal(tag(fixture, REPLICA_TAG_MOVE, "t"), 1);
    assert_int_equal(run_edit(fixture, loser, ALL_LISTS), 1); /* It has not seen the other tree. */
    assert_int_equal(lost_versions(fixture), 0);
    assert_int_equal(run_edit(fixture, plan(fixture, REPLICA_TAG_DELETE, "t", TINY_LISTS), 2),
                     2); /* interrupted */
    assert_int_equal(run_edit(fixture, plan(fixture, REPLICA_TAG_CREATE, "u", TINY_LISTS), 2),
                     2); /* likewise */
    assert_null(open_tag(fixture, "u"));
    stamped_ms = replica_hlc_to_ms(state_of(fixture)->hlc_high);
    for (uint64_t age_ms = REPLICA_TAG_ABANDONED_MS - 1; age_ms <= REPLICA_TAG_ABANDONED_MS; age_ms++) {
        assert_true(state_of(fixture)->totals.inodes > inodes);
        assert_int_equal(tag(fixture, REPLICA_TAG_CREATE, "t"), 1);
        options = plan(fixture, REPLICA_TAG_DELETE, "t", ONE_LIST);
        options.now_ms = stamped_ms + age_ms;
        assert_int_equal(run_edit(fixture, options, ALL_LISTS), 1);
    }
    assert_int_equal(state_of(fixture)->totals.inodes, inodes);
}

static void a_collection_removes_an_incomplete_tree_once_its_writer_is_idle(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_id writers[] = {support_id(1, 2), support_id(1, 1), support_id(1, 1)};
    uint64_t inodes;
    fill(fixture);
    assert_int_equal(tag(fixture, REPLICA_TAG_CREATE, "t"), 1);
    inodes = state_of(fixture)->totals.inodes;
    assert_int_equal(run_edit(fixture, plan(fixture, REPLICA_TAG_CREATE, "u", TINY_LISTS), 2), 2);
    for (size_t i = 0; i < 3;
         i++) { /* another store; its own, since the time of its last commit; and since after that */
        struct replica_tag_edit_options options = plan(fixture, REPLICA_TAG_PART, "", ONE_LIST);
        options.idle = writers[i];
        options.idle_ms = i == 1 ? 0 : 1;
        assert_int_equal(run_edit(fixture, options, ALL_LISTS), i == 2);
    }
    assert_int_equal(state_of(fixture)->totals.inodes, inodes);
    expect_first_tree(open_tag(fixture, "t"));
}

static void a_view_follows_its_tag_durably_and_a_picture_can_look_ahead(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *writer = fill(fixture), *view, *reader;
    struct replica_view_picture *picture;
    bool moved;
    assert_int_equal(tag(fixture, REPLICA_TAG_CREATE, "t"), 1);
    view = open_tag(fixture, "t");
    change(fixture, writer);
    assert_int_equal(replica_view_sub_follow_tag(view, state_of(fixture)->applied_seq, &moved), 0);
    assert_false(moved);
    assert_int_equal(tag(fixture, REPLICA_TAG_MOVE, "t"), 1);
    assert_int_equal(replica_view_picture_new(view, &picture), 0);
    replica_view_picture_advance(picture, state_of(fixture)->applied_seq, covers, fixture);
    assert_int_equal(replica_view_reader_new(picture, &reader), 0);
    assert_string_equal(shown(reader, "a"), "two*1");
    replica_view_reader_destroy(&reader);
    replica_view_picture_destroy(&picture);
    expect_first_tree(view);
    assert_int_equal(replica_view_sub_follow_tag(view, state_of(fixture)->applied_seq, &moved), 0);
    assert_true(moved);
    reload(fixture, view);
    assert_int_equal(tag(fixture, REPLICA_TAG_DELETE, "t"), 1);
    view = restart(fixture, view);
    assert_int_equal(replica_view_sub_follow_tag(view, state_of(fixture)->applied_seq, &moved),
                     REPLICA_E_NOTFOUND);
    assert_string_equal(shown(view, "a"), "two*1");
    assert_true(replica_view_sub_matches(view, support_path("")));
}

static int count_file(void *context, struct replica_path path, const struct replica_entry *entry)
{
    (void)entry;
    assert_false(replica_tag_is_reserved(path));
    ++*(int *)context;
    return 0;
}

static int resolve(struct fixture *fixture, const char *path)
{
    struct replica_resolved resolved;
    struct replica_version version;
    int rv;
    replica_version_init(&version);
    rv = replica_resolve_in_map(replica_volume_map(fixture->volume), UINT64_MAX, support_path(path),
                                &resolved, &version);
    replica_version_close(&version);
    assert_null(strstr(resolved.reason, "/trees/"));
    return rv;
}

static void users_cannot_reach_the_reserved_part(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = fill(fixture);
    struct replica_buffer position = {0};
    size_t reads = 0;
    int files = 0;
    put_symlink(fixture, view, "in", REPLICA_TAG_POINTERS "/t");
    put_symlink(fixture, view, "d/out", "../..");
    put_symlink(fixture, view, "d/up", "../a");
    commit(fixture, view);
    assert_int_equal(tag(fixture, REPLICA_TAG_CREATE, "t"), 1);
    reload(fixture, view);
    assert_string_equal(list(view, ""), "a d/ in z ");
    assert_string_equal(shown(view, REPLICA_TAG_POINTERS "/t"), "-");
    assert_int_equal(mkdir_at(fixture, view, REPLICA_TAG_HOME), REPLICA_E_INVALID);
    assert_int_equal(link_at(fixture, view, "a", "d/" REPLICA_TAG_HOME), REPLICA_E_INVALID);
    assert_int_equal(rename_at(fixture, view, "d", REPLICA_TAG_HOME), REPLICA_E_INVALID);
    assert_int_equal(rename_at(fixture, view, REPLICA_TAG_HOME, "mine"), REPLICA_E_NOTFOUND);
    assert_int_equal(remove_whole_at(fixture, view, REPLICA_TAG_HOME), REPLICA_E_NOTFOUND);
    assert_int_equal(resolve(fixture, "in/a"), REPLICA_E_NOTFOUND);
    assert_int_equal(resolve(fixture, REPLICA_TAG_POINTERS "/t/d/up"), 0);
    assert_int_equal(resolve(fixture, REPLICA_TAG_POINTERS "/t/d/out"), REPLICA_E_INVALID);
    while (replica_view_files(view, support_path(""), &position, 2, &reads, count_file, &files) ==
           REPLICA_E_AGAIN)
        continue;
    assert_int_equal(files, 7);
    replica_buffer_close(&position);
}

static void a_tree_leads_back_to_its_pointer(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_map *map = replica_volume_map(fixture->volume);
    char name[REPLICA_TAG_NAME_MAX + 1];
    struct replica_version pointer;
    struct replica_path found;
    struct replica_id tree;
    fill(fixture);
    assert_int_equal(tag(fixture, REPLICA_TAG_CREATE, "first"), 1);
    assert_int_equal(tag(fixture, REPLICA_TAG_CREATE, "second"), 1);
    assert_int_equal(replica_tag_find(map, UINT64_MAX, "second", &tree), 0);
    assert_int_equal(replica_tag_find_name(map, &tree, name), 0);
    assert_string_equal(name, "second");
    replica_version_init(&pointer);
    assert_int_equal(
        replica_map_lookup(map, support_path(REPLICA_TAG_POINTERS "/second"), UINT64_MAX, &pointer), 0);
    assert_int_equal(replica_tag_pointer_totals(&pointer.entry).bytes, 1000 + 3 + 2 * 6);
    assert_string_equal(replica_tag_note_of(&pointer.entry).source, "v1");
    replica_version_close(&pointer);
    assert_true(replica_tag_of_pointer(support_path(REPLICA_TAG_POINTERS "/second"), &found));
    assert_false(replica_tag_of_pointer(support_path(REPLICA_TAG_POINTERS "/second/a"), &found));
    assert_int_equal(tag(fixture, REPLICA_TAG_DELETE, "second"), 1);
    assert_int_equal(replica_tag_find_name(map, &tree, name), REPLICA_E_NOTFOUND);
}

static void a_record_carries_a_valid_tag_change_only(void **state)
{
    struct replica_delta delta = {.commit = support_id(2, 1), .ops = (const uint8_t *)""}, read;
    const char *const names[] = {"v1.0", "no/slash"};
    (void)state;
    for (size_t i = 0; i < 2; i++) {
        struct replica_buffer record = {0};
        delta.tag = (struct replica_tag_change){.action = REPLICA_TAG_MOVE, .base.hlc = 7};
        strcpy(delta.tag.name, names[i]);
        replica_delta_pack(&record, &delta);
        assert_int_equal(replica_delta_decode(record.data, record.size, &read), 0);
        assert_int_equal(read.tag.action, i == 0 ? REPLICA_TAG_MOVE : REPLICA_TAG_NONE);
        assert_string_equal(read.tag.name, i == 0 ? "v1.0" : "");
        assert_int_equal(read.tag.base.hlc, i == 0 ? 7 : 0);
        replica_buffer_close(&record);
    }
}

static void a_pin_path_names_its_version(void **state)
{
    const struct replica_view_version versions[] = {{.kind = REPLICA_VIEW_LATEST},
                                                    {.kind = REPLICA_VIEW_TAG, .text = "t"},
                                                    {.kind = REPLICA_VIEW_COMMIT, .text = "3f9a"}};
    (void)state;
    for (size_t i = 0; i < 3; i++) {
        char text[REPLICA_PATH_MAX + 1];
        struct replica_pin_path pin;
        struct replica_path whole;
        assert_int_equal(replica_pin_path_join(&versions[i], support_path("d/e"), text, &whole), 0);
        pin = replica_pin_path_split(whole);
        assert_string_equal(pin.version, versions[i].text);
        assert_int_equal(pin.is_cut, i == 2);
        assert_int_equal(replica_bytes_compare(pin.path.text, pin.path.size, "d/e", 3), 0);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_tag_keeps_its_tree_and_counts_only_as_inodes),
        TEST(a_tag_in_several_commits_is_whole_after_each),
        TEST(later_edits_remove_the_trees_that_no_pointer_names),
        TEST(a_collection_removes_an_incomplete_tree_once_its_writer_is_idle),
        TEST(a_view_follows_its_tag_durably_and_a_picture_can_look_ahead),
        TEST(users_cannot_reach_the_reserved_part),
        TEST(a_tree_leads_back_to_its_pointer),
        cmocka_unit_test(a_record_carries_a_valid_tag_change_only),
        cmocka_unit_test(a_pin_path_names_its_version),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
