/* Pictures of a view: a reader sees what the view showed when the picture was taken, and nothing later. */
#include "replica/view_reader.h"
#include "view_fixture.h"

struct taken {
    struct replica_view_picture *picture;
    struct replica_view *reader;
};

static struct taken take(const struct replica_view *view)
{
    struct taken taken;
    assert_int_equal(replica_view_picture_new(view, &taken.picture), 0);
    assert_int_equal(replica_view_reader_new(taken.picture, &taken.reader), 0);
    return taken;
}

static void let_go(struct taken *taken)
{
    replica_view_reader_destroy(&taken->reader);
    replica_view_picture_destroy(&taken->picture);
}

static void a_reader_sees_drafts_over_the_snapshot(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct taken taken;
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(put(fixture, view, "d/old", "1"), 0);
    commit(fixture, view);
    reload(fixture, view);
    assert_int_equal(put(fixture, view, "d/new", "2"), 0);
    assert_int_equal(remove_at(fixture, view, "d/old"), 0);
    taken = take(view);
    assert_string_equal(list(taken.reader, "d"), "new ");
    assert_string_equal(shown(taken.reader, "d/new"), "2*1");
    assert_string_equal(shown(taken.reader, "d/old"), "-");
    let_go(&taken);
}

static void a_picture_never_changes(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    struct taken before, drafted, committed, reloaded;
    before = take(view);
    assert_int_equal(put(fixture, view, "f", "mine"), 0);
    drafted = take(view);
    commit(fixture, view);
    committed = take(view);
    assert_int_equal(put(fixture, other, "g", "theirs"), 0);
    commit(fixture, other);
    reload(fixture, view);
    assert_int_equal(put(fixture, view, "f", "mine again"), 0);
    reloaded = take(view);
    assert_int_equal(remove_at(fixture, view, "f"), 0);
    assert_string_equal(list(before.reader, ""), "");
    assert_string_equal(list(drafted.reader, ""), "f ");
    assert_string_equal(shown(committed.reader, "f"), "mine*1");
    assert_string_equal(list(committed.reader, ""), "f ");
    assert_string_equal(shown(reloaded.reader, "f"), "mine again*1");
    assert_string_equal(list(reloaded.reader, ""), "f g ");
    let_go(&before);
    let_go(&drafted);
    let_go(&committed);
    let_go(&reloaded);
}

static void a_sub_path_is_the_root(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *below;
    struct taken taken;
    assert_int_equal(mkdir_at(fixture, view, "a"), 0);
    assert_int_equal(put(fixture, view, "a/f", "x"), 0);
    commit(fixture, view);
    below = open_view(fixture, 2, "a", REPLICA_VIEW_READ_ONLY);
    taken = take(below);
    assert_string_equal(list(taken.reader, ""), "f ");
    assert_true(replica_view_info(taken.reader)->options.flags & REPLICA_VIEW_READ_ONLY);
    let_go(&taken);
}

static void a_batch_says_which_views_it_changes(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *other = open_view(fixture, 2, "", 0);
    struct replica_entry entry = support_file("x");
    assert_int_equal(replica_view_put(view, support_path("f"), &entry, &fixture->log), 0);
    assert_true(replica_view_reader_is_stale(&fixture->log, &replica_view_info(view)->options.id));
    assert_false(replica_view_reader_is_stale(&fixture->log, &replica_view_info(other)->options.id));
    assert_int_equal(done(fixture, 0), 0);
    assert_false(replica_view_reader_is_stale(&fixture->log, &replica_view_info(view)->options.id));
}

static void a_picture_outlives_its_view(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0), *reader;
    struct taken taken = take(view);
    struct replica_view_picture *late;
    assert_int_equal(put(fixture, view, "f", "x"), 0);
    assert_int_equal(replica_view_picture_new(view, &late), 0);
    while (done(fixture, replica_view_close(view, 100, &fixture->log)) == REPLICA_E_AGAIN) {
    }
    assert_string_equal(list(taken.reader, ""), "");
    assert_int_equal(replica_view_reader_new(late, &reader), 0); /* it was taken before */
    assert_string_equal(list(reader, ""), "f ");
    replica_view_reader_destroy(&reader);
    replica_view_picture_destroy(&late);
    let_go(&taken);
}

static struct replica_kv_ops log_ops, snapshot_ops;
static int (*real_snapshot)(struct replica_kv *kv, struct replica_kv **ret_snapshot);
static int (*real_open)(struct replica_kv *kv, struct replica_kv_cursor **ret_cursor);
static size_t opened;

static int count_open(struct replica_kv *kv, struct replica_kv_cursor **ret_cursor)
{
    opened++;
    return real_open(kv, ret_cursor);
}

static int watch_snapshot(struct replica_kv *kv, struct replica_kv **ret_snapshot)
{
    const int rv = real_snapshot(kv, ret_snapshot);
    if (rv == 0) {
        snapshot_ops = *(*ret_snapshot)->ops;
        real_open = snapshot_ops.cursor_open;
        snapshot_ops.cursor_open = count_open;
        (*ret_snapshot)->ops = &snapshot_ops;
    }
    return rv;
}

/* One is made after each change. A cursor that finds nothing goes on over all that was deleted behind. */
static void a_reader_is_made_without_a_search(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *view = open_view(fixture, 1, "", 0);
    struct taken taken;
    assert_int_equal(mkdir_at(fixture, view, "d"), 0);
    assert_int_equal(put(fixture, view, "d/f", "x"), 0);
    log_ops = *fixture->log_kv->ops;
    real_snapshot = log_ops.snapshot;
    log_ops.snapshot = watch_snapshot;
    fixture->log_kv->ops = &log_ops;
    taken = take(view);
    assert_int_equal(opened, 0);
    let_go(&taken);
    assert_int_equal(rename_by(fixture, view, "d", "e", 0), 0);
    taken = take(view);
    assert_int_equal(opened, 1); /* there are directories that moved whole */
    assert_string_equal(list(taken.reader, "e"), "f ");
    let_go(&taken);
}

static int note_path(void *context, struct replica_path path)
{
    char *text = context;
    size_t at = strlen(text);
    snprintf(text + at, 100 - at, "%.*s ", (int)path.size, path.text);
    return 0;
}

static void a_batch_says_what_it_changes_in_a_view(void **state)
{
    struct fixture *fixture = *state;
    struct replica_view *whole = open_view(fixture, 1, "", 0), *below = open_view(fixture, 2, "a", 0);
    const struct replica_entry entry = support_file("x");
    char text[100] = "";
    assert_int_equal(mkdir_at(fixture, whole, "d"), 0);
    assert_int_equal(put(fixture, whole, "d/old", "x"), 0);
    assert_int_equal(replica_view_remove(whole, support_path("d/old"), &fixture->log), 0);
    assert_int_equal(replica_view_put(whole, support_path("d/new"), &entry, &fixture->log), 0);
    assert_int_equal(replica_view_put(below, support_path("f"), &entry, &fixture->log), 0);
    assert_int_equal(replica_view_reader_each_path(&fixture->log, replica_view_info(whole), note_path, text),
                     0);
    assert_string_equal(text, "d/old d/new ");
    text[0] = '\0';
    assert_int_equal(replica_view_reader_each_path(&fixture->log, replica_view_info(below), note_path, text),
                     0);
    assert_string_equal(text, "f "); /* and not the directory that the view lies in, which it has made */
    (void)done(fixture, 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST(a_reader_sees_drafts_over_the_snapshot),
        TEST(a_picture_never_changes),
        TEST(a_sub_path_is_the_root),
        TEST(a_batch_says_which_views_it_changes),
        TEST(a_batch_says_what_it_changes_in_a_view),
        TEST(a_picture_outlives_its_view),
        TEST(a_reader_is_made_without_a_search),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
