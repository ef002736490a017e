/* temporary: the name that something is written under until it is whole.
 *
 * A temporary belongs to its target: `.remora-` and 16 hex digits of a hash of the target's name, in the same
 * directory. So what a killed process left is found, and replaced, by whoever gets the same target next; two
 * that get it at once are kept apart by a lock (flock) on the temporary. What was fetched before an
 * interruption stays on the node, which is where a get resumes. */
#ifndef CLI_TEMPORARY_H
#define CLI_TEMPORARY_H

#include "tools/cli/cli.h"

#define CLI_TEMPORARY_TEXT 32

struct cli_temporary {
    char name[CLI_TEMPORARY_TEXT]; /* in the directory of its target */
    int fd;                        /* locked; closed only after the rename */
};

void cli_temporary_name(const char *target, char ret_name[CLI_TEMPORARY_TEXT]);
/* A new file, or empty directory, for target in dir, of mode 0600 or 0700. 0 or an exit code: CLI_BUSY if
 * another process is at it. */
int cli_temporary_file(int dir, const char *target, const char *shown, struct cli_temporary *ret_temporary);
int cli_temporary_directory(int dir, const char *target, const char *shown,
                            struct cli_temporary *ret_temporary);

#endif
