/* The words of --mount and of `remora run -v`. */
/* Labels: threaded */
#include "platform/config/mount_words.h"
#include "replica/error.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

static struct mount_words parse(const char *text)
{
    char message[MOUNT_WORDS_MESSAGE_MAX];
    struct mount_words words;
    assert_int_equal(mount_words_parse(text, &words, message), 0);
    return words;
}

static void expect_refusal(const char *text, const char *named)
{
    char message[MOUNT_WORDS_MESSAGE_MAX];
    struct mount_words words;
    assert_int_equal(mount_words_parse(text, &words, message), REPLICA_E_INVALID);
    assert_non_null(strstr(message, named));
}

static void a_timeout_is_a_duration_of_at_most_twelve_hours(void **state)
{
    (void)state;
    assert_int_equal(parse("weights:/models").options.read_timeout_ms, 0);
    assert_int_equal(parse("weights:/models:timeout=600:ro").options.read_timeout_ms, 600000);
    assert_int_equal(parse("weights:/models:timeout=12h").options.read_timeout_ms,
                     MOUNT_OPTIONS_TIMEOUT_MS_MAX);
    expect_refusal("weights:/models:timeout=12h1s", "timeout=12h1s");
    expect_refusal("weights:/models:timeout=0", "timeout=0");
    expect_refusal("weights:/models:timeout=", "a duration");
}

static void a_shared_mount_excludes_the_other_modes(void **state)
{
    (void)state;
    assert_false(parse("runs:/runs").options.shared);
    assert_true(parse("runs:/runs:shared").options.shared);
    assert_true(parse("runs:/runs:ro:shared:commit=auto").options.shared);
    expect_refusal("runs:/runs:shared:commit=manual", "cannot be manual");
    expect_refusal("runs:/runs:shared:commit=success", "omit shared or commit=success");
    expect_refusal("runs:/runs:follow:shared", "omit follow");
    expect_refusal("runs@best:/runs:shared", "cannot show @best");
}

static void a_volume_and_a_directory(void **state)
{
    struct mount_words words = parse("weights:/models");
    (void)state;
    assert_string_equal(words.volume, "weights");
    assert_string_equal(words.directory, "/models");
    assert_string_equal(words.sub, "");
    assert_false(words.options.read_only);
    assert_false(words.says_commit);
}

static void options_in_any_order(void **state)
{
    struct mount_words words = parse("weights:./models:commit=auto:sub=/a//b/:ro");
    (void)state;
    assert_string_equal(words.directory, "./models");
    assert_string_equal(words.sub, "a/b");
    assert_true(words.options.read_only);
    assert_true(words.says_commit && !words.options.manual);
    words = parse("w:/d:commit=manual");
    assert_true(words.says_commit && words.options.manual && !words.says_success);
    words = parse("w:/d:commit=success");
    assert_true(words.says_commit && words.options.manual && words.says_success);
}

/* A shell expands it at the beginning of a word only. */
static void a_home_that_the_shell_has_left_is_found(void **state)
{
    (void)state;
    assert_int_equal(setenv("HOME", "/home/me", 1), 0);
    assert_string_equal(parse("weights:~/models:ro").directory, "/home/me/models");
    assert_string_equal(parse("weights:~").directory, "/home/me");
    assert_string_equal(parse("weights:~root/models").directory, "/root/models");
    assert_string_equal(parse("weights:~nobody-is-called-so/models").directory,
                        "~nobody-is-called-so/models");
    assert_string_equal(parse("weights:./~/models").directory, "./~/models");
    assert_string_equal(parse("weights:/a/~/b").directory, "/a/~/b");
    assert_int_equal(unsetenv("HOME"), 0); /* as for a service */
    assert_string_not_equal(parse("weights:~/models").directory, "~/models");
}

static void what_is_wrong_is_named(void **state)
{
    (void)state;
    expect_refusal("", "VOL:DIR");
    expect_refusal("weights", "VOL:DIR");
    expect_refusal(":/models", "VOL:DIR");
    expect_refusal("weights:", "directory is missing");
    expect_refusal("weights::ro", "directory is missing");
    expect_refusal("weights:/models:rx", "\"rx\"");
    expect_refusal("weights:/models:", "\"\"");
    expect_refusal("weights:/llama:/models", "sub= names the directory in the volume");
    expect_refusal("weights:/models:sub=a:sub=b", "named already");
    expect_refusal("weights:/models:sub=../x", "sub=../x");
    expect_refusal("weights:/models:commit=never", "commit must be auto or manual");
    expect_refusal("a-name-of-more-than-sixty-four-bytes-which-no-volume-can-ever-have-here:/models",
                   "VOL:DIR");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(a_volume_and_a_directory),
        cmocka_unit_test(a_shared_mount_excludes_the_other_modes),
        cmocka_unit_test(a_timeout_is_a_duration_of_at_most_twelve_hours),
        cmocka_unit_test(options_in_any_order),
        cmocka_unit_test(a_home_that_the_shell_has_left_is_found),
        cmocka_unit_test(what_is_wrong_is_named),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
