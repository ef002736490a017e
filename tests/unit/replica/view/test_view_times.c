/* The mtimes of directories in views: before a commit, after a restart, and in other views. */
#include "view_fixture.h"

#define NS_PER_MS 1000000

static void set_clock(struct fixture *fixture, uint64_t ms)
{
    replica_view_table_set_time(fixture->views, ms, 0 /* ns */);
}

static int64_t mtime_ms(struct replica_view *view, const char *path)
{
    struct replica_version version = {0};
    assert_int_equal(replica_view_lookup(view, support_path(path), &version), 0);
    const int64_t mtime_ns = replica_version_mtime_ns(&version);
    replica_version_close(&version);
    return mtime_ns / NS_PER_MS;
}

/* Creates a directory, or sets its mtime. */
static void date(struct fixture *fixture, struct replica_view *view, const char *path, int64_t ms)
{
    struct replica_entry entry = support_directory(0755);
    entry.mtime_ns = ms * NS_PER_MS;
    assert_int_equal(done(fixture, replica_view_put(view, support_path(path), &entry, &fixture->log)), 0);
}

/* The view shows that mtime now, after its commit, and after its reload. */
static void assert_published(struct fixture *fixture, struct replica_view *view, const char *path, int64_t ms)
{
    assert_int_equal(mtime_ms(view, path), ms);
    commit(fixture, view);
    assert_int_equal(mtime_ms(view, path), ms);
    reload(fixture, view);
    assert_int_equal(mtime_ms(view, path), ms);

    struct replica_view *other = open_view(fixture, 100 + fixture->commits, "", 0);
    reload(fixture, other);
    assert_int_equal(mtime_ms(other, path), ms);
}

static void a_change_of_names_survives_a_restart(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);

    set_clock(fixture, 1000);
    assert_int_equal(put(fixture, view, "f", "old"), 0);
    view = restart(fixture, view);
    assert_published(fixture, view, "", 1000);

    set_clock(fixture, 2000);
    assert_int_equal(write_at(fixture, view, "f", "new"), 0);
    assert_published(fixture, view, "", 1000);
}

/* rsync restores the very mtime that the entry already has. */
static void the_later_of_a_name_and_a_set_mtime_wins(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);

    set_clock(fixture, 1000);
    date(fixture, view, "d", 5);
    assert_int_equal(put(fixture, view, "d/a", "a"), 0);
    assert_published(fixture, view, "d", 1000);

    set_clock(fixture, 2000);
    assert_int_equal(put(fixture, view, "d/b", "b"), 0);
    date(fixture, view, "d", 5);
    assert_published(fixture, view, "d", 5);
}

static void a_clock_that_was_ahead_does_not_hide_later_changes(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *ahead = open_view(fixture, 1, "", 0), *view = open_view(fixture, 2, "", 0);

    set_clock(fixture, 9000000);
    assert_int_equal(put(fixture, ahead, "a", "a"), 0);
    commit(fixture, ahead);

    set_clock(fixture, 1000);
    assert_int_equal(put(fixture, view, "b", "b"), 0);
    assert_published(fixture, view, "", 1000);
}

/* Both ways to move: name by name, and whole. The target path has had a directory with a later time. */
static void a_moved_tree_keeps_its_times(void **state)
{
    (void)state;
    for (size_t entries_per_step = 0; entries_per_step <= 1; entries_per_step++) {
        void *fresh;
        assert_int_equal(setup(&fresh), 0);
        struct fixture *fixture = fresh;
        struct replica_view *view = open_view(fixture, 1, "", 0);

        set_clock(fixture, 1000);
        date(fixture, view, "a", 5);
        date(fixture, view, "a/sub", 5);
        assert_int_equal(put(fixture, view, "a/sub/f", "f"), 0);
        assert_published(fixture, view, "a/sub", 1000);
        date(fixture, view, "b", 5);
        date(fixture, view, "b/sub", 2000);
        assert_published(fixture, view, "b/sub", 2000);

        set_clock(fixture, 3000);
        fixture->commits = 3000; /* It is also the time of the next commit. */
        assert_int_equal(remove_at(fixture, view, "b/sub"), 0);
        assert_int_equal(rename_by(fixture, view, "a", "b", entries_per_step), 0);
        assert_published(fixture, view, "b/sub", 1000);
        assert_int_equal(mtime_ms(view, "b"), 1000);
        assert_int_equal(mtime_ms(view, ""), 3000);
        teardown(&fresh);
    }
}

/* A staged exchange writes the times at both paths before it is shown, and another change makes it begin again. */
static void an_exchange_keeps_unpublished_times(void **state)
{
    (void)state;
    for (int is_interrupted = 0; is_interrupted <= 1; is_interrupted++) {
        void *fresh;
        assert_int_equal(setup(&fresh), 0);
        struct fixture *fixture = fresh;
        struct replica_view *view = open_view(fixture, 1, "", 0);
        static const char *const PATHS[] = {"a", "a/sub", "b", "b/sub"};

        for (int i = 0; i < 4; i++)
            date(fixture, view, PATHS[i], 5 + i);
        assert_published(fixture, view, "b/sub", 8);
        set_clock(fixture, 1000);
        assert_int_equal(put(fixture, view, "a/f", "f"), 0);
        assert_int_equal(put(fixture, view, "a/sub/f", "f"), 0);
        set_clock(fixture, 2000);
        assert_int_equal(put(fixture, view, "b/g", "g"), 0);
        assert_int_equal(put(fixture, view, "b/sub/g", "g"), 0);

        set_clock(fixture, 3000);
        if (is_interrupted) {
            const int rv =
                replica_view_exchange(view, support_path("a"), support_path("b"), 100, &fixture->log);
            assert_int_equal(done(fixture, rv), REPLICA_E_AGAIN);
            assert_int_equal(put(fixture, view, "other", ""), 0);
        }
        assert_int_equal(exchange_by(fixture, view, "a", "b", 100 /* names at once */), 0);

        assert_published(fixture, view, "a", 2000);
        for (int i = 0; i < 4; i++)
            assert_int_equal(mtime_ms(view, PATHS[i]), i < 2 ? 2000 : 1000);
        teardown(&fresh);
    }
}

static void notes_are_deleted_once_many_are_published(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);

    for (int i = 0; i < 1100; i++) {
        char name[16];
        snprintf(name, sizeof name, "%d", i);
        date(fixture, view, name, 5);
    }
    commit(fixture, view);
    reload(fixture, view);
    assert_int_equal(support_count(fixture->log_kv, "T", 1), 1 /* the fence */);
    assert_int_equal(mtime_ms(view, "7"), 5);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_change_of_names_survives_a_restart, setup, teardown),
        cmocka_unit_test_setup_teardown(the_later_of_a_name_and_a_set_mtime_wins, setup, teardown),
        cmocka_unit_test_setup_teardown(a_clock_that_was_ahead_does_not_hide_later_changes, setup, teardown),
        cmocka_unit_test(a_moved_tree_keeps_its_times),
        cmocka_unit_test(an_exchange_keeps_unpublished_times),
        cmocka_unit_test_setup_teardown(notes_are_deleted_once_many_are_published, setup, teardown),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
