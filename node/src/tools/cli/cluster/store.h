/* remora store unlock, lock and rekey. They work on an encrypted data directory, and need no node. */
#ifndef CLI_CLUSTER_STORE_H
#define CLI_CLUSTER_STORE_H

#include "tools/cli/cli.h"

int cli_verb_store_unlock(struct cli *cli);
int cli_verb_store_lock(struct cli *cli);
int cli_verb_store_rekey(struct cli *cli);

#endif
