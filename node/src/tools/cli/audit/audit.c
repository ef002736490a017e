#include "tools/cli/audit/audit.h"

#include "tools/cli/output/json.h"

#include <errno.h>
#include <inttypes.h>
#include <unistd.h>

int cli_audit_fail(const char *directory, int error)
{
    if (error == 0)
        return 0;
    return cli_fail(cli_exit_of_errno(error), "cannot read the audit log in %s: %s%s", directory,
                    strerror(error),
                    error == EACCES ? "; run this command as root or as the node's user" : "");
}

static struct replica_id read_store(const struct replica_pack_reader *map)
{
    struct replica_pack_reader reader;
    struct replica_id store = {{0}};
    if (cli_result_find(map, "store", &reader))
        replica_pack_read_id(&reader, &store);
    return store;
}

/* The node must give up on a voter before this command gives up on the node. */
static void begin_params(const struct cli *cli, struct replica_buffer *params, size_t more)
{
    replica_pack_map(params, 1 + more);
    replica_pack_cstr(params, "timeout_ms");
    replica_pack_uint(params, cli->timeout_ms / 2);
}

static int get_info(struct cli *cli, bool flush, struct cli_audit_info *ret_info)
{
    struct replica_pack_reader map, voters;
    struct replica_buffer params = {0};
    struct cli_result result;
    int code = cli_connect(cli);
    if (code != 0)
        return code;
    begin_params(cli, &params, 1);
    replica_pack_cstr(&params, "flush");
    replica_pack_bool(&params, flush);
    code = cli_call(cli, "audit.info", &params, NULL, &result);
    cli_result_reader(&result, &map);
    *ret_info = (struct cli_audit_info){.store = read_store(&map), .seq = cli_result_number(&map, "seq")};
    cli_result_text(&map, "directory", ret_info->directory, sizeof ret_info->directory);
    for (size_t n = cli_result_array(&map, "voters", &voters);
         n > 0 && ret_info->voters_n < GOSSIP_VOTERS_MAX; n--) {
        ret_info->voters[ret_info->voters_n++] = read_store(&voters);
        replica_pack_skip(&voters);
    }
    cli_result_close(&result);
    return code;
}

int cli_audit_ask(struct cli *cli, const char *method, const struct replica_id *voter,
                  const struct replica_id *store, uint64_t after, struct cli_result *ret_result)
{
    struct replica_buffer params = {0};
    begin_params(cli, &params, 3);
    replica_pack_cstr(&params, "voter");
    replica_pack_id(&params, voter);
    replica_pack_cstr(&params, "store");
    replica_pack_id(&params, store);
    replica_pack_cstr(&params, "after");
    replica_pack_uint(&params, after);
    return cli_call(cli, method, &params, NULL, ret_result);
}

static void print_node(const struct cli *cli, struct replica_pack_reader item)
{
    const struct replica_id store = read_store(&item);
    char name[NAME_MAX], id[33], time[CLI_TIME_TEXT];
    struct cli_json json;
    if (cli->json) {
        cli_json_init(&json, stdout);
        cli_json_item(&json, &item);
        cli_json_close(&json);
        return;
    }
    cli_result_label(&item, "node", name, sizeof name);
    replica_id_format(&store, id);
    cli_format_time((int64_t)(cli_result_number(&item, "time_ms") / 1000), time);
    printf("%-16s  %s  %12" PRIu64 "  %s\n", name, id, cli_result_number(&item, "seq"), time);
}

/* If a voter stops answering, the next one continues the list. */
static int list_nodes(struct cli *cli, const struct cli_audit_info *info)
{
    struct replica_id after = {{0}};
    if (cli->terminal && !cli->json)
        printf("%-16s  %-32s  %12s  %s\n", "NODE", "STORE", "RECORDS", "LAST HEAD");
    for (size_t voter = 0; voter < info->voters_n;) {
        struct replica_pack_reader map, items;
        struct cli_result result;
        const int code = cli_audit_ask(cli, "audit.nodes", &info->voters[voter], &after, 0, &result);
        size_t n;
        cli_result_reader(&result, &map);
        n = cli_result_array(&map, "nodes", &items);
        for (size_t i = 0; i < n; i++, replica_pack_skip(&items)) {
            after = read_store(&items);
            print_node(cli, items);
        }
        cli_result_close(&result);
        if (code == CLI_UNAVAILABLE)
            voter++;
        else if (n == 0)
            return code;
    }
    return cli_fail(CLI_UNAVAILABLE, "no voter answers; check `remora cluster status`");
}

int cli_verb_audit(struct cli *cli)
{
    const bool verifies = cli_flag(cli, "verify"), lists_nodes = cli_flag(cli, "nodes");
    const char *directory = cli_text(cli, "dir");
    struct cli_audit_info info;
    int code;
    if (lists_nodes && (verifies || directory != NULL))
        return cli_fail(CLI_REFUSED, "--nodes cannot be combined with --verify or --dir");
    if ((verifies || lists_nodes) && (cli->args.words_n > 0 || cli_text(cli, "limit") != NULL))
        return cli_fail(CLI_REFUSED,
                        "a node has one audit log for all volumes, so --%s takes no volume and no --limit",
                        verifies ? "verify" : "nodes");
    if (directory != NULL && access(directory, F_OK) != 0)
        return cli_audit_fail(directory, errno);
    if (directory != NULL && !verifies)
        return cli_audit_records(cli, directory);
    code = get_info(cli, verifies || lists_nodes, &info);
    if (code != 0)
        return code;
    if (lists_nodes)
        return list_nodes(cli, &info);
    return verifies ? cli_audit_check(cli, &info) : cli_audit_records(cli, info.directory);
}
