/* A file that two writers change in place keeps one version, and the other gets a copy. */
#include "conflict_steps.h"

#define PAGE 512

/* A database of one page. The result is valid until the fourth next call. */
static const char *page_of(char letter)
{
    static char pages[4][PAGE + 1];
    static unsigned next;

    return memset(pages[next++ % 4], letter, PAGE);
}

static void a_change_in_place_gets_a_copy_that_follows_it(void **state)
{
    (void)state;
    for (int is_explicit = 0; is_explicit < 2; is_explicit++) {
        begin("run/table", "rows: 0");
        change_in_place(OTHER, "run/table", "rows: a");
        commit(OTHER);

        for (const char *row = "bc"; *row != '\0'; row++) {
            const char text[] = {'r', 'o', 'w', 's', ':', ' ', *row, '\0'};
            change_in_place(STALE, "run/table", text);
            save(STALE, "run/result", text);
            commit_with(STALE, is_explicit ? REPLICA_COMMIT_REQUESTED : REPLICA_COMMIT_TIMER);

            see("run/table", "rows: a");
            see("run/result", text);
            see_copy("", text, true);
        }
        end();
    }
}

static void equal_data_is_no_conflict(void **state)
{
    (void)state;
    begin("table", "rows: 0");
    edit(OTHER, set_mode, (struct change){.path = "table", .mode = 0600});
    commit(OTHER);

    change_in_place(STALE, "table", "rows: b");
    commit(STALE);
    see("table", "rows: b");
    assert_int_equal(mode_of("table"), 0600);
    end();
}

static void a_file_that_the_view_has_saved_stays_a_save(void **state)
{
    (void)state;
    begin("other", "");
    save(STALE, "out", "rank 1");
    commit(STALE);
    save(OTHER, "out", "rank 0");
    commit(OTHER);

    change_in_place(STALE, "out", "rank 1 goes on");
    commit(STALE);
    see("out", "rank 1 goes on");
    assert_int_equal(copies_of(STALE).n, 0);
    end();
}

static void a_database_and_its_journal_conflict_as_one(void **state)
{
    (void)state;
    for (int changes_journal = 0; changes_journal < 2; changes_journal++) {
        begin("db", page_of('0'));
        if (changes_journal) {
            change_in_place(OTHER, "db", page_of('a'));
            save(STALE, "db-wal", "row b");
        } else {
            save(OTHER, "db-wal", "row a");
            change_in_place(STALE, "db", page_of('b'));
        }
        commit(OTHER);
        commit(STALE);

        see("db", page_of(changes_journal ? 'a' : '0'));
        assert_int_equal(mode_of("db-wal") == 0, changes_journal);
        see_copy("", page_of(changes_journal ? '0' : 'b'), true);
        see_copy("-wal", changes_journal ? "row b" : NULL, true);
        end();
    }
}

static void a_database_is_removed_with_its_journal_or_not_at_all(void **state)
{
    (void)state;
    for (int is_removal_later = 0; is_removal_later < 2; is_removal_later++) {
        begin("db", page_of('0'));
        test_publish(&three, OTHER, "db-wal", "row 0");
        reload(STALE);

        if (is_removal_later)
            change_in_place(OTHER, "db-wal", "row 0, row a");
        edit(STALE, remove_path, (struct change){.path = "db"});
        edit(STALE, remove_path, (struct change){.path = "db-wal"});
        if (!is_removal_later)
            change_in_place(OTHER, "db-wal", "row 0, row a");
        commit(OTHER);
        commit(STALE);

        assert_int_equal(mode_of("db") == 0, is_removal_later);
        assert_int_equal(mode_of("db-wal") == 0, is_removal_later);
        end();
    }
}

static void two_jobs_that_create_one_database_conflict(void **state)
{
    (void)state;
    begin("other", "");
    for (size_t node = OTHER; node <= STALE; node += STALE) {
        save(node, "db", page_of((char)('a' + node)));
        save(node, "db-journal", "old pages");
        edit(node, remove_path, (struct change){.path = "db-journal"});
        commit(node);
    }

    see("db", page_of('a' + OTHER));
    see_copy("", page_of('a' + STALE), true);
    end();
}

static void a_reader_leaves_the_journal_of_a_writer_alone(void **state)
{
    (void)state;
    for (int is_first = 0; is_first < 2; is_first++) {
        begin("db", page_of('0'));
        save(OTHER, "db-wal", "row a");
        save(STALE, "db-wal", "");
        save(STALE, "db-shm", "index");
        commit(is_first ? STALE : OTHER);
        commit(is_first ? OTHER : STALE);
        see("db-wal", "row a");
        assert_int_equal(mode_of("db-shm"), 0);

        edit(STALE, remove_path, (struct change){.path = "db-wal"});
        edit(STALE, remove_path, (struct change){.path = "db-shm"});
        commit(STALE);
        see("db-wal", "row a");
        assert_int_equal(copies_of(STALE).n + copies_of(OTHER).n, 0);
        end();
    }
}

/* The reader's name may have been committed as nothing, or be part of a commit in flight. */
static void a_name_that_came_and_went_hides_no_file_after_a_reload(void **state)
{
    enum { DIRTY, RESTARTED, IN_FLIGHT, COMMITTED, CASES };
    (void)state;

    for (int stage = DIRTY; stage < CASES; stage++) {
        struct world_call *call = NULL;
        begin("db", page_of('0'));
        save(STALE, "db-wal", "");
        edit(STALE, remove_path, (struct change){.path = "db-wal"});
        test_put_text(three.world, STALE, &three.views[STALE], "tmp/result", "best");
        edit(STALE, rename_by_name, (struct change){.path = "tmp", .to = "done"});

        save(OTHER, "db-wal", "row a");
        test_put_text(three.world, OTHER, &three.views[OTHER], "tmp/result", "theirs");
        commit(OTHER);

        if (stage == RESTARTED) {
            world_node_crash(three.world, STALE, true);
            world_node_boot(three.world, STALE);
        } else if (stage == IN_FLIGHT) {
            call = start_commit(STALE, REPLICA_COMMIT_TIMER);
        } else if (stage == COMMITTED) {
            commit(STALE);
        }
        reload(STALE);
        test_expect_text(three.world, STALE, &three.views[STALE], "db-wal", "row a");
        test_expect_text(three.world, STALE, &three.views[STALE], "tmp/result", "theirs");
        if (call != NULL)
            assert_int_equal(world_call_wait(three.world, call), 0);

        change_in_place(STALE, "db-wal", "row a, row b");
        commit(STALE);
        see("db-wal", "row a, row b");
        see("done/result", "best");
        see("tmp/result", "theirs");
        assert_int_equal(copies_of(STALE).n, 0);
        end();
    }
}

static void a_reload_puts_no_other_journal_beside_a_changed_database(void **state)
{
    struct replica_version version = {0};
    (void)state;
    begin("db", page_of('0'));
    save(STALE, "db-wal", "row b");
    change_in_place(STALE, "db", page_of('b'));
    edit(STALE, remove_path, (struct change){.path = "db-wal"});
    save(OTHER, "db-wal", "row a");
    commit(OTHER);

    reload(STALE);
    assert_int_equal(replica_view_lookup(view_of(STALE), PATH("db-wal"), &version), REPLICA_E_NOTFOUND);
    commit(STALE);
    see_copy("", page_of('b'), true);
    see_copy("-wal", NULL, true);

    replica_version_close(&version);
    end();
}

/* The second removal has no base either. */
static void a_reload_brings_back_no_file_that_the_view_has_removed(void **state)
{
    (void)state;
    for (int has_commit_between = 0; has_commit_between < 2; has_commit_between++) {
        struct replica_version version = {0};
        begin("model", "step 50");

        edit(STALE, remove_path, (struct change){.path = "model"});
        if (has_commit_between)
            commit(STALE);
        save(STALE, "model", "step 100");
        edit(STALE, remove_path, (struct change){.path = "model"});
        test_publish(&three, OTHER, "other", "moves the snapshot");
        reload(STALE);

        assert_int_equal(replica_view_lookup(view_of(STALE), PATH("model"), &version), REPLICA_E_NOTFOUND);
        replica_version_close(&version);
        commit(STALE);
        assert_int_equal(mode_of("model"), 0);
        end();
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_change_in_place_gets_a_copy_that_follows_it),
        cmocka_unit_test(equal_data_is_no_conflict),
        cmocka_unit_test(a_file_that_the_view_has_saved_stays_a_save),
        cmocka_unit_test(a_database_and_its_journal_conflict_as_one),
        cmocka_unit_test(a_database_is_removed_with_its_journal_or_not_at_all),
        cmocka_unit_test(two_jobs_that_create_one_database_conflict),
        cmocka_unit_test(a_reader_leaves_the_journal_of_a_writer_alone),
        cmocka_unit_test(a_name_that_came_and_went_hides_no_file_after_a_reload),
        cmocka_unit_test(a_reload_puts_no_other_journal_beside_a_changed_database),
        cmocka_unit_test(a_reload_brings_back_no_file_that_the_view_has_removed),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
