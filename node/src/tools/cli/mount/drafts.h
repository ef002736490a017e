/* drafts: what lies on this node, was written by programs, and is not committed. */
#ifndef CLI_DRAFTS_H
#define CLI_DRAFTS_H

#include "tools/cli/cli.h"

/* Prints them by view, with size and age. 0 or an exit code. */
int cli_drafts_list(struct cli *cli);

#endif
