/* make: what a verb makes anew in a volume gets its mode by the umask, as in any file system. */
#ifndef CLI_MAKE_H
#define CLI_MAKE_H

#include "tools/cli/cli.h"

/* most, less the umask: 0666 for files, 0777 for directories. */
uint32_t cli_make_mode(uint32_t most);

/* Makes the directories above path that are missing. One that is something else is left to whoever needs it.
 * 0 or an exit code. */
int cli_make_parents(struct cli *cli, const char *path);

#endif
