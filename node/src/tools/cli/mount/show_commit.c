/* remora show: one commit, and the paths that it changed. */
#include "replica/delta.h"
#include "replica/plural.h"
#include "tools/cli/cli.h"

#include <string.h>
#include <time.h>

#define TEXT 256

static void print_message(const struct cli_value *commit)
{
    char message[REPLICA_MESSAGE_MAX + 1];
    snprintf(message, sizeof message, "%s", cli_value_text(commit, "message"));
    if (message[0] != '\0')
        putchar('\n');
    for (char *rest = message; rest != NULL && *rest != '\0';) {
        char *line = strsep(&rest, "\n");
        cli_format_tame(line);
        printf("    %s\n", line);
    }
    putchar('\n');
}

/* Prints the local time with its zone, and the earliest VOL@TIME that contains the commit. */
static void print_times(const char *name, const struct cli_value *commit)
{
    const uint64_t stamp_ms = cli_value_number(commit, "stamp_ms");
    const time_t began = (time_t)(cli_value_number(commit, "time_ms") / 1000),
                 stamped = (time_t)(stamp_ms / 1000);
    char text[TEXT];
    struct tm parts;
    if (localtime_r(&began, &parts) != NULL &&
        strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S %z", &parts) > 0)
        printf("time    %s\n", text);
    if (gmtime_r(&stamped, &parts) != NULL && strftime(text, sizeof text, "%Y%m%dT%H%M%S", &parts) > 0)
        printf("stamp   %.*s@%s.%03uZ\n", (int)strcspn(name, "@"), name, text, (unsigned)(stamp_ms % 1000));
}

static void print_head(const char *name, const struct cli_value *commit)
{
    const uint64_t paths = cli_value_number(commit, "paths");
    const char *user = cli_value_label(commit, "user");
    printf("commit  %s\n", cli_value_label(commit, "commit"));
    print_times(name, commit);
    printf("node    %s\n", cli_value_label(commit, "node"));
    if (user[0] != '\0')
        printf("user    %s\n", user);
    printf("size    %llu %s, %s\n", (unsigned long long)paths, replica_plural(paths, "path", "paths"),
           CLI_SIZE(cli_value_number(commit, "bytes")));
    print_message(commit);
}

static void print_release(const struct cli_value *release)
{
    printf("release %s\n", cli_value_label(release, "release"));
    printf("tag     %s\n", cli_value_label(release, "tag"));
    if (cli_value_text(release, "source")[0] != '\0')
        printf("source  %s\n", cli_value_label(release, "source"));
    printf("tagged  %s, by the commit %s\n", CLI_TIME(cli_value_number(release, "stamp_ms")),
           cli_value_label(release, "commit"));
}

static void print_json_head(const struct cli *cli, const struct cli_value *commit)
{
    const struct field *release = FIELDS(cli_value_pick(commit, "release"), cli_value_pick(commit, "tag"),
                                         cli_value_pick(commit, "source"));
    cli_print_list(cli,
                   FIELDS(cli_value_pick(commit, "commit"), cli_value_pick(commit, "time_ms"),
                          cli_value_pick(commit, "stamp_ms"), cli_value_pick(commit, "node"),
                          cli_value_pick(commit, "uid"), cli_value_pick(commit, "user"),
                          cli_value_pick(commit, "message"), cli_value_pick(commit, "paths"),
                          cli_value_pick(commit, "bytes"),
                          field_if(cli_value_has(commit, "release"), field_group(release))),
                   "changes");
}

static void print_change(const struct cli *cli, const struct cli_value *change)
{
    const char *what = cli_value_bool(change, "deleted")    ? "removed"
                       : cli_value_bool(change, "replaced") ? "changed"
                                                            : "added";
    const char *kind = cli_value_text(change, "kind");
    (void)cli;
    printf("%-7s  %s%s%s\n", what, strcmp(kind, "tag") == 0 ? "tag " : "", cli_value_label(change, "path"),
           strcmp(kind, "directory") == 0 ? "/" : "");
}

/* name is VOL@X. After the first page X is the full id, which stays unambiguous. */
static int print_pages(struct cli *cli, char *name, size_t size)
{
    struct cli_pages pages = {.method = "volume.show", .param = "after", .cursor = "next"};
    char *version = strchr(name, '@') + 1;
    while (cli_call_page(cli, &pages, FIELDS(CLI_VOLUME(cli, name)))) {
        if (pages.n == 1) {
            snprintf(version, size - (size_t)(version - name), "%s", cli_value_text(pages.page, "commit"));
            if (cli->json)
                print_json_head(cli, pages.page);
            else if (cli_value_has(pages.page, "release"))
                print_release(pages.page);
            else
                print_head(name, pages.page);
        }
        cli_print_items(cli, pages.page, "changes", print_change);
    }
    if (pages.error == 0)
        cli_print_list_end(NULL);
    return cli_call_pages_end(cli, &pages);
}

int cli_verb_show_commit(struct cli *cli)
{
    const char *volume = cli->args.words[0], *commit = cli->args.words_n > 1 ? cli->args.words[1] : NULL;
    char name[2 * TEXT];
    int code;
    if ((strchr(volume, '@') != NULL) == (commit != NULL))
        return cli_fail(CLI_REFUSED, "give one commit, as `remora show VOL COMMIT` or `remora show "
                                     "VOL@COMMIT`; `remora log VOL` lists them");
    if (strlen(volume) >= TEXT || (commit != NULL && strlen(commit) >= TEXT))
        return cli_fail(CLI_REFUSED, "the volume name or the commit id is too long");
    snprintf(name, sizeof name, "%s%s%s", volume, commit != NULL ? "@" : "", commit != NULL ? commit : "");
    code = cli_connect(cli);
    return code != 0 ? code : print_pages(cli, name, sizeof name);
}
