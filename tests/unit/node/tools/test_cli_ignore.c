/* What is left out by patterns: as gitignore(5) says, and as git itself does it where it is installed. */
#include "platform/config/glob.h"
#include "scratch_support.h"
#include "skip.h"
#include "tools/cli/paths/ignore.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include <cmocka.h>

static void expect(const char *patterns, const char *path, bool directory, bool ignored)
{
    struct cli_ignore ignore = {0};
    char text[256];
    snprintf(text, sizeof text, "%s", patterns);
    assert_int_equal(cli_ignore_add_lines(&ignore.files, text, strlen(text)), 0);
    if (cli_ignore_matches(&ignore, NULL, path, directory) != ignored)
        fail_msg("\"%s\" %s %s", patterns, ignored ? "does not ignore" : "ignores", path);
    cli_ignore_close(&ignore);
}

/* The rules of gitignore(5), in its order. */
static void rules(void **state)
{
    (void)state;
    expect("\n\n# all\n#x", "#x", false, false);
    expect("\\#x", "#x", false, true);
    expect("x  ", "x", false, true);
    expect("x\\ ", "x ", false, true);
    expect("x\r\n", "x", false, true);
    expect("*.o\n!a.o", "a.o", false, false);
    expect("*.o\n!a.o", "b.o", false, true);
    expect("!a.o\n*.o", "a.o", false, true);
    expect("\\!a", "!a", false, true);
    expect("doc/frotz", "doc/frotz", false, true);
    expect("doc/frotz", "a/doc/frotz", false, false);
    expect("/frotz", "a/frotz", false, false);
    expect("frotz", "a/frotz", false, true);
    expect("frotz/", "a/frotz", true, true);
    expect("frotz/", "a/frotz", false, false);
    expect("foo/*", "foo/test.json", false, true);
    expect("foo/*", "foo/bar/hello.c", false, false);
    expect("**/foo", "foo", false, true);
    expect("**/foo/bar", "a/b/foo/bar", false, true);
    expect("abc/**", "abc/x/y", false, true);
    expect("abc/**", "abc", true, false);
    expect("a/**/b", "a/b", false, true);
    expect("a/**/b", "a/x/y/b", false, true);
    expect("a/**/b", "a/xb", false, false);
    expect("[!a-c]?[[:digit:]]", "xy1", false, true);
    expect("[!a-c]?[[:digit:]]", "by1", false, false);
}

/* Options decide before the innermost directory, and that before what lies further out. */
static void the_nearest_decides(void **state)
{
    struct cli_ignore ignore = {0};
    struct cli_ignore_list outer = {0}, inner = {.base = strlen("a/"), .above = &outer};
    (void)state;
    cli_ignore_add(&ignore.files, "*.log");
    assert_true(cli_ignore_matches(&ignore, &inner, "a/x.log", false));
    cli_ignore_add(&outer, "!/a/x.log");
    assert_false(cli_ignore_matches(&ignore, &inner, "a/x.log", false));
    cli_ignore_add(&inner, "/x.*");
    assert_true(cli_ignore_matches(&ignore, &inner, "a/x.log", false));
    assert_false(cli_ignore_matches(&ignore, &outer, "x.txt", false));
    cli_ignore_add(&ignore.options, "!*");
    assert_false(cli_ignore_matches(&ignore, &inner, "a/x.log", false));
    cli_ignore_list_close(&outer);
    cli_ignore_list_close(&inner);
    cli_ignore_close(&ignore);
}

/* A name that nearly matches in very many ways is refused in the same second. */
static void no_pattern_takes_for_ever(void **state)
{
    char path[4001];
    (void)state;
    memset(path, 'a', 4000);
    for (size_t i = 9; i < 4000; i += 10)
        path[i] = '/';
    path[4000] = '\0';
    assert_false(node_glob("**/*a*a*a*/**/*a*a*a*/**/*a*a*a*/**/*a*a*a*a*a*a*a*a*/b", path));
    memset(path, 'a', 4000);
    assert_false(node_glob("*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*a*b", path));
}

/* Against git: generated patterns, and for all of them the same paths. */

#define TRIALS        300
#define PATTERNS_SIZE 128

static const char *const PATHS[] = {
    "a",       "b",  "ab",  "a/b",     "a/ab",    "b/a",     "a/b/a", "a/b/b/ab", "b]a",      "a-b",   "!a",
    "a b",     "a ", "#a",  "a/a/a/b", "ab/ba/a", "bab",     "ba/ab", "b/b/b",    "b/a/b/a",  "a/b-b", "a\\b",
    "b/[a]/b", "*",  "a*b", "a/**",    "aab/b",   "aba/b/a", "1",     "a/1/b",    "a/b/a/a/a"};
#define PATHS_N (sizeof PATHS / sizeof PATHS[0])

/* clang-format off */
static const char *const PIECES[] = {
    "a", "b", "a", "b", "/", "/", "/", "*", "*", "**", "**/", "/**", "/**/", "?", "[ab]", "!", "\\", " ",
    "[!a]", "[^b]", "[]a]", "[a-b]", "[b-]", "[-a]", "[", "]", "-", "[\\]]", "[a", "[[:a]", "[[:x:]a]",
    "[[:alpha:]]", "[!/]", "#", "1", "***", "\\*", "\\/", "\\a", "[[:digit:]]", "[[:punct:]a]", "[a\\-b]",
};
/* clang-format on */
#define PIECES_N (sizeof PIECES / sizeof PIECES[0])

static uint32_t draw(uint32_t *seed, uint32_t n)
{
    *seed = *seed * 1664525 + 1013904223;
    return (*seed >> 8) % n;
}

/* One to three lines of up to six pieces. */
static void generate(uint32_t *seed, char *text, size_t size)
{
    text[0] = '\0';
    for (uint32_t lines = 1 + draw(seed, 3); lines > 0; lines--) {
        for (uint32_t pieces = 1 + draw(seed, 6); pieces > 0; pieces--)
            strncat(text, PIECES[draw(seed, PIECES_N)], size - strlen(text) - 1);
        strncat(text, "\n", size - strlen(text) - 1);
    }
}

/* Makes the directories above each path, and those paths that others lie in. */
static void make_directories(const char *root)
{
    char path[256];
    for (size_t i = 0; i < PATHS_N; i++) {
        size_t n = (size_t)snprintf(path, sizeof path, "%s/%s", root, PATHS[i]);
        for (size_t at = strlen(root); at < n; at++)
            if (path[at] == '/') {
                path[at] = '\0';
                mkdir(path, 0700);
                path[at] = '/';
            }
    }
}

static bool is_directory(const char *path)
{
    size_t n = strlen(path);
    for (size_t i = 0; i < PATHS_N; i++)
        if (strncmp(PATHS[i], path, n) == 0 && PATHS[i][n] == '/')
            return true;
    return false;
}

/* As a walk does it: what lies in an ignored directory is never looked at. */
static bool ignored(struct cli_ignore *ignore, const char *path)
{
    char above[256];
    for (size_t n = 0; path[n] != '\0'; n++) {
        snprintf(above, sizeof above, "%.*s", (int)n, path);
        if (path[n] == '/' && cli_ignore_matches(ignore, NULL, above, true))
            return true;
    }
    return cli_ignore_matches(ignore, NULL, path, is_directory(path));
}

static void write_bytes(const char *directory, const char *name, const char *bytes, size_t n)
{
    char path[SCRATCH_PATH_SIZE + 16];
    FILE *file;
    snprintf(path, sizeof path, "%s/%s", directory, name);
    file = fopen(path, "w");
    assert_non_null(file);
    assert_int_equal(fwrite(bytes, 1, n, file), n);
    fclose(file);
}

/* What git ignores by each trial's patterns, one answer after the other; an empty path ends each. */
static void ask_git(const char *directory)
{
    char line[512];
    snprintf(
        line, sizeof line,
        "cd %s && export HOME=%s GIT_CONFIG_NOSYSTEM=1 GIT_CONFIG_GLOBAL=/dev/null && git init -q tree && "
        "cd tree && i=0 && while [ $i -lt %d ]; do "
        "git -c core.excludesFile=%s/$i check-ignore --no-index --stdin -z < ../paths; "
        "printf '\\0'; i=$((i + 1)); done > ../answers",
        directory, directory, TRIALS, directory);
    assert_int_equal(system(line), 0);
}

/* The patterns of one trial against what git said. */
static void compare(const char *patterns, FILE *answers)
{
    char text[PATTERNS_SIZE], *line = NULL;
    struct cli_ignore ignore = {0};
    size_t size = 0;
    memcpy(text, patterns, sizeof text);
    assert_int_equal(cli_ignore_add_lines(&ignore.files, text, strlen(text)), 0);
    assert_true(getdelim(&line, &size, '\0', answers) > 0);
    for (size_t i = 0; i < PATHS_N; i++) {
        bool git = strcmp(line, PATHS[i]) == 0;
        if (ignored(&ignore, PATHS[i]) != git)
            fail_msg("%s\ngit %s %s", patterns, git ? "ignores" : "does not ignore", PATHS[i]);
        if (git)
            assert_true(getdelim(&line, &size, '\0', answers) > 0);
    }
    assert_string_equal(line, "");
    free(line);
    cli_ignore_close(&ignore);
}

static void as_git_does_it(void **state)
{
    static char patterns[TRIALS][PATTERNS_SIZE];
    char directory[SCRATCH_PATH_SIZE], name[SCRATCH_PATH_SIZE + 16], paths[PATHS_N * 16];
    uint32_t seed = 1;
    size_t n = 0;
    FILE *answers;
    (void)state;
    if (system("git --version >/dev/null 2>&1") != 0)
        skip_because("needs git");
    scratch_make(directory);
    snprintf(name, sizeof name, "%s/tree", directory);
    mkdir(name, 0700);
    make_directories(name);
    for (size_t i = 0; i < PATHS_N; i++)
        n += (size_t)snprintf(paths + n, sizeof paths - n, "%s", PATHS[i]) + 1;
    write_bytes(directory, "paths", paths, n);
    for (int trial = 0; trial < TRIALS; trial++) {
        generate(&seed, patterns[trial], PATTERNS_SIZE);
        snprintf(name, sizeof name, "%d", trial);
        write_bytes(directory, name, patterns[trial], strlen(patterns[trial]));
    }
    ask_git(directory);
    snprintf(name, sizeof name, "%s/answers", directory);
    answers = fopen(name, "r");
    assert_non_null(answers);
    for (int trial = 0; trial < TRIALS; trial++)
        compare(patterns[trial], answers);
    fclose(answers);
    scratch_remove(directory);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(rules),
        cmocka_unit_test(the_nearest_decides),
        cmocka_unit_test(no_pattern_takes_for_ever),
        cmocka_unit_test(as_git_does_it),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
