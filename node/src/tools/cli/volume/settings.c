/* The settings in `volume create` and `volume set`. */
#include "tools/cli/volume/settings.h"

#include "platform/process/quantity.h"
#include "replica/plural.h"
#include "replica/quota.h"
#include "tools/cli/output/format.h"

#include <stdio.h>
#include <string.h>

#define HISTORY_DAYS_MAX 36500 /* the node's limit, checked here for a message that names the option */

static const struct {
    const char *option, *key;
    const char *label, *on, *off; /* as `volume info` shows the switch */
} SWITCHES[CLI_SETTINGS_SWITCHES] = {
    {"free-history", "free_history", "free history", "on", "off"},
    {"require-encryption", "require_encryption", "encryption", "required", "optional"},
    {"audit", "audit", "audit", "on", "off"},
    {"shared-tags", "shared_tags", "tag sharing", "on", "off"},
};

static int parse_switches(const struct cli *cli, struct cli_settings *settings)
{
    for (size_t i = 0; i < CLI_SETTINGS_SWITCHES; i++) {
        const struct cli_given *given = cli_args_find(&cli->args, SWITCHES[i].option);
        if (given == NULL)
            continue;
        const bool is_bare = given->option->kind == CLI_OPTIONAL && given->text[0] == '\0';
        settings->is_given = true;
        settings->switches[i].is_given = true;
        settings->switches[i].is_on = is_bare || strcmp(given->text, "on") == 0;
        settings->params[i] = field_bool(SWITCHES[i].key, settings->switches[i].is_on);
        if (!settings->switches[i].is_on && strcmp(given->text, "off") != 0)
            return cli_fail(CLI_REFUSED, "--%s must be \"on\" or \"off\"", SWITCHES[i].option);
    }
    return 0;
}

static int parse_quota(const struct cli *cli, struct cli_settings *settings)
{
    const char *text = cli_text(cli, "quota");
    if (text == NULL)
        return 0;

    /* Other tools take 0 for "no quota" or for "no writes", so it is refused. */
    if (strcmp(text, "none") != 0 &&
        (node_quantity_parse_size(text, &settings->quota) != 0 || settings->quota < REPLICA_QUOTA_ENTRY_MIN ||
         settings->quota > REPLICA_QUOTA_MAX))
        return cli_fail(CLI_REFUSED, "--quota must be a size from 4K to 1024P, such as 500G, or \"none\"");

    settings->has_quota = true;
    settings->is_given = true;
    settings->params[CLI_SETTINGS_SWITCHES + 1] = field_uint("quota", settings->quota);
    return 0;
}

int cli_settings_parse(const struct cli *cli, struct cli_settings *ret_settings)
{
    const char *history = cli_text(cli, "history");
    struct cli_settings settings = {.has_history = history != NULL,
                                    .is_history_default = history != NULL && strcmp(history, "default") == 0,
                                    .is_given = history != NULL};
    if (history != NULL && !settings.is_history_default &&
        (node_quantity_parse_duration(history, NODE_DAY_MS, &settings.history_ms) != 0 ||
         settings.history_ms > HISTORY_DAYS_MAX * NODE_DAY_MS))
        return cli_fail(CLI_REFUSED,
                        "--history must be a duration of at most %d days, such as 12h or 30d, or \"default\"",
                        HISTORY_DAYS_MAX);
    if (parse_switches(cli, &settings) != 0 || parse_quota(cli, &settings) != 0)
        return CLI_REFUSED;
    if (settings.has_history)
        settings.params[CLI_SETTINGS_SWITCHES] = settings.is_history_default
                                                     ? field_text("history_ms", "default")
                                                     : field_uint("history_ms", settings.history_ms);
    settings.params[CLI_SETTINGS_SWITCHES + 2].is_end = true;
    *ret_settings = settings;
    return 0;
}

static const struct {
    const char *name, *word;
    uint64_t ms;
} UNITS[] = {{"d", "day", NODE_DAY_MS},
             {"h", "hour", 3600 * NODE_SECOND_MS},
             {"m", "minute", 60 * NODE_SECOND_MS},
             {"s", "second", NODE_SECOND_MS},
             {"ms", "millisecond", 1}};

void cli_settings_tell(const struct cli *cli, const char *volume, const struct cli_settings *settings)
{
    size_t unit = 0;
    while (settings->history_ms % UNITS[unit].ms != 0)
        unit++;
    const uint64_t count = settings->history_ms / UNITS[unit].ms;
    if (settings->is_history_default)
        cli_say(cli, "volume %s now keeps history for the default time", volume);
    else if (settings->has_history)
        cli_say(cli, "volume %s now keeps history for %llu %s%s", volume, (unsigned long long)count,
                UNITS[unit].word, replica_plural(count, "", "s"));
    if (settings->has_quota && settings->quota == 0)
        cli_say(cli, "volume %s now has no quota", volume);
    else if (settings->has_quota)
        cli_say(cli, "volume %s now has a quota of %s", volume, CLI_SIZE(settings->quota));
    for (size_t i = 0; i < CLI_SETTINGS_SWITCHES; i++)
        if (settings->switches[i].is_given)
            cli_say(cli, "%s is now %s for volume %s", SWITCHES[i].label,
                    settings->switches[i].is_on ? SWITCHES[i].on : SWITCHES[i].off, volume);
}

void cli_settings_print_duration(uint64_t ms)
{
    if (ms == 0)
        putchar('0');
    for (size_t i = 0; ms > 0; ms %= UNITS[i++].ms)
        if (ms >= UNITS[i].ms)
            printf("%llu%s", (unsigned long long)(ms / UNITS[i].ms), UNITS[i].name);
}

/* retention is NULL if no voter has reported it. */
static void print_default(const struct cli_value *retention)
{
    printf("default");
    if (retention == NULL)
        return;
    printf(": ");
    cli_settings_print_duration(cli_value_number(retention, "min_ms"));
    if (cli_value_has(retention, "bounded_ms")) {
        printf("; ");
        cli_settings_print_duration(cli_value_number(retention, "bounded_ms"));
        printf(" while the history is within %s", CLI_SIZE(cli_value_number(retention, "bounded_size")));
    }
    if (cli_value_has(retention, "share")) {
        printf("; ");
        cli_settings_print_duration(cli_value_number(retention, "max_ms"));
        printf(" while the history is within %llu%% of the size", cli_value_number(retention, "share"));
    }
}

void cli_settings_print(const struct cli_value *volume)
{
    if (!cli_value_has(volume, "free_history"))
        return;
    printf("retention     ");
    if (cli_value_has(volume, "history_ms"))
        cli_settings_print_duration(cli_value_number(volume, "history_ms"));
    else
        print_default(cli_value_has(volume, "retention") ? cli_value_get(volume, "retention") : NULL);
    putchar('\n');
    for (size_t i = 0; i < CLI_SETTINGS_SWITCHES; i++)
        if (cli_value_has(volume, SWITCHES[i].key))
            printf("%-13s %s\n", SWITCHES[i].label,
                   cli_value_bool(volume, SWITCHES[i].key) ? SWITCHES[i].on : SWITCHES[i].off);
}
