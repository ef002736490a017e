/* The commits that emptied a directory shortly before it was removed. */
#ifndef CLI_REMOVALS_H
#define CLI_REMOVALS_H

#include "tools/cli/cli.h"

/* Warns if there are any. path: in the volume that the command's first word names; removal: the id of the commit that removed it. */
void cli_removals_warn_of_earlier(struct cli *cli, const char *path, const char *removal);

#endif
