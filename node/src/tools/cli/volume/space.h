/* remora volume info --space */
#ifndef NODE_CLI_SPACE_H
#define NODE_CLI_SPACE_H

#include "tools/cli/cli.h"

/* Scans this node's store, and prints the report for the volume in the first word. Returns an exit code. */
int cli_space_run(struct cli *cli);

#endif
