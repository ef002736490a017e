/* `remora volume gc --history NAME`. */
#include "tools/cli/volume/free_history.h"

#include "tools/cli/output/format.h"
#include "tools/cli/output/json.h"

#include <stdio.h>

#define NODE_NAME_SIZE 256

static void print_voter(const struct cli *cli, const struct replica_pack_reader *voter)
{
    char node[NODE_NAME_SIZE], size[CLI_SIZE_TEXT];
    cli_result_label(voter, "node", node, sizeof node);
    cli_format_size(cli_result_number(voter, "bytes"), size);
    if (cli_result_bool(voter, "answered"))
        printf("freed %s on %s\n", size, node);
    else
        cli_say(cli, "voter %s has not answered and keeps its history; run the command again when it is back",
                node);
}

static void print_voters(const struct cli *cli, const struct replica_pack_reader *map)
{
    char viewer[NODE_NAME_SIZE] = "", size[CLI_SIZE_TEXT];
    struct replica_pack_reader voters;
    uint64_t shown = 0, lost = 0;
    for (size_t n = cli_result_array(map, "voters", &voters); n > 0; n--, replica_pack_skip(&voters)) {
        print_voter(cli, &voters);
        if (cli_result_number(&voters, "lost") > lost)
            lost = cli_result_number(&voters, "lost");
        if (cli_result_number(&voters, "shown") > shown) {
            shown = cli_result_number(&voters, "shown");
            cli_result_label(&voters, "viewer", viewer, sizeof viewer);
        }
    }
    cli_format_size(shown, size);
    if (shown > 0)
        cli_say(cli,
                "kept %s that open views show, such as one on %s; reload or unmount them to free it. "
                "Failed runs also leave views: `remora discard` on that node lists them",
                size, viewer);
    cli_format_size(lost, size);
    if (lost > 0)
        cli_say(cli, "kept %s of lost versions until they expire; `remora log --lost` lists them", size);
}

/* An interrupted tag command leaves a tree that keeps its data. Any other error than these recurs in the next call. */
static int collect_tags(struct cli *cli, const struct replica_buffer *params)
{
    struct cli_result result = {0};
    const int error = remora_call(cli->remora, "tag.collect", params->data, params->size, NULL, 0,
                                  &result.data, &result.size, NULL, NULL);
    cli_result_close(&result);
    return error == REPLICA_E_UNAVAILABLE || error == REPLICA_E_CANCELLED ? cli_call_fail(cli, error, NULL)
                                                                          : 0;
}

int cli_free_history(struct cli *cli, const char *volume)
{
    struct replica_pack_reader map;
    struct replica_buffer params;
    struct cli_result result;
    struct cli_json json;
    int code = cli_flag(cli, "dry-run")
                   ? cli_fail(CLI_REFUSED, "--dry-run cannot be combined with --history; "
                                           "`remora volume info` shows the size of the history")
                   : cli_connect(cli);
    if (code != 0)
        return code;
    replica_buffer_init(&params);
    replica_pack_map(&params, 1);
    replica_pack_cstr(&params, "name");
    replica_pack_cstr(&params, volume);
    code = collect_tags(cli, &params);
    if (code != 0) {
        replica_buffer_close(&params);
        return code;
    }
    code = cli_call(cli, "volume.free_history", &params, NULL, &result);
    cli_result_reader(&result, &map);
    if (code == 0 && cli->json) {
        cli_json_init(&json, stdout);
        cli_json_item(&json, &map);
        cli_json_close(&json);
    } else if (code == 0) {
        print_voters(cli, &map);
    }
    cli_result_close(&result);
    return code;
}
