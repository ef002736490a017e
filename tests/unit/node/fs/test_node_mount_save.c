/* Which open files a background commit leaves out, and for how long. */
#include "fs/mount/edits/save.h"

#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#define START_MS 1000
#define DAY_MS   ((uint64_t)24 * 3600 * 1000)
#define MIB      ((uint64_t)1 << 20)

static const char BINARY[4096] = "PK\3\4";

static struct mount_save begin(enum mount_save_kind kind)
{
    struct mount_save save;
    mount_save_begin(&save, kind, 1 /* thread */, START_MS);
    return save;
}

static void write_text(struct mount_save *save, const char *text, uint64_t now_ms)
{
    mount_save_write(save, text, strlen(text), save->end, now_ms);
}

static void write_binary(struct mount_save *save, uint64_t n, uint64_t now_ms)
{
    mount_save_write(save, BINARY, n, save->end, now_ms);
}

static bool is_withheld(struct mount_save *save, uint64_t now_ms)
{
    mount_save_tick(save, now_ms);
    return mount_save_is_withheld(save, now_ms);
}

static void a_rewrite_is_withheld_until_it_ends(void **state)
{
    struct mount_save save = begin(MOUNT_SAVE_REWRITE);
    (void)state;

    assert_true(is_withheld(&save, DAY_MS));
    write_binary(&save, 100, DAY_MS);
    assert_true(is_withheld(&save, 2 * DAY_MS));
    assert_false(mount_save_is_busy(&save, DAY_MS));

    mount_save_end(&save);
    assert_false(is_withheld(&save, 2 * DAY_MS));
}

static void only_sequential_lines_are_a_log(void **state)
{
    struct mount_save log = begin(MOUNT_SAVE_REWRITE), unbroken = log, mixed = log, scattered = log;
    (void)state;

    write_text(&log, "\033[1m 50%|\xe2\x96\x88\r", START_MS);
    assert_true(is_withheld(&log, START_MS + MOUNT_SAVE_PAUSE_MS - 1));
    assert_false(is_withheld(&log, START_MS + MOUNT_SAVE_PAUSE_MS));

    write_text(&unbroken, "{\"weights\": [0.5, ", START_MS);
    assert_true(is_withheld(&unbroken, DAY_MS));

    write_text(&mixed, "P6\n", START_MS);
    write_binary(&mixed, 100, START_MS);
    assert_true(is_withheld(&mixed, DAY_MS));

    mount_save_write(&scattered, "line\n", 5, 100 /* offset */, START_MS);
    assert_true(is_withheld(&scattered, DAY_MS));
}

static void text_that_grows_fast_is_a_log_only_after_a_grace(void **state)
{
    struct mount_save save = begin(MOUNT_SAVE_REWRITE);
    (void)state;

    while (save.end < MIB)
        write_text(&save, "1,2,3,4,5,6,7,8,9\n", START_MS);
    assert_true(is_withheld(&save, START_MS + MOUNT_SAVE_GRACE_MS - 1));
    assert_false(is_withheld(&save, START_MS + MOUNT_SAVE_GRACE_MS));
}

/* The grace begins with the first write, however long the file has been open. */
static void a_new_file_has_its_grace_until_a_pause_or_for_a_minute(void **state)
{
    struct mount_save save = begin(MOUNT_SAVE_NEW);
    (void)state;

    write_binary(&save, 100, DAY_MS);
    assert_true(is_withheld(&save, DAY_MS + MOUNT_SAVE_PAUSE_MS - 1));
    assert_false(is_withheld(&save, DAY_MS + MOUNT_SAVE_PAUSE_MS));

    write_binary(&save, 100, DAY_MS + MOUNT_SAVE_GRACE_MS - 1);
    assert_true(is_withheld(&save, DAY_MS + MOUNT_SAVE_GRACE_MS - 1));
    assert_false(is_withheld(&save, DAY_MS + MOUNT_SAVE_GRACE_MS));
}

static void a_large_new_file_is_stored_again_once_a_minute_at_most(void **state)
{
    struct mount_save save = begin(MOUNT_SAVE_NEW);
    (void)state;

    write_binary(&save, 16 * MIB, START_MS);
    mount_save_publish(&save);
    write_binary(&save, 100, DAY_MS);

    assert_false(mount_save_is_busy(&save, DAY_MS));
    assert_true(is_withheld(&save, DAY_MS + MOUNT_SAVE_GRACE_MS - 1));
    assert_false(is_withheld(&save, DAY_MS + MOUNT_SAVE_GRACE_MS));
}

static void an_open_lock_file_or_an_old_binary_log_delays_no_removal(void **state)
{
    struct mount_save lock = begin(MOUNT_SAVE_NEW), growing = lock;
    (void)state;

    assert_false(mount_save_delays_removals(&lock, START_MS + MOUNT_SAVE_PAUSE_MS));

    write_binary(&growing, 100, START_MS);
    mount_save_publish(&growing);
    assert_true(mount_save_delays_removals(&growing, START_MS + 3 * MOUNT_SAVE_GRACE_MS));
    write_binary(&growing, 100, DAY_MS);
    assert_false(mount_save_delays_removals(&growing, DAY_MS));
}

static void a_new_binary_file_is_incomplete_unless_it_grows_slowly(void **state)
{
    const uint64_t first_ms = START_MS + 2 * MOUNT_SAVE_PAUSE_MS;
    const uint64_t later_ms = first_ms + MOUNT_SAVE_PAUSE_MS;
    struct mount_save save = begin(MOUNT_SAVE_NEW);
    (void)state;

    write_binary(&save, 100, first_ms);
    write_binary(&save, 100, later_ms - 1);
    assert_true(mount_save_is_incomplete(&save, later_ms));

    mount_save_publish(&save);
    write_binary(&save, MIB - 1 - save.end, later_ms);
    assert_false(mount_save_is_incomplete(&save, later_ms));

    write_binary(&save, 1, later_ms);
    assert_true(mount_save_is_incomplete(&save, later_ms));
}

static void a_restored_file_is_incomplete_until_it_gets_text(void **state)
{
    struct mount_save save = begin(MOUNT_SAVE_NEW);
    (void)state;

    save.end = MIB;
    write_text(&save, "", START_MS);
    assert_true(mount_save_is_incomplete(&save, START_MS));

    write_text(&save, "step 1\n", START_MS);
    assert_false(mount_save_is_incomplete(&save, START_MS));
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_rewrite_is_withheld_until_it_ends),
        cmocka_unit_test(only_sequential_lines_are_a_log),
        cmocka_unit_test(text_that_grows_fast_is_a_log_only_after_a_grace),
        cmocka_unit_test(a_new_file_has_its_grace_until_a_pause_or_for_a_minute),
        cmocka_unit_test(a_large_new_file_is_stored_again_once_a_minute_at_most),
        cmocka_unit_test(an_open_lock_file_or_an_old_binary_log_delays_no_removal),
        cmocka_unit_test(a_new_binary_file_is_incomplete_unless_it_grows_slowly),
        cmocka_unit_test(a_restored_file_is_incomplete_until_it_gets_text),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
