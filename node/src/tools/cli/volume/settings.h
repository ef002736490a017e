/* The settings of a volume on the command line, and how they are shown. */
#ifndef CLI_VOLUME_SETTINGS_H
#define CLI_VOLUME_SETTINGS_H

#include "tools/cli/cli.h"

#define CLI_SETTINGS_SWITCHES 4 /* settings that are on or off */

struct cli_settings {
    bool has_history, is_history_default;
    uint64_t history_ms;
    bool has_quota;
    uint64_t quota; /* 0: none */
    struct {
        bool is_given, is_on;
    } switches[CLI_SETTINGS_SWITCHES];
    struct field
        params[CLI_SETTINGS_SWITCHES + 3]; /* The switches, the history and the quota, as a list of fields. */
    const char *feature; /* that the node needs for these settings; NULL: no setting was given */
};

/* Parses the options. Returns 0, or CLI_REFUSED after printing the reason. */
int cli_settings_parse(const struct cli *cli, struct cli_settings *ret_settings);
/* Fails unless the connected node supports the feature. `what` names it for users. Returns 0 or an exit code. */
int cli_settings_require_feature(struct cli *cli, const char *feature, const char *what);
/* Fails if settings were given and the connected node would ignore them. Returns 0 or an exit code. */
int cli_settings_check_node(struct cli *cli, const struct cli_settings *settings);
/* Confirms the settings that were given, with the unit of the duration spelled out. */
void cli_settings_tell(const struct cli *cli, const char *volume, const struct cli_settings *settings);
/* Prints the lines of `volume info` for the settings of a volume. An older node reports none. */
void cli_settings_print(const struct cli_value *volume);
/* Prints a duration as the options accept it: "1d12h". */
void cli_settings_print_duration(uint64_t ms);

#endif
