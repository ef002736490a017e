#include "tools/cli/volume/bucket.h"

#include "replica/plural.h"
#include "tools/cli/volume/settings.h"

#include <string.h>

int cli_bucket_check_options(const struct cli *cli)
{
    if (cli_text(cli, "bucket") != NULL && cli_flag(cli, "no-bucket"))
        return cli_fail(CLI_REFUSED, "--bucket and --no-bucket cannot be combined");
    return 0;
}

struct field cli_bucket_field(const struct cli *cli)
{
    return cli_flag(cli, "no-bucket") ? field_bool("bucket", false)
                                      : field_text("bucket", cli_text(cli, "bucket"));
}

static void print_text(const char *label, const struct cli_value *map, const char *key)
{
    const char *text = cli_value_label(map, key);
    if (text[0] != '\0')
        printf("%-13s %s\n", label, text);
}

static void print_address(const struct cli_value *bucket)
{
    print_text("bucket", bucket, "url");
    const char *id = cli_value_label(bucket, "key_id");
    if (id[0] != '\0')
        printf("encrypted     with the bucket key %s\n", id);
    if (cli_value_bool(bucket, "fenced"))
        printf("fenced        the volume is read-only, because another volume has taken over its prefix\n");
}

static void print_lag(const struct cli_value *status)
{
    const unsigned long long commits = cli_value_number(status, "lag_commits");
    const uint64_t backlog = cli_value_number(status, "backlog"),
                   point_ms = cli_value_number(status, "recovery_point_ms");
    char duration[CLI_DURATION_TEXT];
    cli_format_duration(cli_value_number(status, "lag_ms") / 1000, duration);
    if (commits == 0 && backlog == 0)
        printf("bucket lag    none\n");
    else
        printf("bucket lag    %s, %llu %s, %s to upload\n", duration, commits,
               replica_plural(commits, "commit", "commits"), CLI_SIZE(backlog));
    printf("recoverable   %s%s\n", point_ms != 0 ? "as of " : "",
           point_ms != 0 ? CLI_TIME(point_ms) : "not yet");
}

static void print_counters(const struct cli_value *status)
{
    const struct cli_value *counters = cli_value_get(status, "this_node");
    if (counters == NULL)
        return;
    printf("requests      %llu from this node, %llu failed\n", cli_value_number(counters, "requests"),
           cli_value_number(counters, "errors"));
    print_text("request error", counters, "error");
}

static void print_status(const struct cli_value *status)
{
    const unsigned long long objects = cli_value_number(status, "objects");
    print_address(status);
    printf("bucket size   %s in %llu %s\n", CLI_SIZE(cli_value_number(status, "size")), objects,
           replica_plural(objects, "object", "objects"));
    print_lag(status);
    if (cli_value_number(status, "lost_files") > 0)
        printf("lost files    %llu with missing data; `remora volume fsck` lists them\n",
               cli_value_number(status, "lost_files"));
    print_text("archiver", status, "archiver");
    print_text("bucket error", status, "error");

    /* The archiver's error would be repeated as the first problem. */
    if (!cli_value_has(status, "error"))
        CLI_EACH (problem, status, "problems")
            printf("problem       %s; %s\n", cli_value_label(problem, "text"),
                   cli_value_label(problem, "remedy"));
    print_counters(status);
}

void cli_bucket_print(const struct cli_value *volume)
{
    if (cli_value_has(volume, "bucket_status")) {
        print_status(cli_value_get(volume, "bucket_status"));
    } else if (cli_value_has(volume, "bucket")) {
        print_address(cli_value_get(volume, "bucket"));
        printf("bucket lag    unknown: the storage node that uploads did not answer\n");
    }
}

void cli_bucket_tell_deleted(const struct cli *cli, const char *name, const struct cli_value *volume)
{
    const struct cli_value *bucket = cli_value_get(volume, "bucket");
    if (bucket == NULL || cli_value_bool(bucket, "fenced"))
        return;
    if (cli_value_has(bucket, "erasure"))
        cli_say(cli, "after that, its objects are erased from %s", cli_value_label(bucket, "url"));
    else
        cli_say(cli,
                "its objects stay in the bucket until you delete them; `remora volume recover %s --from %s` "
                "reads them",
                name, cli_value_label(bucket, "url"));
}

static void print_bucket(const struct cli *cli, const struct cli_value *status)
{
    (void)cli;
    print_status(status);
}

int cli_verb_volume_bucket(struct cli *cli)
{
    const int code = cli_connect(cli);
    if (code != 0)
        return code;
    cli_progress_begin(&cli->progress, "upload", 0, cli_flag(cli, "wait") && cli->terminal && !cli->quiet);
    return cli_call_print(cli, "volume.bucket",
                          FIELDS(field_bool("encrypt", cli_flag(cli, "encrypt")),
                                 field_text("name", cli->args.words[0]),
                                 field_text("url", cli->args.words_n > 1 ? cli->args.words[1] : NULL),
                                 field_bool("wait", cli_flag(cli, "wait"))),
                          print_bucket);
}
