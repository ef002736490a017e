/* lost: paths that another writer changed at the same time as a commit, and whose version of them is there now. */
#ifndef CLI_LOST_H
#define CLI_LOST_H

#include "tools/cli/cli.h"

/* Warns of each path that the answer to a commit names: which version has won, whose the other one is, and how that comes
 * back. Also warns of split directories and of copies. The view that was committed is cli->view. */
void cli_lost_tell(struct cli *cli, const struct remora_commit *commit);
/* The same for the lists `lost` and `unseen` of an answer. volume and answer are borrowed, and may be NULL. */
void cli_lost_tell_answer(struct cli *cli, const char *volume, const struct cli_value *answer);
/* The same for its list `conflicts`. */
void cli_lost_tell_copies(const struct cli_value *answer);

#endif
