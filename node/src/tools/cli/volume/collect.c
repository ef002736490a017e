#include "tools/cli/volume/collect.h"

#include "replica/plural.h"
#include "tools/cli/output/format.h"
#include "tools/cli/output/json.h"

#include <inttypes.h>
#include <stdio.h>

static void print_collected(const struct cli *cli, const struct replica_pack_reader *map)
{
    const uint64_t objects = cli_result_number(map, "deleted_objects");
    char deleted[CLI_SIZE_TEXT], repacked[CLI_SIZE_TEXT], waiting[CLI_SIZE_TEXT];
    cli_format_size(cli_result_number(map, "deleted_bytes"), deleted);
    cli_format_size(cli_result_number(map, "repacked_bytes"), repacked);
    cli_format_size(cli_result_number(map, "waiting_bytes"), waiting);
    printf("deleted %" PRIu64 " %s (%s) and repacked %s\n", objects,
           replica_plural(objects, "object", "objects"), deleted, repacked);
    if (cli_result_number(map, "waiting_bytes") > 0)
        cli_say(cli, "%s of garbage will be deleted by a later collection, after the voters' grace period",
                waiting);
}

int cli_collect_bucket(struct cli *cli, const char *volume)
{
    struct replica_pack_reader map;
    struct replica_buffer params;
    struct cli_result result;
    struct cli_json json;
    int code =
        cli_flag(cli, "dry-run") || cli_text(cli, "history") != NULL
            ? cli_fail(
                  CLI_REFUSED,
                  "`volume gc NAME` collects garbage in a bucket, and takes neither --dry-run nor --history")
            : cli_connect(cli);
    if (code != 0)
        return code;
    replica_buffer_init(&params);
    replica_pack_map(&params, 1);
    replica_pack_cstr(&params, "name");
    replica_pack_cstr(&params, volume);
    code = cli_call(cli, "volume.gc", &params, NULL, &result);
    cli_result_reader(&result, &map);
    if (code == 0 && cli->json) {
        cli_json_init(&json, stdout);
        cli_json_item(&json, &map);
        cli_json_close(&json);
    } else if (code == 0) {
        print_collected(cli, &map);
    } else if (code == CLI_REFUSED) {
        cli_say(cli, "`remora volume gc --history %s` permanently frees the old versions of a volume",
                volume);
    }
    cli_result_close(&result);
    return code;
}
