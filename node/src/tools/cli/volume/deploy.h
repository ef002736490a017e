/* remora tag --wait: polls the mounts that follow a tag until they show it. */
#ifndef CLI_DEPLOY_H
#define CLI_DEPLOY_H

#include "tools/cli/cli.h"

/* Reports the nodes that have not switched. volume may end in "@X". *ret_poll is the last answer of tag.followers, or NULL, and
 * is returned to the caller. 0 or an exit code. */
int cli_deploy_wait(struct cli *cli, const char *volume, const char *tag, struct cli_value **ret_poll);

#endif
