/* remora show: one commit, and the paths that it changed. */
#include "replica/delta.h"
#include "replica/plural.h"
#include "tools/cli/cli.h"
#include "tools/cli/files/versions.h"
#include "tools/cli/output/json.h"

#include <string.h>
#include <time.h>

#define TEXT 256

struct showing {
    struct cli *cli;
    struct cli_json json;
    char name[2 * TEXT]; /* VOL@X. After the first page X is the full id, which stays unambiguous. */
    struct cli_result page;
    struct replica_pack_reader next; /* In page. */
    bool has_next;
};

static void print_message(const struct replica_pack_reader *commit)
{
    char message[REPLICA_MESSAGE_MAX + 1];
    cli_result_text(commit, "message", message, sizeof message);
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
static void print_times(const char *name, const struct replica_pack_reader *commit)
{
    const uint64_t stamp_ms = cli_result_number(commit, "stamp_ms");
    const time_t began = (time_t)(cli_result_number(commit, "time_ms") / 1000),
                 stamped = (time_t)(stamp_ms / 1000);
    char text[TEXT];
    struct tm parts;
    if (localtime_r(&began, &parts) != NULL &&
        strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S %z", &parts) > 0)
        printf("time    %s\n", text);
    if (gmtime_r(&stamped, &parts) != NULL && strftime(text, sizeof text, "%Y%m%dT%H%M%S", &parts) > 0)
        printf("stamp   %.*s@%s.%03uZ\n", (int)strcspn(name, "@"), name, text, (unsigned)(stamp_ms % 1000));
}

static void print_head(const char *name, const struct replica_pack_reader *commit)
{
    const uint64_t paths = cli_result_number(commit, "paths");
    char id[TEXT], node[TEXT], user[TEXT], bytes[CLI_SIZE_TEXT];
    cli_result_label(commit, "commit", id, sizeof id);
    cli_result_label(commit, "node", node, sizeof node);
    cli_result_label(commit, "user", user, sizeof user);
    cli_format_size(cli_result_number(commit, "bytes"), bytes);
    printf("commit  %s\n", id);
    print_times(name, commit);
    printf("node    %s\n", node);
    if (user[0] != '\0')
        printf("user    %s\n", user);
    printf("size    %llu %s, %s\n", (unsigned long long)paths, replica_plural(paths, "path", "paths"), bytes);
    print_message(commit);
}

static void print_json_head(struct cli_json *json, const struct replica_pack_reader *commit)
{
    static const char *const KEYS[] = {"commit", "time_ms", "stamp_ms", "node", "uid",
                                       "user",   "message", "paths",    "bytes"};
    cli_json_begin(json, '{');
    for (size_t i = 0; i < sizeof KEYS / sizeof KEYS[0]; i++) {
        struct replica_pack_reader value;
        if (!cli_result_find(commit, KEYS[i], &value))
            continue;
        cli_json_key(json, KEYS[i]);
        cli_json_item(json, &value);
    }
    cli_json_key(json, "changes");
    cli_json_begin(json, '[');
}

static void print_change(const struct replica_pack_reader *change)
{
    char path[REPLICA_PATH_MAX + 1], kind[TEXT];
    const char *what = cli_result_bool(change, "deleted")    ? "removed"
                       : cli_result_bool(change, "replaced") ? "changed"
                                                             : "added";
    cli_result_label(change, "path", path, sizeof path);
    cli_result_text(change, "kind", kind, sizeof kind);
    printf("%-7s  %s%s%s\n", what, strcmp(kind, "tag") == 0 ? "tag " : "", path,
           strcmp(kind, "directory") == 0 ? "/" : "");
}

static void print_changes(struct showing *showing, const struct replica_pack_reader *commit)
{
    struct replica_pack_reader changes;
    for (size_t n = cli_result_array(commit, "changes", &changes); n > 0; n--) {
        if (showing->cli->json) {
            cli_json_item(&showing->json, &changes);
        } else {
            print_change(&changes);
            replica_pack_skip(&changes);
        }
    }
}

static int read_page(struct showing *showing, struct replica_pack_reader *ret_commit)
{
    struct replica_buffer params;
    const uint8_t *after;
    size_t n;
    int code;
    cli_versions_begin(showing->cli, &params, showing->name, 1);
    replica_pack_cstr(&params, "after");
    if (showing->has_next && replica_pack_read_bin(&showing->next, SIZE_MAX, &after, &n) == 0)
        replica_pack_bin(&params, after, n);
    else
        replica_pack_nil(&params);
    cli_result_close(&showing->page);
    code = cli_call(showing->cli, "volume.show", &params, NULL, &showing->page);
    cli_result_reader(&showing->page, ret_commit);
    showing->has_next = code == 0 && cli_result_find(ret_commit, "next", &showing->next);
    return code;
}

static int print_pages(struct showing *showing)
{
    char *version = strchr(showing->name, '@') + 1;
    struct replica_pack_reader commit;
    int code = read_page(showing, &commit);
    if (code != 0)
        return code;
    cli_result_text(&commit, "commit", version, sizeof showing->name - (size_t)(version - showing->name));
    if (showing->cli->json)
        print_json_head(&showing->json, &commit);
    else
        print_head(showing->name, &commit);
    do
        print_changes(showing, &commit);
    while (showing->has_next && (code = read_page(showing, &commit)) == 0);
    if (showing->cli->json && code == 0) {
        cli_json_end(&showing->json, ']');
        cli_json_end(&showing->json, '}');
        cli_json_close(&showing->json);
    }
    return code;
}

int cli_verb_show_commit(struct cli *cli)
{
    const char *volume = cli->args.words[0], *commit = cli->args.words_n > 1 ? cli->args.words[1] : NULL;
    struct showing showing = {.cli = cli};
    int code;
    if ((strchr(volume, '@') != NULL) == (commit != NULL))
        return cli_fail(CLI_REFUSED, "give one commit, as `remora show VOL COMMIT` or `remora show "
                                     "VOL@COMMIT`; `remora log VOL` lists them");
    if (strlen(volume) >= TEXT || (commit != NULL && strlen(commit) >= TEXT))
        return cli_fail(CLI_REFUSED, "the volume name or the commit id is too long");
    snprintf(showing.name, sizeof showing.name, "%s%s%s", volume, commit != NULL ? "@" : "",
             commit != NULL ? commit : "");
    cli_json_init(&showing.json, stdout);
    code = cli_connect(cli);
    if (code == 0)
        code = print_pages(&showing);
    cli_result_close(&showing.page);
    return code;
}
