/* The reader of /proc/PID/mountinfo, on made-up tables. */
#include "platform/process/mount_table.h"

#include "scratch_support.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <sys/sysmacros.h>

#include <cmocka.h>

static struct mount_table read_table(const char *text)
{
    char directory[SCRATCH_PATH_SIZE], path[SCRATCH_PATH_SIZE + 16];
    struct mount_table table;

    scratch_make(directory);
    snprintf(path, sizeof path, "%s/mountinfo", directory);
    FILE *file = fopen(path, "w");
    assert_non_null(file);
    fputs(text, file);
    fclose(file);

    assert_true(mount_table_read_in(directory, &table));
    scratch_remove(directory);
    return table;
}

static void names_cannot_imitate_other_fields(void **state)
{
    (void)state;
    struct mount_table table = read_table(
        "30 20 0:51 /a\\134b /x\\040-\\040y\\040master:9 ro,nosuid shared:4 - fuse.remora  rw,user_id=10\n"
        "31 20 0:52 / /z rw master:7 propagate_from:3 - tmpfs shared:8 rw,user_id=10\n"
        "32 20 0:53 / /cut rw - tmpfs\n");
    const struct mount_table_entry *volume = &table.entries[0], *other = &table.entries[1];

    assert_int_equal(table.n, 2);
    assert_int_equal(volume->device, makedev(0, 51));
    assert_string_equal(volume->root, "/a\\b");
    assert_string_equal(volume->path, "/x - y master:9");
    assert_string_equal(volume->source, "");
    assert_int_equal(volume->peer_group, 4);
    assert_int_equal(volume->master_group, 0);
    assert_int_equal(other->peer_group, 0);
    assert_int_equal(other->master_group, 7);

    assert_true(mount_table_lists(volume->flags, "ro"));
    assert_false(mount_table_lists(volume->flags, "suid"));
    assert_true(mount_table_is_volume_of(volume, 10));
    assert_false(mount_table_is_volume_of(volume, 1));
    assert_false(mount_table_is_volume_of(other, 10));
    mount_table_close(&table);
}

static void a_path_leads_to_its_topmost_mount(void **state)
{
    (void)state;
    struct mount_table table = read_table("30 20 0:51 / /m rw - fuse.remora old rw\n"
                                          "31 30 0:52 / /m rw - fuse.remora new rw\n"
                                          "32 31 0:53 / /m rw - tmpfs cover rw\n");

    assert_string_equal(mount_table_find_path(&table, "/m")->source, "cover");
    assert_string_equal(mount_table_find_volume(&table, "/m")->source, "new");
    assert_null(mount_table_find_path(&table, "/m/"));
    mount_table_close(&table);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(names_cannot_imitate_other_fields),
        cmocka_unit_test(a_path_leads_to_its_topmost_mount),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
