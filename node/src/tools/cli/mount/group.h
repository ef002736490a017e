/* group: `remora commit --group`, one rank's part in a group commit. */
#ifndef CLI_GROUP_H
#define CLI_GROUP_H

#include "tools/cli/cli.h"

/* Whether any option of a group commit was given. */
bool cli_group_is_given(const struct cli *cli);
/* The whole command. Returns an exit code. */
int cli_group_commit(struct cli *cli);

#endif
