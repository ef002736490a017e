/* `remora volume gc --history NAME`. */
#ifndef CLI_FREE_HISTORY_H
#define CLI_FREE_HISTORY_H

#include "tools/cli/cli.h"

/* Returns an exit code. */
int cli_free_history(struct cli *cli, const char *volume);

#endif
