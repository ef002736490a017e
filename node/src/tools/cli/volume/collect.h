/* `remora volume gc NAME`: garbage collection in a volume's bucket. */
#ifndef CLI_VOLUME_COLLECT_H
#define CLI_VOLUME_COLLECT_H

#include "tools/cli/cli.h"

/* Returns 0 or an exit code. */
int cli_collect_bucket(struct cli *cli, const char *volume);

#endif
