/* beneath: what `remora status` says of the files beneath mount points (fs/mount/life/hidden.h). */
#ifndef CLI_BACKGROUND_BENEATH_H
#define CLI_BACKGROUND_BENEATH_H

#include "tools/cli/background/summary.h"

/* Adds them to a summary that has been gathered. Where this user cannot look beneath a mount, it adds what the node
 * has found when it mounted, which needs access to the data directory. */
void background_beneath_add(struct cli *cli, struct background_summary *summary);
/* Warns of them while the background node is down. */
void background_beneath_warn(const struct background_options *remembered);

#endif
