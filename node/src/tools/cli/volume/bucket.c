#include "tools/cli/volume/bucket.h"

#include "replica/plural.h"
#include "tools/cli/output/json.h"
#include "tools/cli/volume/settings.h"

#include <string.h>

#define TEXT_MAX 1280 /* of a URL or an error */

/* An older node would ignore --encrypt. */
static int connect_to_node(struct cli *cli)
{
    const int code = cli_connect(cli);
    return code != 0 || !cli_flag(cli, "encrypt")
               ? code
               : cli_settings_require_feature(cli, "safeguards", "encrypted buckets");
}

int cli_bucket_check_options(struct cli *cli)
{
    int code;
    if (cli_text(cli, "bucket") == NULL)
        return cli_flag(cli, "encrypt") ? connect_to_node(cli) : 0;
    if (cli_flag(cli, "no-bucket"))
        return cli_fail(CLI_REFUSED, "--bucket and --no-bucket cannot be combined");
    code = connect_to_node(cli);
    return code != 0 ? code : cli_settings_require_feature(cli, "buckets", "buckets");
}

void cli_bucket_pack_options(const struct cli *cli, struct replica_buffer *params)
{
    replica_pack_cstr(params, "encrypt");
    replica_pack_bool(params, cli_flag(cli, "encrypt"));
    replica_pack_cstr(params, "bucket");
    if (cli_text(cli, "bucket") != NULL)
        replica_pack_cstr(params, cli_text(cli, "bucket"));
    else if (cli_flag(cli, "no-bucket"))
        replica_pack_bool(params, false);
    else
        replica_pack_nil(params);
}

static void print_text(const char *label, const struct replica_pack_reader *map, const char *key)
{
    char text[TEXT_MAX];
    cli_result_label(map, key, text, sizeof text);
    if (text[0] != '\0')
        printf("%-13s %s\n", label, text);
}

static void print_address(const struct replica_pack_reader *bucket)
{
    char id[2 * REPLICA_ID_SIZE + 1];
    print_text("bucket", bucket, "url");
    cli_result_label(bucket, "key_id", id, sizeof id);
    if (id[0] != '\0')
        printf("encrypted     with the bucket key %s\n", id);
    if (cli_result_bool(bucket, "fenced"))
        printf("fenced        the volume is read-only, because another volume has taken over its prefix\n");
}

static void print_lag(const struct replica_pack_reader *status)
{
    const unsigned long long commits = cli_result_number(status, "lag_commits");
    const uint64_t backlog = cli_result_number(status, "backlog"),
                   point_ms = cli_result_number(status, "recovery_point_ms");
    char size[CLI_SIZE_TEXT], duration[CLI_DURATION_TEXT], when[CLI_TIME_TEXT] = "";
    cli_format_size(backlog, size);
    cli_format_duration(cli_result_number(status, "lag_ms") / 1000, duration);
    if (commits == 0 && backlog == 0)
        printf("bucket lag    none\n");
    else
        printf("bucket lag    %s, %llu %s, %s to upload\n", duration, commits,
               replica_plural(commits, "commit", "commits"), size);
    if (point_ms != 0)
        cli_format_time((int64_t)(point_ms / 1000), when);
    printf("recoverable   %s%s\n", point_ms != 0 ? "as of " : "", point_ms != 0 ? when : "not yet");
}

static void print_counters(const struct replica_pack_reader *status)
{
    struct replica_pack_reader counters;
    if (!cli_result_find(status, "this_node", &counters))
        return;
    printf("requests      %llu from this node, %llu failed\n",
           (unsigned long long)cli_result_number(&counters, "requests"),
           (unsigned long long)cli_result_number(&counters, "errors"));
    print_text("request error", &counters, "error");
}

static void print_status(const struct replica_pack_reader *status)
{
    const unsigned long long objects = cli_result_number(status, "objects");
    char size[CLI_SIZE_TEXT];
    print_address(status);
    cli_format_size(cli_result_number(status, "size"), size);
    printf("bucket size   %s in %llu %s\n", size, objects, replica_plural(objects, "object", "objects"));
    print_lag(status);
    print_text("archiver", status, "archiver");
    print_text("bucket error", status, "error");
    print_counters(status);
}

void cli_bucket_print(const struct replica_pack_reader *volume)
{
    struct replica_pack_reader value;
    if (cli_result_find(volume, "bucket_status", &value)) {
        print_status(&value);
    } else if (cli_result_find(volume, "bucket", &value)) {
        print_address(&value);
        printf("bucket lag    unknown: the archiver did not answer\n");
    }
}

void cli_bucket_tell_deleted(const struct cli *cli, const char *name,
                             const struct replica_pack_reader *volume)
{
    struct replica_pack_reader bucket;
    char url[TEXT_MAX];
    if (!cli_result_find(volume, "bucket", &bucket) || cli_result_bool(&bucket, "fenced"))
        return;
    cli_result_label(&bucket, "url", url, sizeof url);
    cli_say(cli,
            "its objects stay in the bucket until you delete them; `remora volume recover %s --from %s` "
            "reads them",
            name, url);
}

static void pack_params(const struct cli *cli, struct replica_buffer *params)
{
    replica_buffer_init(params);
    replica_pack_map(params, 5);
    replica_pack_cstr(params, "encrypt");
    replica_pack_bool(params, cli_flag(cli, "encrypt"));
    replica_pack_cstr(params, "name");
    replica_pack_cstr(params, cli->args.words[0]);
    replica_pack_cstr(params, "url");
    if (cli->args.words_n > 1)
        replica_pack_cstr(params, cli->args.words[1]);
    else
        replica_pack_nil(params);
    replica_pack_cstr(params, "wait");
    replica_pack_bool(params, cli_flag(cli, "wait"));
    replica_pack_cstr(params, "timeout_ms");
    replica_pack_uint(params, cli->timeout_ms);
}

int cli_verb_volume_bucket(struct cli *cli)
{
    struct replica_pack_reader status;
    struct replica_buffer params;
    struct cli_result result;
    struct cli_json json;
    int code = connect_to_node(cli);
    if (code != 0)
        return code;
    pack_params(cli, &params);
    cli_progress_begin(&cli->progress, "upload", 0, cli_flag(cli, "wait") && cli->terminal && !cli->quiet);
    code = cli_call(cli, "volume.bucket", &params, NULL, &result);
    cli_progress_hide(&cli->progress);
    cli_result_reader(&result, &status);
    if (code == 0 && cli->json) {
        cli_json_init(&json, stdout);
        cli_json_item(&json, &status);
        cli_json_close(&json);
    } else if (code == 0) {
        print_status(&status);
    }
    cli_result_close(&result);
    return code;
}
