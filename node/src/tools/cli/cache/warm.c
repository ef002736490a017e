#include "tools/cli/cache/warm.h"

#include "replica/plural.h"
#include "tools/cli/output/json.h"

#define WARNING_TEXT 1024

int cli_warm_call(struct cli *cli, const char *method, const char *option, bool value,
                  struct cli_result *ret_result)
{
    const struct cli_args *args = &cli->args;
    const size_t paths = args->words_n - 1;
    struct replica_buffer params;
    *ret_result = (struct cli_result){0};
    replica_buffer_init(&params);
    replica_pack_map(&params, 3u + (paths > 0) + (option != NULL));
    replica_pack_cstr(&params, "name");
    replica_pack_cstr(&params, args->words[0]);
    replica_pack_cstr(&params, "local");
    replica_pack_bool(&params, cli_flag(cli, "local"));
    replica_pack_cstr(&params, "timeout_ms");
    replica_pack_uint(&params, cli->timeout_ms);
    if (option != NULL) {
        replica_pack_cstr(&params, option);
        replica_pack_bool(&params, value);
    }
    if (paths > 0) {
        replica_pack_cstr(&params, "paths");
        replica_pack_array(&params, paths);
    }
    for (size_t i = 0; i < paths; i++) {
        struct cli_path path;
        int code = cli_path(args->words[1 + i], &path);
        if (code != 0) {
            replica_buffer_close(&params);
            return code;
        }
        replica_pack_str(&params, path.text, path.size);
    }
    return cli_call(cli, method, &params, NULL, ret_result);
}

void cli_warm_print_json(const struct cli_result *result)
{
    struct replica_pack_reader map;
    struct cli_json json;
    cli_result_reader(result, &map);
    cli_json_init(&json, stdout);
    cli_json_item(&json, &map);
    cli_json_close(&json);
}

static void warn_of_links(const struct cli_result *result)
{
    struct replica_pack_reader map;
    char reason[WARNING_TEXT];
    uint64_t links;
    cli_result_reader(result, &map);
    links = cli_result_number(&map, "broken_links");
    cli_result_label(&map, "warning", reason, sizeof reason);
    if (links == 1)
        cli_warn("1 link was skipped: %s", reason);
    else if (links > 1)
        cli_warn("%llu links were skipped; the first: %s", (unsigned long long)links, reason);
}

static void tell_warm(struct cli *cli, const struct cli_result *result, bool pins, bool waits)
{
    struct replica_pack_reader map, value;
    char all[CLI_SIZE_TEXT], missing[CLI_SIZE_TEXT], fetched[CLI_SIZE_TEXT];
    uint64_t files, missing_bytes;
    cli_result_reader(result, &map);
    files = cli_result_number(&map, "files");
    missing_bytes = cli_result_number(&map, "missing");
    cli_format_size(cli_result_number(&map, "bytes"), all);
    cli_format_size(missing_bytes, missing);
    /* Older nodes do not count the bytes that they receive. */
    cli_format_size(cli_result_find(&map, "fetched", &value) ? cli_result_number(&map, "fetched")
                                                             : missing_bytes,
                    fetched);
    if (missing_bytes == 0)
        cli_say(cli, "%llu %s, %s: already local%s", (unsigned long long)files,
                replica_plural(files, "file", "files"), all, pins ? ", and pinned" : "");
    else if (waits)
        cli_say(cli, "%llu %s, %s: all local%s; %s fetched", (unsigned long long)files,
                replica_plural(files, "file", "files"), all, pins ? ", and pinned" : "", fetched);
    else
        cli_say(cli,
                "%llu %s, %s%s: the node is fetching the missing %s in the background; --wait waits for it",
                (unsigned long long)files, replica_plural(files, "file", "files"), all,
                pins ? ", pinned" : "", missing);
}

int cli_warm_run(struct cli *cli, const char *method, bool pins)
{
    const bool waits = cli_flag(cli, "wait");
    struct cli_result result;
    int code = cli_connect(cli);
    if (code != 0)
        return code;
    cli_progress_begin(&cli->progress, pins ? "pin" : "warm", 0, waits && cli->terminal && !cli->quiet);
    code = cli_warm_call(cli, method, "wait", waits, &result);
    cli_progress_hide(&cli->progress);
    if (code == 0)
        warn_of_links(&result);
    if (code == 0 && cli->json)
        cli_warm_print_json(&result);
    else if (code == 0)
        tell_warm(cli, &result, pins, waits);
    cli_result_close(&result);
    return code;
}

int cli_verb_warm(struct cli *cli)
{
    return cli_warm_run(cli, "volume.warm", false);
}
