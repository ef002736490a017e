/* remora pin, unpin. */
#include "replica/plural.h"
#include "tools/cli/cache/warm.h"
#include "tools/cli/output/format.h"

#define NAME_TEXT    256
#define PROBLEM_TEXT 1024

static void print_pin(struct cli *cli, const struct replica_pack_reader *pin)
{
    uint64_t files = cli_result_number(pin, "files"), bytes = cli_result_number(pin, "bytes"),
             present = cli_result_number(pin, "present");
    char volume[NAME_TEXT], path[REPLICA_PATH_MAX + 1], all[CLI_SIZE_TEXT], here[CLI_SIZE_TEXT + 8] = "all";
    char problem[PROBLEM_TEXT], at[NAME_TEXT];
    cli_result_label(pin, "at", at, sizeof at);
    cli_result_text(pin, "problem", problem, sizeof problem);
    cli_result_text(pin, "volume", volume, sizeof volume);
    cli_result_text(pin, "path", path, sizeof path);
    if (cli->terminal)
        cli_format_tame(path);
    cli_format_size(bytes, all);
    if (present < bytes)
        cli_format_size(present, here);
    printf("%10s  %10s local  %8llu %-5s  %s%s%s:/%s\n", all, here, (unsigned long long)files,
           replica_plural(files, "file", "files"), volume, at[0] != '\0' ? "@" : "", at, path);
    if (problem[0] == '\0')
        return;
    fflush(stdout);
    cli_say(cli, "the pinned files of %s do not fit: %s", volume, problem);
}

static int list_pins(struct cli *cli)
{
    struct replica_buffer params;
    struct replica_pack_reader map, reader;
    struct cli_result result;
    size_t n;
    int code = cli_connect(cli);
    if (code != 0)
        return code;
    replica_buffer_init(&params);
    replica_pack_map(&params, 0);
    code = cli_call(cli, "volume.pins", &params, NULL, &result);
    if (code == 0 && cli->json) {
        cli_warm_print_json(&result);
    } else if (code == 0) {
        cli_result_reader(&result, &map);
        n = cli_result_array(&map, "pins", &reader);
        for (size_t i = 0; i < n; i++) {
            const struct replica_pack_reader pin = reader;
            replica_pack_skip(&reader);
            print_pin(cli, &pin);
        }
        if (n == 0)
            cli_say(cli, "nothing is pinned on this node");
    }
    cli_result_close(&result);
    return code;
}

int cli_verb_pin(struct cli *cli)
{
    if (cli->args.words_n > 0)
        return cli_warm_run(cli, "volume.pin", true);
    if (cli_flag(cli, "wait"))
        return cli_fail(CLI_REFUSED, "--wait needs a volume to pin: `remora pin VOL [PATH...] --wait`");
    return list_pins(cli);
}

int cli_verb_unpin(struct cli *cli)
{
    struct replica_pack_reader map;
    struct cli_result result;
    uint64_t count;
    int code = cli_connect(cli);
    if (code == 0)
        code = cli_warm_call(cli, "volume.unpin", NULL, false, &result);
    else
        return code;
    if (code == 0 && cli->json) {
        cli_warm_print_json(&result);
    } else if (code == 0) {
        cli_result_reader(&result, &map);
        count = cli_result_number(&map, "count");
        cli_say(cli,
                "%llu %s removed; the data stays cached until its space is needed, or until `remora evict`",
                (unsigned long long)count, replica_plural(count, "pin", "pins"));
    }
    cli_result_close(&result);
    return code;
}
