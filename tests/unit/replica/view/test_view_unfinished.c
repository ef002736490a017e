/* What a background commit leaves out, and that the view and the volume agree once it has been committed too. */
#include "replica/view_leftover.h"
#include "replica/view_removals.h"
#include "replica/view_unfinished.h"
#include "view/view_unfinished.h"
#include "view_fixture.h"

#define START_MS 1000

static struct {
    struct fixture *fixture;
    struct replica_view *view;
    const char *open_file; /* NULL: there is none */
    uint64_t now_ms, drafts, readers;
} test;

static int find_writers(struct replica_view_writers_hook *hook, struct replica_view *view,
                        enum replica_commit_cause cause, struct replica_kv_batch *log,
                        struct replica_view_writers *writers)
{
    (void)hook;
    (void)view;
    (void)cause;
    (void)log;

    writers->are_alive = true;
    return test.open_file == NULL ? 0 : replica_path_set_add(&writers->files, support_path(test.open_file));
}

/* The new table reads the pending batch. */
static void load_views(struct fixture *fixture)
{
    static struct replica_view_writers_hook hook = {.find = find_writers};

    replica_view_table_destroy(&fixture->views);
    assert_int_equal(replica_view_table_new(&fixture->log_transaction.kv, fixture->map_kv, &fixture->views),
                     0);
    replica_view_unfinished_set_hook(fixture->views, &hook);
}

/* The view has committed run/model and old/shard. */
static int begin(void **state)
{
    setup(state);
    struct fixture *fixture = *state;

    load_views(fixture);
    memset(&test, 0, sizeof test);
    test.fixture = fixture;
    test.view = open_view(fixture, 1, "job", REPLICA_VIEW_AUTO);
    test.now_ms = START_MS;

    assert_int_equal(mkdir_at(fixture, test.view, "run"), 0);
    assert_int_equal(put(fixture, test.view, "run/model", "good"), 0);
    assert_int_equal(mkdir_at(fixture, test.view, "old"), 0);
    assert_int_equal(put(fixture, test.view, "old/shard", "previous"), 0);
    commit(fixture, test.view);
    return 0;
}

static void set_mark(const char *path, enum replica_view_mark mark)
{
    const int rv = replica_view_unfinished_mark(test.view, support_path(path), mark, &test.fixture->log);
    assert_int_equal(done(test.fixture, rv), 0);
    test.open_file = mark == REPLICA_VIEW_MARK_UNFINISHED || mark == REPLICA_VIEW_MARK_PASSED ? path : NULL;
}

static void write_draft(const char *path)
{
    struct replica_entry entry = support_file("");
    entry.blob = (struct replica_blob){.kind = REPLICA_BLOB_DRAFT, .draft = ++test.drafts};
    assert_int_equal(
        done(test.fixture, replica_view_write(test.view, support_path(path), &entry, &test.fixture->log)), 0);
}

static void keep_finished(const char *path)
{
    const int rv = replica_view_unfinished_keep_finished(test.view, support_path(path), &test.fixture->log);
    assert_int_equal(done(test.fixture, rv), 0);
}

static void begin_rewrite(const char *path)
{
    write_draft(path);
    (void)replica_view_removals_begin_save(test.view, support_path(path), &test.fixture->log);
    (void)replica_view_removals_await(test.view, support_path(path), &test.fixture->log);
    set_mark(path, REPLICA_VIEW_MARK_UNFINISHED);
}

static enum replica_view_file_state state_of(const char *path)
{
    enum replica_view_file_state state;
    assert_int_equal(replica_view_unfinished_state(test.view, support_path(path), &state), 0);
    return state;
}

static int freeze_for(enum replica_commit_cause cause)
{
    const struct replica_id id = support_id(2, ++test.fixture->commits);
    return done(test.fixture,
                replica_view_unfinished_freeze(test.view, cause, &id, test.now_ms, &test.fixture->log));
}

/* Draft N becomes the text "save N". Returns whether there was anything to commit. */
static bool commit_for(enum replica_commit_cause cause)
{
    const int rv = freeze_for(cause);
    if (rv == REPLICA_E_NOTFOUND)
        return false;
    assert_int_equal(rv, 0);

    for (uint64_t draft = 0; replica_view_settle_next(test.view, draft, &draft) == 0;) {
        char text[32];
        snprintf(text, sizeof text, "save %d", (int)draft);
        const struct replica_entry entry = support_file(text);
        assert_int_equal(done(test.fixture, replica_view_settle(test.view, draft, &entry.blob, entry.size,
                                                                NULL, 0, &test.fixture->log)),
                         0);
    }

    publish(test.fixture, test.view);
    return true;
}

static bool tick(void)
{
    return commit_for(REPLICA_COMMIT_TIMER);
}

static const char *published(const char *path)
{
    return shown(open_view(test.fixture, 2 + test.readers++, "job", 0), path);
}

/* A wrong base of a withheld record would show as a lost version. */
static void finish(const char *path, const char *expected)
{
    set_mark(path, REPLICA_VIEW_MARK_NONE);
    assert_true(tick());
    assert_string_equal(published(path), expected);
    assert_int_equal(lost_versions(test.fixture), 0);

    reload(test.fixture, test.view);
    assert_int_equal(replica_view_info(test.view)->dirty, 0);
    assert_int_equal(overlay_records(test.fixture), 0);
}

static void a_rewrite_stays_out_of_many_commits_and_reloads(void **state)
{
    begin_rewrite("run/model");

    for (int i = 0; i < 5; i++) {
        assert_int_equal(put(*state, test.view, "run/log", "line"), 0);
        assert_true(tick());
        assert_string_equal(published("run/model"), "good*1");
        if (i % 2 == 1)
            reload(*state, test.view);
    }
    finish("run/model", "save 1*1");
}

static void a_rewrite_alone_costs_no_generation(void **state)
{
    (void)state;
    begin_rewrite("run/model");
    const uint64_t generation = replica_view_info(test.view)->generation;

    assert_false(tick());
    assert_int_equal(replica_view_info(test.view)->generation, generation);
}

static void a_recreated_file_keeps_its_committed_version(void **state)
{
    assert_int_equal(rename_at(*state, test.view, "run/model", "run/backup"), 0);
    write_draft("run/model");
    assert_int_equal(state_of("run/model"), REPLICA_VIEW_FILE_CHANGED);
    set_mark("run/model", REPLICA_VIEW_MARK_UNFINISHED);

    assert_true(tick());
    assert_string_equal(published("run/model"), "good*1");
    assert_string_equal(published("run/backup"), "good*1");
    finish("run/model", "save 1*1");
}

static void the_mark_follows_writes_and_renames_but_not_a_replacement(void **state)
{
    begin_rewrite("run/model");
    write_draft("run/model");
    assert_int_equal(rename_by(*state, test.view, "run", "done", 0 /* whole, if possible */), 0);
    assert_int_equal(state_of("done/model"), REPLICA_VIEW_FILE_UNFINISHED);

    test.open_file = "done/model";
    assert_true(tick());
    assert_string_equal(published("run"), "-");
    assert_string_equal(published("done/model"), "good*1");

    write_draft("done/other");
    assert_int_equal(rename_at(*state, test.view, "done/other", "done/model"), 0);
    assert_int_equal(state_of("done/model"), REPLICA_VIEW_FILE_CHANGED);
}

static void a_linked_file_is_withheld_under_all_names(void **state)
{
    assert_int_equal(link_at(*state, test.view, "run/model", "run/best"), 0);
    assert_true(tick());
    begin_rewrite("run/model");

    assert_false(tick());
    assert_string_equal(published("run/model"), "good*2");
    assert_string_equal(published("run/best"), "good*2");
    finish("run/best", "save 1*2");
}

static void a_finished_save_is_committed_during_the_next_one(void **state)
{
    begin_rewrite("run/model");
    set_mark("run/model", REPLICA_VIEW_MARK_NONE);
    keep_finished("run/model");
    assert_int_equal(remove_at(*state, test.view, "run/model"), 0);
    begin_rewrite("run/model");

    assert_true(tick());
    assert_string_equal(published("run/model"), "save 1*1");
    assert_false(tick());
    reload(*state, test.view);
    finish("run/model", "save 2*1");
}

static void a_thawed_commit_leaves_the_rewrite_out_again(void **state)
{
    begin_rewrite("run/model");
    assert_int_equal(put(*state, test.view, "run/log", "line"), 0);
    assert_int_equal(freeze_for(REPLICA_COMMIT_TIMER), 0);
    assert_int_equal(done(*state, replica_view_commit_thaw(test.view, &test.fixture->log)), 0);

    assert_true(tick());
    assert_string_equal(published("run/model"), "good*1");
    assert_string_equal(published("run/log"), "line*1");
    finish("run/model", "save 1*1");
}

static void removals_wait_for_a_bounded_time(void **state)
{
    assert_int_equal(remove_at(*state, test.view, "old/shard"), 0);
    assert_int_equal(remove_at(*state, test.view, "old"), 0);
    begin_rewrite("run/model");
    assert_false(tick());

    test.now_ms = START_MS + REPLICA_VIEW_HOLD_LIMIT_MS - 1;
    write_draft("run/log");
    assert_true(tick());
    assert_string_equal(published("old/shard"), "previous*1");

    test.now_ms++;
    assert_true(tick());
    assert_string_equal(published("old"), "-");
    assert_string_equal(published("run/model"), "good*1");
    finish("run/model", "save 1*1");
}

/* Release 0.6 wrote 1 or 2 where the round is now, and had no record of the round. */
static void the_removals_of_0_6_go_on_waiting_after_an_upgrade(void **state)
{
    struct fixture *fixture = *state;
    const struct replica_id id = replica_view_info(test.view)->options.id;

    test.view->removals.round = 1;
    assert_int_equal(remove_at(fixture, test.view, "old/shard"), 0);
    test.view->removals.round = 2;
    assert_int_equal(remove_at(fixture, test.view, "run/model"), 0);
    begin_rewrite("run/ck-2");
    view_removals_forget(test.view, &fixture->log);
    assert_int_equal(done(fixture, 0), 0);

    load_views(fixture);
    test.view = replica_view_find(fixture->views, &id);
    (void)tick();
    assert_string_equal(published("old/shard"), "previous*1");
    assert_string_equal(published("run/model"), "good*1");

    finish("run/ck-2", "save 1*1");
    assert_string_equal(published("old/shard"), "-");
    assert_string_equal(published("run/model"), "-");
}

static void a_finished_change_releases_the_removals_before_it(void **state)
{
    assert_int_equal(remove_at(*state, test.view, "old/shard"), 0);
    assert_int_equal(put(*state, test.view, "old/new", "next"), 0);
    assert_int_equal(remove_at(*state, test.view, "run/model"), 0);
    begin_rewrite("run/ck-2");

    assert_true(tick());
    assert_string_equal(published("old/shard"), "-");
    assert_string_equal(published("run/model"), "good*1");
}

static void only_the_directories_of_the_save_are_no_change(void **state)
{
    assert_int_equal(remove_at(*state, test.view, "old/shard"), 0);
    assert_int_equal(mkdir_at(*state, test.view, "new"), 0);
    assert_int_equal(mkdir_at(*state, test.view, "new/rank"), 0);
    begin_rewrite("new/rank/shard");
    assert_true(tick());
    assert_string_equal(published("old/shard"), "previous*1");

    /* The writer is killed, and its retry chooses another directory. */
    set_mark("new/rank/shard", REPLICA_VIEW_MARK_ABANDONED);
    assert_int_equal(mkdir_at(*state, test.view, "retry"), 0);
    begin_rewrite("retry/shard");
    assert_true(tick());
    assert_string_equal(published("old/shard"), "previous*1");

    assert_int_equal(mkdir_at(*state, test.view, "other"), 0);
    assert_true(tick());
    assert_string_equal(published("old/shard"), "-");
}

static void a_save_after_the_next_removal_may_lie_in_another_directory(void **state)
{
    assert_int_equal(remove_at(*state, test.view, "old/shard"), 0);
    assert_int_equal(mkdir_at(*state, test.view, "new"), 0);
    begin_rewrite("new/shard");
    assert_int_equal(remove_at(*state, test.view, "run/model"), 0);
    begin_rewrite("run/ck-2");

    assert_true(tick());
    assert_string_equal(published("run/model"), "good*1");
}

static void the_directory_of_another_programs_save_is_no_change(void **state)
{
    assert_int_equal(remove_at(*state, test.view, "old/shard"), 0);
    assert_int_equal(mkdir_at(*state, test.view, "new"), 0);
    begin_rewrite("run/ck-2");

    /* This file is still empty, so it delays nothing. */
    write_draft("new/shard");
    (void)replica_view_removals_begin_save(test.view, support_path("new/shard"), &test.fixture->log);

    assert_true(tick());
    assert_string_equal(published("old/shard"), "previous*1");
}

static void a_directory_without_a_save_is_a_change(void **state)
{
    assert_int_equal(remove_at(*state, test.view, "old/shard"), 0);
    assert_int_equal(mkdir_at(*state, test.view, "new"), 0);
    begin_rewrite("run/ck-2");

    assert_true(tick());
    assert_string_equal(published("old/shard"), "-");
}

static void restart_node(struct fixture *fixture)
{
    const struct replica_id id = replica_view_info(test.view)->options.id;

    load_views(fixture);
    test.view = replica_view_find(fixture->views, &id);
}

static void a_directory_without_a_save_is_a_change_after_a_restart(void **state)
{
    assert_int_equal(remove_at(*state, test.view, "old/shard"), 0);
    assert_int_equal(mkdir_at(*state, test.view, "new"), 0);
    restart_node(*state);
    begin_rewrite("run/ck-2");

    assert_true(tick());
    assert_string_equal(published("old/shard"), "-");
}

static void a_restart_undoes_no_removal_that_a_directory_has_released(void **state)
{
    assert_int_equal(remove_at(*state, test.view, "old/shard"), 0);
    assert_int_equal(mkdir_at(*state, test.view, "new"), 0);
    begin_rewrite("run/ck-2");

    /* The mount ends with its node. */
    restart_node(*state);
    test.open_file = NULL;
    replica_view_leftover_mark(test.view, false /* has_last_commit */);

    assert_true(tick());
    assert_string_equal(published("old/shard"), "-");
}

static void the_directory_of_a_save_is_no_change_after_restarts(void **state)
{
    assert_int_equal(remove_at(*state, test.view, "old/shard"), 0);
    assert_int_equal(mkdir_at(*state, test.view, "new"), 0);
    restart_node(*state);
    begin_rewrite("new/shard");
    restart_node(*state);

    assert_true(tick());
    assert_string_equal(published("old/shard"), "previous*1");
}

static void a_retry_may_remove_the_abandoned_file_before_its_save(void **state)
{
    assert_int_equal(remove_at(*state, test.view, "old/shard"), 0);
    begin_rewrite("run/ck-2");
    set_mark("run/ck-2", REPLICA_VIEW_MARK_ABANDONED);
    assert_int_equal(remove_at(*state, test.view, "run/ck-2"), 0);
    begin_rewrite("run/ck-3");

    (void)tick();
    assert_string_equal(published("old/shard"), "previous*1");
}

static void a_rename_does_not_wait(void **state)
{
    begin_rewrite("run/model");
    assert_int_equal(rename_at(*state, test.view, "old/shard", "old/moved"), 0);

    assert_true(tick());
    assert_string_equal(published("old/shard"), "-");
    assert_string_equal(published("old/moved"), "previous*1");
}

static void a_removal_goes_with_its_renamed_directory(void **state)
{
    begin_rewrite("run/model");
    assert_int_equal(remove_at(*state, test.view, "old/shard"), 0);
    assert_int_equal(rename_by(*state, test.view, "old", "empty", 100 /* name by name */), 0);

    assert_true(tick());
    assert_string_equal(published("old"), "-");
    finish("run/model", "save 1*1");
}

static void set_aside(void)
{
    const int rv = replica_view_unfinished_set_aside(test.view, test.now_ms, &test.fixture->log);
    assert_int_equal(done(test.fixture, rv), 0);
}

static const char *published_aside(const char *path)
{
    char kept[128];
    snprintf(kept, sizeof kept, "%s/%s", replica_view_unfinished_report(test.view)->directory.text, path);
    return published(kept);
}

static void an_abandoned_save_keeps_a_removed_file_whose_commit_is_in_flight(void **state)
{
    assert_int_equal(put(*state, test.view, "run/ck-1", "complete"), 0);
    assert_int_equal(freeze(*state, test.view), 0);
    assert_int_equal(remove_at(*state, test.view, "run/ck-1"), 0);
    begin_rewrite("run/model");
    set_mark("run/model", REPLICA_VIEW_MARK_ABANDONED);

    publish(*state, test.view);
    set_aside();
    assert_int_equal(replica_view_unfinished_report(test.view)->removals_n, 1);
    assert_true(tick());
    assert_string_equal(published("run/ck-1"), "complete*1");
}

static void a_renamed_file_shows_its_previous_version_under_its_new_name(void **state)
{
    begin_rewrite("run/model");
    assert_int_equal(rename_at(*state, test.view, "run/model", "run/best"), 0);
    test.open_file = "run/best";
    assert_true(tick());
    assert_string_equal(published("run/model"), "-");
    assert_string_equal(published("run/best"), "good*1");

    set_mark("run/best", REPLICA_VIEW_MARK_ABANDONED);
    assert_false(tick());
    set_aside();
    assert_true(tick());
    assert_string_equal(published("run/best"), "good*1");
    assert_string_equal(published_aside("run/best"), "save 1*1");
}

static void an_uncommitted_previous_version_moves_along(void **state)
{
    write_draft("run/last");
    keep_finished("run/last");
    begin_rewrite("run/last");
    assert_int_equal(rename_by(*state, test.view, "run", "done", 1 /* name by name */), 0);
    test.open_file = "done/last";

    assert_true(tick());
    assert_string_equal(published("done/last"), "save 1*1");
    finish("done/last", "save 2*1");
}

static void a_rewrite_of_a_renamed_file_keeps_its_committed_version(void **state)
{
    assert_int_equal(rename_at(*state, test.view, "run/model", "run/best"), 0);
    begin_rewrite("run/best");

    assert_true(tick());
    assert_string_equal(published("run/model"), "-");
    assert_string_equal(published("run/best"), "good*1");
    finish("run/best", "save 1*1");
}

static void a_rename_onto_a_file_in_flight_outlives_a_reload_and_a_rewrite(void **state)
{
    assert_int_equal(put(*state, test.view, "run/best", "replaced"), 0);
    assert_int_equal(freeze(*state, test.view), 0);
    assert_int_equal(rename_at(*state, test.view, "run/model", "run/best"), 0);
    publish(*state, test.view);
    reload(*state, test.view);
    begin_rewrite("run/best");

    assert_true(tick());
    assert_string_equal(published("run/model"), "-");
    assert_string_equal(published("run/best"), "good*1");
}

static void a_committed_rename_takes_nothing_more_from_its_old_path(void **state)
{
    begin_rewrite("run/model");
    assert_int_equal(rename_at(*state, test.view, "run/model", "run/best"), 0);
    set_mark("run/best", REPLICA_VIEW_MARK_ABANDONED);
    assert_int_equal(put(*state, test.view, "run/model", "unrelated"), 0);
    assert_true(tick());
    reload(*state, test.view);

    set_aside();
    assert_true(tick());
    assert_string_equal(published("run/best"), "good*1");
}

static void a_rewrite_in_a_directory_that_was_moved_whole_is_withheld(void **state)
{
    assert_int_equal(rename_by(*state, test.view, "run", "done", 0 /* whole */), 0);
    begin_rewrite("done/model");

    assert_true(tick());
    assert_string_equal(published("run"), "-");
    assert_string_equal(published("done/model"), "good*1");
    finish("done/model", "save 1*1");
}

static void a_first_link_shows_the_previous_version_under_both_names(void **state)
{
    begin_rewrite("run/model");
    assert_int_equal(link_at(*state, test.view, "run/model", "run/best"), 0);

    assert_true(tick());
    assert_string_equal(published("run/model"), "good*2");
    assert_string_equal(published("run/best"), "good*2");
    finish("run/best", "save 1*2");
}

static void a_new_file_is_absent_under_all_its_names(void **state)
{
    begin_rewrite("run/ck-2");
    assert_int_equal(link_at(*state, test.view, "run/ck-2", "run/best"), 0);
    assert_int_equal(put(*state, test.view, "run/log", "line"), 0);

    assert_true(tick());
    assert_string_equal(published("run/ck-2"), "-");
    assert_string_equal(published("run/best"), "-");

    set_mark("run/ck-2", REPLICA_VIEW_MARK_ABANDONED);
    set_aside();
    assert_true(tick());
    assert_string_equal(shown(test.view, "run/best"), "-");
    assert_string_equal(published("run/ck-2"), "-");
}

static void the_last_name_of_a_link_object_keeps_it_while_it_is_replaced(void **state)
{
    assert_int_equal(link_at(*state, test.view, "run/model", "run/best"), 0);
    assert_int_equal(remove_at(*state, test.view, "run/best"), 0);
    assert_true(tick());

    assert_int_equal(remove_at(*state, test.view, "run/model"), 0);
    begin_rewrite("run/model");
    assert_int_equal(put(*state, test.view, "run/log", "line"), 0);
    assert_true(tick());
    assert_string_equal(published("run/model"), "good*1");
    finish("run/model", "save 1*1");
}

static void an_exchange_takes_the_mark_and_the_previous_version_along(void **state)
{
    begin_rewrite("run/model");
    const int rv = replica_view_exchange(test.view, support_path("old/shard"), support_path("run/model"), 100,
                                         &test.fixture->log);
    assert_int_equal(done(*state, rv), 0);
    test.open_file = "old/shard";
    assert_int_equal(state_of("old/shard"), REPLICA_VIEW_FILE_UNFINISHED);

    assert_true(tick());
    assert_string_equal(published("old/shard"), "good*1");
    assert_string_equal(published("run/model"), "previous*1");
    finish("old/shard", "save 1*1");
}

/* The file was abandoned, and a program has opened it again. */
static void an_explicit_commit_needs_no_condition_for_a_continued_file(void **state)
{
    const struct replica_id id = support_id(2, ++test.fixture->commits);

    begin_rewrite("run/model");
    set_mark("run/model", REPLICA_VIEW_MARK_ABANDONED);
    test.open_file = "run/model";

    const int rv = replica_view_unfinished_freeze(test.view, REPLICA_COMMIT_REQUESTED, &id, START_MS,
                                                  &test.fixture->log);
    assert_int_equal(done(*state, rv), 0);
    assert_false(replica_view_unfinished_needs_condition(test.view));
}

static void a_finished_save_survives_the_kill_of_the_next_one(void **state)
{
    (void)state;

    begin_rewrite("run/model");
    set_mark("run/model", REPLICA_VIEW_MARK_NONE);
    keep_finished("run/model");

    begin_rewrite("run/model");
    set_mark("run/model", REPLICA_VIEW_MARK_ABANDONED);
    set_aside();
    assert_true(tick());
    assert_string_equal(published("run/model"), "save 1*1");
    assert_string_equal(published_aside("run/model"), "save 2*1");
}

static void a_file_stays_abandoned_if_its_explicit_commit_fails(void **state)
{
    const struct replica_entry settled = support_file("half");
    struct replica_kv_batch *log = &test.fixture->log;

    begin_rewrite("run/model");
    set_mark("run/model", REPLICA_VIEW_MARK_ABANDONED);
    assert_int_equal(freeze(*state, test.view), 0);
    assert_int_equal(
        done(*state, replica_view_settle(test.view, 1, &settled.blob, settled.size, NULL, 0, log)), 0);
    assert_int_equal(done(*state, replica_view_commit_thaw(test.view, log)), 0);

    assert_int_equal(state_of("run/model"), REPLICA_VIEW_FILE_ABANDONED);
    assert_false(tick());
    assert_string_equal(shown(test.view, "run/model"), "half*1");
}

static void a_passed_new_file_outlives_its_writer(void **state)
{
    begin_rewrite("download");
    set_mark("download", REPLICA_VIEW_MARK_PASSED);
    assert_int_equal(put(*state, test.view, "note", "done"), 0);
    assert_true(tick());
    assert_int_equal(state_of("download"), REPLICA_VIEW_FILE_UNFINISHED_NEW);

    /* A node that has restarted knows only that the file is unfinished. */
    set_mark("download", REPLICA_VIEW_MARK_UNFINISHED);
    set_mark("download", REPLICA_VIEW_MARK_ABANDONED);
    assert_true(tick());
    assert_string_equal(published("download"), "save 1*1");
}

static void a_continued_file_can_be_passed(void **state)
{
    (void)state;
    begin_rewrite("download");
    set_mark("download", REPLICA_VIEW_MARK_ABANDONED);
    assert_false(tick());

    set_mark("download", REPLICA_VIEW_MARK_PASSED);
    set_mark("download", REPLICA_VIEW_MARK_ABANDONED);
    assert_true(tick());
    assert_string_equal(published("download"), "save 1*1");
}

static void a_passed_file_replaces_nothing(void **state)
{
    begin_rewrite("download");
    set_mark("download", REPLICA_VIEW_MARK_PASSED);
    assert_int_equal(rename_at(*state, test.view, "download", "run/model"), 0);
    set_mark("run/model", REPLICA_VIEW_MARK_ABANDONED);

    set_aside();
    assert_true(tick());
    assert_string_equal(published("run/model"), "good*1");
    assert_string_equal(published_aside("run/model"), "save 1*1");
}

static void only_the_last_finished_save_is_kept(void **state)
{
    const uint64_t generation = replica_view_info(test.view)->generation;
    (void)state;

    for (int i = 0; i < 100; i++) {
        keep_finished("run/model");
        begin_rewrite("run/model");
        if (i < 99)
            set_mark("run/model", REPLICA_VIEW_MARK_NONE);
    }
    assert_int_equal(replica_view_info(test.view)->dirty, 2);
    assert_int_equal(replica_view_info(test.view)->generation, generation + 1);

    assert_true(tick());
    assert_string_equal(published("run/model"), "save 99*1");
    finish("run/model", "save 100*1");
}

static void a_success_takes_only_the_abandoned_files_that_replace_nothing(void **state)
{
    (void)state;
    write_draft("run/recording");
    set_mark("run/recording", REPLICA_VIEW_MARK_ABANDONED);
    write_draft("run/model");
    set_mark("run/model", REPLICA_VIEW_MARK_ABANDONED);
    begin_rewrite("old/shard");

    assert_true(commit_for(REPLICA_COMMIT_SUCCESS));
    assert_true(replica_view_unfinished_needs_condition(test.view));
    assert_string_equal(published("run/recording"), "save 1*1");
    assert_string_equal(published("run/model"), "good*1");
    assert_string_equal(published("old/shard"), "previous*1");
}

#define TEST_OF_VIEW(name) cmocka_unit_test_setup_teardown(name, begin, teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        TEST_OF_VIEW(a_rewrite_stays_out_of_many_commits_and_reloads),
        TEST_OF_VIEW(a_rewrite_alone_costs_no_generation),
        TEST_OF_VIEW(a_success_takes_only_the_abandoned_files_that_replace_nothing),
        TEST_OF_VIEW(a_recreated_file_keeps_its_committed_version),
        TEST_OF_VIEW(the_mark_follows_writes_and_renames_but_not_a_replacement),
        TEST_OF_VIEW(a_linked_file_is_withheld_under_all_names),
        TEST_OF_VIEW(a_finished_save_is_committed_during_the_next_one),
        TEST_OF_VIEW(a_thawed_commit_leaves_the_rewrite_out_again),
        TEST_OF_VIEW(removals_wait_for_a_bounded_time),
        TEST_OF_VIEW(the_removals_of_0_6_go_on_waiting_after_an_upgrade),
        TEST_OF_VIEW(a_save_after_the_next_removal_may_lie_in_another_directory),
        TEST_OF_VIEW(the_directory_of_another_programs_save_is_no_change),
        TEST_OF_VIEW(a_directory_without_a_save_is_a_change),
        TEST_OF_VIEW(a_directory_without_a_save_is_a_change_after_a_restart),
        TEST_OF_VIEW(a_restart_undoes_no_removal_that_a_directory_has_released),
        TEST_OF_VIEW(the_directory_of_a_save_is_no_change_after_restarts),
        TEST_OF_VIEW(a_retry_may_remove_the_abandoned_file_before_its_save),
        TEST_OF_VIEW(a_rename_does_not_wait),
        TEST_OF_VIEW(a_removal_goes_with_its_renamed_directory),
        TEST_OF_VIEW(an_abandoned_save_keeps_a_removed_file_whose_commit_is_in_flight),
        TEST_OF_VIEW(a_finished_change_releases_the_removals_before_it),
        TEST_OF_VIEW(only_the_directories_of_the_save_are_no_change),
        TEST_OF_VIEW(a_renamed_file_shows_its_previous_version_under_its_new_name),
        TEST_OF_VIEW(an_uncommitted_previous_version_moves_along),
        TEST_OF_VIEW(a_rewrite_of_a_renamed_file_keeps_its_committed_version),
        TEST_OF_VIEW(a_rename_onto_a_file_in_flight_outlives_a_reload_and_a_rewrite),
        TEST_OF_VIEW(a_committed_rename_takes_nothing_more_from_its_old_path),
        TEST_OF_VIEW(a_rewrite_in_a_directory_that_was_moved_whole_is_withheld),
        TEST_OF_VIEW(a_first_link_shows_the_previous_version_under_both_names),
        TEST_OF_VIEW(a_new_file_is_absent_under_all_its_names),
        TEST_OF_VIEW(the_last_name_of_a_link_object_keeps_it_while_it_is_replaced),
        TEST_OF_VIEW(an_exchange_takes_the_mark_and_the_previous_version_along),
        TEST_OF_VIEW(an_explicit_commit_needs_no_condition_for_a_continued_file),
        TEST_OF_VIEW(a_finished_save_survives_the_kill_of_the_next_one),
        TEST_OF_VIEW(a_passed_new_file_outlives_its_writer),
        TEST_OF_VIEW(a_continued_file_can_be_passed),
        TEST_OF_VIEW(a_passed_file_replaces_nothing),
        TEST_OF_VIEW(only_the_last_finished_save_is_kept),
        TEST_OF_VIEW(a_file_stays_abandoned_if_its_explicit_commit_fails),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
