/* remora volume … */
#include "replica/plural.h"
#include "tools/cli/cli.h"
#include "tools/cli/output/format.h"
#include "tools/cli/volume/bucket.h"
#include "tools/cli/volume/collect.h"
#include "tools/cli/volume/free_deleted.h"
#include "tools/cli/volume/free_history.h"
#include "tools/cli/volume/origin.h"
#include "tools/cli/volume/settings.h"
#include "tools/cli/volume/space.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

int cli_verb_volume_create(struct cli *cli)
{
    const char *name = cli->args.words[0];
    uint64_t version = cli_number(cli, "version", 0), voters = cli_number(cli, "voters", 0);
    struct cli_settings settings;
    struct cli_origin_options origin;
    struct cli_value *volume = NULL;
    int code;
    if (cli_flag(cli, "version") && version != 1 && version != 2)
        return cli_fail(CLI_REFUSED, "--version must be 1 or 2");
    if (cli_flag(cli, "voters") && cli_voters_check("--voters", voters) != 0)
        return CLI_REFUSED;
    code = cli_settings_parse(cli, &settings);
    if (code == 0)
        code = cli_bucket_check_options(cli);
    if (code == 0)
        code = cli_origin_parse(cli, &origin);
    if (code != 0)
        return code;
    /* Without a version, a new volume gets 2, and one that exists may have any. */
    code = cli_call_method(cli, "volume.create",
                           FIELDS(field_text("name", name), field_bool("encrypt", cli_flag(cli, "encrypt")),
                                  cli_bucket_field(cli), field_group(origin.params),
                                  field_group(settings.params),
                                  field_bool("if_missing", cli_flag(cli, "if-missing")),
                                  field_if(version != 0, field_uint("version", version)),
                                  field_if(voters != 0, field_uint("voters", voters))),
                           &volume);
    if (code == 0 && origin.is_given && !cli_flag(cli, "no-list"))
        code = cli_resolve_list(cli, name, !cli_flag(cli, "if-missing"));
    if (code == 0)
        cli_print_answer(cli, volume);
    if (code == 0)
        cli_say(cli, cli_flag(cli, "if-missing") ? "volume %s exists" : "volume %s is created", name);
    if (code == 0 && cli_value_has(volume, "warning"))
        cli_say(cli, "%s", cli_value_label(volume, "warning"));
    cli_value_destroy(&volume);
    return code;
}

int cli_verb_volume_set(struct cli *cli)
{
    const char *name = cli->args.words[0];
    struct cli_settings settings;
    struct cli_origin_options origin;
    int code = cli_settings_parse(cli, &settings);
    if (code == 0)
        code = cli_origin_parse(cli, &origin);
    if (code == 0 && !settings.is_given && !origin.is_given)
        code = cli_fail(CLI_REFUSED,
                        "no setting was given; use --quota, --history, --free-history, "
                        "--require-encryption, --audit, --shared-tags, --refresh, --trust or --distrust");
    if (code == 0)
        code = cli_call_print(
            cli, "volume.set",
            FIELDS(field_text("name", name), field_group(settings.params), field_group(origin.params)), NULL);
    if (code == 0)
        cli_settings_tell(cli, name, &settings);
    if (code == 0 && origin.is_given)
        cli_say(cli, "the origin settings of volume %s are changed", name);
    return code;
}

static void print_row(const struct cli_value *map)
{
    printf("%-24s  %7llu  %-19s  %-16s  ", cli_value_text(map, "name"), cli_value_number(map, "version"),
           CLI_TIME(cli_value_number(map, "created_ms")), cli_value_text(map, "creator"));
    cli_print_names(map, "voters", "", ",");
    /* Deleted volumes can have the same name: the time tells them apart. */
    if (cli_value_bool(map, "deleted"))
        printf("  (deleted %s)", CLI_TIME(cli_value_number(map, "deleted_ms")));
    putchar('\n');
}

static void print_volume(const struct cli *cli, const struct cli_value *volume)
{
    if (cli->terminal)
        print_row(volume);
    else /* Scripts read the name alone. */
        printf("%s%s\n", cli_value_text(volume, "name"),
               cli_value_bool(volume, "deleted") ? "\tdeleted" : "");
}

int cli_verb_volume_list(struct cli *cli)
{
    struct cli_pages pages = {.method = "volume.list", .param = "after", .list = "volumes", .cursor = "name"};
    const int code = cli_connect(cli);
    if (code != 0)
        return code;
    while (cli_call_page(cli, &pages, FIELDS(field_bool("deleted", cli_flag(cli, "deleted"))))) {
        if (cli->terminal && !cli->json && cli_value_count(pages.page, "volumes") > 0)
            printf("%-24s  %7s  %-19s  %-16s  %s\n", "NAME", "VERSION", "CREATED", "CREATOR", "VOTERS");
        cli_print_items(cli, pages.page, "volumes", print_volume);
    }
    cli_print_list_end(
        FIELDS(field_bool("more", cli_value_bool(pages.page, "more")))); /* kept for scripts that ask */
    return cli_call_pages_end(cli, &pages);
}

static void print_time(const char *label, uint64_t ms)
{
    printf("%-13s %s\n", label, ms != 0 ? CLI_TIME(ms) : "never");
}

static void print_bytes(const char *label, uint64_t bytes)
{
    printf("%-13s %s (%llu %s)\n", label, CLI_SIZE(bytes), (unsigned long long)bytes,
           replica_plural(bytes, "byte", "bytes"));
}

/* How much of it, and how far back it reaches. */
static void print_log(const struct cli_value *map)
{
    unsigned long long commits = cli_value_number(map, "log_commits");
    printf("log           %s, %llu %s\n", CLI_SIZE(cli_value_number(map, "log_size")), commits,
           replica_plural(commits, "commit", "commits"));
}

static void print_quota(const struct cli_value *info)
{
    if (!cli_value_has(info, "quota"))
        return;
    printf("quota         %s, of which %s is used\n", CLI_SIZE(cli_value_number(info, "quota")),
           CLI_SIZE(cli_value_number(info, "quota_used")));
}

static void print_info(const struct cli *cli, const struct cli_value *info)
{
    (void)cli;
    printf("name          %s\n", cli_value_text(info, "name"));
    printf("id            %s\n", cli_value_label(info, "id"));
    printf("version       %llu\n", cli_value_number(info, "version"));
    print_time("created", cli_value_number(info, "created_ms"));
    printf("creator       %s\nvoters        ", cli_value_text(info, "creator"));
    cli_print_names(info, "voters", "", ",");
    cli_print_names(info, "next_voters", ", changing to ", ",");
    printf("\n");
    print_bytes("size", cli_value_number(info, "size"));
    print_quota(info);
    printf("files         %llu\ndirectories   %llu\n", cli_value_number(info, "files"),
           cli_value_number(info, "directories"));
    print_bytes("history", cli_value_number(info, "history_size"));
    print_log(info);
    print_time("last commit", cli_value_number(info, "last_commit_ms"));
    cli_settings_print(info);
    cli_bucket_print(info);
    cli_origin_print(info);
    printf("features      %s", cli_value_count(info, "features") == 0 ? "none" : "");
    cli_print_names(info, "features", "", ",");
    putchar('\n');
    CLI_EACH (warning, info, "warnings")
        printf("warning       %s\n", cli_value_text(warning, NULL));
}

int cli_verb_volume_info(struct cli *cli)
{
    if (cli_flag(cli, "space"))
        return cli_space_run(cli);
    if (cli->args.words_n == 0)
        return cli_fail(CLI_REFUSED, "`remora volume info` needs NAME, or --space");
    return cli_call_print(cli, "volume.info", FIELDS(field_text("name", cli->args.words[0])), print_info);
}

int cli_verb_volume_rename(struct cli *cli)
{
    const char *name = cli->args.words[0], *new_name = cli->args.words[1];
    int code = cli_confirm(cli, "Rename the volume", name);
    if (code == 0)
        code = cli_call_print(cli, "volume.rename",
                              FIELDS(field_text("name", name), field_text("new_name", new_name)), NULL);
    if (code == 0)
        cli_say(cli, "volume %s is now %s", name, new_name);
    return code;
}

int cli_verb_volume_delete(struct cli *cli)
{
    const char *name = cli->args.words[0];
    struct cli_value *volume = NULL;
    int code = cli_confirm(cli, "Delete the volume", name), error;
    if (code == 0)
        code = cli_connect(cli);
    if (code != 0)
        return code;
    error =
        cli_call_try(cli, "volume.delete",
                     FIELDS(field_text("name", name), field_bool("erase", cli_flag(cli, "erase"))), &volume);
    if (error == REPLICA_E_NOTFOUND && cli_flag(cli, "allow-missing")) {
        cli_say(cli, "there is no volume %s", name);
        cli_print_json(cli, FIELDS(field_text("name", name), field_bool("missing", true)));
        return 0;
    }
    if (error != 0)
        return cli_call_fail(cli, error, NULL);
    cli_print_answer(cli, volume);
    cli_say(cli, "volume %s is deleted; for a day, `remora volume undelete %s` restores it", name, name);
    if (cli_free_deleted_holds_space(volume))
        cli_say(cli,
                "it keeps its disk space for that day, unless you run `remora volume gc --deleted %s` on a "
                "storage node",
                name);
    cli_bucket_tell_deleted(cli, name, volume);
    cli_value_destroy(&volume);
    return 0;
}

int cli_verb_volume_undelete(struct cli *cli)
{
    const int code =
        cli_call_print(cli, "volume.undelete", FIELDS(field_text("name", cli->args.words[0])), NULL);
    if (code == 0)
        cli_say(cli, "volume %s is restored", cli->args.words[0]);
    return code;
}

static void print_garbage(const struct cli *cli, const struct cli_value *garbage)
{
    const unsigned long long contents = cli_value_number(garbage, "contents"),
                             alone = cli_value_number(garbage, "alone");
    printf("%llu %s, %s, %s\n", contents, replica_plural(contents, "stored file", "stored files"),
           CLI_SIZE(cli_value_number(garbage, "bytes")),
           cli_flag(cli, "dry-run") ? "would be deleted"
                                    : replica_plural(contents, "was deleted", "were deleted"));
    if (alone > 0)
        cli_say(cli, "%s kept: a majority of the storage nodes is offline, so this may be the only copy",
                CLI_SIZE(alone));
}

int cli_verb_volume_gc(struct cli *cli)
{
    if (cli_flag(cli, "deleted"))
        return cli_free_deleted(cli, cli->args.words_n > 0 ? cli->args.words[0] : NULL);
    if (cli_flag(cli, "yes"))
        return cli_fail(CLI_REFUSED, "--yes confirms only --deleted");
    if (cli->args.words_n > 0)
        return cli_collect_bucket(cli, cli->args.words[0]);
    if (cli_text(cli, "history") != NULL)
        return cli_free_history(cli, cli_text(cli, "history"));
    return cli_call_print(cli, "node.gc", FIELDS(field_bool("dry_run", cli_flag(cli, "dry-run"))),
                          print_garbage);
}
