/* invite_volumes: makes sure that the values of `remora invite --volume` lead somewhere. */
#ifndef CLI_BACKGROUND_INVITE_VOLUMES_H
#define CLI_BACKGROUND_INVITE_VOLUMES_H

#include "platform/config/grant_word.h"
#include "tools/cli/cli.h"

/* Warns of a name that no volume has. A URL gets its volume now, because a scoped cache cannot add one.
 * Returns 0 or an exit code. */
int background_invite_volumes_prepare(struct cli *cli, const struct grant_word *grant);

#endif
