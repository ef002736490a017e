/* remora tag */
#include "tools/cli/volume/tag.h"

#include "replica/plural.h"
#include "tools/cli/mount/pending.h"
#include "tools/cli/volume/deploy.h"

#include <string.h>

static const struct cli_pages TAG_PAGES = {
    .method = "tag.list", .param = "after", .list = "tags", .cursor = "tag"};

#define TEXT        256
#define SOURCE_TEXT (TEXT + sizeof " (from @)")

int cli_tag_each(struct cli *cli, const char *volume,
                 int (*visit)(void *context, const struct cli_value *tag), void *context)
{
    struct cli_pages pages = TAG_PAGES;
    int code = 0, end;
    while (code == 0 && cli_call_page(cli, &pages, FIELDS(CLI_VOLUME(cli, volume))))
        CLI_EACH (tag, pages.page, "tags")
            if (code == 0)
                code = visit(context, tag);
    end = cli_call_pages_end(cli, &pages);
    return code != 0 ? code : end;
}

/* Writes " (from @X)", or nothing if the source is unknown. */
static void format_source(const struct cli_value *tag, char ret_text[SOURCE_TEXT])
{
    const char *source = cli_value_label(tag, "source");
    ret_text[0] = '\0';
    if (source[0] != '\0')
        snprintf(ret_text, SOURCE_TEXT, " (from @%s)", source);
}

static void print_tag(const struct cli *cli, const struct cli_value *tag)
{
    const unsigned long long files = cli_value_number(tag, "files");
    char source[SOURCE_TEXT];
    format_source(tag, source);
    if (cli->terminal)
        printf("%s  %-16s  %8llu %-5s  %10s  %s%s\n", CLI_TIME(cli_value_number(tag, "time_ms")),
               cli_value_label(tag, "node"), files, replica_plural(files, "file", "files"),
               CLI_SIZE(cli_value_number(tag, "size")), cli_value_label(tag, "tag"), source);
    else
        puts(cli_value_label(tag, "tag"));
}

static int list_tags(struct cli *cli, const char *volume)
{
    struct cli_pages pages = TAG_PAGES;
    while (cli_call_page(cli, &pages, FIELDS(CLI_VOLUME(cli, volume))))
        cli_print_items(cli, pages.page, "tags", print_tag);
    cli_print_list_end(NULL);
    if (pages.error == 0 && pages.n == 1 && cli_value_count(pages.page, "tags") == 0)
        cli_say(cli, "%s has no tags", volume);
    return cli_call_pages_end(cli, &pages);
}

static void tell_tagged(const struct cli *cli, const struct cli_value *tag)
{
    const char *volume = cli->args.words[0], *name = cli->args.words[1];
    const unsigned long long files = cli_value_number(tag, "files");
    char source[SOURCE_TEXT];
    format_source(tag, source);
    if (cli_flag(cli, "delete"))
        cli_say(cli, "deleted the tag %s@%s", volume, name);
    else
        cli_say(cli, "tagged %.*s@%s%s: %llu %s, %s", (int)strcspn(volume, "@"), volume, name, source, files,
                replica_plural(files, "file", "files"), CLI_SIZE(cli_value_number(tag, "size")));
}

static int tag_and_wait(struct cli *cli, const char *method, const struct field *params)
{
    struct cli_value *tag = NULL, *poll = NULL;
    int code = cli_call_method(cli, method, params, &tag);
    if (code != 0)
        return code;
    tell_tagged(cli, tag);
    code = cli_deploy_wait(cli, cli->args.words[0], cli->args.words[1], &poll);
    if (cli->json && poll != NULL)
        cli_print_json(cli, FIELDS(cli_value_pick(tag, "tag"), cli_value_pick(tag, "source"),
                                   cli_value_pick(tag, "files"), cli_value_pick(tag, "size"),
                                   field_group(CLI_DEPLOY_FIELDS(poll)),
                                   cli_value_field("release", cli_value_get(poll, "tree"))));
    cli_value_destroy(&tag);
    cli_value_destroy(&poll);
    return code;
}

static int edit_tag(struct cli *cli)
{
    const char *method = cli_flag(cli, "delete")  ? "tag.delete"
                         : cli_flag(cli, "if-at") ? "tag.move"
                                                  : "tag.create";
    const struct field *params =
        FIELDS(CLI_VOLUME(cli, cli->args.words[0]), field_text("if_at", cli_text(cli, "if-at")),
               field_text("tag", cli->args.words[1]), field_bool("force", cli_flag(cli, "force")));

    const int code =
        cli_flag(cli, "delete") ? 0 : cli_pending_publish(cli, cli->args.words[0], NULL, "the tag");
    if (code != 0)
        return code;

    if (cli_deploy_is_awaited(cli))
        return tag_and_wait(cli, method, params);
    return cli_call_print(cli, method, params, tell_tagged);
}

int cli_verb_tag(struct cli *cli)
{
    const bool has_name = cli->args.words_n > 1, changes = cli_flag(cli, "delete") || cli_flag(cli, "force");
    int code;
    if (cli_flag(cli, "list") + cli_flag(cli, "delete") + cli_flag(cli, "force") > 1)
        return cli_fail(CLI_REFUSED, "--list, --delete and --force cannot be combined");
    if (has_name && (cli_flag(cli, "list") || cli_flag(cli, "local")))
        return cli_fail(CLI_REFUSED,
                        "--list and --local are for listing, which takes no NAME: `remora tag VOL --list`");
    if (!has_name && (changes || strchr(cli->args.words[0], '@') != NULL))
        return cli_fail(CLI_REFUSED, "the name of the tag is missing; usage: remora tag %s NAME",
                        cli_flag(cli, "delete") ? "--delete VOL" : "VOL[@X]");
    if (cli_flag(cli, "if-at") && !cli_flag(cli, "force"))
        return cli_fail(CLI_REFUSED,
                        "--if-at is for moving a tag: `remora tag VOL[@NEW] NAME --force --if-at X`");
    if (cli_deploy_is_awaited(cli) && (!has_name || cli_flag(cli, "delete")))
        return cli_fail(CLI_REFUSED, "%s is for creating or moving a tag: `remora tag VOL[@X] NAME`",
                        cli_flag(cli, "wait") ? "--wait" : "--min-mounts");
    if (has_name)
        return edit_tag(cli);
    code = cli_connect(cli);
    return code != 0 ? code : list_tags(cli, cli->args.words[0]);
}
