/* How commands name a credential. */
#ifndef CLI_CLUSTER_KEY_H
#define CLI_CLUSTER_KEY_H

#include "tools/cli/cli.h"

/* word is an id, its first digits, or a key file. Returns 0 or an exit code. */
int cli_key_find(struct cli *cli, const char *word, struct replica_id *ret_id);

#endif
