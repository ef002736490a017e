/* The advice of a `remora run` that could not start, because the voters are unreachable. */
#ifndef CLI_RUN_OFFLINE_H
#define CLI_RUN_OFFLINE_H

#include "tools/cli/cli.h"

/* Suggests --local if this node can show files in each volume of the command from its own state. */
void offline_suggest_local(struct cli *cli);

#endif
