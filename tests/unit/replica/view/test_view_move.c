/* Directories that are moved or removed whole, in bounded steps, while commits and reloads pass. */
#include "move_fixture.h"

/* A committed directory goes name by name, though its first page shows nothing any more. */
static void a_committed_tree_can_be_removed(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    char name[20];
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    for (int i = 0; i < 20; i++) {
        snprintf(name, sizeof name, "d/%02d", i);
        assert_int_equal(put(fixture, view, name, "x"), 0);
    }
    commit(fixture, view);
    reload(fixture, view);
    assert_int_equal(remove_at(fixture, view, "d"), REPLICA_E_NOTEMPTY);
    for (int i = 0; i < 20; i++) {
        snprintf(name, sizeof name, "d/%02d", i);
        assert_int_equal(remove_at(fixture, view, "d"), REPLICA_E_NOTEMPTY);
        assert_int_equal(remove_at(fixture, view, name), 0);
    }
    assert_string_equal(list(view, "d"), "");
    assert_int_equal(remove_at(fixture, view, "d"), 0);
    assert_string_equal(shown(view, "d"), "-");
    assert_string_equal(list(view, ""), "");
    commit(fixture, view);
    reload(fixture, view);
    assert_string_equal(list(view, ""), "");
    assert_int_equal(overlay_records(fixture), 0);
}

static int rename_step(struct fixture *fixture, struct replica_view *view)
{
    return done(fixture,
                replica_view_rename(view, support_path("from"), support_path("to"), 10, &fixture->log));
}

static void check_unmoved(struct replica_view *view, const char *sub)
{
    assert_string_equal(shown(view, "to"), "-");
    assert_string_equal(list(view, "from/sub"), sub);
    assert_string_equal(list(view, "from/empty"), "");
    assert_string_equal(shown(view, "from/sub/linked"), "x*2");
    assert_string_equal(shown(view, "from/f1"), "x*2");
}

static void a_directory_moves_whole(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    char before[60000];
    int rv, steps = 0;
    make_movable(fixture, view);
    strcpy(before, list(view, "from/sub"));
    assert_int_equal(rename_at(fixture, view, "from", "from/sub/x"), REPLICA_E_INVALID);
    while ((rv = rename_step(fixture, view)) == REPLICA_E_AGAIN) {
        check_unmoved(view, before);
        steps++;
    }
    assert_int_equal(rv, 0);
    assert_in_range(steps, 300 / 10, 300 / 10 + 10); /* each does its share */
    check_moved(view, before);
    assert_string_equal(list(view, ""), "to/ ");
    commit(fixture, view);
    reload(fixture, view);
    reload(fixture, other);
    assert_string_equal(list(other, ""), "to/ ");
    check_moved(other, before);
    assert_int_equal(overlay_records(fixture), 0);
}

static void a_move_that_is_cut_off_leaves_all_as_it_was(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    size_t records;
    uint64_t dirty;
    char before[60000];
    int rv = REPLICA_E_AGAIN;
    make_movable(fixture, view);
    strcpy(before, list(view, "from/sub"));
    records = overlay_records(fixture);
    dirty = replica_view_info(view)->dirty;
    for (int steps = 1; rv == REPLICA_E_AGAIN; steps++) { /* cut off after every step that there is */
        for (int i = 0; i < steps && rv == REPLICA_E_AGAIN; i++)
            rv = rename_step(fixture, view);
        if (rv != REPLICA_E_AGAIN)
            break;
        view = recover(fixture, view);
        check_unmoved(view, before);
        assert_int_equal(overlay_records(fixture), records);
        assert_int_equal(replica_view_info(view)->dirty, dirty);
    }
    assert_int_equal(rv, 0);
    view = recover(fixture, view);
    check_moved(view, before);
    commit(fixture, view);
    reload(fixture, view);
    check_moved(view, before);
    assert_int_equal(overlay_records(fixture), 0);
}

/* A commit in the middle of a move has nothing of it, and what comes to light later has the right bases. */
static void a_commit_passes_a_move(void **state)
{
    struct fixture *fixture = *state;
    for (int fails = 0; fails < 3; fails++) {
        struct replica_view *view = open_view(fixture, (uint64_t)(10 + fails), "", 0);
        char before[60000], passed[20];
        int rv;
        snprintf(passed, sizeof passed, "passed %d", fails);
        make_movable(fixture, view);
        strcpy(before, list(view, "from/sub"));
        for (int i = 0; i < 8; i++)
            assert_int_equal(rename_step(fixture, view), REPLICA_E_AGAIN);
        for (int i = 0; i < fails; i++) {
            assert_int_equal(freeze(fixture, view), 0);
            assert_int_equal(rename_step(fixture, view), REPLICA_E_AGAIN);
            assert_int_equal(done(fixture, replica_view_commit_thaw(view, &fixture->log)), 0);
            assert_int_equal(rename_step(fixture, view), REPLICA_E_AGAIN);
        }
        assert_int_equal(freeze(fixture, view), 0);
        (void)rename_step(fixture, view);
        publish(fixture, view);
        check_unmoved(view, before);
        while ((rv = rename_step(fixture, view)) == REPLICA_E_AGAIN)
            check_unmoved(view, before);
        assert_int_equal(rv, 0);
        check_moved(view, before);
        commit(fixture, view);
        reload(fixture, view);
        check_moved(view, before);
        assert_int_equal(lost_versions(fixture), 0);
        assert_int_equal(overlay_records(fixture), 0);
        assert_int_equal(rename_at(fixture, view, "to", passed), 0); /* out of the next one's way */
        commit(fixture, view);
        reload(fixture, view);
    }
}

/* A commit that was in flight when a move began is not the last any more when what was moved comes to light. */
static void two_commits_pass_a_move(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    char before[60000];
    int rv;
    make_movable(fixture, view);
    strcpy(before, list(view, "from/sub"));
    assert_int_equal(freeze(fixture, view), 0);
    assert_int_equal(put(fixture, view, "late", "y"), 0);
    for (int i = 0; i < 8; i++)
        assert_int_equal(rename_step(fixture, view), REPLICA_E_AGAIN);
    publish(fixture, view);
    assert_int_equal(rename_step(fixture, view), REPLICA_E_AGAIN);
    commit(fixture, view);
    while ((rv = rename_step(fixture, view)) == REPLICA_E_AGAIN)
        check_unmoved(view, before);
    assert_int_equal(rv, 0);
    commit(fixture, view);
    reload(fixture, view);
    check_moved(view, before);
    assert_int_equal(lost_versions(fixture), 0);
    assert_int_equal(overlay_records(fixture), 0);
}

/* What a reload brings into a directory that is being moved goes with it. */
static void a_reload_passes_a_move(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    int rv;
    make_movable(fixture, view);
    commit(fixture, view);
    reload(fixture, view);
    reload(fixture, other);
    for (int i = 0; i < 25; i++)
        assert_int_equal(rename_step(fixture, view), REPLICA_E_AGAIN);
    assert_int_equal(put(fixture, other, "from/added", "y"), 0);
    assert_int_equal(put(fixture, other, "from/f3", "z"), 0);
    assert_int_equal(put(fixture, other, "from/empty/new", "y"), 0);
    commit(fixture, other);
    reload(fixture, view);
    while ((rv = rename_step(fixture, view)) == REPLICA_E_AGAIN)
        assert_string_equal(shown(view, "from/added"), "y*1");
    assert_int_equal(rv, 0);
    assert_string_equal(shown(view, "from"), "-");
    assert_string_equal(shown(view, "to/added"), "y*1");
    assert_string_equal(shown(view, "to/empty/new"), "y*1");
    assert_string_equal(shown(view, "to/f3"), "z*1");
    commit(fixture, view);
    reload(fixture, view);
    reload(fixture, other);
    assert_string_equal(list(other, ""), "to/ ");
    assert_int_equal(lost_versions(fixture), 0);
    assert_int_equal(overlay_records(fixture), 0);
}

/* Who gives a move up, or meets a path that becomes too long, has changed nothing; whoever writes next finds
 * the view as it was. */
static void a_move_can_be_given_up(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    char before[60000], deep[REPLICA_PATH_MAX + 1];
    size_t n = 0;
    make_movable(fixture, view);
    strcpy(before, list(view, "from/sub"));
    for (int i = 0; i < 8; i++)
        assert_int_equal(rename_step(fixture, view), REPLICA_E_AGAIN);
    assert_int_equal(put(fixture, view, "from/added", "y"), 0);
    check_unmoved(view, before);
    assert_int_equal(rename_at(fixture, view, "from/f3", "f3"), 0); /* another one */
    assert_int_equal(rename_step(fixture, view), REPLICA_E_AGAIN);
    check_unmoved(view, before);
    assert_int_equal(rename_at(fixture, view, "from", "to"), 0);
    check_moved(view, before);
    assert_string_equal(shown(view, "to/added"), "y*1");
    assert_string_equal(shown(view, "f3"), "x*1");
    assert_string_equal(shown(view, "to/f3"), "-");

    while (n + 200 < REPLICA_PATH_MAX - 5) { /* a place where to/f1 fits, and to/sub/linked does not */
        if (n > 0)
            deep[n++] = '/';
        memset(deep + n, 'd', 200);
        n += 200;
        deep[n] = '\0';
        assert_int_equal(mkdir_at(fixture, view, deep), 0);
    }
    n += (size_t)snprintf(
        deep + n, sizeof deep - n, "/%.*s", (int)(REPLICA_PATH_MAX - 10 - n - 1),
        "eeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeeee");
    assert_int_equal(rename_at(fixture, view, "to", deep), REPLICA_E_TOOBIG);
    check_moved(view, before);
    assert_string_equal(shown(view, deep), "-");
    commit(fixture, view);
    reload(fixture, view);
    check_moved(view, before);
    assert_int_equal(overlay_records(fixture), 0);
}

/* The parts of a large removal are bounded, too: a directory of which thousands of names have gone is looked
 * through in pieces. */
static void a_large_directory_goes_in_pieces(void **state)
{
    enum { FILES = 3000 };
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    char name[40];
    int rv, steps = 0;
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    for (int i = 0; i < FILES; i++) {
        snprintf(name, sizeof name, "d/%d", i);
        assert_int_equal(put(fixture, view, name, "x"), 0);
    }
    commit(fixture, view);
    reload(fixture, view);
    for (int i = 0; i < FILES; i++) {
        snprintf(name, sizeof name, "d/%d", i);
        assert_int_equal(remove_at(fixture, view, name), 0);
    }
    while ((rv = done(fixture, replica_view_remove(view, support_path("d"), &fixture->log))) ==
           REPLICA_E_AGAIN)
        steps++;
    assert_int_equal(rv, 0);
    assert_in_range(steps, FILES / 250 - 1, FILES / 250 + 1);
    commit(fixture, view);
    reload(fixture, view);
    assert_string_equal(list(view, ""), "");
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    for (int i = 0; i < 600; i++) { /* what was looked through counts no more once something is written */
        snprintf(name, sizeof name, "d/%d", i);
        assert_int_equal(put(fixture, view, name, "x"), 0);
        assert_int_equal(remove_at(fixture, view, name), 0);
    }
    assert_int_equal(done(fixture, replica_view_remove(view, support_path("d"), &fixture->log)),
                     REPLICA_E_AGAIN);
    assert_int_equal(put(fixture, view, "d/0", "x"), 0);
    assert_int_equal(remove_at(fixture, view, "d"), REPLICA_E_NOTEMPTY);
}

static void renaming_follows_posix(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(mkdir_at(fixture, view, "empty"), 0);
    assert_int_equal(put(fixture, view, "d/f", "f"), 0);
    assert_int_equal(put(fixture, view, "g", "g"), 0);
    assert_int_equal(rename_at(fixture, view, "nothing", "x"), REPLICA_E_NOTFOUND);
    assert_int_equal(rename_at(fixture, view, "g", "nowhere/x"), REPLICA_E_NOTFOUND);
    assert_int_equal(rename_at(fixture, view, "g", "d"), REPLICA_E_ISDIR);
    assert_int_equal(rename_at(fixture, view, "d", "g"), REPLICA_E_NOTDIR);
    assert_int_equal(rename_at(fixture, view, "empty", "d"), REPLICA_E_NOTEMPTY);
    assert_int_equal(rename_at(fixture, view, "", "x"), REPLICA_E_INVALID);
    assert_int_equal(rename_at(fixture, view, "g", "g"), 0);
    assert_int_equal(rename_at(fixture, view, "d", "empty"), 0);
    assert_string_equal(shown(view, "empty/f"), "f*1");
    assert_int_equal(rename_at(fixture, view, "g", "empty/f"), 0);
    assert_string_equal(shown(view, "empty/f"), "g*1");
    assert_string_equal(list(view, ""), "empty/ ");
}

static void a_large_directory_moves_in_one_step_until_half_of_the_grafts_are_used(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    unsigned moves = 0;
    char name[32], next[32];

    assert_int_equal(mkdir_at(fixture, view, "0"), 0);
    for (unsigned i = 0; i <= 2000; i++) {
        snprintf(name, sizeof name, "0/%u", i);
        assert_int_equal(put(fixture, view, name, "x"), 0);
    }

    /* Each move has a new name, because the estimate of a size counts the records of a former name again. */
    for (;; moves++) {
        snprintf(name, sizeof name, "%u", moves);
        snprintf(next, sizeof next, "%u", moves + 1);
        if (done(fixture, replica_view_rename(view, support_path(name), support_path(next),
                                              250 /* as a mount */, &fixture->log)) != 0)
            break;
    }
    assert_int_equal(moves, 17 /* with two of the 64 grafts each */);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_committed_tree_can_be_removed),
        TEST(a_directory_moves_whole),
        TEST(a_large_directory_moves_in_one_step_until_half_of_the_grafts_are_used),
        TEST(a_move_that_is_cut_off_leaves_all_as_it_was),
        TEST(a_commit_passes_a_move),
        TEST(two_commits_pass_a_move),
        TEST(a_reload_passes_a_move),
        TEST(a_move_can_be_given_up),
        TEST(a_large_directory_goes_in_pieces),
        TEST(renaming_follows_posix),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
