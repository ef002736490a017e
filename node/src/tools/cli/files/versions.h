/* versions: what files were before, as long as it is kept. */
#ifndef CLI_VERSIONS_H
#define CLI_VERSIONS_H

#include "tools/cli/cli.h"

/* Prints the versions of a path, newest first; word NULL: those of the volume that lost to another writer. */
int cli_versions_list(struct cli *cli, const char *volume, const char *word);

#endif
