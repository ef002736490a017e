/* remora evict. */
#include "replica/plural.h"
#include "tools/cli/cache/warm.h"
#include "tools/cli/output/format.h"

static void tell_kept(struct cli *cli, const struct replica_pack_reader *map, const char *key,
                      const char *why)
{
    const uint64_t bytes = cli_result_number(map, key);
    char size[CLI_SIZE_TEXT];
    cli_format_size(bytes, size);
    if (bytes > 0)
        cli_say(cli, "%s %s", size, why);
}

static void tell_evicted(struct cli *cli, const struct cli_result *result)
{
    struct replica_pack_reader map;
    char size[CLI_SIZE_TEXT];
    uint64_t contents;
    cli_result_reader(result, &map);
    contents = cli_result_number(&map, "contents");
    cli_format_size(cli_result_number(&map, "bytes"), size);
    if (contents == 0)
        cli_say(cli, "nothing was evicted");
    else
        cli_say(cli, "evicted %llu %s and freed %s", (unsigned long long)contents,
                replica_plural(contents, "file", "files"), size);
    tell_kept(cli, &map, "voted", "kept: this node is a voter of the volume and stores all of its data");
    tell_kept(cli, &map, "pinned", "kept: the files are pinned; `remora unpin` releases them");
    tell_kept(cli, &map, "used", "kept: the files are being read or fetched, or are not committed yet");
    tell_kept(cli, &map, "alone", "kept: a majority of the voters is offline, so this may be the only copy");
}

int cli_verb_evict(struct cli *cli)
{
    struct cli_result result;
    int code = cli_connect(cli);
    if (code != 0)
        return code;
    code = cli_warm_call(cli, "volume.evict", NULL, false, &result);
    if (code == 0 && cli->json)
        cli_warm_print_json(&result);
    else if (code == 0)
        tell_evicted(cli, &result);
    cli_result_close(&result);
    return code;
}
