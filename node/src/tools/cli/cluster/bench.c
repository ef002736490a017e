/* remora bench: has the node measure itself and its link to a peer, and prints the result. */
#include "replica/plural.h"
#include "services/bench/rate.h"
#include "tools/cli/cli.h"
#include "tools/cli/output/json.h"

#define TEXT      512
#define NAME_TEXT 80
#define ROW       "%-12s %-28s"

static int on_progress(void *context, uint64_t done_ms, uint64_t total_ms)
{
    struct cli *cli = context;
    cli_progress_seconds(&cli->progress, done_ms, total_ms);
    return cli_interrupted();
}

static struct node_bench_rate rate_of(const struct replica_pack_reader *map, const char *key)
{
    return node_bench_rate_format(cli_result_number(map, key));
}

/* Returns whether there is one. */
static bool print_problem(const char *label, const struct replica_pack_reader *map)
{
    char problem[TEXT];
    cli_result_label(map, "problem", problem, sizeof problem);
    if (problem[0] != '\0')
        printf("%-12s not measured: %s\n", label, problem);
    return problem[0] != '\0';
}

static void print_disk(const struct replica_pack_reader *result)
{
    struct replica_pack_reader disk;
    char size[CLI_SIZE_TEXT];
    if (!cli_result_find(result, "disk", &disk) || print_problem("disk", &disk))
        return;
    cli_format_size(cli_result_number(&disk, "bytes"), size);
    printf(ROW "%s, synced\n", "disk write", rate_of(&disk, "write").text, size);
    printf(ROW "%s\n", "disk read", rate_of(&disk, "read").text,
           cli_result_bool(&disk, "cached") ? "probably from memory: the kernel saw no disk I/O"
                                            : "uncached");
}

static void print_cpu(const struct replica_pack_reader *result, const char *key, const char *note)
{
    const unsigned long long cpus = cli_result_number(result, "cpus");
    struct replica_pack_reader rates;
    if (cli_result_find(result, key, &rates))
        printf(ROW "%llu %s; %s on one core%s\n", key, rate_of(&rates, "all").text, cpus,
               replica_plural(cpus, "CPU", "CPUs"), rate_of(&rates, "core").text, note);
}

static void print_limit(const struct replica_pack_reader *direction, const char *key, const char *setting,
                        const char *node)
{
    if (cli_result_number(direction, key) > 0)
        printf("%-12s the %s of %s is %s\n", "", setting, node, rate_of(direction, key).text);
}

static void print_direction(const struct replica_pack_reader *link, const char *peer, bool sends)
{
    const char *key = sends ? "send" : "receive";
    struct replica_pack_reader direction;
    unsigned long long connections;
    if (!cli_result_find(link, key, &direction))
        return;
    connections = cli_result_number(&direction, "connections");
    if (!print_problem(key, &direction))
        printf(ROW "%s %s, %llu %s\n", key, rate_of(&direction, "rate").text, sends ? "to" : "from", peer,
               connections, replica_plural(connections, "connection", "connections"));
    print_limit(&direction, "own_limit", sends ? "--upload-limit" : "--download-limit", "this node");
    print_limit(&direction, "peer_limit", sends ? "--download-limit" : "--upload-limit", peer);
}

static void print_link(const struct replica_pack_reader *result)
{
    struct replica_pack_reader link;
    char peer[NAME_TEXT], time[32];
    if (!cli_result_find(result, "link", &link)) {
        printf("%-12s skipped: no other node is online\n", "link");
        return;
    }
    cli_result_label(&link, "peer", peer, sizeof peer);
    snprintf(time, sizeof time, "%.2f ms", (double)cli_result_number(&link, "round_trip_us") / 1000);
    if (cli_result_number(&link, "round_trip_us") > 0)
        printf(ROW "to %s\n", "round trip", time, peer);
    print_direction(&link, peer, false);
    print_direction(&link, peer, true);
}

static void print_verdict(const struct replica_pack_reader *result, const char *key)
{
    struct replica_pack_reader verdict;
    char text[TEXT], advice[TEXT];
    if (!cli_result_find(result, key, &verdict))
        return;
    cli_result_label(&verdict, "text", text, sizeof text);
    cli_result_label(&verdict, "advice", advice, sizeof advice);
    printf("%s\n", text);
    if (advice[0] != '\0')
        printf("  -> %s\n", advice);
}

static void print_result(const struct cli *cli, struct replica_pack_reader result)
{
    struct cli_json json;
    if (cli->json) {
        cli_json_init(&json, stdout);
        cli_json_item(&json, &result);
        cli_json_close(&json);
        return;
    }
    print_disk(&result);
    print_cpu(&result, "hashing", "");
    print_cpu(&result, "encryption", cli_result_bool(&result, "encrypts") ? "" : "; unused (--data-plain)");
    print_link(&result);
    printf("\n");
    print_verdict(&result, "receive");
    print_verdict(&result, "send");
}

static bool has_figure(const struct replica_pack_reader *map, const char *part, const char *key)
{
    struct replica_pack_reader figures;
    return cli_result_find(map, part, &figures) && cli_result_number(&figures, key) > 0;
}

static bool is_complete(const struct replica_pack_reader *result)
{
    struct replica_pack_reader link;
    return has_figure(result, "disk", "write") &&
           (!cli_result_find(result, "link", &link) ||
            (has_figure(&link, "receive", "rate") && has_figure(&link, "send", "rate")));
}

static void pack_params(const struct cli *cli, struct replica_buffer *params)
{
    replica_buffer_init(params);
    replica_pack_map(params, cli->args.words_n + cli_flag(cli, "seconds"));
    if (cli->args.words_n > 0) {
        replica_pack_cstr(params, "peer");
        replica_pack_cstr(params, cli->args.words[0]);
    }
    if (cli_flag(cli, "seconds")) {
        replica_pack_cstr(params, "duration_ms");
        replica_pack_uint(params, cli_number(cli, "seconds", 0));
    }
}

int cli_verb_bench(struct cli *cli)
{
    struct replica_pack_reader map;
    struct replica_buffer params;
    struct cli_result result;
    int code = cli_connect(cli);
    if (code != 0)
        return code;
    pack_params(cli, &params);
    cli_progress_begin(&cli->progress, "measuring", 0, cli->errors_on_terminal && !cli->quiet);
    remora_on_progress(cli->remora, on_progress, cli);
    code = cli_call(cli, "node.bench", &params, NULL, &result);
    cli_progress_hide(&cli->progress);
    if (code == 0) {
        cli_result_reader(&result, &map);
        print_result(cli, map);
        if (!is_complete(&map))
            code = cli_fail(CLI_FAILED, "some parts could not be measured; the output says why");
    }
    cli_result_close(&result);
    return code;
}
