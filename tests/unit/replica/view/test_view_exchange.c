/* Two names that change places. */
#include "move_fixture.h"

/* Directories move whole, if the view has room. */
static int exchange(struct fixture *fixture, struct replica_view *view, const char *a, const char *b)
{
    return exchange_by(fixture, view, a, b, 0);
}

static void each_gets_what_the_other_was(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other;
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(put(fixture, view, "d/committed", "1"), 0);
    commit(fixture, view);
    reload(fixture, view);
    assert_int_equal(put(fixture, view, "drafted", "2"), 0);
    assert_int_equal(exchange(fixture, view, "d/committed", "drafted"), 0);
    assert_string_equal(shown(view, "d/committed"), "2*1");
    assert_string_equal(shown(view, "drafted"), "1*1");
    commit(fixture, view);
    other = open_view(fixture, 2, "", 0);
    assert_string_equal(shown(other, "d/committed"), "2*1");
    assert_string_equal(shown(other, "drafted"), "1*1");
}

/* A file with several names keeps them all. */
static void links_stay_links(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    assert_int_equal(put(fixture, view, "a", "linked"), 0);
    assert_int_equal(link_at(fixture, view, "a", "b"), 0);
    assert_int_equal(put(fixture, view, "c", "alone"), 0);
    assert_int_equal(exchange(fixture, view, "b", "c"), 0);
    assert_string_equal(shown(view, "a"), "linked*2");
    assert_string_equal(shown(view, "c"), "linked*2");
    assert_string_equal(shown(view, "b"), "alone*1");
    assert_int_equal(exchange(fixture, view, "a", "c"), 0); /* the same file */
    assert_string_equal(shown(view, "a"), "linked*2");
    assert_string_equal(shown(view, "c"), "linked*2");
}

/* In drafts, after a restart, in the commit and after reloads alike. */
static void directories_take_along_what_is_in_them(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    const struct replica_id other_id = replica_view_info(other)->options.id;
    char before[60000];
    make_movable(fixture, view); /* from, partly committed */
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(mkdir_at(fixture, view, "d/to"), 0);
    assert_int_equal(put(fixture, view, "d/to/f1", "drafted"), 0);
    strcpy(before, list(view, "from/sub"));
    assert_int_equal(exchange(fixture, view, "from", "d/to"), 0);
    for (int i = 0; i < 4; i++) {
        assert_string_equal(list(view, ""), "d/ from/ ");
        assert_string_equal(list(view, "from"), "f1 ");
        assert_string_equal(shown(view, "from/f1"), "drafted*1");
        assert_string_equal(list(view, "d/to/sub"), before);
        assert_string_equal(list(view, "d/to/empty"), "");
        assert_string_equal(shown(view, "d/to/f1"), "x*2");
        assert_string_equal(shown(view, "d/to/sub/linked"), "x*2");
        if (i == 0) {
            view = recover(fixture, view);
            other = replica_view_find(fixture->views, &other_id);
        } else if (i == 1) {
            commit(fixture, view);
        } else if (i == 2) {
            reload(fixture, view);
        }
    }
    reload(fixture, other);
    assert_string_equal(list(other, ""), "d/ from/ ");
    assert_string_equal(list(other, "from"), "f1 ");
    assert_string_equal(list(other, "d/to/sub"), before);
    assert_string_equal(shown(other, "d/to/f1"), "x*2");
    assert_int_equal(lost_versions(fixture), 0);
    assert_int_equal(overlay_records(fixture), 0);
}

static void a_file_and_a_directory_change_places(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    assert_int_equal(put(fixture, view, "a", "file"), 0);
    assert_int_equal(mkdir_at(fixture, view, "b"), 0);
    assert_int_equal(put(fixture, view, "b/f", "in it"), 0);
    for (int i = 0; i < 3; i++) { /* there, back while it is a draft, and again after a commit */
        assert_int_equal(exchange(fixture, view, "a", "b"), 0);
        assert_string_equal(shown(view, i == 1 ? "a" : "b"), "file*1");
        assert_string_equal(list(view, i == 1 ? "b" : "a"), "f ");
        assert_string_equal(shown(view, i == 1 ? "b/f" : "a/f"), "in it*1");
        if (i == 1) {
            commit(fixture, view);
            reload(fixture, view);
        }
    }
    commit(fixture, view);
    reload(fixture, view);
    assert_string_equal(list(view, ""), "a/ b ");
    assert_string_equal(shown(view, "a/f"), "in it*1");
    assert_int_equal(overlay_records(fixture), 0);
}

/* A view can note only so many directories that moved whole, until it has reloaded its commits: then they move name by name. */
static void directories_change_places_any_number_of_times(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    assert_int_equal(mkdir_at(fixture, view, "a"), 0);
    assert_int_equal(put(fixture, view, "a/f", "x"), 0);
    assert_int_equal(mkdir_at(fixture, view, "b"), 0);
    for (int n = 1; n <= 131 /* more than a view notes */; n++) {
        assert_int_equal(exchange(fixture, view, "a", "b"), 0);
        assert_string_equal(list(view, n % 2 == 0 ? "a" : "b"), "f ");
        assert_string_equal(list(view, n % 2 == 0 ? "b" : "a"), "");
        if (n % 10 == 0)
            commit(fixture, view);
    }
    commit(fixture, view);
    reload(fixture, view);
    reload(fixture, other);
    assert_string_equal(list(other, "a"), "");
    assert_string_equal(shown(other, "b/f"), "x*1");
    assert_int_equal(overlay_records(fixture), 0);
}

/* Name by name: until the last step nothing of it is seen, and a restart in between leaves all as it was. */
static void an_exchange_is_seen_whole(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    char before[60000];
    int rv = REPLICA_E_AGAIN;
    make_movable(fixture, view);
    assert_int_equal(mkdir_at(fixture, view, "to"), 0);
    assert_int_equal(put(fixture, view, "to/sub", "a file here, a directory there"), 0);
    assert_int_equal(put(fixture, view, "to/only", "here"), 0);
    strcpy(before, list(view, "from/sub"));
    for (int steps = 1; rv == REPLICA_E_AGAIN; steps += 7) {
        for (int i = 0; i < steps && rv == REPLICA_E_AGAIN; i++) {
            assert_string_equal(list(view, "from/sub"), before);
            assert_string_equal(list(view, "to"), "only sub ");
            rv = done(fixture, replica_view_exchange(view, support_path("from"), support_path("to"), 10,
                                                     &fixture->log));
        }
        view = recover(fixture, view);
    }
    assert_int_equal(rv, 0);
    for (int i = 0; i < 2; i++) {
        assert_string_equal(list(view, "to/sub"), before);
        assert_string_equal(shown(view, "to/f1"), "x*2");
        assert_string_equal(list(view, "from"), "only sub ");
        assert_string_equal(shown(view, "from/only"), "here*1");
        if (i == 0)
            commit(fixture, view);
        reload(fixture, view);
    }
    assert_int_equal(lost_versions(fixture), 0);
    assert_int_equal(overlay_records(fixture), 0);
}

static void both_must_be_there_and_neither_in_the_other(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    assert_int_equal(put(fixture, view, "a", "1"), 0);
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(exchange(fixture, view, "a", "b"), REPLICA_E_NOTFOUND);
    assert_int_equal(exchange(fixture, view, "b", "a"), REPLICA_E_NOTFOUND);
    assert_int_equal(mkdir_at(fixture, view, "d/e"), 0);
    assert_int_equal(exchange(fixture, view, "d", "d/e"), REPLICA_E_INVALID);
    assert_int_equal(exchange(fixture, view, "d/e", "d"), REPLICA_E_INVALID);
    assert_string_equal(shown(view, "a"), "1*1");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(each_gets_what_the_other_was),
        TEST(links_stay_links),
        TEST(directories_take_along_what_is_in_them),
        TEST(a_file_and_a_directory_change_places),
        TEST(directories_change_places_any_number_of_times),
        TEST(an_exchange_is_seen_whole),
        TEST(both_must_be_there_and_neither_in_the_other),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
