/* The options --history and --free-history of `volume create` and `volume set`. */
#include "cli/volume/settings.h"

#include "process/quantity.h"
#include "replica/plural.h"

#include <stdio.h>
#include <string.h>

#define HISTORY_DAYS_MAX 36500 /* the node's limit, checked here for a message that names the option */

int cli_settings_parse(const struct cli *cli, struct cli_settings *ret_settings)
{
    const char *history = cli_text(cli, "history"), *free_history = cli_text(cli, "free-history");
    struct cli_settings settings = {.has_history = history != NULL,
                                    .is_history_default = history != NULL && strcmp(history, "default") == 0,
                                    .has_free_history = free_history != NULL,
                                    .free_history = free_history != NULL && strcmp(free_history, "on") == 0};
    if (history != NULL && !settings.is_history_default &&
        (node_quantity_parse_duration(history, NODE_DAY_MS, &settings.history_ms) != 0 ||
         settings.history_ms > HISTORY_DAYS_MAX * NODE_DAY_MS))
        return cli_fail(CLI_REFUSED,
                        "--history must be a duration of at most %d days, such as 12h or 30d, or \"default\"",
                        HISTORY_DAYS_MAX);
    if (free_history != NULL && !settings.free_history && strcmp(free_history, "off") != 0)
        return cli_fail(CLI_REFUSED, "--free-history must be \"on\" or \"off\"");
    *ret_settings = settings;
    return 0;
}

int cli_settings_check_node(struct cli *cli, const struct cli_settings *settings)
{
    struct replica_pack_reader map, features;
    struct replica_buffer params;
    struct cli_result result;
    int code;
    if (!settings->has_history && !settings->has_free_history)
        return 0;
    replica_buffer_init(&params);
    replica_pack_map(&params, 0);
    code = cli_call(cli, "node.info", &params, NULL, &result);
    cli_result_reader(&result, &map);
    if (code == 0 && !cli_result_find(&map, "features", &features))
        code = cli_fail(CLI_REFUSED,
                        "the node runs a version of Remora that has no volume settings; upgrade it first");
    cli_result_close(&result);
    return code;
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
    replica_pack_cstr(params, "free_history");
    if (settings->has_free_history)
        replica_pack_bool(params, settings->free_history);
    else
        replica_pack_nil(params);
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
    if (settings->has_free_history)
        cli_say(cli, "free history is now %s for volume %s", settings->free_history ? "on" : "off", volume);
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
    printf("\nfree history  %s\n", cli_result_bool(volume, "free_history") ? "on" : "off");
}
