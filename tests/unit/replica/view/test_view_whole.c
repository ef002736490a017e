/* Directories that move or go whole, by one record, and what a commit makes of that. */
#include "move_fixture.h"
#include "replica/view_snapshot.h"

/* A directory that moves whole: at once, whatever is in it. */
static void a_large_directory_moves_at_once(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other;
    char before[60000];
    make_movable(fixture, view);
    strcpy(before, list(view, "from/sub"));
    assert_int_equal(
        done(fixture, replica_view_rename(view, support_path("from"), support_path("to"), 4, &fixture->log)),
        0);
    check_moved(view, before);
    view = recover(fixture, view);
    other = open_view(fixture, 2, "", 0);
    check_moved(view, before);
    assert_int_equal(put(fixture, view, "to/f1", "y"),
                     0); /* a file of its own: the other name keeps the old one */
    assert_int_equal(remove_at(fixture, view, "to/f3"), 0);
    assert_int_equal(rename_by(fixture, view, "to/sub", "sub", 0), 0);
    assert_string_equal(list(view, "sub"), before);
    assert_string_equal(shown(view, "sub/linked"), "x*1");
    commit(fixture, view);
    reload(fixture, other);
    assert_string_equal(list(other, ""), "sub/ to/ ");
    assert_string_equal(list(other, "sub"), before);
    assert_string_equal(list(other, "to/empty"), "");
    assert_string_equal(shown(other, "to/f1"), "y*1");
    assert_string_equal(shown(other, "to/f3"), "-");
    reload(fixture, view);
    assert_int_equal(lost_versions(fixture), 0);
    assert_int_equal(overlay_records(fixture), 0);
}

/* Two move the same directory to the same place: nothing is lost, whoever reloads before committing. */
static void two_move_a_directory(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    char before[60000];
    make_movable(fixture, view);
    commit(fixture, view);
    reload(fixture, view);
    reload(fixture, other);
    strcpy(before, list(view, "from/sub"));
    assert_int_equal(rename_by(fixture, view, "from", "to", 0), 0);
    assert_int_equal(rename_by(fixture, other, "from", "to", 0), 0);
    commit(fixture, other);
    reload(fixture, view);
    check_moved(view, before);
    assert_int_equal(put(fixture, view, "to/new", "y"), 0);
    commit(fixture, view);
    reload(fixture, view);
    check_moved(view, before);
    assert_string_equal(list(view, ""), "to/ ");
    reload(fixture, other);
    check_moved(other, before);
    assert_int_equal(overlay_records(fixture), 0);
}

/* What others put into a directory meanwhile is not removed with it. */
static void what_nobody_saw_is_not_removed(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(put(fixture, view, "d/old", "x"), 0);
    commit(fixture, view);
    reload(fixture, view);
    reload(fixture, other);
    assert_int_equal(remove_whole_at(fixture, view, "d"), 0);
    assert_string_equal(list(view, ""), "");
    assert_int_equal(put(fixture, other, "d/new", "y"), 0);
    commit(fixture, other);
    reload(fixture, view);
    assert_string_equal(list(view, ""), "");
    commit(fixture, view);
    reload(fixture, view);
    reload(fixture, other);
    assert_string_equal(list(view, "d"), "new ");
    assert_int_equal(overlay_records(fixture), 0);
}

static void build_ops(struct replica_view *view)
{
    struct replica_buffer position, ops;
    uint64_t n = 0, bytes = 0;
    int rv;
    replica_buffer_init(&position);
    replica_buffer_init(&ops);
    do
        rv = replica_view_commit_ops(view, &position, 3, &ops, &n, &bytes);
    while (rv == REPLICA_E_AGAIN);
    assert_int_equal(rv, 0);
    replica_buffer_close(&position);
    replica_buffer_close(&ops);
}

/* As if no list could hold more than the least part. */
static int publish_part(struct fixture *fixture, struct replica_view *view)
{
    int rv = freeze(fixture, view);
    if (rv != 0)
        return rv;
    build_ops(view);
    while ((rv = done(fixture, replica_view_part(view, &fixture->log))) == 0) {
        assert_int_equal(freeze(fixture, view), 0);
        build_ops(view);
    }
    assert_int_equal(rv, REPLICA_E_TOOBIG);
    publish(fixture, view);
    return 0;
}

/* Others see states that the view had, or could have had: no file is ever missing. */
static void too_many_changes_are_committed_in_parts(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    const struct replica_id other_id = replica_view_info(other)->options.id;
    char before[60000];
    int parts = 0;
    make_movable(fixture, view);
    commit(fixture, view);
    reload(fixture, view);
    strcpy(before, list(view, "from/sub"));
    assert_int_equal(rename_by(fixture, view, "from", "to", 0), 0);
    assert_int_equal(put(fixture, view, "to/f1", "y"), 0);
    while (publish_part(fixture, view) == 0) {
        reload(fixture, other);
        if (strcmp(shown(other, "from/sub"), "dir") != 0 || strcmp(list(other, "from/sub"), before) != 0)
            assert_string_equal(list(other, "to/sub"), before);
        if (++parts == 2) /* what is written over a part, or beside it, comes last */
            assert_int_equal(put(fixture, view, "to/f3", "z"), 0);
        if (parts == 3) {
            view = recover(fixture, view);
            other = replica_view_find(fixture->views, &other_id);
        }
        assert_string_equal(list(view, "to/sub"), before);
        assert_string_equal(shown(view, "from"), "-");
    }
    assert_in_range(parts, 5, 20);
    reload(fixture, view);
    reload(fixture, other);
    assert_string_equal(list(other, ""), "to/ ");
    assert_string_equal(shown(other, "to/f1"), "y*1");
    assert_string_equal(shown(other, "to/f3"), "z*1");
    assert_int_equal(lost_versions(fixture), 0);
    assert_int_equal(overlay_records(fixture), 0);
}

/* The second part builds on the first, also if the node was restarted while that was on its way. */
static void parts_follow_each_other_through_a_restart(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    const struct replica_id id = replica_view_info(view)->options.id;
    assert_int_equal(put(fixture, view, "f", "1"), 0);
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(done(fixture, replica_view_commit_thaw(view, &fixture->log)), 0);
    assert_int_equal(put(fixture, view, "f", "2"), 0); /* in a generation of its own */
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(done(fixture, replica_view_part(view, &fixture->log)), 0);
    fixture->restarts = true;
    commit(fixture, view);
    view = replica_view_find(fixture->views, &id);
    assert_true(replica_view_info(view)->parted);
    assert_string_equal(shown(view, "f"), "2*1");
    commit(fixture, view);
    view = replica_view_find(fixture->views, &id);
    assert_int_equal(replica_view_info(view)->dirty, 0);
    assert_int_equal(lost_versions(fixture), 0);
}

/* As many as a view can note: those that follow move name by name. */
static void moves_without_end(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    assert_int_equal(mkdir_at(fixture, view, "a"), 0);
    assert_int_equal(put(fixture, view, "a/f", "x"), 0);
    commit(fixture, view);
    for (int i = 0; i < 201; i++) {
        assert_int_equal(rename_by(fixture, view, i % 2 == 0 ? "a" : "b", i % 2 == 0 ? "b" : "a", 0), 0);
        assert_string_equal(shown(view, i % 2 == 0 ? "b/f" : "a/f"), "x*1");
        assert_string_equal(shown(view, i % 2 == 0 ? "a/f" : "b/f"), "-");
        if (i % 50 == 7)
            commit(fixture, view);
    }
    assert_int_equal(remove_whole_at(fixture, view, "b"), REPLICA_E_NOSPACE);
    commit(fixture, view);
    reload(fixture, view);
    assert_int_equal(remove_whole_at(fixture, view, "b"), 0);
    commit(fixture, view);
    reload(fixture, view);
    assert_string_equal(list(view, ""), "");
    assert_int_equal(lost_versions(fixture), 0);
    assert_int_equal(overlay_records(fixture), 0);
}

static int put_draft(struct fixture *fixture, struct replica_view *view, const char *path, uint64_t draft)
{
    const struct replica_entry entry = {
        .kind = REPLICA_KIND_FILE, .mode = 0644, .blob = {.kind = REPLICA_BLOB_DRAFT, .draft = draft}};
    return done(fixture, replica_view_put(view, support_path(path), &entry, &fixture->log));
}

/* A file whose directory moved is another one than the file that is at its old path now: the commit needs both. */
static void drafts_move_with_their_directory(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    uint64_t draft = 0;
    assert_int_equal(mkdir_at(fixture, view, "a"), 0);
    assert_int_equal(put_draft(fixture, view, "a/f", 7), 0);
    assert_int_equal(rename_by(fixture, view, "a", "b", 0), 0);
    assert_int_equal(mkdir_at(fixture, view, "a"), 0);
    assert_int_equal(put_draft(fixture, view, "a/f", 8), 0);
    assert_string_equal(shown(view, "b/f"), "draft 7");
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(replica_view_settle_next(view, draft, &draft), 0);
    assert_int_equal(draft, 7);
    assert_int_equal(replica_view_settle_next(view, draft, &draft), 0);
    assert_int_equal(draft, 8);
    assert_int_equal(replica_view_settle_next(view, draft, &draft), REPLICA_E_NOTFOUND);
}

/* A commit that is taken back: what is written from here on is in another generation. */
static void freeze_and_thaw(struct fixture *fixture, struct replica_view *view)
{
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(done(fixture, replica_view_commit_thaw(view, &fixture->log)), 0);
}

/* How many changes are left is estimated between two parts. However many of them go, what is left is committed. */
static void no_part_is_forgotten(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    const uint64_t drafts = 6;
    char name[8];
    size_t forgotten;
    assert_int_equal(put(fixture, view, "first", "1"), 0);
    freeze_and_thaw(fixture, view);
    for (uint64_t i = 1; i <= drafts; i++) {
        snprintf(name, sizeof name, "%d", (int)i);
        assert_int_equal(put_draft(fixture, view, name, i), 0);
    }
    freeze_and_thaw(fixture, view);
    assert_int_equal(put(fixture, view, "last", "1"), 0);
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(done(fixture, replica_view_part(view, &fixture->log)), 0);
    commit(fixture, view);
    assert_true(replica_view_info(view)->parted);
    for (uint64_t i = 1; i <= drafts; i++) {
        assert_int_equal(done(fixture, replica_view_lost_forget_draft(view, i, &fixture->log, &forgotten)),
                         0);
        assert_int_equal(forgotten, 1);
        assert_true(replica_view_info(view)->dirty > 0);
    }
    freeze_and_thaw(fixture, view);
    assert_true(replica_view_info(view)->dirty > 0);
    commit(fixture, view);
    reload(fixture, other);
    assert_string_equal(list(other, ""), "first last ");
    assert_int_equal(replica_view_info(view)->dirty, 0);
}

/* Returns the file's path, which is 3 bytes below the limit. */
static char *make_deep_file(struct fixture *fixture, struct replica_view *view, char top)
{
    static char path[REPLICA_PATH_MAX];
    memset(path, 'x', sizeof path);
    path[0] = top;
    path[REPLICA_PATH_MAX - 3] = '\0';
    for (size_t end = 1; end < REPLICA_PATH_MAX - 3; end += 1 + REPLICA_NAME_MAX) {
        path[end] = '\0';
        assert_int_equal(mkdir_at(fixture, view, path), 0);
        path[end] = '/';
    }
    assert_int_equal(put(fixture, view, path, "x"), 0);
    return path;
}

/* The deep file is in the overlay, in the snapshot, behind a graft, and behind a graft in a subdirectory. */
static void no_path_becomes_too_long(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    const char *path = make_deep_file(fixture, view, 'a');
    assert_int_equal(mkdir_at(fixture, view, "other"), 0);
    assert_int_equal(mkdir_at(fixture, view, "p"), 0);
    assert_int_equal(rename_by(fixture, view, "a", "12345", 0), REPLICA_E_TOOBIG);
    commit(fixture, view);
    reload(fixture, view);
    assert_int_equal(rename_by(fixture, view, "a", "12345", 0), REPLICA_E_TOOBIG);
    assert_int_equal(exchange_by(fixture, view, "a", "other", 0), REPLICA_E_TOOBIG);
    assert_int_equal(exchange_by(fixture, view, "other", "a", 0), REPLICA_E_TOOBIG);
    assert_int_equal(rename_by(fixture, view, "a", "b", 0), 0);
    assert_int_equal(rename_by(fixture, view, "b", "12345", 0), REPLICA_E_TOOBIG);
    assert_int_equal(rename_by(fixture, view, "b", "1234", 0), 0);
    assert_int_equal(rename_by(fixture, view, "1234", "p/b", 0), 0);
    assert_int_equal(rename_by(fixture, view, "p", "123", 0), REPLICA_E_TOOBIG);
    assert_int_equal(mkdir_at(fixture, view, "a"), 0);
    assert_int_equal(exchange_by(fixture, view, "p/b", "a", 0), 0); /* Only the third name is too long. */
    commit(fixture, view);
    reload(fixture, view);
    assert_string_equal(list(view, ""), "a/ other/ p/ ");
    assert_string_equal(shown(view, path), "x*1");
}

static void an_earlier_rename_keeps_no_deep_file_in_place(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    assert_int_equal(mkdir_at(fixture, view, "a"), 0);
    assert_int_equal(
        done(fixture, replica_view_rename(view, support_path("a"), support_path("longer"), 0, &fixture->log)),
        0);
    make_deep_file(fixture, view, 'a');
    commit(fixture, view);
    assert_int_equal(rename_by(fixture, view, "a", "b", 0), 0);
    commit(fixture, view);
    reload(fixture, view);
    assert_string_equal(list(view, ""), "b/ longer/ ");
}

/* The second rename builds on a commit that the image has. The removal takes a file that its view has never shown. */
static void changes_of_whole_directories_outlive_their_snapshot(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other;
    assert_int_equal(mkdir_at(fixture, view, "a"), 0);
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(put(fixture, view, "a/f", "x"), 0);
    commit(fixture, view);
    reload(fixture, view);
    assert_int_equal(rename_by(fixture, view, "a", "b", 0), 0);
    commit(fixture, view);
    assert_int_equal(rename_by(fixture, view, "b", "c", 0), 0);
    assert_int_equal(remove_whole_at(fixture, view, "d"), 0);
    other = open_view(fixture, 2, "", 0);
    assert_int_equal(put(fixture, other, "d/unseen", "y"), 0);
    commit(fixture, other);
    replica_view_snapshot_lose_earlier(fixture->views, fixture->volume, &fixture->log);
    done(fixture, 0);
    view = recover(fixture, view);
    assert_int_equal(put(fixture, view, "new", "x"), REPLICA_E_EXPIRED);
    reload(fixture, view);
    commit(fixture, view);
    reload(fixture, view);
    assert_string_equal(list(view, ""), "c/ ");
    assert_string_equal(list(view, "c"), "f ");
    assert_int_equal(lost_versions(fixture), 2 /* d/unseen and b/f */);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_large_directory_moves_at_once),
        TEST(two_move_a_directory),
        TEST(what_nobody_saw_is_not_removed),
        TEST(too_many_changes_are_committed_in_parts),
        TEST(parts_follow_each_other_through_a_restart),
        TEST(moves_without_end),
        TEST(drafts_move_with_their_directory),
        TEST(no_part_is_forgotten),
        TEST(changes_of_whole_directories_outlive_their_snapshot),
        TEST(no_path_becomes_too_long),
        TEST(an_earlier_rename_keeps_no_deep_file_in_place),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
