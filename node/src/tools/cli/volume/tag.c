/* remora tag */
#include "tools/cli/volume/tag.h"

#include "replica/plural.h"
#include "tools/cli/cache/warm.h"
#include "tools/cli/files/versions.h"
#include "tools/cli/output/json.h"

#include <string.h>

#define TEXT        256
#define SOURCE_TEXT (TEXT + sizeof " (from @)")

int cli_tag_each(struct cli *cli, const char *volume,
                 int (*visit)(void *context, const struct replica_pack_reader *tag), void *context)
{
    char after[TEXT] = "";
    bool more = true;
    int code = 0;
    while (code == 0 && more) {
        struct replica_pack_reader map, tags;
        struct replica_buffer params;
        struct cli_result page;
        size_t n;
        cli_versions_begin(cli, &params, volume, 1);
        replica_pack_cstr(&params, "after");
        replica_pack_cstr(&params, after);
        code = cli_call(cli, "tag.list", &params, NULL, &page);
        cli_result_reader(&page, &map);
        n = code == 0 ? cli_result_array(&map, "tags", &tags) : 0;
        more = n > 0 && cli_result_bool(&map, "more");
        for (; n > 0 && code == 0; n--, replica_pack_skip(&tags)) {
            cli_result_text(&tags, "tag", after, sizeof after);
            code = visit(context, &tags);
        }
        cli_result_close(&page);
    }
    return code;
}

struct tag_listing {
    struct cli *cli;
    struct cli_json json;
    size_t n;
};

static void begin_json(struct tag_listing *listing)
{
    cli_json_init(&listing->json, stdout);
    cli_json_begin(&listing->json, '{');
    cli_json_key(&listing->json, "tags");
    cli_json_begin(&listing->json, '[');
}

/* Writes " (from @X)", or nothing if the source is unknown. */
static void format_source(const struct replica_pack_reader *tag, char ret_text[SOURCE_TEXT])
{
    char source[TEXT];
    cli_result_label(tag, "source", source, sizeof source);
    ret_text[0] = '\0';
    if (source[0] != '\0')
        snprintf(ret_text, SOURCE_TEXT, " (from @%s)", source);
}

static int print_tag(void *context, const struct replica_pack_reader *tag)
{
    struct tag_listing *listing = context;
    const uint64_t files = cli_result_number(tag, "files");
    char name[TEXT], node[TEXT], time[CLI_TIME_TEXT], size[CLI_SIZE_TEXT], source[SOURCE_TEXT];
    struct replica_pack_reader item = *tag;
    if (listing->n++ == 0 && listing->cli->json)
        begin_json(listing);
    cli_result_label(tag, "tag", name, sizeof name);
    cli_result_label(tag, "node", node, sizeof node);
    format_source(tag, source);
    cli_format_time((int64_t)(cli_result_number(tag, "time_ms") / 1000), time);
    cli_format_size(cli_result_number(tag, "size"), size);
    if (listing->cli->json)
        cli_json_item(&listing->json, &item);
    else if (listing->cli->terminal)
        printf("%s  %-16s  %8llu %-5s  %10s  %s%s\n", time, node, (unsigned long long)files,
               replica_plural(files, "file", "files"), size, name, source);
    else
        puts(name);
    return 0;
}

static int list_tags(struct cli *cli, const char *volume)
{
    struct tag_listing listing = {.cli = cli};
    const int code = cli_tag_each(cli, volume, print_tag, &listing);
    if (code == 0 && listing.n == 0 && cli->json)
        begin_json(&listing);
    if (cli->json && (code == 0 || listing.n > 0)) {
        cli_json_end(&listing.json, ']');
        cli_json_end(&listing.json, '}');
        cli_json_close(&listing.json);
    }
    if (code == 0 && listing.n == 0)
        cli_say(cli, "%s has no tags", volume);
    return code;
}

static void tell_tagged(struct cli *cli, const struct cli_result *result, const char *volume,
                        const char *name)
{
    const int volume_n = (int)strcspn(volume, "@");
    struct replica_pack_reader map;
    char size[CLI_SIZE_TEXT], source[SOURCE_TEXT];
    uint64_t files;
    cli_result_reader(result, &map);
    format_source(&map, source);
    files = cli_result_number(&map, "files");
    cli_format_size(cli_result_number(&map, "size"), size);
    if (cli->json)
        cli_warm_print_json(result);
    else if (cli_flag(cli, "delete"))
        cli_say(cli, "deleted the tag %s@%s", volume, name);
    else
        cli_say(cli, "tagged %.*s@%s%s: %llu %s, %s", volume_n, volume, name, source,
                (unsigned long long)files, replica_plural(files, "file", "files"), size);
}

static int change_tag(struct cli *cli, const char *volume, const char *name)
{
    struct replica_buffer params;
    struct cli_result result;
    int code;
    cli_versions_begin(cli, &params, volume, 2);
    replica_pack_cstr(&params, "tag");
    replica_pack_cstr(&params, name);
    replica_pack_cstr(&params, "force");
    replica_pack_bool(&params, cli_flag(cli, "force"));
    code = cli_call(cli, cli_flag(cli, "delete") ? "tag.delete" : "tag.create", &params, NULL, &result);
    if (code == 0)
        tell_tagged(cli, &result, volume, name);
    cli_result_close(&result);
    return code;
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
    code = cli_connect(cli);
    if (code != 0)
        return code;
    return has_name ? change_tag(cli, cli->args.words[0], cli->args.words[1])
                    : list_tags(cli, cli->args.words[0]);
}
