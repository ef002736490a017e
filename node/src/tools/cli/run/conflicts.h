/* conflicts: tells the user about the conflicts of a run: lost versions, split directories, and the copies of files that have lost. */
#ifndef CLI_RUN_CONFLICTS_H
#define CLI_RUN_CONFLICTS_H

#include "tools/cli/cli.h"

/* For a writable view, after its last commit. It also names the files of earlier background commits. Returns CLI_BUSY
 * if one of them was changed in place, as a database is, and otherwise 0. */
int conflicts_check(struct cli *cli, const char *volume, const struct remora_view *view);

#endif
