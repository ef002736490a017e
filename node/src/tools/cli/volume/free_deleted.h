/* `remora volume gc --deleted [NAME]`. */
#ifndef CLI_FREE_DELETED_H
#define CLI_FREE_DELETED_H

#include "tools/cli/cli.h"

/* Whether the voters keep all data of this volume, which is an answer of the node, while it can be undeleted. */
bool cli_free_deleted_holds_space(const struct cli_value *volume);

/* name: NULL for all deleted volumes that hold space. Returns an exit code. */
int cli_free_deleted(struct cli *cli, const char *name);

#endif
