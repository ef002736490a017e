/* The settings in `volume create` and `volume set`. */
#include "tools/cli/volume/settings.h"

#include "platform/process/quantity.h"
#include "replica/plural.h"

#include <stdio.h>
#include <string.h>

#define HISTORY_DAYS_MAX 36500 /* the node's limit, checked here for a message that names the option */
#define FEATURE_NAME_MAX 64

/* In the order of their features: a node that has one feature has all earlier ones. */
static const struct {
    const char *option, *key, *feature;
    const char *label, *on, *off; /* as `volume info` shows the switch */
} SWITCHES[CLI_SETTINGS_SWITCHES] = {
    {"free-history", "free_history", "versions", "free history", "on", "off"},
    {"require-encryption", "require_encryption", "safeguards", "encryption", "required", "optional"},
    {"audit", "audit", "safeguards", "audit", "on", "off"},
};

static int parse_switches(const struct cli *cli, struct cli_settings *settings)
{
    for (size_t i = 0; i < CLI_SETTINGS_SWITCHES; i++) {
        const struct cli_given *given = cli_args_find(&cli->args, SWITCHES[i].option);
        if (given == NULL)
            continue;
        const bool is_bare = given->option->kind == CLI_OPTIONAL && given->text[0] == '\0';
        settings->feature = SWITCHES[i].feature;
        settings->switches[i].is_given = true;
        settings->switches[i].is_on = is_bare || strcmp(given->text, "on") == 0;
        if (!settings->switches[i].is_on && strcmp(given->text, "off") != 0)
            return cli_fail(CLI_REFUSED, "--%s must be \"on\" or \"off\"", SWITCHES[i].option);
    }
    return 0;
}

int cli_settings_parse(const struct cli *cli, struct cli_settings *ret_settings)
{
    const char *history = cli_text(cli, "history");
    struct cli_settings settings = {.has_history = history != NULL,
                                    .is_history_default = history != NULL && strcmp(history, "default") == 0,
                                    .feature = history != NULL ? "versions" : NULL};
    if (history != NULL && !settings.is_history_default &&
        (node_quantity_parse_duration(history, NODE_DAY_MS, &settings.history_ms) != 0 ||
         settings.history_ms > HISTORY_DAYS_MAX * NODE_DAY_MS))
        return cli_fail(CLI_REFUSED,
                        "--history must be a duration of at most %d days, such as 12h or 30d, or \"default\"",
                        HISTORY_DAYS_MAX);
    if (parse_switches(cli, &settings) != 0)
        return CLI_REFUSED;
    *ret_settings = settings;
    return 0;
}

static bool has_feature(const struct cli_result *node_info, const char *feature)
{
    struct replica_pack_reader map, features;
    const char *name;
    size_t size;
    cli_result_reader(node_info, &map);
    for (size_t n = cli_result_array(&map, "features", &features); n > 0; n--)
        if (replica_pack_read_str(&features, FEATURE_NAME_MAX, &name, &size) == 0 &&
            size == strlen(feature) && memcmp(name, feature, size) == 0)
            return true;
    return false;
}

int cli_settings_require_feature(struct cli *cli, const char *feature, const char *what)
{
    struct replica_buffer params;
    struct cli_result result;
    int code;
    replica_buffer_init(&params);
    replica_pack_map(&params, 0);
    code = cli_call(cli, "node.info", &params, NULL, &result);
    if (code == 0 && !has_feature(&result, feature))
        code =
            cli_fail(CLI_REFUSED, "the node runs a version of Remora that has no %s; upgrade it first", what);
    cli_result_close(&result);
    return code;
}

int cli_settings_check_node(struct cli *cli, const struct cli_settings *settings)
{
    return settings->feature == NULL
               ? 0
               : cli_settings_require_feature(cli, settings->feature, "such volume settings");
}

void cli_settings_pack(const struct cli_settings *settings, struct replica_buffer *params)
{
    replica_pack_cstr(params, "history_ms");
    if (settings->is_history_default)
        replica_pack_cstr(params, "default");
    else if (settings->has_history)
        replica_pack_uint(params, settings->history_ms);
    else
        replica_pack_nil(params);
    for (size_t i = 0; i < CLI_SETTINGS_SWITCHES; i++) {
        replica_pack_cstr(params, SWITCHES[i].key);
        if (settings->switches[i].is_given)
            replica_pack_bool(params, settings->switches[i].is_on);
        else
            replica_pack_nil(params);
    }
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
    for (size_t i = 0; i < CLI_SETTINGS_SWITCHES; i++)
        if (settings->switches[i].is_given)
            cli_say(cli, "%s is now %s for volume %s", SWITCHES[i].label,
                    settings->switches[i].is_on ? SWITCHES[i].on : SWITCHES[i].off, volume);
}

/* Prints a duration as --history accepts it: "1d12h". */
static void print_duration(uint64_t ms)
{
    if (ms == 0)
        putchar('0');
    for (size_t i = 0; ms > 0; ms %= UNITS[i++].ms)
        if (ms >= UNITS[i].ms)
            printf("%llu%s", (unsigned long long)(ms / UNITS[i].ms), UNITS[i].name);
}

void cli_settings_print(const struct replica_pack_reader *volume)
{
    struct replica_pack_reader value;
    if (!cli_result_find(volume, "free_history", &value))
        return;
    printf("retention     ");
    if (cli_result_find(volume, "history_ms", &value))
        print_duration(cli_result_number(volume, "history_ms"));
    else
        printf("default");
    putchar('\n');
    for (size_t i = 0; i < CLI_SETTINGS_SWITCHES; i++)
        if (cli_result_find(volume, SWITCHES[i].key, &value))
            printf("%-13s %s\n", SWITCHES[i].label,
                   cli_result_bool(volume, SWITCHES[i].key) ? SWITCHES[i].on : SWITCHES[i].off);
}
