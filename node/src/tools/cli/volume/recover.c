/* remora volume recover */
#include "replica/plural.h"
#include "tools/cli/cli.h"
#include "tools/cli/output/format.h"

static void warn_of_missing_versions(const struct cli_value *result)
{
    const unsigned long long n = cli_value_number(result, "missing_versions");
    if (n > 0)
        cli_warn("the recovery point lacks the data of %llu file %s; reading or restoring %s will fail", n,
                 replica_plural(n, "version", "versions"), replica_plural(n, "it", "them"));
}

static void print_recovered(const struct cli *cli, const struct cli_value *result)
{
    uint64_t missing;
    const char *time = CLI_TIME(cli_value_number(result, "point_ms"));
    if (cli_flag(cli, "at"))
        cli_say(cli, "volume %s is recovered as it was at %s", cli->args.words[0], cli_text(cli, "at"));
    else
        cli_say(cli, "volume %s is recovered from the recovery point of %s", cli->args.words[0], time);
    if (cli_value_bool(result, "forked"))
        cli_warn("the former owner was alive, so this may be a fork: its commits after %s are not in this "
                 "volume. It "
                 "becomes read-only once it reaches the bucket",
                 time);
    missing = cli_value_number(result, "missing_objects");
    if (missing > 0)
        cli_warn("%llu data %s missing or damaged in the bucket, so some files may be unreadable; "
                 "`remora volume fsck %s` lists them",
                 (unsigned long long)missing, replica_plural(missing, "object is", "objects are"),
                 cli->args.words[0]);
    else if (!cli_value_bool(result, "data_listed"))
        cli_warn("the data objects could not be listed; run `remora volume fsck %s` to check them",
                 cli->args.words[0]);
    warn_of_missing_versions(result);
    if (cli_value_number(result, "lost_files") > 0)
        cli_warn("the data of some files was already missing; `remora volume fsck %s` lists them",
                 cli->args.words[0]);
    cli_print_answer(cli, result);
}

static void print_unreadable(const struct cli *cli, const struct cli_value *result)
{
    const unsigned long long more =
        cli_value_number(result, "unreadable_files") - cli_value_count(result, "unreadable");
    if (cli->json)
        return;
    CLI_EACH (path, result, "unreadable")
        printf("/%s: its data would not be recovered\n", cli_value_label(path, NULL));
    if (more > 0)
        printf("and %llu more\n", more);
    CLI_EACH (file, result, "unreadable_tagged")
        printf("%s@%s:/%s: its data would not be recovered\n", cli->args.words[0],
               cli_value_label(file, "tag"), cli_value_label(file, "path"));
    if (cli_value_bool(result, "more_tagged"))
        printf("and more in tags\n");
    fflush(stdout);
}

static int print_drill(const struct cli *cli, const struct cli_value *result)
{
    const unsigned long long files = cli_value_number(result, "files"),
                             unreadable = cli_value_number(result, "unreadable_files"),
                             missing = cli_value_number(result, "missing_objects"),
                             lost = cli_value_number(result, "lost_files");
    cli_say(cli,
            "the recovery point of %s has %llu %s (%s), of which %llu would be recovered with their data",
            CLI_TIME(cli_value_number(result, "point_ms")), files, replica_plural(files, "file", "files"),
            CLI_SIZE(cli_value_number(result, "bytes")), files > unreadable ? files - unreadable : 0);
    print_unreadable(cli, result);
    warn_of_missing_versions(result);
    cli_print_answer(cli, result);
    if (unreadable == 0 && missing == 0 && lost == 0 && cli_value_number(result, "missing_versions") == 0 &&
        cli_value_count(result, "unreadable_tagged") == 0)
        return 0;
    return cli_fail(
        CLI_FAILED,
        "the recovery would be incomplete (missing or damaged objects: %llu, versions that were already "
        "recorded as lost: %llu). Earlier versions may be affected too; `remora volume verify` "
        "in the volume's own cluster names them, and repairs what it can",
        missing, lost);
}

int cli_verb_volume_recover(struct cli *cli)
{
    const struct field *params =
        FIELDS(field_text("name", cli->args.words[0]), field_text("from", cli_text(cli, "from")),
               field_bool("force", cli_flag(cli, "force")),
               field_bool("allow_unencrypted", cli_flag(cli, "allow-unencrypted")),
               field_text("at", cli_text(cli, "at")));
    struct cli_value *result = NULL;
    int code;
    if (cli_text(cli, "from") == NULL)
        return cli_fail(CLI_REFUSED,
                        "--from is missing; give the volume's prefix as --from s3://BUCKET/PREFIX");
    cli_progress_begin(&cli->progress, "recover", 0, cli->terminal && !cli->quiet);
    code = cli_call_method(cli, cli_flag(cli, "dry-run") ? "volume.recover_drill" : "volume.recover", params,
                           &result);
    cli_progress_hide(&cli->progress);
    if (code == 0 && cli_flag(cli, "dry-run"))
        code = print_drill(cli, result);
    else if (code == 0)
        print_recovered(cli, result);
    cli_value_destroy(&result);
    return code;
}
