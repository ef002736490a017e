/* get: what checkout shares with it. */
#ifndef CLI_GET_H
#define CLI_GET_H

#include "tools/cli/cli.h"

/* Makes the node hold all the bytes at path, with all below it. 0 or an exit code. */
int cli_get_fetch(struct cli *cli, const char *path, bool recursive);
/* The same, but it prints nothing, and returns an error of remora.h. */
int cli_get_try_fetch(struct cli *cli, const char *path, bool recursive);

/* Opens the directory that a local path lies in. 0 or an exit code. */
int cli_get_open_parent(const char *path, int *ret_dir);

#endif
