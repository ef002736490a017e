/* `remora purge`: erases a path with all its versions, and reports which nodes have confirmed. */
#include "tools/cli/cli.h"

#include "platform/process/loop.h"
#include "replica/plural.h"
#include "tools/cli/output/json.h"

#include <inttypes.h>
#include <poll.h>
#include <string.h>

#define LABEL_SIZE        256
#define PURGE_POLL_MS     250 /* at first. Each poll asks all nodes, so the pauses grow. */
#define PURGE_POLL_MS_MAX 5000
#define PURGE_NOTICE_MS   15000  /* After this time, the command says what it is waiting for. */
#define PURGE_WAIT_MS     600000 /* without --timeout: a large store takes minutes to rewrite */

/* Status */

static int ask_status(struct cli *cli, const char *volume, struct cli_result *ret_result)
{
    struct replica_buffer params;
    replica_buffer_init(&params);
    replica_pack_map(&params, 1);
    replica_pack_cstr(&params, "name");
    replica_pack_cstr(&params, volume);
    return cli_call(cli, "volume.purge_status", &params, NULL, ret_result);
}

static void print_purge_status(FILE *out, const char *volume, const struct replica_pack_reader *status)
{
    char node[LABEL_SIZE], state[LABEL_SIZE], reason[LABEL_SIZE];
    struct replica_pack_reader item;
    if (cli_result_number(status, "time_ms") == 0) {
        fprintf(out, "%s: nothing has been purged\n", volume);
        return;
    }
    for (size_t n = cli_result_array(status, "nodes", &item); n > 0; n--, replica_pack_skip(&item)) {
        cli_result_label(&item, "node", node, sizeof node);
        cli_result_label(&item, "state", state, sizeof state);
        cli_result_label(&item, "reason", reason, sizeof reason);
        if (strcmp(state, "unused") != 0)
            fprintf(out, "%s: node %s: %s%s%s\n", volume, node, state, reason[0] != '\0' ? ": " : "", reason);
    }
    if (!cli_result_find(status, "bucket", &item))
        return;
    cli_result_label(&item, "reason", reason, sizeof reason);
    fprintf(out, "%s: bucket: %s%s%s\n", volume, cli_result_bool(&item, "clean") ? "clean" : "not clean yet",
            reason[0] != '\0' ? ": " : "", reason);
}

/* Returns 0 also if the time is over. */
static int await_volume(struct cli *cli, const char *volume, uint64_t until_ms)
{
    uint64_t notice_ms = node_now_ms() + PURGE_NOTICE_MS;
    int pause_ms = PURGE_POLL_MS;
    for (bool is_running = true; is_running && node_now_ms() < until_ms;) {
        struct replica_pack_reader status;
        struct cli_result result;
        const int code = ask_status(cli, volume, &result);
        cli_result_reader(&result, &status);
        is_running = code == 0 && cli_result_bool(&status, "running");
        if (is_running && node_now_ms() >= notice_ms && !cli->quiet && !cli->json) {
            cli_say(cli, "waiting for the nodes; the purge continues if you interrupt this command");
            print_purge_status(stderr, volume, &status);
            notice_ms = UINT64_MAX;
        }
        cli_result_close(&result);
        if (is_running)
            (void)poll(NULL, 0, pause_ms);
        if (pause_ms < PURGE_POLL_MS_MAX)
            pause_ms += pause_ms / 4;
        if (code != 0 || cli_interrupted())
            return code != 0 ? code : CLI_INTERRUPTED;
    }
    return 0;
}

/* json is NULL for text. */
static int report_volume(struct cli *cli, const char *volume, struct cli_json *json)
{
    struct replica_pack_reader status;
    struct cli_result result;
    const int code = ask_status(cli, volume, &result);
    bool is_complete;
    cli_result_reader(&result, &status);
    is_complete = cli_result_bool(&status, "complete");
    if (code == 0 && json != NULL) {
        cli_json_key(json, volume);
        cli_json_item(json, &status);
    } else if (code == 0 && (!cli->quiet || !is_complete)) {
        print_purge_status(stdout, volume, &status);
    }
    cli_result_close(&result);
    fflush(stdout);
    if (code != 0 || is_complete)
        return code;
    return cli_fail(CLI_INDETERMINATE,
                    "the purge in %s is not complete yet; check it later with `remora purge %s --status`",
                    volume, volume);
}

/* Prints the keys of the purge, if there is one, and opens the object "status". Returns NULL without --json. */
static struct cli_json *begin_report(const struct cli *cli, const struct replica_pack_reader *purge,
                                     struct cli_json *json)
{
    static const char *const KEYS[] = {"versions", "bytes",      "shared", "shared_total",
                                       "staying",  "unsearched", "volumes"};
    struct replica_pack_reader value;
    if (!cli->json)
        return NULL;
    cli_json_init(json, stdout);
    cli_json_begin(json, '{');
    for (size_t i = 0; purge != NULL && i < sizeof KEYS / sizeof *KEYS; i++)
        if (cli_result_find(purge, KEYS[i], &value)) {
            cli_json_key(json, KEYS[i]);
            cli_json_item(json, &value);
        }
    cli_json_key(json, "status");
    cli_json_begin(json, '{');
    return json;
}

static void end_report(struct cli_json *json)
{
    if (json == NULL)
        return;
    cli_json_end(json, '}');
    cli_json_end(json, '}');
    cli_json_close(json);
}

static const char *read_volume_name(struct replica_pack_reader *names, char text[LABEL_SIZE])
{
    const char *name;
    size_t n;
    replica_pack_read_str(names, LABEL_SIZE - 1, &name, &n);
    snprintf(text, LABEL_SIZE, "%.*s", (int)n, n > 0 ? name : "");
    return text;
}

/* Data that volumes share goes with the last of them, and the others then check again. So there are two rounds. */
static int await_volumes(struct cli *cli, const struct replica_pack_reader *purge)
{
    const uint64_t until_ms = node_now_ms() + cli_number(cli, "timeout", PURGE_WAIT_MS);
    struct replica_pack_reader names;
    char name[LABEL_SIZE];
    int code = 0;
    for (int round = 0; round < 2; round++)
        for (size_t n = cli_result_array(purge, "volumes", &names); code == 0 && n > 0; n--)
            code = await_volume(cli, read_volume_name(&names, name), until_ms);
    return code;
}

static int report_volumes(struct cli *cli, const struct replica_pack_reader *purge)
{
    struct replica_pack_reader names;
    struct cli_json storage, *json;
    char name[LABEL_SIZE];
    size_t n = cli_flag(cli, "no-wait") ? 0 : cli_result_array(purge, "volumes", &names);
    int code = n > 0 ? await_volumes(cli, purge) : 0;
    if (code != 0)
        return code;
    for (json = begin_report(cli, purge, &storage); n > 0; n--) {
        const int reported = report_volume(cli, read_volume_name(&names, name), json);
        code = code != 0 ? code : reported;
    }
    end_report(json);
    return code;
}

/* Purging */

static void print_shared(const struct replica_pack_reader *purge)
{
    char volume[LABEL_SIZE], tag[LABEL_SIZE], path[REPLICA_PATH_MAX + 1];
    struct replica_pack_reader item;
    const size_t n = cli_result_array(purge, "shared", &item);
    for (size_t i = 0; i < n; i++, replica_pack_skip(&item)) {
        cli_result_label(&item, "volume", volume, sizeof volume);
        cli_result_label(&item, "tag", tag, sizeof tag);
        cli_result_label(&item, "path", path, sizeof path);
        printf("%s %s%s%s:/%s%s\n",
               cli_result_bool(&item, "stays") ? "not purged, but may be a copy:" : "shared with", volume,
               tag[0] != '\0' ? "@" : "", tag, path,
               cli_result_bool(&item, "current") ? "" : " (in its history)");
    }
    if (cli_result_number(purge, "shared_total") > n)
        printf("shared with %" PRIu64 " more\n", cli_result_number(purge, "shared_total") - n);
    fflush(stdout);
}

static void warn_unsearched(const struct replica_pack_reader *purge)
{
    char volume[LABEL_SIZE], reason[LABEL_SIZE];
    struct replica_pack_reader item;
    for (size_t n = cli_result_array(purge, "unsearched", &item); n > 0; n--, replica_pack_skip(&item)) {
        cli_result_label(&item, "volume", volume, sizeof volume);
        cli_result_label(&item, "reason", reason, sizeof reason);
        cli_warn("volume %s was not fully searched for the data: %s", volume, reason);
    }
}

static void print_purge(const struct cli *cli, const struct replica_pack_reader *purge, bool is_dry_run)
{
    const uint64_t versions = cli_result_number(purge, "versions");
    const char *path = cli->args.words[1];
    char size[CLI_SIZE_TEXT];
    cli_format_size(cli_result_number(purge, "bytes"), size);
    if (!cli->json && (!cli->quiet || is_dry_run)) {
        printf("%s %s:/%s: %" PRIu64 " %s, %s\n", is_dry_run ? "would purge" : "purging", cli->args.words[0],
               path + strspn(path, "/"), versions, replica_plural(versions, "version", "versions"), size);
        print_shared(purge);
    }
    warn_unsearched(purge);
}

/* Returns 0 or an error of the API. */
static int call_purge(struct cli *cli, bool is_dry_run, struct cli_result *ret_result)
{
    struct replica_buffer params;
    int error;
    replica_buffer_init(&params);
    replica_pack_map(&params, 7);
    replica_pack_cstr(&params, "name");
    replica_pack_cstr(&params, cli->args.words[0]);
    replica_pack_cstr(&params, "path");
    replica_pack_cstr(&params, cli->args.words[1]);
    replica_pack_cstr(&params, "recursive");
    replica_pack_bool(&params, cli_flag(cli, "recursive"));
    replica_pack_cstr(&params, "force");
    replica_pack_bool(&params, cli_flag(cli, "force"));
    replica_pack_cstr(&params, "equal");
    replica_pack_bool(&params, cli_flag(cli, "equal"));
    replica_pack_cstr(&params, "missing");
    replica_pack_bool(&params, cli_flag(cli, "missing"));
    replica_pack_cstr(&params, "dry_run");
    replica_pack_bool(&params, is_dry_run);
    error = remora_call(cli->remora, "volume.purge", params.data, params.size, NULL, 0, &ret_result->data,
                        &ret_result->size, NULL, NULL);
    replica_buffer_close(&params);
    return error;
}

static int check_coverage(const struct replica_pack_reader *purge)
{
    struct replica_pack_reader items;
    if (cli_result_array(purge, "unsearched", &items) > 0)
        return cli_fail(
            CLI_INDETERMINATE,
            "the volumes that were not fully searched may still have the data; purge the path there too");
    if (cli_result_number(purge, "staying") > 0)
        return cli_fail(CLI_INDETERMINATE,
                        "files that may be copies were not purged; check them, and purge them by name");
    return 0;
}

static int purge_path(struct cli *cli)
{
    struct replica_pack_reader purge;
    struct cli_result result = {0};
    int code, error = call_purge(cli, cli_flag(cli, "dry-run"), &result);
    const bool is_shared = error == REPLICA_E_EXISTS;
    if (is_shared)
        error = call_purge(cli, true, &result);
    if (error != 0) {
        code = cli_call_fail(cli, error, NULL);
        return error == REPLICA_E_ISDIR ? CLI_REFUSED : code;
    }
    cli_result_reader(&result, &purge);
    print_purge(cli, &purge, is_shared || cli_flag(cli, "dry-run"));
    code = report_volumes(cli, &purge);
    if (code == 0 && !is_shared && !cli_flag(cli, "dry-run"))
        code = check_coverage(&purge);
    cli_result_close(&result);
    return is_shared
               ? cli_fail(CLI_REFUSED,
                          "nothing was purged, because other paths share the data; --force purges them too")
               : code;
}

static int show_purge_status(struct cli *cli)
{
    struct cli_json storage, *json = begin_report(cli, NULL, &storage);
    const int code = report_volume(cli, cli->args.words[0], json);
    end_report(json);
    return code;
}

int cli_verb_purge(struct cli *cli)
{
    const bool is_status = cli_flag(cli, "status");
    int code;
    if (is_status && cli->args.words_n > 1)
        return cli_fail(CLI_REFUSED, "--status takes no PATH, because it covers all purges of the volume");
    if (!is_status && cli->args.words_n < 2)
        return cli_fail(CLI_REFUSED, "PATH is missing; name the file to purge, or use --status");
    if (strchr(cli->args.words[0], '@') != NULL)
        return cli_fail(CLI_REFUSED,
                        "%s names a version, but a purge covers all versions; name only the volume",
                        cli->args.words[0]);
    code = cli_connect(cli);
    return code != 0 ? code : is_status ? show_purge_status(cli) : purge_path(cli);
}
