/* merge: checks that the sources of one copy do not overwrite each other where their directories merge. */
#ifndef CLI_MERGE_H
#define CLI_MERGE_H

#include "replica/set.h"
#include "tools/cli/cli.h"

/* Adds a source in cli->view, with all below it, to `targets`, which starts zeroed. Refuses it if an earlier source has other
 * data for one of its paths below `to`. Returns 0 or an exit code. */
int cli_merge_add(struct cli *cli, struct replica_set *targets, const char *from, const char *to);

#endif
