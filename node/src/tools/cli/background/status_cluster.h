/* status_cluster: `remora status --cluster`, which shows the problems, releases and reads of all nodes. */
#ifndef CLI_BACKGROUND_STATUS_CLUSTER_H
#define CLI_BACKGROUND_STATUS_CLUSTER_H

#include "tools/cli/cli.h"

/* Returns the command's exit code. */
int background_status_cluster(struct cli *cli);

#endif
