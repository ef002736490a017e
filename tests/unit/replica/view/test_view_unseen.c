/* A commit finds the directories that it removes although other writers have files in them. */
#include "replica/view_unseen.h"
#include "view_fixture.h"

#define TEXT_MAX 256

static void append_path(void *context, struct replica_path directory)
{
    char *text = context;
    const size_t at = strlen(text);
    snprintf(text + at, TEXT_MAX - at, "%.*s ", (int)directory.size, directory.text);
}

static const char *commit_and_check(struct fixture *fixture, struct replica_view *view)
{
    static char text[TEXT_MAX];
    text[0] = '\0';
    commit(fixture, view);
    assert_int_equal(replica_view_unseen_check(view, fixture->volume, append_path, text), 0);
    return text;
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

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_directory_that_was_never_committed_is_found),
        TEST(a_directory_that_is_removed_whole_is_found_until_the_view_reloads),
        TEST(a_removal_that_was_thawed_and_undone_is_forgotten),
        TEST(own_commits_are_not_counted_as_unseen),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
