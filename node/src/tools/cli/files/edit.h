/* edit: what mkdir, rm, mv and cp have in common. Each works in a private view and is one commit at its end: whatever fails before
 * that has changed nothing. */
#ifndef CLI_EDIT_H
#define CLI_EDIT_H

#include "tools/cli/cli.h"

/* Opens the view, if every word after the volume is a path. 0 or an exit code. */
int cli_edit_begin(struct cli *cli);
/* Whether the directory is there that something is to be in. 0 or an exit code. */
int cli_edit_check_parent(struct cli *cli, const char *path);

#endif
