/* remora volume … */
#include "replica/plural.h"
#include "tools/cli/cli.h"
#include "tools/cli/output/format.h"
#include "tools/cli/output/json.h"
#include "tools/cli/patience.h"
#include "tools/cli/volume/bucket.h"
#include "tools/cli/volume/collect.h"
#include "tools/cli/volume/free_history.h"
#include "tools/cli/volume/settings.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define NAME_TEXT 256

static void begin_params(struct replica_buffer *params, size_t n)
{
    replica_buffer_init(params);
    replica_pack_map(params, n);
}

static void pack_text(struct replica_buffer *params, const char *key, const char *value)
{
    replica_pack_cstr(params, key);
    replica_pack_cstr(params, value);
}

/* For those that ask other nodes. */
static void pack_timeout(const struct cli *cli, struct replica_buffer *params)
{
    replica_pack_cstr(params, "timeout_ms");
    replica_pack_uint(params, cli->timeout_ms);
}

/* The whole result as it came, or nothing. */
static void print_json(const struct cli *cli, const struct cli_result *result)
{
    struct replica_pack_reader reader;
    struct cli_json json;
    if (!cli->json)
        return;
    cli_result_reader(result, &reader);
    cli_json_init(&json, stdout);
    cli_json_item(&json, &reader);
    cli_json_close(&json);
}

int cli_verb_volume_create(struct cli *cli)
{
    const char *name = cli->args.words[0];
    uint64_t version = cli_number(cli, "version", 0), voters = cli_number(cli, "voters", 0);
    struct cli_settings settings;
    struct replica_buffer params;
    struct cli_result result;
    int code;
    if (cli_flag(cli, "version") && version != 1 && version != 2)
        return cli_fail(CLI_REFUSED, "--version must be 1 or 2");
    if (cli_flag(cli, "voters") && cli_voters_check("--voters", voters) != 0)
        return CLI_REFUSED;
    code = cli_settings_parse(cli, &settings);
    if (code == 0)
        code = cli_bucket_check_options(cli);
    if (code == 0)
        code = cli_connect(cli);
    if (code == 0)
        code = cli_settings_check_node(cli, &settings);
    if (code != 0)
        return code;
    begin_params(&params, 7 + CLI_SETTINGS_KEYS);
    cli_bucket_pack_options(cli, &params);
    cli_settings_pack(&settings, &params);
    pack_text(&params, "name", name);
    pack_timeout(cli, &params);
    replica_pack_cstr(&params, "if_missing");
    replica_pack_bool(&params, cli_flag(cli, "if-missing"));
    replica_pack_cstr(&params, "version"); /* nil: 2 for a new one, any for one that exists */
    if (version != 0)
        replica_pack_uint(&params, version);
    else
        replica_pack_nil(&params);
    replica_pack_cstr(&params, "voters");
    if (voters != 0)
        replica_pack_uint(&params, voters);
    else
        replica_pack_nil(&params);
    code = cli_call(cli, "volume.create", &params, NULL, &result);
    if (code == 0) {
        print_json(cli, &result);
        cli_say(cli, cli_flag(cli, "if-missing") ? "volume %s exists" : "volume %s is created", name);
    }
    cli_result_close(&result);
    return code;
}

int cli_verb_volume_set(struct cli *cli)
{
    const char *name = cli->args.words[0];
    struct cli_settings settings;
    struct replica_buffer params;
    struct cli_result result;
    int code = cli_settings_parse(cli, &settings);
    if (code == 0 && settings.feature == NULL)
        code =
            cli_fail(CLI_REFUSED,
                     "no setting was given; use --history, --free-history, --require-encryption or --audit");
    if (code == 0)
        code = cli_connect(cli);
    if (code == 0)
        code = cli_settings_check_node(cli, &settings);
    if (code != 0)
        return code;
    begin_params(&params, 2 + CLI_SETTINGS_KEYS);
    pack_text(&params, "name", name);
    pack_timeout(cli, &params);
    cli_settings_pack(&settings, &params);
    code = cli_call(cli, "volume.set", &params, NULL, &result);
    if (code == 0) {
        print_json(cli, &result);
        cli_settings_tell(cli, name, &settings);
    }
    cli_result_close(&result);
    return code;
}

static void print_names(const struct replica_pack_reader *map, const char *key)
{
    struct replica_pack_reader reader;
    size_t n = cli_result_array(map, key, &reader), size;
    const char *name;
    for (size_t i = 0; i < n && replica_pack_read_str(&reader, NAME_TEXT, &name, &size) == 0; i++)
        printf("%s%.*s", i > 0 ? "," : "", (int)size, name);
}

static void print_row(const struct replica_pack_reader *map)
{
    char name[NAME_TEXT], creator[NAME_TEXT], created[CLI_TIME_TEXT], deleted[CLI_TIME_TEXT];
    cli_result_text(map, "name", name, sizeof name);
    cli_result_text(map, "creator", creator, sizeof creator);
    cli_format_time((int64_t)(cli_result_number(map, "created_ms") / 1000), created);
    printf("%-24s  %7llu  %-19s  %-16s  ", name, (unsigned long long)cli_result_number(map, "version"),
           created, creator);
    print_names(map, "voters");
    /* Deleted volumes can have the same name: the time tells them apart. */
    if (cli_result_bool(map, "deleted")) {
        uint64_t when_ms = cli_result_number(map, "deleted_ms"); /* 0: an older node, which does not tell */
        cli_format_time((int64_t)(when_ms / 1000), deleted);
        printf("  (deleted%s%s)", when_ms > 0 ? " " : "", when_ms > 0 ? deleted : "");
    }
    putchar('\n');
}

static void print_list(const struct cli *cli, const struct cli_result *result)
{
    struct replica_pack_reader map, reader;
    size_t n;
    cli_result_reader(result, &map);
    n = cli_result_array(&map, "volumes", &reader);
    if (cli->terminal && n > 0)
        printf("%-24s  %7s  %-19s  %-16s  %s\n", "NAME", "VERSION", "CREATED", "CREATOR", "VOTERS");
    for (size_t i = 0; i < n; i++) {
        struct replica_pack_reader item = reader;
        char name[NAME_TEXT];
        replica_pack_skip(&reader);
        if (cli->terminal) {
            print_row(&item);
        } else {
            cli_result_text(&item, "name", name, sizeof name); /* alone: scripts read it */
            printf("%s%s\n", name, cli_result_bool(&item, "deleted") ? "\tdeleted" : "");
        }
    }
}

/* Moves `after` to the last one's name, behind which the next page begins. False: the page leads no further, since it
 * is empty or comes from a node of the first version, which tells the first page whatever it is asked for. */
static bool advance(const struct cli_result *result, char after[NAME_TEXT])
{
    struct replica_pack_reader map, reader;
    char last[NAME_TEXT] = "";
    cli_result_reader(result, &map);
    for (size_t n = cli_result_array(&map, "volumes", &reader); n > 0; n--) {
        cli_result_text(&reader, "name", last, sizeof last);
        replica_pack_skip(&reader);
    }
    if (strcmp(last, after) <= 0)
        return false;
    strcpy(after, last);
    return true;
}

static void print_items(struct cli_json *json, const struct cli_result *result)
{
    struct replica_pack_reader map, reader;
    cli_result_reader(result, &map);
    for (size_t n = cli_result_array(&map, "volumes", &reader); n > 0; n--)
        cli_json_item(json, &reader);
}

int cli_verb_volume_list(struct cli *cli)
{
    char after[NAME_TEXT] = "";
    bool more = true, advances = true, begun = false;
    struct cli_json json;
    int code = cli_connect(cli);
    cli_json_init(&json, stdout);
    while (code == 0 && more && advances) {
        struct replica_pack_reader map;
        struct replica_buffer params;
        struct cli_result result;
        begin_params(&params, 2);
        replica_pack_cstr(&params, "deleted");
        replica_pack_bool(&params, cli_flag(cli, "deleted"));
        replica_pack_cstr(&params, "after");
        replica_pack_cstr(&params, after);
        code = cli_call(cli, "volume.list", &params, NULL, &result);
        if (code == 0 && cli->json && !begun) {
            cli_json_begin(&json, '{');
            cli_json_key(&json, "volumes");
            cli_json_begin(&json, '[');
        }
        begun = begun || code == 0;
        advances = code == 0 && advance(&result, after);
        if (advances && cli->json)
            print_items(&json, &result);
        else if (advances)
            print_list(cli, &result);
        cli_result_reader(&result, &map);
        more = code == 0 && cli_result_bool(&map, "more");
        if (more && !advances)
            cli_result_warn_more(&map, "volumes");
        cli_result_close(&result);
    }
    if (cli->json && begun) {
        cli_json_end(&json, ']');
        cli_json_pair_bool(&json, "more", more); /* kept for scripts that ask */
        cli_json_end(&json, '}');
        cli_json_close(&json);
    }
    return code;
}

static void print_id(const struct replica_pack_reader *map)
{
    struct replica_pack_reader value;
    struct replica_id id;
    char text[33] = "";
    if (cli_result_find(map, "id", &value) && replica_pack_read_id(&value, &id) == 0)
        replica_id_format(&id, text);
    printf("id            %s\n", text);
}

static void print_time(const char *label, uint64_t ms)
{
    char text[CLI_TIME_TEXT] = "never";
    if (ms != 0)
        cli_format_time((int64_t)(ms / 1000), text);
    printf("%-13s %s\n", label, text);
}

static void print_bytes(const char *label, uint64_t bytes)
{
    char text[CLI_SIZE_TEXT];
    cli_format_size(bytes, text);
    printf("%-13s %s (%llu %s)\n", label, text, (unsigned long long)bytes,
           replica_plural(bytes, "byte", "bytes"));
}

/* How much of it, and how far back it reaches. */
static void print_log(const struct replica_pack_reader *map)
{
    unsigned long long commits = cli_result_number(map, "log_commits");
    char text[CLI_SIZE_TEXT];
    cli_format_size(cli_result_number(map, "log_size"), text);
    printf("log           %s, %llu %s\n", text, commits, replica_plural(commits, "commit", "commits"));
}

/* A node of an earlier release does not report the number. */
static uint64_t count_directories(const struct replica_pack_reader *map)
{
    struct replica_pack_reader value;
    if (cli_result_find(map, "directories", &value))
        return cli_result_number(map, "directories");
    return cli_result_number(map, "inodes") - cli_result_number(map, "files");
}

static void print_info(const struct cli_result *result)
{
    struct replica_pack_reader map, reader;
    char text[NAME_TEXT];
    const char *warning;
    size_t n, size;
    cli_result_reader(result, &map);
    cli_result_text(&map, "name", text, sizeof text);
    printf("name          %s\n", text);
    print_id(&map);
    printf("version       %llu\n", (unsigned long long)cli_result_number(&map, "version"));
    print_time("created", cli_result_number(&map, "created_ms"));
    cli_result_text(&map, "creator", text, sizeof text);
    printf("creator       %s\nvoters        ", text);
    print_names(&map, "voters");
    if (cli_result_array(&map, "next_voters", &reader) > 0) {
        printf(", changing to ");
        print_names(&map, "next_voters");
    }
    printf("\n");
    print_bytes("size", cli_result_number(&map, "size"));
    printf("files         %llu\ndirectories   %llu\n", (unsigned long long)cli_result_number(&map, "files"),
           (unsigned long long)count_directories(&map));
    print_bytes("history", cli_result_number(&map, "history_size"));
    print_log(&map);
    print_time("last commit", cli_result_number(&map, "last_commit_ms"));
    cli_settings_print(&map);
    cli_bucket_print(&map);
    printf("features      %s", cli_result_array(&map, "features", &reader) == 0 ? "none" : "");
    print_names(&map, "features");
    putchar('\n');
    n = cli_result_array(&map, "warnings", &reader);
    for (size_t i = 0; i < n && replica_pack_read_str(&reader, CLI_MESSAGE_MAX, &warning, &size) == 0; i++)
        printf("warning       %.*s\n", (int)size, warning);
}

/* A call whose only parameter is the volume's name. */
static int call_named(struct cli *cli, const char *method, const char *name, struct cli_result *ret_result)
{
    struct replica_buffer params;
    int code = cli_connect(cli);
    *ret_result = (struct cli_result){0};
    if (code != 0)
        return code;
    begin_params(&params, 2);
    pack_text(&params, "name", name);
    pack_timeout(cli, &params);
    return cli_call(cli, method, &params, NULL, ret_result);
}

int cli_verb_volume_info(struct cli *cli)
{
    struct cli_result result;
    int code = call_named(cli, "volume.info", cli->args.words[0], &result);
    if (code == 0) {
        print_json(cli, &result);
        if (!cli->json)
            print_info(&result);
    }
    cli_result_close(&result);
    return code;
}

int cli_verb_volume_rename(struct cli *cli)
{
    const char *name = cli->args.words[0], *new_name = cli->args.words[1];
    struct replica_buffer params;
    struct cli_result result;
    int code = cli_confirm(cli, "Rename the volume", name);
    if (code == 0)
        code = cli_connect(cli);
    if (code != 0)
        return code;
    begin_params(&params, 3);
    pack_text(&params, "name", name);
    pack_text(&params, "new_name", new_name);
    pack_timeout(cli, &params);
    code = cli_call(cli, "volume.rename", &params, NULL, &result);
    if (code == 0) {
        print_json(cli, &result);
        cli_say(cli, "volume %s is now %s", name, new_name);
    }
    cli_result_close(&result);
    return code;
}

static void tell_missing(const struct cli *cli, const char *name)
{
    struct cli_json json;
    cli_say(cli, "there is no volume %s", name);
    if (!cli->json)
        return;
    cli_json_init(&json, stdout);
    cli_json_begin(&json, '{');
    cli_json_pair_text(&json, "name", name);
    cli_json_pair_bool(&json, "missing", true);
    cli_json_end(&json, '}');
    cli_json_close(&json);
}

static void tell_deleted(const struct cli *cli, const char *name, const struct cli_result *result)
{
    struct replica_pack_reader volume;
    print_json(cli, result);
    cli_say(cli, "volume %s is deleted; for a day, `remora volume undelete %s` restores it", name, name);
    cli_result_reader(result, &volume);
    cli_bucket_tell_deleted(cli, name, &volume);
}

int cli_verb_volume_delete(struct cli *cli)
{
    const char *name = cli->args.words[0];
    struct replica_buffer params;
    void *result = NULL;
    size_t size;
    int code = cli_confirm(cli, "Delete the volume", name), error;
    if (code == 0)
        code = cli_connect(cli);
    if (code != 0)
        return code;
    begin_params(&params, 2);
    pack_text(&params, "name", name);
    pack_timeout(cli, &params);
    cli_patience_begin(cli);
    error = remora_call(cli->remora, "volume.delete", params.data, params.size, NULL, 0, &result, &size, NULL,
                        NULL);
    cli_patience_end(cli);
    replica_buffer_close(&params);
    if (error == 0)
        tell_deleted(cli, name, &(struct cli_result){result, size});
    free(result);
    if (error == REPLICA_E_NOTFOUND && cli_flag(cli, "allow-missing")) {
        tell_missing(cli, name);
        return 0;
    }
    return error == 0 ? 0 : cli_call_fail(cli, error, NULL);
}

int cli_verb_volume_undelete(struct cli *cli)
{
    struct cli_result result;
    int code = call_named(cli, "volume.undelete", cli->args.words[0], &result);
    if (code == 0) {
        print_json(cli, &result);
        cli_say(cli, "volume %s is restored", cli->args.words[0]);
    }
    cli_result_close(&result);
    return code;
}

int cli_verb_volume_gc(struct cli *cli)
{
    struct replica_pack_reader map;
    struct replica_buffer params;
    struct cli_result result;
    char size[CLI_SIZE_TEXT];
    uint64_t contents;
    int code;
    if (cli->args.words_n > 0)
        return cli_collect_bucket(cli, cli->args.words[0]);
    if (cli_text(cli, "history") != NULL)
        return cli_free_history(cli, cli_text(cli, "history"));
    code = cli_connect(cli);
    if (code != 0)
        return code;
    begin_params(&params, 1);
    replica_pack_cstr(&params, "dry_run");
    replica_pack_bool(&params, cli_flag(cli, "dry-run"));
    code = cli_call(cli, "node.gc", &params, NULL, &result);
    if (code == 0 && cli->json) {
        print_json(cli, &result);
    } else if (code == 0) {
        cli_result_reader(&result, &map);
        cli_format_size(cli_result_number(&map, "bytes"), size);
        contents = cli_result_number(&map, "contents");
        printf("%llu %s, %s, %s\n", (unsigned long long)contents, replica_plural(contents, "blob", "blobs"),
               size,
               cli_flag(cli, "dry-run") ? "would be deleted"
                                        : replica_plural(contents, "was deleted", "were deleted"));
        cli_format_size(cli_result_number(&map, "alone"), size);
        if (cli_result_number(&map, "alone") > 0)
            cli_say(cli, "%s kept: a majority of the voters is offline, so this may be the only copy", size);
    }
    cli_result_close(&result);
    return code;
}
