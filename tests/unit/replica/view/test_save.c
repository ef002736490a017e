/* The edges of the rules for one file. test_save_model.c combines the rules. */
#include "replica/save.h"
#include "replica_support.h"

#define START_MS 1000
#define DAY_MS   ((uint64_t)24 * 3600 * 1000)

static const char BINARY[4096] = "PK\3\4";

static struct replica_save begin(const char *path, bool replaces)
{
    struct replica_save save = {0};
    replica_save_begin(&save, support_path(path), replaces, START_MS);
    return save;
}

static void write_text(struct replica_save *save, const char *text)
{
    const struct replica_save_write write = {.data = text, .n = strlen(text), .offset = save->end};
    replica_save_write(save, &write, START_MS);
}

static void write_binary(struct replica_save *save)
{
    const struct replica_save_write write = {.data = BINARY, .n = sizeof BINARY, .offset = save->end};
    replica_save_write(save, &write, START_MS);
}

static bool is_held(struct replica_save *save, uint64_t age_ms)
{
    replica_save_tick(save, START_MS + age_ms);
    replica_save_check_invariants(save);
    return save->state == REPLICA_SAVE_HELD;
}

static void only_a_new_file_has_a_limit(void **state)
{
    struct replica_save new_file = begin("ck-2", false), rewrite = begin("last.pt", true);
    (void)state;

    write_binary(&new_file);
    assert_true(is_held(&new_file, REPLICA_VIEW_HOLD_LIMIT_MS - 1));
    assert_false(is_held(&new_file, REPLICA_VIEW_HOLD_LIMIT_MS));
    assert_true(is_held(&rewrite, DAY_MS));
}

static void only_sequential_lines_are_a_log(void **state)
{
    struct replica_save log = begin("out", true), unbroken = log, mixed = log, scattered = log;
    (void)state;

    write_text(&log, "\033[1m 50%|\xe2\x96\x88\r");
    assert_true(is_held(&log, REPLICA_SAVE_LOG_AGE_MS - 1));
    assert_false(is_held(&log, REPLICA_SAVE_LOG_AGE_MS));

    write_text(&unbroken, "{\"weights\": [0.5, ");
    assert_true(is_held(&unbroken, DAY_MS));

    write_text(&mixed, "P6\n");
    write_binary(&mixed);
    write_text(&mixed, "end\n");
    assert_true(is_held(&mixed, DAY_MS));

    replica_save_write(&scattered, &(struct replica_save_write){.data = "line\n", .n = 5, .offset = 100},
                       START_MS);
    assert_true(is_held(&scattered, DAY_MS));
}

static void text_that_grows_fast_is_a_log_later(void **state)
{
    struct replica_save save = begin("table.csv", true);
    (void)state;

    while (save.end < REPLICA_SAVE_YOUNG_LOG_MAX)
        write_text(&save, "1,2,3,4,5,6,7,8,9\n");
    assert_true(is_held(&save, REPLICA_SAVE_LARGE_LOG_AGE_MS - 1));
    assert_false(is_held(&save, REPLICA_SAVE_LARGE_LOG_AGE_MS));
}

static void binary_logs_and_journals_are_known_by_their_names(void **state)
{
    static const char *const FREE[] = {"tb/events.out.tfevents.17.host", "run-x1.wandb", "db/000003.log",
                                       "mlflow.db-wal", "mlflow.db-journal"};
    static const char *const HELD[] = {"tfevents/model.pt", "wandb", "train.log", ".log", "1.log.gz"};
    (void)state;

    for (size_t i = 0; i < sizeof FREE / sizeof FREE[0]; i++)
        assert_int_equal(begin(FREE[i], true).state, REPLICA_SAVE_IN_PLACE);
    for (size_t i = 0; i < sizeof HELD / sizeof HELD[0]; i++)
        assert_int_equal(begin(HELD[i], true).state, REPLICA_SAVE_HELD);
}

static void a_log_stays_one_when_it_is_emptied(void **state)
{
    struct replica_save save = {0};
    (void)state;

    replica_save_open(&save, REPLICA_VIEW_FILE_CLEAN, true /* appends */);
    replica_save_begin(&save, support_path("out"), true /* replaces */, START_MS);
    assert_false(is_held(&save, 0));
}

static void a_mapping_ends_only_the_hold_of_a_new_file(void **state)
{
    const struct replica_save_write store = {.n = 4096, .is_mapped = true};
    struct replica_save new_file = begin("array", false), rewrite = begin("array", true);
    (void)state;

    replica_save_write(&new_file, &store, START_MS);
    replica_save_write(&rewrite, &store, START_MS);
    assert_false(is_held(&new_file, 0));
    assert_true(is_held(&rewrite, 0));
}

static void the_commit_of_an_empty_file_does_not_end_its_hold(void **state)
{
    struct replica_save save = begin("model.h5", false);
    (void)state;

    replica_save_publish(&save);
    write_binary(&save);
    assert_int_equal(replica_save_mark(&save), REPLICA_VIEW_MARK_UNFINISHED);

    replica_save_publish(&save);
    assert_false(is_held(&save, 0));
}

static void a_file_that_may_be_closed_is_held_without_a_mark(void **state)
{
    struct replica_save save = begin("array.npy", false);
    (void)state;

    write_binary(&save);
    replica_save_close(&save);
    assert_true(is_held(&save, 0));
    assert_int_equal(replica_save_mark(&save), REPLICA_VIEW_MARK_NONE);

    write_binary(&save);
    assert_int_equal(replica_save_mark(&save), REPLICA_VIEW_MARK_UNFINISHED);
}

static void only_the_kill_of_a_replacement_tears_a_file(void **state)
{
    struct replica_save replacement = begin("last.pt", true), new_file = begin("ck-2", false);
    (void)state;

    replica_save_kill(&replacement, START_MS);
    replica_save_kill(&new_file, START_MS);
    assert_int_equal(replica_save_mark(&replacement), REPLICA_VIEW_MARK_TORN);
    assert_int_equal(replica_save_mark(&new_file), REPLICA_VIEW_MARK_ABANDONED);
}

static void a_refused_write_abandons_its_file(void **state)
{
    struct replica_save save = begin("last.pt", true), allocated = save;
    struct replica_save_write write = {.data = BINARY, .n = sizeof BINARY};
    (void)state;

    replica_save_write(&save, &write, START_MS);
    replica_save_refuse(&save, true /* has_data */, START_MS);
    write.n--;
    replica_save_write(&save, &write, START_MS);
    replica_save_end(&save);
    assert_int_equal(replica_save_mark(&save), REPLICA_VIEW_MARK_TORN);

    /* The program repeats the write once there is space. */
    write.n++;
    replica_save_write(&save, &write, START_MS);
    replica_save_end(&save);
    assert_int_equal(replica_save_mark(&save), REPLICA_VIEW_MARK_NONE);

    /* Another one does with less than it has asked for. */
    replica_save_write(&allocated, &(struct replica_save_write){.n = 2 * sizeof BINARY}, START_MS);
    replica_save_refuse(&allocated, false /* has_data */, START_MS);
    assert_int_equal(replica_save_mark(&allocated), REPLICA_VIEW_MARK_TORN);
    replica_save_write(&allocated, &write, START_MS);
    replica_save_end(&allocated);
    assert_int_equal(replica_save_mark(&allocated), REPLICA_VIEW_MARK_NONE);
}

static void a_refusal_tears_a_new_file_too(void **state)
{
    const struct replica_save_write writes[] = {{.data = BINARY, .n = sizeof BINARY},
                                                {.data = "text\n", .n = 5}};
    (void)state;

    for (size_t i = 0; i < sizeof writes / sizeof *writes; i++) {
        struct replica_save save = begin("ck-2", false);

        replica_save_pass(&save);
        replica_save_write(&save, &writes[i], START_MS);
        replica_save_refuse(&save, true /* has_data */, START_MS);
        replica_save_end(&save);
        assert_int_equal(replica_save_mark(&save), REPLICA_VIEW_MARK_TORN);
    }
}

static void a_restart_holds_no_file_that_was_free(void **state)
{
    struct replica_save save;
    (void)state;

    replica_save_restore(&save, support_path("lock"), REPLICA_VIEW_FILE_NEW, "", 0, START_MS);
    assert_false(is_held(&save, 0));
    replica_save_restore(&save, support_path("synced"), REPLICA_VIEW_FILE_NEW, BINARY, sizeof BINARY,
                         START_MS);
    assert_false(is_held(&save, 0));
    replica_save_restore(&save, support_path("config"), REPLICA_VIEW_FILE_NEW, "{\n", 2, START_MS);
    assert_true(is_held(&save, 0));
}

static void a_restart_holds_no_appended_log(void **state)
{
    struct replica_save save;
    (void)state;

    replica_save_restore(&save, support_path("log"), REPLICA_VIEW_FILE_NEW, "loss\n", 5, START_MS);
    replica_save_restore_appender(&save);
    assert_false(is_held(&save, 0));

    /* A hold with a mark is no guess, so an open that appends does not end it. */
    replica_save_restore(&save, support_path("config"), REPLICA_VIEW_FILE_UNFINISHED, "{\n", 2, START_MS);
    replica_save_restore_appender(&save);
    assert_true(is_held(&save, 0));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(only_a_new_file_has_a_limit),
        cmocka_unit_test(only_sequential_lines_are_a_log),
        cmocka_unit_test(text_that_grows_fast_is_a_log_later),
        cmocka_unit_test(binary_logs_and_journals_are_known_by_their_names),
        cmocka_unit_test(a_log_stays_one_when_it_is_emptied),
        cmocka_unit_test(a_mapping_ends_only_the_hold_of_a_new_file),
        cmocka_unit_test(the_commit_of_an_empty_file_does_not_end_its_hold),
        cmocka_unit_test(a_file_that_may_be_closed_is_held_without_a_mark),
        cmocka_unit_test(only_the_kill_of_a_replacement_tears_a_file),
        cmocka_unit_test(a_refused_write_abandons_its_file),
        cmocka_unit_test(a_refusal_tears_a_new_file_too),
        cmocka_unit_test(a_restart_holds_no_file_that_was_free),
        cmocka_unit_test(a_restart_holds_no_appended_log),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
