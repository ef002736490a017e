/* cat: a file of a volume on standard output. */
#ifndef CLI_CAT_H
#define CLI_CAT_H

#include "tools/cli/cli.h"

/* Up to length bytes of a file from offset on to standard output, as they come in. 0 or an exit code. */
int cli_cat(struct cli *cli, const char *path, uint64_t offset, uint64_t length);

#endif
