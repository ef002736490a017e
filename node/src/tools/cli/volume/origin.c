#include "tools/cli/volume/origin.h"

#include "platform/process/quantity.h"
#include "tools/cli/cluster/key.h"
#include "tools/cli/volume/settings.h"

#include <string.h>

static int parse_interval(const char *text, uint64_t *ret_ms)
{
    if (text == NULL || strcmp(text, "off") == 0 ||
        (node_quantity_parse_duration(text, NODE_SECOND_MS, ret_ms) == 0 && *ret_ms >= NODE_SECOND_MS &&
         *ret_ms <= GOSSIP_ORIGIN_REFRESH_MS_MAX))
        return 0;
    return cli_fail(CLI_REFUSED, "--refresh must be a duration from 1s to 365d, such as 5m, or \"off\"");
}

int cli_origin_parse(struct cli *cli, struct cli_origin_options *ret_options)
{
    static const char *const OPTIONS[] = {"origin",  "profile", "anonymous", "include",
                                          "no-list", "refresh", "trust",     "distrust"};
    uint64_t refresh_ms = 0;
    size_t n = 0;
    *ret_options = (struct cli_origin_options){.params[0].is_end = true};
    for (size_t i = 0; i < sizeof OPTIONS / sizeof OPTIONS[0]; i++) {
        ret_options->is_given |= cli_flag(cli, OPTIONS[i]);
        if (ret_options->is_given && cli->args.verb->run == cli_verb_volume_create &&
            !cli_flag(cli, "origin"))
            return cli_fail(CLI_REFUSED, "--%s needs --origin", OPTIONS[i]);
    }
    for (size_t i = 0; i < cli->args.given_n; i++)
        if (strcmp(cli->args.given[i].option->name, "include") == 0)
            ret_options->patterns[n++] = (char *)cli->args.given[i].text;
    int code = parse_interval(cli_text(cli, "refresh"), &refresh_ms);
    if (code != 0 || !ret_options->is_given)
        return code;
    code = cli_connect(cli);
    if (code == 0 && cli_flag(cli, "trust"))
        code = cli_key_find(cli, cli_text(cli, "trust"), &ret_options->trust);
    if (code == 0 && cli_flag(cli, "distrust"))
        code = cli_key_find(cli, cli_text(cli, "distrust"), &ret_options->distrust);
    memcpy(ret_options->params,
           FIELDS(field_text("origin", cli_text(cli, "origin")),
                  field_text("profile", cli_text(cli, "profile")),
                  field_bool("anonymous", cli_flag(cli, "anonymous")),
                  field_texts("include", ret_options->patterns, n),
                  field_if(cli_flag(cli, "refresh"), field_uint("refresh_ms", refresh_ms)),
                  field_if(cli_flag(cli, "trust"), field_id("trust", ret_options->trust.bytes)),
                  field_if(cli_flag(cli, "distrust"), field_id("distrust", ret_options->distrust.bytes))),
           sizeof ret_options->params);
    return code;
}

/* The voter's clock may be ahead of this one. */
static void print_age(const struct cli_value *listing)
{
    const uint64_t now_s = (uint64_t)time(NULL), listed_s = cli_value_number(listing, "time_ms") / 1000;
    cli_settings_print_duration((now_s > listed_s ? now_s - listed_s : 1) * NODE_SECOND_MS);
    printf(" ago");
}

void cli_origin_print(const struct cli_value *volume)
{
    const struct cli_value *origin = cli_value_get(volume, "origin"),
                           *listing = cli_value_get(volume, "listing");
    const char *const lines[][2] = {{"origin", cli_value_label(origin, "url")},
                                    {"endpoint", cli_value_label(origin, "endpoint")},
                                    {"profile", cli_value_bool(origin, "anonymous")
                                                    ? "none (anonymous)"
                                                    : cli_value_label(origin, "profile")},
                                    {"revision", cli_value_label(listing, "revision")}};
    if (!cli_value_has(volume, "origin"))
        return;
    for (size_t i = 0; i < sizeof lines / sizeof lines[0]; i++)
        if (lines[i][1][0] != '\0')
            printf("%-13s %s\n", lines[i][0], lines[i][1]);
    CLI_EACH (pattern, origin, "include")
        printf("include       %s\n", cli_value_label(pattern, NULL));
    CLI_EACH (id, origin, "trusted")
        printf("trusted       %s\n", cli_value_label(id, NULL));
    printf("listed        %s", cli_value_has(volume, "listing") ? "" : "not yet");
    if (cli_value_has(volume, "listing"))
        print_age(listing);
    printf("\nskipped keys  %llu\n", cli_value_number(listing, "skipped"));
    printf("refresh       %s", cli_value_number(origin, "refresh_ms") == 0 ? "on request" : "every ");
    if (cli_value_number(origin, "refresh_ms") != 0)
        cli_settings_print_duration(cli_value_number(origin, "refresh_ms"));
    putchar('\n');
    if (cli_value_bool(origin, "expires"))
        printf("expires       after a week without a use, unless it has a tag\n");
}

void cli_origin_print_mount(const struct cli_value *mount)
{
    if (!cli_value_has(mount, "origin"))
        return;
    printf("  origin: %s", cli_value_label(cli_value_get(mount, "origin"), "url"));
    if (cli_value_has(mount, "listing")) {
        printf(", listed ");
        print_age(cli_value_get(mount, "listing"));
    }
    putchar('\n');
}
