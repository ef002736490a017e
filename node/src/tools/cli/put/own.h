/* own: what lies among a user's files and is Remora's. The node's store holds its secret identity, and grows by
 * what is put: a put of it would never end. What is mounted or checked out is in its volume already, and a get that
 * has not ended will do so, or begin anew. */
#ifndef CLI_OWN_H
#define CLI_OWN_H

#include "tools/cli/cli.h"

#include <sys/stat.h>

/* The directory of the node's store, by numbers: its path may be another one in the node's container. {0}: not
 * known. */
struct cli_own {
    uint64_t device, inode;
};

/* Asks the node. 0 or an exit code. */
int cli_own_find(struct cli *cli, struct cli_own *ret_own);

/* Whether a directory is the store or lies in it. path: without symbolic links. */
bool cli_own_is_in_store(const struct cli_own *own, const char *path);
/* What an entry is that is not its user's, as "it is …" goes on; NULL: it is his. path: local; info: of the entry itself,
 * not of what a link leads to. */
const char *cli_own_what(const struct cli_own *own, const char *path, const struct stat *info);

#endif
