/* What a setting's text means. */
/* Labels: threaded */
#include "platform/config/config.h"
#include "platform/config/policy.h"

#include "platform/process/disk_space.h"
#include "replica/error.h"

#include <setjmp.h>
#include <stdarg.h>

#include <cmocka.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define KIB 1024ull
#define MIB (1024 * KIB)
#define GIB (1024 * MIB)

static void expect_size(struct node_config *config, const char *text, uint64_t bytes)
{
    char *message = NULL;
    assert_int_equal(node_config_set(config, "capacity", text, &message), 0);
    assert_true(config->capacity == bytes);
}

static void refuse_size(struct node_config *config, const char *text)
{
    char *message = NULL;
    assert_int_equal(node_config_set(config, "capacity", text, &message), REPLICA_E_INVALID);
    assert_non_null(strstr(message, "is not a size"));
    free(message);
}

/* As people, df and Kubernetes write them. */
static void test_sizes(void **state)
{
    struct node_config config;
    (void)state;
    assert_int_equal(node_config_init(&config), 0);
    expect_size(&config, "1000", 1000);
    expect_size(&config, "1000B", 1000);
    expect_size(&config, "3k", 3 * KIB);
    expect_size(&config, "3KB", 3 * KIB);
    expect_size(&config, "512MiB", 512 * MIB);
    expect_size(&config, "10Gi", 10 * GIB);
    expect_size(&config, "2Ti", 2 * KIB * GIB);
    expect_size(&config, "16383Pi", 16383 * MIB * GIB);
    refuse_size(&config, "16384Pi"); /* 2⁶⁴ */
    refuse_size(&config, "");
    char *message = NULL;
    assert_int_equal(node_config_set(&config, "audit-max-size", "1K", &message), REPLICA_E_INVALID);
    assert_non_null(strstr(message, "at least 64K"));
    free(message);
    refuse_size(&config, "-1");
    refuse_size(&config, "i");
    refuse_size(&config, "10i");
    refuse_size(&config, "10GiBi");
    expect_size(&config, "10 G", 10 * GIB);
    expect_size(&config, "10gb", 10 * GIB);
    expect_size(&config, "10 GiB", 10 * GIB);
    expect_size(&config, "1.5T", 1536 * GIB);
    expect_size(&config, ".5k", 512);
    expect_size(&config, "0.001K", 1);
    expect_size(&config, "18446744073709551615", UINT64_MAX);
    refuse_size(&config, "18446744073709551616");
    refuse_size(&config, "16383.99999999999999999999P");
    refuse_size(&config, "1,5T");  /* The comma may separate thousands or decimals, */
    refuse_size(&config, "1.000"); /* and so may this point. */
    refuse_size(&config, "1 000");
    refuse_size(&config, ".G");
    refuse_size(&config, "100Mbit");
    node_config_close(&config);
}

/* --config for --key is an easy mistake. */
static void test_no_key_is_printed(void **state)
{
    static const char KEY[] = "remora-cluster-key-1 c2VjcmV0\n";
    struct node_config config;
    char path[64], *message = NULL;
    int fd = memfd_create("key", MFD_CLOEXEC);
    (void)state;
    assert_int_equal(write(fd, KEY, strlen(KEY)), strlen(KEY));
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    assert_int_equal(node_config_init(&config), 0);
    assert_int_equal(node_config_read_file(&config, path, &message), REPLICA_E_INVALID);
    assert_non_null(strstr(message, "--key"));
    assert_null(strstr(message, "c2VjcmV0"));
    free(message);
    node_config_close(&config);
    close(fd);
}

static void refuse_mount(struct node_config *config, const char *text, const char *says)
{
    char *message = NULL;
    assert_int_equal(node_config_set(config, "mount", text, &message), REPLICA_E_INVALID);
    assert_non_null(strstr(message, says));
    free(message);
}

/* Flags, variables and the file each name some. */
static void test_mounts_add_up(void **state)
{
    struct node_config config;
    char *message = NULL;
    (void)state;
    assert_int_equal(node_config_init(&config), 0);
    assert_int_equal(node_config_set(&config, "mount", "weights:/models:ro,logs:/logs", &message), 0);
    assert_int_equal(node_config_set(&config, "mount", "data:/data:sub=a/b", &message), 0);
    assert_int_equal(config.mounts_n, 3);
    assert_string_equal(config.mounts[0], "weights:/models:ro");
    assert_string_equal(config.mounts[2], "data:/data:sub=a/b");
    refuse_mount(&config, "weights", "expected VOL:DIR");
    refuse_mount(&config, "weights:models", "not an absolute path");
    refuse_mount(&config, "weights:/models:maybe", "maybe");
    assert_int_equal(config.mounts_n, 3);
    node_config_close(&config);
}

/* Reads n bytes as a settings file into a new config. */
static int read_bytes(const char *text, size_t n, struct node_config *ret_config, char **ret_message)
{
    char path[64];
    int fd = memfd_create("settings", MFD_CLOEXEC), code;
    assert_int_equal(write(fd, text, n), n);
    snprintf(path, sizeof path, "/proc/self/fd/%d", fd);
    assert_int_equal(node_config_init(ret_config), 0);
    code = node_config_read_file(ret_config, path, ret_message);
    close(fd);
    return code;
}

static void read_settings(const char *text, struct node_config *ret_config)
{
    char *message = NULL;
    if (read_bytes(text, strlen(text), ret_config, &message) != 0)
        fail_msg("%s", message);
}

static void refuse_bytes(const char *text, size_t n, const char *says)
{
    struct node_config config;
    char *message = NULL;
    assert_int_equal(read_bytes(text, n, &config, &message), REPLICA_E_INVALID);
    if (strstr(message, says) == NULL)
        fail_msg("%s", message);
    free(message);
    node_config_close(&config);
}
#define REFUSE_FILE(literal, says) refuse_bytes(literal, sizeof(literal) - 1, says)

/* Each of these files has the same two settings. */
static void test_files_as_editors_save_them(void **state)
{
    static const char *const FILES[] = {
        "data = /a b\nzone = z\n",
        "# settings\r\ndata = /a b\r\nzone = z\r\n",
        "# settings\rdata = /a b\rzone = z\r",
        "\ufeffdata = /a b\n\ufeffzone = z",
        "DATA = \"/a b\"\nZone='z'\n",
        "data = \u201c/a b\u201d\nzone = z\u00a0\n",
        "; settings\n\tdata\t=\t\"/a b\"  # it's here\nzone = z ; there \n",
    };
    (void)state;
    for (size_t i = 0; i < sizeof FILES / sizeof FILES[0]; i++) {
        struct node_config config;
        read_settings(FILES[i], &config);
        assert_string_equal(config.data, "/a b");
        assert_string_equal(config.zone, "z");
        node_config_close(&config);
    }
    REFUSE_FILE("\xff\xfez\0o\0", "UTF-16");
    REFUSE_FILE("\0z\0o\0n", "UTF-16");
    REFUSE_FILE("zone = z\0one\n", "NUL");
    REFUSE_FILE("zone = z\r\n\r\ndata = \"/a\r\n", ":3: data: the quotes");
}

static void test_comment_characters_in_paths(void **state)
{
    struct node_config config;
    (void)state;
    read_settings("data = \"/a #1\" # first\nkey = /o'brien/#2;3 # it's the second\n", &config);
    assert_string_equal(config.data, "/a #1");
    assert_string_equal(config.key, "/o'brien/#2;3");
    node_config_close(&config);
}

static void test_lists(void **state)
{
    struct node_config config;
    (void)state;
    read_settings("join = \"tcp://a:1\", 'tcp://b:1' tcp://c:1,\nmount = \"a:/x y, b:/z\"\n", &config);
    assert_int_equal(config.join_n, 3);
    assert_string_equal(config.join[2], "tcp://c:1");
    assert_string_equal(config.mounts[0], "a:/x y");
    assert_string_equal(config.mounts[1], "b:/z");
    node_config_close(&config);
    REFUSE_FILE("join = ,", "an address is needed");
    REFUSE_FILE("mount =", "a value is needed");
}

/* The scheme and the port of an address to join are optional. */
static void test_short_addresses(void **state)
{
    struct node_config config;
    (void)state;

    read_settings("join = a, 10.0.0.1:9, [::1], [::1]:9\n", &config);
    assert_string_equal(config.join[0], "tcp://a:7410");
    assert_string_equal(config.join[1], "tcp://10.0.0.1:9");
    assert_string_equal(config.join[2], "tcp://[::1]:7410");
    assert_string_equal(config.join[3], "tcp://[::1]:9");
    node_config_close(&config);

    REFUSE_FILE("join = 7410", "is not an address");
    REFUSE_FILE("join = a:", "is not an address");
    REFUSE_FILE("join = a:0", "is not an address");
    REFUSE_FILE("join = ::1", "in brackets");
    REFUSE_FILE("join = http://a:1", "is not an address");
}

static void test_rules_with_blanks(void **state)
{
    struct node_policy *policy;
    struct node_caller first, second;
    char *message = NULL;
    (void)state;
    assert_int_equal(node_policy_parse("uid:54321 = a:ro, b,\r\n uid:54322=c\n", &policy, &message), 0);
    first = node_policy_match(policy, 54321, NULL, 0, false);
    second = node_policy_match(policy, 54322, NULL, 0, false);
    assert_int_equal(node_policy_right(policy, &first, "a", ""), NODE_RIGHT_READ);
    assert_int_equal(node_policy_right(policy, &first, "b", ""), NODE_RIGHT_WRITE);
    assert_int_equal(node_policy_right(policy, &first, "c", ""), NODE_RIGHT_NONE);
    assert_int_equal(node_policy_right(policy, &second, "c", ""), NODE_RIGHT_WRITE);
    node_policy_destroy(&policy);
    REFUSE_FILE("allow = uid:1=a b", "\"b\"");
}

static void test_durations(void **state)
{
    struct node_config config;
    (void)state;
    read_settings("replace-after = 1h30m\nshutdown_timeout = 1.5\u00a0min\nbackground-commit = 7\nhistory = "
                  "2w\nhistory-share = 25%",
                  &config);
    assert_int_equal(config.replace_after_s, 5400);
    assert_int_equal(config.shutdown_timeout_s, 90);
    assert_int_equal(config.background_commit_s, 7);
    assert_int_equal(config.history_days, 14);
    assert_int_equal(config.history_percent, 25);
    node_config_close(&config);
    REFUSE_FILE("history = 12h", "whole days");
    REFUSE_FILE("replace-after = 1M", "whole seconds"); /* a minute, or a month */
    REFUSE_FILE("replace-after = 1m 30", "whole seconds");
    REFUSE_FILE("replace-after = 2d", "from 1 to 86400");
    REFUSE_FILE("replace-after = 1e999", "from 1 to 86400");
}

/* The last value wins, whether it is a size or a percentage. */
static void test_free_space(void **state)
{
    struct node_config config;
    struct disk_space disk;
    char *message = NULL;
    (void)state;
    assert_true(disk_space_of_path("/dev/shm", &disk));
    assert_int_equal(node_config_init(&config), 0);
    assert_int_equal(node_config_set(&config, "data", "/dev/shm/absent", &message), 0);
    assert_int_equal(node_config_set(&config, "free-space", "15%", &message), 0);
    assert_int_equal(node_config_free_space(&config), disk.size / 100 * 15 + disk.slack);
    assert_int_equal(node_config_set(&config, "free-space", "15", &message), 0);
    assert_int_equal(node_config_free_space(&config), 15 + disk.slack);
    assert_int_equal(node_config_set(&config, "free-space", "0%", &message), 0);
    assert_int_equal(node_config_free_space(&config), disk.slack);
    node_config_close(&config);
    REFUSE_FILE("free-space = 100%", "from 0 to 99");
    REFUSE_FILE("free-space = 1G%", "from 0 to 99");
}

static void test_mapped_ports(void **state)
{
    static const char *const wrong[] = {
        "tcp://a:1,",     "tcp://a:1,2",       "tcp://a:1,2,3,4", "tcp://a:1,0,3", "tcp://a:1,2,2",
        "tcp://a:1,2,-3", "tcp://a:1,2,65536", "tcp://a,2,3",     "tcp://fd00::2", "tcp://"};
    struct node_config config;
    char *message = NULL;
    (void)state;
    assert_int_equal(node_config_init(&config), 0);

    assert_int_equal(node_config_set(&config, "advertise", "tcp://[::1]:31007,30412,65535", &message), 0);
    assert_string_equal(config.advertise, "tcp://[::1]:31007");
    assert_int_equal(config.mapped_data_port, 30412);
    assert_int_equal(config.mapped_bulk_port, 65535);

    /* Kubernetes substitutes a pod's address in this way. */
    assert_int_equal(node_config_set(&config, "advertise", "tcp://fd00::2:7410,1,2", &message), 0);
    assert_string_equal(config.advertise, "tcp://[fd00::2]:7410");

    assert_int_equal(node_config_set(&config, "advertise", "tcp://a:7410", &message), 0);
    assert_int_equal(config.mapped_data_port + config.mapped_bulk_port, 0);

    for (size_t i = 0; i < sizeof wrong / sizeof wrong[0]; i++) {
        assert_int_equal(node_config_set(&config, "advertise", wrong[i], &message), REPLICA_E_INVALID);
        free(message);
    }
    node_config_close(&config);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(test_sizes),
                                       cmocka_unit_test(test_mapped_ports),
                                       cmocka_unit_test(test_free_space),
                                       cmocka_unit_test(test_no_key_is_printed),
                                       cmocka_unit_test(test_mounts_add_up),
                                       cmocka_unit_test(test_files_as_editors_save_them),
                                       cmocka_unit_test(test_comment_characters_in_paths),
                                       cmocka_unit_test(test_lists),
                                       cmocka_unit_test(test_short_addresses),
                                       cmocka_unit_test(test_rules_with_blanks),
                                       cmocka_unit_test(test_durations)};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
