/* show: what ls, stat and du have in common. */
#ifndef CLI_SHOW_H
#define CLI_SHOW_H

#include "tools/cli/cli.h"

/* For a verb with the arguments "VOL [PATH]": opens a view of VOL; the path, or the root. 0 or an exit code. */
int cli_show_open(struct cli *cli, struct cli_path *ret_path);

const char *cli_show_kind(const struct remora_entry *entry);
void cli_show_mode(const struct remora_entry *entry, char ret_text[CLI_MODE_TEXT]); /* "drwxr-xr-x" */
void cli_show_time(const struct remora_entry *entry, char ret_text[CLI_TIME_TEXT]); /* of its last change */
/* Prints a name; on a terminal without bytes that would steer it. */
void cli_show_name(const struct cli *cli, const char *name);
/* After the last name of a line. */
void cli_show_end(const struct cli *cli);
/* The object that docs/reference/cli.md describes. */
void cli_show_entry(const struct cli *cli, const char *path, const struct remora_entry *entry);

#endif
