/* remora diff */
#include "replica/tag.h"
#include "tools/cli/files/copy.h"

#include <string.h>

static char letter_of(const char *change)
{
    if (strcmp(change, "added") == 0)
        return 'A';
    if (strcmp(change, "removed") == 0)
        return 'D';
    return strcmp(change, "attributes") == 0 ? 'U' : 'M';
}

static void print_change(const struct cli *cli, const struct cli_value *change)
{
    const char *kind =
        cli_value_text(cli_value_get(change, cli_value_has(change, "after") ? "after" : "before"), "kind");
    printf("%c %s%s%c", letter_of(cli_value_text(change, "change")),
           (cli->terminal ? cli_value_label : cli_value_text)(change, "path"),
           strcmp(kind, "directory") == 0 ? "/" : "", cli_flag(cli, "null") ? '\0' : '\n');
}

/* In `diff runs@v1 v2`, the second word names a volume, although the user probably means a version. */
static int open_second(struct cli *cli, struct remora_view *ret_view)
{
    const char *first = cli->args.words[0], *second = cli->args.words[1], *at = strchr(first, '@');
    const int code = cli_copy_open_source(cli, second, ret_view);
    if (code == CLI_FAILED && at != NULL &&
        replica_tag_name_is_valid((struct replica_path){second, strlen(second)}))
        cli_say(cli, "if %s is a version and not a volume, write %.*s@%s", second, (int)(at - first), first,
                second);
    return code;
}

int cli_verb_diff(struct cli *cli)
{
    struct cli_pages pages = {.method = "fs.diff", .param = "after", .cursor = "next"};
    struct remora_view before, after;
    struct cli_path path;
    int code = cli_path(cli->args.words_n > 2 ? cli->args.words[2] : "/", &path);
    if (code == 0)
        code = cli_copy_open_source(cli, cli->args.words[0], &before);
    if (code == 0)
        code = open_second(cli, &after);
    if (code != 0)
        return code;
    while (cli_call_page(
        cli, &pages,
        FIELDS(field_id("source", before.id), field_id("view", after.id), field_text("path", path.text))))
        cli_print_items(cli, pages.page, "changes", print_change);
    if (pages.error == 0)
        cli_print_list_end(NULL);
    return cli_call_pages_end(cli, &pages);
}
