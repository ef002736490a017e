/* Where put, get, mv and checkout say that something goes. */
#include "tools/cli/paths/path.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

#include <cmocka.h>

static void expect_base(const char *path, const char *expected)
{
    char name[256];
    assert_int_equal(cli_path_base(path, name, sizeof name), 0);
    assert_string_equal(name, expected);
}

static void base_names(void **state)
{
    char small[3];
    (void)state;
    expect_base("/a/b", "b");
    expect_base("/a/b///", "b");
    expect_base("b", "b");
    expect_base("", "");
    expect_base("/", "");
    expect_base(".", "");
    expect_base("a/..", "");
    expect_base("./", "");
    expect_base("...", "...");
    assert_int_equal(cli_path_base("/abc", small, sizeof small), -1);
}

static void expect_target(const char *remote, bool slash, const char *local, const char *expected)
{
    char path[4097];
    assert_int_equal(cli_path_put_target(remote, slash, local, path, sizeof path), 0);
    assert_string_equal(path, expected);
}

/* A slash at the end means "into", none means "as"; a directory without a name of its own gives its contents.
 */
static void put_targets(void **state)
{
    (void)state;
    expect_target("", true, "model.bin", "model.bin");
    expect_target("", true, "/data/run/", "run");
    expect_target("weights", true, "model.bin", "weights/model.bin");
    expect_target("weights", false, "model.bin", "weights");
    expect_target("weights", true, ".", "weights");
    expect_target("", true, "..", "");
}

static void joining_is_bounded(void **state)
{
    char path[8];
    (void)state;
    assert_int_equal(cli_path_join("abc", "def", path, sizeof path), 0); /* 7 bytes and the NUL */
    assert_string_equal(path, "abc/def");
    assert_int_equal(cli_path_join("abcd", "def", path, sizeof path), -1);
    assert_int_equal(cli_path_join("", "", path, sizeof path), 0);
    assert_string_equal(path, "");
    assert_int_equal(cli_path_join("a", "", path, sizeof path), 0);
    assert_string_equal(path, "a");
}

static void within(void **state)
{
    (void)state;
    assert_true(cli_path_is_within("a/b", "a"));
    assert_true(cli_path_is_within("a", "a"));
    assert_true(cli_path_is_within("anything", ""));
    assert_false(cli_path_is_within("ab", "a"));
    assert_false(cli_path_is_within("a", "a/b"));
    assert_string_equal(cli_path_last("a/b"), "b");
    assert_string_equal(cli_path_last("a"), "a");
    assert_string_equal(cli_path_last(""), "");
}

/* A link is judged by what it says, not by what lies there. */
static void links_that_lead_out(void **state)
{
    (void)state;
    assert_false(cli_path_leads_out("link", "file"));
    assert_false(cli_path_leads_out("a/b/link", "../../c"));
    assert_false(cli_path_leads_out("a/link", "./x//../../b"));
    assert_false(cli_path_leads_out("link", "..."));
    assert_true(cli_path_leads_out("a/b/link", "../../../c"));
    assert_true(cli_path_leads_out("link", ".."));
    assert_true(cli_path_leads_out("a/link", "../../a/back")); /* the tree may get another name */
    assert_true(cli_path_leads_out("link", "/etc/passwd"));
}

static void volumes_and_what_is_below(void **state)
{
    char volume[8];
    const char *sub;
    (void)state;
    assert_int_equal(cli_path_split("v:a/b:c", volume, sizeof volume, &sub), 0);
    assert_string_equal(volume, "v");
    assert_string_equal(sub, "a/b:c");
    assert_int_equal(cli_path_split("v", volume, sizeof volume, &sub), 0);
    assert_string_equal(sub, "");
    assert_int_equal(cli_path_split("1234567:x", volume, sizeof volume, &sub), 0);
    assert_int_equal(cli_path_split("12345678:x", volume, sizeof volume, &sub), -1);
}

static void volumes_and_paths_in_one_word(void **state)
{
    const char *path = "untouched";
    (void)state;
    assert_int_equal(cli_path_after_volume("weights", &path), 0);
    assert_int_equal(cli_path_after_volume("/a/b", &path), 0);
    assert_int_equal(cli_path_after_volume("./a", &path), 0);
    assert_int_equal(cli_path_after_volume("a b:c", &path), 0);
    assert_string_equal(path, "untouched");
    assert_int_equal(cli_path_after_volume("v:a/b:c", &path), 1);
    assert_string_equal(path, "a/b:c");
    assert_int_equal(cli_path_after_volume("v/a", &path), 1);
    assert_string_equal(path, "/a");
    assert_int_equal(cli_path_after_volume("v:", &path), 1);
    assert_string_equal(path, "/");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(base_names),
        cmocka_unit_test(put_targets),
        cmocka_unit_test(joining_is_bounded),
        cmocka_unit_test(within),
        cmocka_unit_test(links_that_lead_out),
        cmocka_unit_test(volumes_and_what_is_below),
        cmocka_unit_test(volumes_and_paths_in_one_word),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
