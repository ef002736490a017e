/* put: the parts of the verb. put.c: the verb itself, and trees; put_stream.c: standard input, pipes and the output of
 * commands. */
#ifndef CLI_PUT_H
#define CLI_PUT_H

#include "tools/cli/cli.h"

/* Whether LOCAL is a stream: "-", or a path such as /dev/stdin that stands for a descriptor. */
bool cli_put_is_stream(const char *local);
/* All that LOCAL has until its end becomes the file `remote`, in one commit. */
int cli_put_stream(struct cli *cli, const char *local, const struct cli_path *remote);
/* The same with what a command writes, if it succeeds. command: ends with NULL. */
int cli_put_stream_output(struct cli *cli, const char *const command[], const struct cli_path *remote);

#endif
