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
    bool is_given;                         /* Any of the settings was given. */
};

/* Parses the options. Returns 0, or CLI_REFUSED after printing the reason. */
int cli_settings_parse(const struct cli *cli, struct cli_settings *ret_settings);
/* Confirms the settings that were given, with the unit of the duration spelled out. */
void cli_settings_tell(const struct cli *cli, const char *volume, const struct cli_settings *settings);
/* Prints the lines of `volume info` for the settings of a volume. */
void cli_settings_print(const struct cli_value *volume);
/* Prints a duration as the options accept it: "1d12h". */
void cli_settings_print_duration(uint64_t ms);

#endif
