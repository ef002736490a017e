/* Views: drafts over a snapshot, and that nobody else sees them. */
#include "view_fixture.h"

static void drafts_are_seen_by_their_view_alone(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *a = open_view(fixture, 1, "", 0), *b = open_view(fixture, 2, "", 0);
    assert_int_equal(mkdir_at(fixture, a, "d"), 0);
    assert_int_equal(put(fixture, a, "d/f", "mine"), 0);
    assert_string_equal(shown(a, "d/f"), "mine*1");
    assert_string_equal(list(a, "d"), "f ");
    assert_string_equal(shown(b, "d"), "-");
    commit(fixture, a);
    assert_string_equal(shown(a, "d/f"), "mine*1"); /* its own commit, at once */
    assert_string_equal(shown(b, "d"), "-");        /* others at their reload */
    assert_int_equal(put(fixture, b, "other", "theirs"), 0);
    commit(fixture, b);
    assert_string_equal(shown(a, "other"), "-"); /* nothing else that is new */
    reload(fixture, b);
    assert_string_equal(shown(b, "d/f"), "mine*1");
    reload(fixture, a);
    assert_string_equal(list(a, ""), "d/ other ");
    assert_string_equal(list(b, ""), "d/ other ");
    assert_int_equal(overlay_records(fixture), 0);
    assert_int_equal(replica_view_info(a)->own.n, 0);
}

static void what_may_not_be_written(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", REPLICA_VIEW_NO_LINKS),
                        *reader = open_view(fixture, 2, "", REPLICA_VIEW_READ_ONLY);
    struct replica_entry link = {.kind = REPLICA_KIND_LINK}, bad = support_file("x");
    assert_int_equal(put(fixture, view, "d/f", "x"), REPLICA_E_NOTFOUND);
    assert_int_equal(put(fixture, view, "", "x"), REPLICA_E_ISDIR);
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(put(fixture, view, "d", "x"), REPLICA_E_ISDIR);
    assert_int_equal(put(fixture, view, "f", "x"), 0);
    assert_int_equal(mkdir_at(fixture, view, "f"), REPLICA_E_EXISTS);
    assert_int_equal(put(fixture, view, "f/g", "x"), REPLICA_E_NOTDIR);
    assert_int_equal(link_at(fixture, view, "f", "g"), REPLICA_E_PERM); /* of version 1 */
    assert_int_equal(remove_at(fixture, view, ""), REPLICA_E_INVALID);
    assert_int_equal(remove_at(fixture, view, "nothing"), REPLICA_E_NOTFOUND);
    assert_int_equal(done(fixture, replica_view_put(view, support_path("l"), &link, &fixture->log)),
                     REPLICA_E_INVALID);
    bad.size = 99;
    assert_int_equal(done(fixture, replica_view_put(view, support_path("l"), &bad, &fixture->log)),
                     REPLICA_E_INVALID);
    assert_int_equal(put(fixture, reader, "f", "x"), REPLICA_E_READONLY);
    assert_int_equal(remove_at(fixture, reader, "f"), REPLICA_E_READONLY);
    assert_int_equal(rename_at(fixture, reader, "f", "g"), REPLICA_E_READONLY);
    assert_int_equal(link_at(fixture, reader, "f", "g"), REPLICA_E_READONLY);
    assert_int_equal(
        done(fixture, replica_view_write_parents(reader, support_path("a/b"), 0, 0, 0, &fixture->log)),
        REPLICA_E_READONLY);
    assert_string_equal(list(view, ""), "d/ f ");
}

static void parents_are_made_at_once(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    int rv, rounds = 0;
    while ((rv = done(fixture, replica_view_write_parents(view, support_path("a/b/c/f"), 1, 2, 3,
                                                          &fixture->log))) == REPLICA_E_AGAIN)
        rounds++;
    assert_int_equal(rv, 0);
    assert_int_equal(rounds, 1); /* then they are seen */
    assert_string_equal(shown(view, "a/b/c"), "dir");
    assert_int_equal(put(fixture, view, "a/b/c/f", "x"), 0);
    assert_int_equal(
        done(fixture, replica_view_write_parents(view, support_path("a/b/c/f/g"), 0, 0, 0, &fixture->log)),
        REPLICA_E_NOTDIR);
}

static void links_are_counted_over_drafts_and_snapshot(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    assert_int_equal(put(fixture, view, "a", "one"), 0);
    assert_int_equal(link_at(fixture, view, "a", "b"), 0);
    assert_int_equal(link_at(fixture, view, "b", "c"), 0);
    assert_int_equal(link_at(fixture, view, "a", "b"), REPLICA_E_EXISTS);
    assert_string_equal(shown(view, "a"), "one*3");
    commit(fixture, view);
    assert_string_equal(shown(view, "c"), "one*3");
    reload(fixture, view);
    reload(fixture, other);
    assert_string_equal(shown(other, "b"), "one*3");
    assert_int_equal(replica_volume_state(fixture->volume)->totals.inodes, 1);
    assert_int_equal(write_at(fixture, view, "b", "two"), 0); /* through one name, seen through all */
    assert_string_equal(shown(view, "a"), "two*3");
    assert_string_equal(shown(view, "c"), "two*3");
    assert_int_equal(remove_at(fixture, view, "a"), 0);
    assert_string_equal(shown(view, "b"), "two*2");
    assert_int_equal(rename_at(fixture, view, "b", "c"), 0); /* two names of one file stay */
    assert_string_equal(list(view, ""), "b c ");
    assert_int_equal(rename_at(fixture, view, "b", "moved"), 0);
    assert_string_equal(shown(view, "moved"), "two*2");
    assert_int_equal(remove_at(fixture, view, "c"), 0);
    assert_string_equal(shown(view, "moved"), "two*1");
    commit(fixture, view);
    reload(fixture, other);
    assert_string_equal(shown(other, "moved"), "two*1");
    reload(fixture, view);
    assert_int_equal(put(fixture, view, "new", "n"), 0);
    assert_int_equal(rename_at(fixture, view, "new", "moved"),
                     0); /* the last name is replaced: the object ends */
    commit(fixture, view);
    reload(fixture, view);
    assert_string_equal(shown(view, "moved"), "n*1");
    assert_int_equal(replica_volume_state(fixture->volume)->totals.inodes, 1);
    assert_int_equal(link_at(fixture, view, "moved", "x"), 0);
    assert_int_equal(remove_at(fixture, view, "moved"), 0);
    assert_int_equal(remove_at(fixture, view, "x"), 0);
    commit(fixture, view);
    reload(fixture, view);
    assert_int_equal(replica_volume_state(fixture->volume)->totals.inodes, 0);
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(link_at(fixture, view, "d", "e"), REPLICA_E_PERM);
}

/* With the file as it is now, if another name kept it, else as it was. */
static void a_removed_name_is_one_of_its_file_again(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct replica_version version;
    assert_int_equal(put(fixture, view, "a", "one"), 0);
    assert_int_equal(link_at(fixture, view, "a", "b"), 0);
    replica_version_init(&version);
    assert_int_equal(replica_view_lookup(view, support_path("a"), &version), 0);
    assert_int_equal(remove_at(fixture, view, "a"), 0);
    assert_int_equal(write_at(fixture, view, "b", "two"), 0);
    assert_int_equal(done(fixture, replica_view_put_back(view, support_path("a"), &version, &fixture->log)),
                     0);
    assert_string_equal(shown(view, "a"), "two*2");
    assert_int_equal(remove_at(fixture, view, "a"), 0);
    assert_int_equal(remove_at(fixture, view, "b"), 0);
    commit(fixture, view);
    reload(fixture, view);
    assert_int_equal(done(fixture, replica_view_put_back(view, support_path("a"), &version, &fixture->log)),
                     0);
    commit(fixture, view);
    reload(fixture, view);
    assert_string_equal(shown(view, "a"), "one*1");
    assert_int_equal(replica_volume_state(fixture->volume)->totals.inodes, 1);
    replica_version_close(&version);
}

static void a_view_of_a_sub_path(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *sub = open_view(fixture, 1, "s/t", 0), *whole = open_view(fixture, 2, "", 0);
    struct replica_version version;
    assert_string_equal(shown(sub, ""), "dir"); /* not there yet */
    assert_string_equal(list(sub, ""), "");
    assert_int_equal(replica_view_lookup_sub(sub), REPLICA_E_NOTFOUND);
    assert_int_equal(replica_view_lookup_sub(whole), 0);
    replica_view_table_set_time(fixture->views, 1234 /* ms */, 0 /* ns */);
    assert_int_equal(mkdir_at(fixture, sub, "d"), 0);
    replica_version_init(&version);
    assert_int_equal(replica_view_lookup(sub, support_path(""), &version), 0);
    assert_int_equal(version.entry.mtime_ns, 1234000000);
    replica_version_close(&version);
    assert_int_equal(replica_view_lookup_sub(sub), 0);
    assert_int_equal(put(fixture, sub, "d/f", "x"), 0);
    commit(fixture, sub);
    reload(fixture, sub);
    reload(fixture, whole);
    assert_string_equal(list(whole, ""), "s/ "); /* made, and listed */
    assert_string_equal(list(whole, "s"), "t/ ");
    assert_string_equal(shown(whole, "s/t/d/f"), "x*1");
    assert_string_equal(list(sub, "d"), "f ");
    assert_string_equal(shown(sub, "s"), "-");
    assert_int_equal(replica_view_lookup_sub(open_view(fixture, 3, "s/t/d/f", 0)), REPLICA_E_NOTDIR);
    assert_int_equal(replica_view_lookup_sub(open_view(fixture, 4, "s/t/d/f/below", 0)), REPLICA_E_NOTDIR);
}

static void paths_of_the_greatest_length_fit(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *sub = open_view(fixture, 2, "s", 0);
    char path[REPLICA_PATH_MAX + 1];
    struct replica_version version;
    memset(path, 'p', sizeof path);
    for (size_t i = 1; i < REPLICA_PATH_MAX; i += 2)
        path[i] = '/';
    path[REPLICA_PATH_MAX - 1] = 'p';
    replica_version_init(&version);
    assert_int_equal(replica_view_lookup(view, (struct replica_path){path, REPLICA_PATH_MAX}, &version),
                     REPLICA_E_NOTFOUND);
    assert_int_equal(replica_view_lookup(sub, (struct replica_path){path, REPLICA_PATH_MAX - 1}, &version),
                     REPLICA_E_TOOBIG);
    assert_int_equal(
        replica_view_lookup(sub, (struct replica_path){path + 1, REPLICA_PATH_MAX - 2}, &version),
        REPLICA_E_NOTFOUND);
    replica_version_close(&version);
}

static void closing_forgets_all(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    char name[20];
    for (int i = 0; i < 10; i++) {
        snprintf(name, sizeof name, "f%d", i);
        assert_int_equal(put(fixture, view, name, "x"), 0);
    }
    assert_int_equal(put(fixture, other, "kept", "x"), 0);
    assert_int_equal(done(fixture, replica_view_close(view, 3, &fixture->log)), REPLICA_E_AGAIN);
    assert_null(replica_view_find(fixture->views,
                                  &(struct replica_id){{0, 0, 0, 0, 0, 0, 0, 1, 5, 5, 5, 5, 5, 5, 5, 5}}));
    replica_view_table_destroy(&fixture->views); /* a crash half way: the view is there, empty, never half */
    assert_int_equal(replica_view_table_new(fixture->log_kv, fixture->map_kv, &fixture->views), 0);
    assert_int_equal(replica_view_table_count(fixture->views), 2);
    view = replica_view_find_label(
        fixture->views, &(struct replica_id){{0, 0, 0, 0, 0, 0, 0, 9, 9, 9, 9, 9, 9, 9, 9, 9}}, "view 1");
    other = replica_view_find_label(
        fixture->views, &(struct replica_id){{0, 0, 0, 0, 0, 0, 0, 9, 9, 9, 9, 9, 9, 9, 9, 9}}, "view 2");
    assert_true(view != NULL && other != NULL && replica_view_table_at(fixture->views, 0) == view);
    assert_string_equal(list(view, ""), "");
    assert_int_equal(freeze(fixture, view), REPLICA_E_NOTFOUND);
    while (done(fixture, replica_view_close(view, 3, &fixture->log)) == REPLICA_E_AGAIN)
        ;
    assert_int_equal(replica_view_table_count(fixture->views), 1);
    assert_string_equal(list(other, ""), "kept ");
    assert_int_equal(overlay_records(fixture), 1);
}

static void the_table_of_views(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view_options options = {.id = support_id(5, 1), .volume = support_id(9, 9), .snapshot = 5};
    struct replica_view *view;
    struct replica_id elsewhere = support_id(8, 8);
    assert_true(replica_view_table_oldest_seq(fixture->views, &options.volume) == UINT64_MAX);
    open_view(fixture, 1, "", 0);
    assert_int_equal(replica_view_open(fixture->views, &options, &fixture->log, &view), REPLICA_E_EXISTS);
    options.id = support_id(5, 2);
    strcpy(options.label, "view 1");
    assert_int_equal(replica_view_open(fixture->views, &options, &fixture->log, &view), REPLICA_E_EXISTS);
    strcpy(options.label, "");
    options.sub = support_path("/not/canonical");
    assert_int_equal(replica_view_open(fixture->views, &options, &fixture->log, &view), REPLICA_E_INVALID);
    options.sub = support_path("");
    assert_int_equal(done(fixture, replica_view_open(fixture->views, &options, &fixture->log, &view)), 0);
    assert_true(replica_view_table_oldest_seq(fixture->views, &options.volume) == 0);
    assert_true(replica_view_table_oldest_seq(fixture->views, &elsewhere) == UINT64_MAX);
    for (uint64_t i = 3; replica_view_table_count(fixture->views) < REPLICA_VIEWS_MAX; i++) {
        options.id = support_id(5, i);
        assert_int_equal(replica_view_open(fixture->views, &options, &fixture->log, &view), 0);
    }
    options.id = support_id(6, 1);
    assert_int_equal(replica_view_open(fixture->views, &options, &fixture->log, &view), REPLICA_E_NOSPACE);
    replica_kv_batch_clear(&fixture->log);
}

/* Two views made a file and a directory of one name: the directory keeps it, and the file's alias settles the
 * conflict. */
static void settling_an_alias(struct fixture *fixture, bool by_rename)
{
    struct replica_view *a = open_view(fixture, 1, "", 0), *b = open_view(fixture, 2, "", 0);
    char alias[REPLICA_NAME_MAX + 1], expected[600];
    assert_int_equal(mkdir_at(fixture, a, "n"), 0);
    assert_int_equal(put(fixture, a, "n/x", "below"), 0);
    commit(fixture, a);
    assert_int_equal(put(fixture, b, "n", "file"), 0);
    commit(fixture, b);
    reload(fixture, a);
    snprintf(alias, sizeof alias, "n.remora-%08x", 0);
    snprintf(expected, sizeof expected, "n/ %s ", alias);
    assert_string_equal(list(a, ""), expected);
    assert_string_equal(shown(a, alias), "file*1");
    assert_int_equal(put(fixture, a, alias, "x"), REPLICA_E_READONLY);
    assert_int_equal(link_at(fixture, a, alias, "y"), REPLICA_E_READONLY);
    assert_int_equal(put(fixture, a, "other", "x"), 0);
    assert_int_equal(rename_at(fixture, a, "other", alias), REPLICA_E_READONLY);
    assert_int_equal(remove_at(fixture, a, "other"), 0);
    if (by_rename)
        assert_int_equal(rename_at(fixture, a, alias, "saved"), 0);
    else
        assert_int_equal(remove_at(fixture, a, alias), 0);
    for (int i = 0; i < 2; i++) { /* as a draft, and as committed */
        assert_string_equal(list(a, ""), by_rename ? "n/ saved " : "n/ ");
        assert_string_equal(shown(a, "n/x"), "below*1");
        assert_string_equal(shown(a, alias), "-");
        if (i == 0) {
            commit(fixture, a);
            reload(fixture, a);
        }
    }
}

static void removing_an_alias_settles_it(void **state)
{
    settling_an_alias(*state, false);
}

static void renaming_an_alias_settles_it(void **state)
{
    settling_an_alias(*state, true);
}

/* Somebody removed a tree while we wrote into it: it lives, and what we touch next gives its directories
 * entries again. */
static void a_revived_directory_is_written_by_the_first_touch(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *a = open_view(fixture, 1, "", 0), *b = open_view(fixture, 2, "", 0);
    struct replica_target_name name = {.target = REPLICA_TARGET_PATH, .path = support_path("p")};
    struct replica_version version;
    assert_int_equal(mkdir_at(fixture, a, "p"), 0);
    assert_int_equal(mkdir_at(fixture, a, "p/q"), 0);
    commit(fixture, a);
    reload(fixture, a);
    reload(fixture, b);
    assert_int_equal(put(fixture, b, "p/q/f", "written"), 0);
    assert_int_equal(remove_at(fixture, a, "p/q"), 0);
    assert_int_equal(remove_at(fixture, a, "p"), 0);
    commit(fixture, b);
    commit(fixture, a);
    reload(fixture, a);
    reload(fixture, b);
    assert_string_equal(shown(a, "p/q/f"), "written*1");
    assert_string_equal(list(a, ""), "p/ ");
    assert_int_equal(put(fixture, a, "p/q/g", "more"), 0);
    commit(fixture, a);
    replica_version_init(&version);
    assert_int_equal(replica_map_get(replica_volume_map(fixture->volume), &name, UINT64_MAX - 1, &version),
                     0);
    assert_false(version.tombstone);
    replica_version_close(&version);
}

/* One that has much to forget takes its time to close; who comes back under its name does not wait for that. */
static void a_label_is_free_once_its_view_closes(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *next;
    struct replica_view_options options = replica_view_info(view)->options;
    for (int i = 0; i < 10; i++) {
        char name[8];
        snprintf(name, sizeof name, "%d", i);
        assert_int_equal(put(fixture, view, name, "x"), 0);
    }
    options.id = support_id(5, 2);
    assert_int_equal(done(fixture, replica_view_open(fixture->views, &options, &fixture->log, &next)),
                     REPLICA_E_EXISTS);
    assert_int_equal(done(fixture, replica_view_close(view, 3, &fixture->log)), REPLICA_E_AGAIN);
    assert_int_equal(done(fixture, replica_view_open(fixture->views, &options, &fixture->log, &next)), 0);
    assert_ptr_equal(replica_view_find_label(fixture->views, &options.volume, options.label), next);
    while (done(fixture, replica_view_close(view, 3, &fixture->log)) == REPLICA_E_AGAIN)
        ;
    assert_string_equal(shown(next, "1"), "-");
}

/* What a release of a tree has: each file says which one it is of, but for the first few, which are always the same. */
#define RELEASE_FILES 20

static void put_release(struct fixture *fixture, struct replica_view *view, const char *release, int changed)
{
    char path[16], text[32];
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    for (int i = 0; i < RELEASE_FILES; i++) {
        snprintf(path, sizeof path, "d/%d", i);
        snprintf(text, sizeof text, "%s", i < RELEASE_FILES - changed ? "common" : release);
        assert_int_equal(put(fixture, view, path, text), 0);
    }
}

static void assert_release(struct replica_view *view, const char *release, int changed)
{
    char path[16], text[32];
    for (int i = 0; i < RELEASE_FILES; i++) {
        snprintf(path, sizeof path, "d/%d", i);
        snprintf(text, sizeof text, "%s*1", i < RELEASE_FILES - changed ? "common" : release);
        assert_string_equal(shown(view, path), text);
    }
}

/* Whoever writes last wins, also with what his own view shows already: the volume may have something else by then. */
static void what_a_stale_view_shows_is_written_again(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    assert_int_equal(put(fixture, view, "f", "1"), 0);
    assert_int_equal(put(fixture, view, "g", "1"), 0);
    assert_int_equal(link_at(fixture, view, "g", "h"), 0);
    commit(fixture, view);
    for (int covered = 0; covered < 2; covered++) { /* over an own commit, and over the snapshot */
        reload(fixture, other);
        assert_int_equal(put(fixture, other, "f", "2"), 0);
        assert_int_equal(write_at(fixture, other, "g", "2"), 0);
        commit(fixture, other);
        assert_int_equal(put(fixture, view, "f", "1"), 0);
        assert_int_equal(write_at(fixture, view, "g", "1"), 0);
        commit(fixture, view);
        assert_int_equal(lost_versions(fixture), 2 * (1 + covered)); /* f, and the name g */
        reload(fixture, view);
        reload(fixture, other);
        assert_string_equal(shown(view, "f"), "1*1");
        assert_string_equal(shown(other, "f"), "1*1");
        assert_string_equal(shown(other, "g"), "1*2");
        assert_string_equal(shown(other, "h"), "1*2");
    }
}

/* A tree is put of which all but one file are as the view shows them, and another release was committed meanwhile: what is there
 * afterwards is one of the two, and not some of each. */
static void releases_are_not_mixed(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    put_release(fixture, view, "one", 1);
    commit(fixture, view);
    reload(fixture, view);
    for (int first = 0; first < 2; first++) { /* the other commits before this one writes, or after */
        reload(fixture, other);
        put_release(fixture, other, "other", RELEASE_FILES);
        if (first == 0)
            commit(fixture, other);
        put_release(fixture, view, "two", 1);
        if (first == 1)
            commit(fixture, other);
        commit(fixture, view);
        reload(fixture, view);
        assert_release(view, "two", 1);
    }
}

/* It was shown for what is in it. */
static void a_revived_directory_can_be_put(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    commit(fixture, view);
    reload(fixture, view);
    reload(fixture, other);
    assert_int_equal(put(fixture, other, "d/f", "x"), 0);
    assert_int_equal(remove_at(fixture, view, "d"), 0);
    commit(fixture, other);
    commit(fixture, view);
    reload(fixture, view);
    assert_string_equal(shown(view, "d/f"), "x*1");
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(remove_at(fixture, view, "d/f"), 0);
    commit(fixture, view);
    reload(fixture, view);
    assert_string_equal(shown(view, "d"), "dir");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(drafts_are_seen_by_their_view_alone),
        TEST(what_may_not_be_written),
        TEST(parents_are_made_at_once),
        TEST(links_are_counted_over_drafts_and_snapshot),
        TEST(a_removed_name_is_one_of_its_file_again),
        TEST(a_view_of_a_sub_path),
        TEST(paths_of_the_greatest_length_fit),
        TEST(closing_forgets_all),
        TEST(the_table_of_views),
        TEST(removing_an_alias_settles_it),
        TEST(renaming_an_alias_settles_it),
        TEST(a_revived_directory_is_written_by_the_first_touch),
        TEST(a_label_is_free_once_its_view_closes),
        TEST(what_a_stale_view_shows_is_written_again),
        TEST(releases_are_not_mixed),
        TEST(a_revived_directory_can_be_put),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
