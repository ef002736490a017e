/* Both writers find a directory that one of them removes without seeing the other's files. */
#include "replica/view_unseen.h"
#include "view_fixture.h"

#define TEXT_MAX 256

/* The notes of the one node on which all views are. */
static struct {
    struct replica_unseen unseen;
    uint64_t now_ms;
    char found[TEXT_MAX];
} node;

static const struct replica_volume *find_volume(void *context, const struct replica_id *volume)
{
    (void)volume;
    return ((struct fixture *)context)->volume;
}

static void append_path(void *context, const struct replica_id *volume, struct replica_path directory)
{
    const size_t at = strlen(node.found);
    (void)context;
    (void)volume;
    snprintf(node.found + at, TEXT_MAX - at, "%.*s ", (int)directory.size, directory.text);
}

static struct replica_unseen_check begin_check(struct fixture *fixture)
{
    node.found[0] = '\0';
    return (struct replica_unseen_check){fixture->views, node.now_ms, 10 /* reads */,
                                         find_volume,    append_path, fixture};
}

static const char *commit_and_check(struct fixture *fixture, struct replica_view *view)
{
    struct replica_unseen_check check = begin_check(fixture);
    commit(fixture, view);
    assert_int_equal(replica_view_unseen_take(&node.unseen, view, &check), 0);
    return node.found;
}

static const char *check_after(struct fixture *fixture, uint64_t delay_ms)
{
    node.now_ms += delay_ms;
    struct replica_unseen_check check = begin_check(fixture);
    assert_int_equal(replica_view_unseen_check(&node.unseen, &check), 0);
    return node.found;
}

/* All notes end after a day, and none of those that are left finds anything. */
static void assert_nothing_more(struct fixture *fixture)
{
    for (size_t i = 0; i < 10; i++)
        assert_string_equal(check_after(fixture, REPLICA_VIEW_UNSEEN_WATCH_MS), "");
    assert_int_equal(node.unseen.list.n, 0);
    replica_view_unseen_close(&node.unseen);
}

static size_t count_reported(struct replica_view *view)
{
    struct replica_pack_reader reader;
    struct replica_buffer out;
    size_t n;
    replica_buffer_init(&out);
    replica_view_unseen_report(view, &out);
    replica_pack_reader_init(&reader, out.data, out.size);
    assert_int_equal(replica_pack_read_array(&reader, SIZE_MAX, &n), 0);
    replica_buffer_close(&out);
    return n;
}

static void write_shard(struct fixture *fixture, struct replica_view *view, const char *path)
{
    assert_int_equal(mkdir_at(fixture, view, "tmp"), 0);
    assert_int_equal(mkdir_at(fixture, view, "tmp/deep"), 0);
    assert_int_equal(put(fixture, view, path, "shard"), 0);
}

/* The commit has no op for the old name, because only this view has seen its directory. */
static void a_directory_that_was_never_committed_is_found(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *first = open_view(fixture, 1, "", 0), *second = open_view(fixture, 2, "", 0);
    write_shard(fixture, first, "tmp/deep/0");
    write_shard(fixture, second, "tmp/deep/1");
    assert_string_equal(commit_and_check(fixture, second), "");
    assert_int_equal(rename_at(fixture, first, "tmp", "done"), 0);
    assert_string_equal(commit_and_check(fixture, first), "tmp ");
    /* A later commit does not find it again, and it is reported once. */
    assert_int_equal(put(fixture, first, "other", "file"), 0);
    assert_string_equal(commit_and_check(fixture, first), "");
    assert_int_equal(count_reported(first), 1);
    assert_int_equal(count_reported(first), 0);
    assert_nothing_more(fixture);
}

static void a_directory_that_is_removed_whole_is_found_until_the_view_reloads(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *first = open_view(fixture, 1, "", 0), *second;
    write_shard(fixture, first, "tmp/deep/0");
    commit(fixture, first);
    second = open_view(fixture, 2, "", 0);
    assert_int_equal(put(fixture, second, "tmp/deep/1", "shard"), 0);
    commit(fixture, second);
    assert_int_equal(remove_whole_at(fixture, first, "tmp"), 0);
    assert_string_equal(commit_and_check(fixture, first), "tmp ");
    reload(fixture, first);
    assert_int_equal(rename_by(fixture, first, "tmp", "done", 0 /* whole */), 0);
    assert_string_equal(commit_and_check(fixture, first), "");
    assert_nothing_more(fixture);
}

static void a_removal_that_was_thawed_and_undone_is_forgotten(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct replica_buffer ops;
    struct replica_delta delta;
    write_shard(fixture, view, "tmp/0");
    commit(fixture, view);
    assert_int_equal(rename_at(fixture, view, "tmp", "done"), 0);
    assert_int_equal(freeze(fixture, view), 0);
    replica_buffer_init(&ops);
    build_delta(fixture, view, &ops, &delta);
    replica_buffer_close(&ops);
    assert_int_equal(done(fixture, replica_view_commit_thaw(view, &fixture->log)), 0);
    assert_int_equal(rename_at(fixture, view, "done", "tmp"), 0);
    assert_string_equal(commit_and_check(fixture, view), "");
    assert_nothing_more(fixture);
}

static void a_file_that_is_committed_after_the_rename_is_found_by_both_writers(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *first = open_view(fixture, 1, "", 0), *second;
    write_shard(fixture, first, "tmp/deep/0");
    commit(fixture, first);
    second = open_view(fixture, 2, "", 0);
    assert_int_equal(put(fixture, second, "tmp/deep/1", "shard"), 0);
    assert_int_equal(rename_at(fixture, first, "tmp", "done"), 0);
    assert_string_equal(commit_and_check(fixture, first), "");
    assert_string_equal(commit_and_check(fixture, second), "tmp/deep ");
    assert_string_equal(check_after(fixture, 999), "");
    assert_string_equal(check_after(fixture, 1), "tmp ");
    assert_nothing_more(fixture);
}

static void a_directory_that_is_created_without_seeing_its_removal_is_found(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *first = open_view(fixture, 1, "", 0), *second = open_view(fixture, 2, "", 0);
    write_shard(fixture, first, "tmp/deep/0");
    write_shard(fixture, second, "tmp/deep/1");
    commit(fixture, first);
    assert_int_equal(rename_at(fixture, first, "tmp/deep", "done"), 0);
    assert_string_equal(commit_and_check(fixture, first), "");
    reload(fixture, second); /* as a following mount does */
    assert_string_equal(commit_and_check(fixture, second), "tmp/deep ");
    assert_nothing_more(fixture);
}

static void a_writer_that_goes_on_after_a_reload_has_shown_the_removal_finds_it(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *first = open_view(fixture, 1, "", 0), *second;
    write_shard(fixture, first, "tmp/0");
    commit(fixture, first);
    second = open_view(fixture, 2, "", 0);
    assert_int_equal(put(fixture, second, "tmp/1", "shard"), 0);
    assert_int_equal(rename_at(fixture, first, "tmp", "done"), 0);
    commit(fixture, first);
    reload(fixture, second);
    assert_int_equal(put(fixture, second, "tmp/2", "shard"), 0);
    assert_string_equal(commit_and_check(fixture, second), "tmp ");
    assert_nothing_more(fixture);
}

static void a_name_that_is_used_again_after_its_removal_is_not_split(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *views[2] = {open_view(fixture, 1, "", 0), open_view(fixture, 2, "", 0)};
    for (size_t i = 0; i < 4; i++) {
        struct replica_view *writer = views[i / 2], *remover = views[(i + 1) / 2 % 2];
        reload(fixture, writer);
        write_shard(fixture, writer, "tmp/deep/0");
        assert_string_equal(commit_and_check(fixture, writer), "");
        assert_string_equal(check_after(fixture, 1000000), "");
        reload(fixture, remover);
        assert_int_equal(remove_whole_at(fixture, remover, "tmp"), 0);
        assert_string_equal(commit_and_check(fixture, remover), "");
    }
    assert_nothing_more(fixture);
}

static void a_directory_that_its_writer_renames_back_is_not_split(void **state)
{
    struct fixture *fixture = *state;
    assert_int_equal(replica_view_unseen_load(&node.unseen, fixture->views), 0);
    struct replica_view *view = open_view(fixture, 1, "", 0);

    write_shard(fixture, view, "tmp/deep/0");
    assert_int_equal(rename_at(fixture, view, "tmp", "away"), 0);
    assert_string_equal(commit_and_check(fixture, view), "");

    assert_int_equal(rename_at(fixture, view, "away", "tmp"), 0);
    assert_string_equal(commit_and_check(fixture, view), "");
    assert_nothing_more(fixture);
}

static void a_search_that_runs_out_of_reads_continues(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *first = open_view(fixture, 1, "", 0), *second;
    char path[TEXT_MAX];
    assert_int_equal(mkdir_at(fixture, first, "tmp"), 0);
    for (int i = 10; i < 25; i++) {
        snprintf(path, sizeof path, "tmp/%d", i);
        assert_int_equal(mkdir_at(fixture, first, path), 0);
        snprintf(path, sizeof path, "tmp/%d/0", i);
        assert_int_equal(put(fixture, first, path, "shard"), 0);
    }
    commit(fixture, first);
    second = open_view(fixture, 2, "", 0);
    assert_int_equal(put(fixture, second, "tmp/24/1", "shard"), 0);
    commit(fixture, second);
    assert_int_equal(remove_whole_at(fixture, first, "tmp"), 0);
    assert_string_equal(commit_and_check(fixture, first), "");
    assert_string_equal(check_after(fixture, 0), "tmp ");
    assert_nothing_more(fixture);
}

static void own_commits_are_not_counted_as_unseen(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *writer = open_view(fixture, 1, "", 0), *reader = open_view(fixture, 2, "", 0);
    write_shard(fixture, writer, "tmp/0");
    commit(fixture, writer);
    assert_int_equal(replica_view_unseen_commits(writer, fixture->volume), 0);
    assert_int_equal(replica_view_unseen_commits(reader, fixture->volume), 1);
}

static void save_notes(struct fixture *fixture)
{
    replica_view_unseen_save(&node.unseen, &fixture->log);
    done(fixture, 0);
}

static struct replica_view *restart_node(struct fixture *fixture, struct replica_view *view)
{
    save_notes(fixture);
    view = restart(fixture, view);
    replica_view_unseen_close(&node.unseen);
    assert_int_equal(replica_view_unseen_load(&node.unseen, fixture->views), 0);
    return view;
}

/* Only the late writer can find this split. It restarts before, during and after its commit, and before the report. */
static void a_restart_at_any_point_keeps_the_report(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *first = open_view(fixture, 1, "", 0), *late = open_view(fixture, 2, "", 0);
    write_shard(fixture, first, "tmp/deep/0");
    commit(fixture, first);
    assert_int_equal(rename_at(fixture, first, "tmp/deep", "done"), 0);
    commit(fixture, first);
    late = restart_node(fixture, late);
    write_shard(fixture, late, "tmp/deep/1");
    late = restart_node(fixture, late);
    assert_int_equal(freeze(fixture, late), 0);
    late = restart_node(fixture, late);
    assert_string_equal(check_after(fixture, 1), "");
    publish(fixture, late);
    late = restart_node(fixture, late);
    assert_string_equal(check_after(fixture, 1), "tmp/deep ");
    late = restart_node(fixture, late);
    assert_int_equal(count_reported(late), 1);
    assert_int_equal(count_reported(restart_node(fixture, late)), 0);
    for (size_t i = 0; i < 2; i++)
        assert_string_equal(check_after(fixture, REPLICA_VIEW_UNSEEN_WATCH_MS), "");
    save_notes(fixture);
    assert_int_equal(support_count(fixture->log_kv, "u", 1), 1 /* the fence */);
    assert_nothing_more(fixture);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_directory_that_was_never_committed_is_found),
        TEST(a_directory_that_is_removed_whole_is_found_until_the_view_reloads),
        TEST(a_removal_that_was_thawed_and_undone_is_forgotten),
        TEST(a_file_that_is_committed_after_the_rename_is_found_by_both_writers),
        TEST(a_directory_that_is_created_without_seeing_its_removal_is_found),
        TEST(a_writer_that_goes_on_after_a_reload_has_shown_the_removal_finds_it),
        TEST(a_name_that_is_used_again_after_its_removal_is_not_split),
        TEST(a_directory_that_its_writer_renames_back_is_not_split),
        TEST(a_search_that_runs_out_of_reads_continues),
        TEST(a_restart_at_any_point_keeps_the_report),
        TEST(own_commits_are_not_counted_as_unseen),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
