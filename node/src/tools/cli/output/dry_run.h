/* dry_run: prints the paths that a command would change, as named lists: one "NAME PATH" per line, or one JSON object. */
#ifndef CLI_DRY_RUN_H
#define CLI_DRY_RUN_H

#include "tools/cli/cli.h"

/* Starts zeroed, except for cli. */
struct cli_dry_run {
    const struct cli *cli;
    const char *list;
};

/* Begins the next list; name is borrowed. */
void cli_dry_run_list(struct cli_dry_run *output, const char *name);
void cli_dry_run_path(struct cli_dry_run *output, const char *path);
/* Ends the last list. count appears only in JSON. */
void cli_dry_run_end(struct cli_dry_run *output, const struct cli_count *count);

#endif
