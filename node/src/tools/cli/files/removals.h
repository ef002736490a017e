/* The commits that emptied a directory shortly before it was removed. */
#ifndef CLI_REMOVALS_H
#define CLI_REMOVALS_H

#include "tools/cli/cli.h"

/* Restores a directory in the command's view, with the entries that these commits removed, and returns an exit code. Existing
 * entries are kept. removal: the id of the commit that removed the directory. */
int cli_removals_undo(struct cli *cli, const char *path, const char *removal);

#endif
