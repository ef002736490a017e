/* pool: `remora pin --pool`, and its wait for the nodes of the pool. */
#ifndef CLI_POOL_H
#define CLI_POOL_H

#include "tools/cli/cli.h"

/* Returns 0 or an exit code. */
int cli_pool_pin(struct cli *cli);

#endif
