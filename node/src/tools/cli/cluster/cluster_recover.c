/* `remora cluster recover`: shows what a takeover may lose, asks, and carries it out. */
#include "tools/cli/cli.h"

#include "replica/plural.h"
#include "tools/cli/output/format.h"
#include "tools/cli/output/json.h"

#include <inttypes.h>
#include <stdio.h>
#include <time.h>

#define TEXT_SIZE  600
#define BUSY_TRIES 60 /* A node that has just started first looks for the other voters. */
#define BUSY_NS    500000000

static int call_recover(struct cli *cli, bool is_dry_run, struct cli_result *ret_result)
{
    struct replica_buffer params;
    int error = REPLICA_E_BUSY;
    replica_buffer_init(&params);
    replica_pack_map(&params, 1);
    replica_pack_cstr(&params, "dry_run");
    replica_pack_bool(&params, is_dry_run);
    for (int i = 0; i < BUSY_TRIES && error == REPLICA_E_BUSY && !cli_interrupted(); i++) {
        if (i == 1)
            cli_say(cli, "waiting for the node to look for the other voters");
        if (i > 0)
            nanosleep(&(struct timespec){.tv_nsec = BUSY_NS}, NULL);
        error = remora_call(cli->remora, "cluster.recover", params.data, params.size, NULL, 0,
                            &ret_result->data, &ret_result->size, NULL, NULL);
    }
    replica_buffer_close(&params);
    return error == 0 ? 0 : cli_call_fail(cli, error, NULL);
}

static void print_recovered(const struct replica_pack_reader *volume, const char *name)
{
    const uint64_t last_ms = cli_result_number(volume, "last_commit_ms"),
                   lost = cli_result_number(volume, "lost_commits"),
                   incomplete = cli_result_number(volume, "incomplete_commits");
    char time[CLI_TIME_TEXT];
    cli_format_time((int64_t)(last_ms / 1000), time);
    if (last_ms == 0)
        printf("  %s: this node has none of its commits; any that were made are lost\n", name);
    else
        printf("  %s: the newest commit on this node is from %s; any that it has missed are lost\n", name,
               time);
    if (lost > 0)
        printf("    it is known to lack %" PRIu64 " %s\n", lost, replica_plural(lost, "commit", "commits"));
    if (incomplete > 0)
        printf("    it lacks file data of up to %" PRIu64
               " %s; `remora volume verify %s` then lists the files\n",
               incomplete, replica_plural(incomplete, "commit", "commits"), name);
}

static void print_volume(const struct replica_pack_reader *volume)
{
    char name[TEXT_SIZE], state[TEXT_SIZE], bucket[TEXT_SIZE];
    cli_result_label(volume, "name", name, sizeof name);
    cli_result_label(volume, "state", state, sizeof state);
    cli_result_label(volume, "bucket", bucket, sizeof bucket);
    if (strcmp(state, "recovered") == 0)
        print_recovered(volume, name);
    else if (strcmp(state, "healthy") == 0)
        printf("  %s: a majority of its voters is alive, so it does not change\n", name);
    else
        printf("  %s: this node has no complete replica, so it stays unavailable until its voters return\n",
               name);
    if (bucket[0] != '\0' && strcmp(state, "recovered") == 0)
        printf("    if its bucket has newer commits, the volume becomes read-only, and `remora doctor` says "
               "so\n");
    if (bucket[0] != '\0' && strcmp(state, "healthy") != 0)
        printf("    `remora volume recover NEW --from %s` then brings the bucket's state back\n", bucket);
}

static void print_plan(const struct replica_pack_reader *map)
{
    struct replica_pack_reader items;
    printf("This node becomes the cluster's only voter, in place of a majority with");
    for (size_t n = cli_result_array(map, "lost_voters", &items); n > 0; n--) {
        char name[TEXT_SIZE] = "?";
        const char *text;
        size_t size;
        if (replica_pack_read_str(&items, sizeof name - 1, &text, &size) == 0)
            snprintf(name, sizeof name, "%.*s", (int)size, text);
        cli_format_tame(name);
        printf(" %s%s", name, n > 1 ? "," : ".\n");
    }
    printf("Commits, volumes and settings that only the lost voters had are lost, even if these return.\n"
           "Make sure that they are really gone, and not just unreachable from here.\n");
    for (size_t n = cli_result_array(map, "volumes", &items); n > 0; n--, replica_pack_skip(&items))
        if (!cli_result_bool(&items, "deleted"))
            print_volume(&items);
    fflush(stdout);
}

int cli_verb_cluster_recover(struct cli *cli)
{
    struct cli_result result = {0};
    struct replica_pack_reader map;
    struct cli_json json;
    int code = cli_connect(cli);
    if (code == 0)
        code = call_recover(cli, true, &result);
    cli_result_reader(&result, &map);
    if (code == 0 && !cli->json)
        print_plan(&map);
    if (code == 0 && !cli_flag(cli, "dry-run")) {
        cli_result_close(&result);
        code = cli_confirm(cli, "Recover the cluster from", "this node");
        if (code == 0)
            code = call_recover(cli, false, &result);
        if (code == 0)
            cli_say(
                cli,
                "the cluster is recovered and has one voter; add nodes with --vote to replicate it again");
        cli_result_reader(&result, &map);
    }
    if (code == 0 && cli->json) {
        cli_json_init(&json, stdout);
        cli_json_item(&json, &map);
        cli_json_close(&json);
    }
    cli_result_close(&result);
    return code;
}
