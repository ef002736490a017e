/* remora volume recover */
#include "replica/plural.h"
#include "tools/cli/cli.h"
#include "tools/cli/output/format.h"
#include "tools/cli/output/json.h"

static void pack_params(const struct cli *cli, struct replica_buffer *params)
{
    const char *at = cli_text(cli, "at");
    replica_pack_map(params, 5 + (at != NULL));
    replica_pack_cstr(params, "name");
    replica_pack_cstr(params, cli->args.words[0]);
    replica_pack_cstr(params, "from");
    replica_pack_cstr(params, cli_text(cli, "from"));
    replica_pack_cstr(params, "force");
    replica_pack_bool(params, cli_flag(cli, "force"));
    replica_pack_cstr(params, "allow_unencrypted");
    replica_pack_bool(params, cli_flag(cli, "allow-unencrypted"));
    replica_pack_cstr(params, "timeout_ms");
    replica_pack_uint(params, cli->timeout_ms);
    if (at == NULL)
        return;
    replica_pack_cstr(params, "at");
    replica_pack_cstr(params, at);
}

static void print_recovered(const struct cli *cli, const struct cli_result *result)
{
    struct replica_pack_reader map;
    char time[CLI_TIME_TEXT];
    struct cli_json json;
    uint64_t missing;
    cli_result_reader(result, &map);
    cli_format_time((int64_t)(cli_result_number(&map, "point_ms") / 1000), time);
    if (cli_flag(cli, "at"))
        cli_say(cli, "volume %s is recovered as it was at %s", cli->args.words[0], cli_text(cli, "at"));
    else
        cli_say(cli, "volume %s is recovered from the recovery point of %s", cli->args.words[0], time);
    if (cli_result_bool(&map, "forked"))
        cli_warn("the former owner was alive, so this may be a fork: its commits after %s are not in this "
                 "volume. It "
                 "becomes read-only once it reaches the bucket",
                 time);
    missing = cli_result_number(&map, "missing_objects");
    if (missing > 0)
        cli_warn("%llu data %s missing or damaged in the bucket, so some files may be unreadable; "
                 "`remora volume fsck %s` lists them",
                 (unsigned long long)missing, replica_plural(missing, "object is", "objects are"),
                 cli->args.words[0]);
    else if (!cli_result_bool(&map, "data_listed"))
        cli_warn("the data objects could not be listed; run `remora volume fsck %s` to check them",
                 cli->args.words[0]);
    if (!cli->json)
        return;
    cli_json_init(&json, stdout);
    cli_json_item(&json, &map);
    cli_json_close(&json);
}

int cli_verb_volume_recover(struct cli *cli)
{
    struct replica_buffer params;
    struct cli_result result;
    int code;
    if (cli_text(cli, "from") == NULL)
        return cli_fail(CLI_REFUSED,
                        "--from is missing; give the volume's prefix as --from s3://BUCKET/PREFIX");
    code = cli_connect(cli);
    if (code != 0)
        return code;
    replica_buffer_init(&params);
    pack_params(cli, &params);
    cli_progress_begin(&cli->progress, "recover", 0, cli->terminal && !cli->quiet);
    code = cli_call(cli, "volume.recover", &params, NULL, &result);
    cli_progress_hide(&cli->progress);
    if (code == 0)
        print_recovered(cli, &result);
    cli_result_close(&result);
    return code;
}
