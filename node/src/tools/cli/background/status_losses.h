/* status_losses: what `remora status` says of the files that the node has found destroyed at its start. */
#ifndef CLI_BACKGROUND_STATUS_LOSSES_H
#define CLI_BACKGROUND_STATUS_LOSSES_H

#include "tools/cli/background/summary.h"

/* losses: the result of node.losses, or NULL. */
void background_status_losses_describe(const struct cli_value *losses, struct background_topic *topic);

#endif
