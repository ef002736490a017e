/* The part of `remora ls` that needs no volume. */
#ifndef CLI_FILES_LS_H
#define CLI_FILES_LS_H

#include "tools/cli/cli.h"

/* Prints the top level of a bucket, from an answer of volume.resolve. */
void cli_ls_print_top(struct cli *cli, const struct cli_value *answer);

#endif
