/* remora log: what has been committed; with a path, or --lost, versions of files (files/versions.c). */
#include "replica/delta.h"
#include "replica/plural.h"
#include "tools/cli/cli.h"
#include "tools/cli/files/versions.h"
#include "tools/cli/output/format.h"

#include <string.h>

#define TEXT 256
#define PAGE 1000 /* commits a call, as the API gives at most */

/* "3 paths  1.5K", or what the commit does to a tag. */
static void describe_commit(const struct cli_value *commit, char *ret_text, size_t size)
{
    const uint64_t paths = cli_value_number(commit, "paths");
    const char *tag = cli_value_label(commit, "tag");
    const char *action = cli_value_label(commit, "tag_action");
    if (tag[0] != '\0' && strcmp(action, "move") == 0) /* `tag --force` also creates tags. */
        snprintf(ret_text, size, "set tag %s", tag);
    else if (tag[0] != '\0')
        snprintf(ret_text, size, "%s%s tag %s", action, strcmp(action, "part") == 0 ? " of" : "d", tag);
    else if (action[0] != '\0')
        snprintf(ret_text, size, "removed unused tag data");
    else
        snprintf(ret_text, size, "%8llu %-5s  %10s", (unsigned long long)paths,
                 replica_plural(paths, "path", "paths"), CLI_SIZE(cli_value_number(commit, "bytes")));
}

/* Ends a commit's line with the first line of its message. A background commit has none. */
static void print_subject(const struct cli_value *commit)
{
    char message[REPLICA_MESSAGE_MAX + 1];
    snprintf(message, sizeof message, "%s", cli_value_text(commit, "message"));
    if (message[0] == '\0' && cli_value_bool(commit, "background"))
        strcpy(message, "(background)");
    message[strcspn(message, "\n")] = '\0';
    cli_format_tame(message);
    printf("%s%s\n", message[0] != '\0' ? "  " : "", message);
}

static void print_commit(const struct cli *cli, const struct cli_value *commit)
{
    char what[3 * TEXT];
    const char *user = cli_value_label(commit, "user");
    (void)cli;
    describe_commit(commit, what, sizeof what);
    printf("%s  %-16s  %26s%s  %s  %-10s", CLI_TIME(cli_value_number(commit, "time_ms")),
           cli_value_text(commit, "node"), what,
           strcmp(cli_value_text(commit, "state"), "pending") == 0 ? "  (pending)" : "",
           cli_value_text(commit, "commit"), user[0] != '\0' ? user : "-");
    print_subject(commit);
}

static int list_commits(struct cli *cli, const char *volume)
{
    struct cli_pages pages = {.method = "volume.log", .param = "before", .list = "commits", .cursor = "seq"};
    uint64_t left = cli_number(cli, "limit", UINT64_MAX);
    bool is_cut = false; /* There were earlier commits. */
    while ((left > 0 || pages.n == 0) &&
           cli_call_page(cli, &pages,
                         FIELDS(CLI_VOLUME(cli, volume), field_uint("limit", left < PAGE ? left : PAGE)))) {
        const size_t n = cli_value_count(pages.page, "commits");
        if (pages.n == 1 && n > 0 && cli->terminal && !cli->json)
            printf("%-19s  %-16s  %26s  %-32s  %-10s  %s\n", "TIME", "NODE", "CHANGES", "COMMIT", "USER",
                   "MESSAGE");
        cli_print_items(cli, pages.page, "commits", print_commit);
        left -= n < left ? n : left;
        is_cut = cli_value_bool(pages.page, "cut");
    }
    if (pages.error == 0 && is_cut && left > 0)
        cli_say(cli, "earlier commits were truncated from this node's log");
    cli_print_list_end(FIELDS(field_bool("cut", is_cut)));
    return cli_call_pages_end(cli, &pages);
}

int cli_verb_log(struct cli *cli)
{
    const char *volume = cli->args.words[0];
    if (strchr(volume, '@') != NULL)
        return cli_fail(CLI_REFUSED, "%s: `remora log` works on a whole volume; omit the \"@\" part", volume);
    if (cli_flag(cli, "lost") && cli->args.words_n > 1)
        return cli_fail(
            CLI_REFUSED,
            "--lost lists the lost versions of all paths; without it, those of %s are marked \"(lost)\"",
            cli->args.words[1]);

    int code = cli_connect(cli);
    if (code != 0)
        return code;
    if (cli_flag(cli, "lost") || cli->args.words_n > 1)
        return cli_versions_list(cli, volume, cli->args.words_n > 1 ? cli->args.words[1] : NULL);
    return list_commits(cli, volume);
}
