/* The problems and warnings of `remora status`, which the node judges (services/api/health/health.h). */
#ifndef CLI_BACKGROUND_STATUS_HEALTH_H
#define CLI_BACKGROUND_STATUS_HEALTH_H

#include "tools/cli/background/summary.h"

/* Returns 0 or an exit code. */
int background_status_health_gather(struct cli *cli, struct background_summary *summary);

#endif
