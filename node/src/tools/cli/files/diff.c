/* remora diff */
#include "replica/tag.h"
#include "tools/cli/files/copy.h"
#include "tools/cli/output/json.h"

#include <string.h>

struct diff {
    struct remora_view before, after;
    struct cli_path path;
    char position[REPLICA_PATH_MAX + 1]; /* empty before the first page and after the last */
    struct cli_json json;
};

static char letter_of(const char *change)
{
    if (strcmp(change, "added") == 0)
        return 'A';
    if (strcmp(change, "removed") == 0)
        return 'D';
    return strcmp(change, "attributes") == 0 ? 'U' : 'M';
}

static void print_change(const struct cli *cli, const struct replica_pack_reader *change)
{
    char path[REPLICA_PATH_MAX + 1], name[16], kind[16] = "";
    struct replica_pack_reader entry;
    cli_result_text(change, "path", path, sizeof path);
    cli_result_text(change, "change", name, sizeof name);
    if (cli_result_find(change, "after", &entry) || cli_result_find(change, "before", &entry))
        cli_result_text(&entry, "kind", kind, sizeof kind);
    if (cli->terminal)
        cli_format_tame(path);
    printf("%c %s%s%c", letter_of(name), path, strcmp(kind, "directory") == 0 ? "/" : "",
           cli_flag(cli, "null") ? '\0' : '\n');
}

static int call_page(struct cli *cli, const struct diff *diff, struct cli_result *ret_result)
{
    struct replica_buffer params;
    replica_buffer_init(&params);
    replica_pack_map(&params, 4);
    replica_pack_cstr(&params, "source");
    replica_pack_bin(&params, diff->before.id, sizeof diff->before.id);
    replica_pack_cstr(&params, "view");
    replica_pack_bin(&params, diff->after.id, sizeof diff->after.id);
    replica_pack_cstr(&params, "path");
    replica_pack_cstr(&params, diff->path.text);
    replica_pack_cstr(&params, "after");
    replica_pack_cstr(&params, diff->position);
    return cli_call(cli, "fs.diff", &params, NULL, ret_result);
}

static void print_page(const struct cli *cli, struct diff *diff, const struct cli_result *result)
{
    struct replica_pack_reader map, changes;
    cli_result_reader(result, &map);
    if (cli->json && diff->position[0] == '\0') {
        cli_json_begin(&diff->json, '{');
        cli_json_key(&diff->json, "changes");
        cli_json_begin(&diff->json, '[');
    }
    for (size_t n = cli_result_array(&map, "changes", &changes); n > 0; n--) {
        if (cli->json) {
            cli_json_item(&diff->json, &changes);
        } else {
            print_change(cli, &changes);
            replica_pack_skip(&changes);
        }
    }
    cli_result_text(&map, "next", diff->position, sizeof diff->position);
    if (cli->json && diff->position[0] == '\0') {
        cli_json_end(&diff->json, ']');
        cli_json_end(&diff->json, '}');
        cli_json_close(&diff->json);
    }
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
    struct diff diff = {.position = ""};
    int code = cli_path(cli->args.words_n > 2 ? cli->args.words[2] : "/", &diff.path);
    if (code == 0)
        code = cli_copy_open_source(cli, cli->args.words[0], &diff.before);
    if (code == 0)
        code = open_second(cli, &diff.after);
    cli_json_init(&diff.json, stdout);
    for (bool has_more = true; code == 0 && has_more; has_more = diff.position[0] != '\0') {
        struct cli_result result;
        code = call_page(cli, &diff, &result);
        if (code == 0)
            print_page(cli, &diff, &result);
        cli_result_close(&result);
    }
    return code;
}
