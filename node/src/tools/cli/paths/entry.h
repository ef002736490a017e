/* entry: what the view has at one path. */
#ifndef CLI_ENTRY_H
#define CLI_ENTRY_H

#include "tools/cli/cli.h"

/* The entry at path. 0 or an exit code, after saying why. ret_entry is for remora_entry_free. */
int cli_entry_stat(struct cli *cli, const char *path, struct remora_entry *ret_entry);
/* The same, of what a user wrote: with a slash at its end it must be a directory. */
int cli_entry_stat_written(struct cli *cli, const struct cli_path *path, struct remora_entry *ret_entry);
/* The entry that path leads to. Its `path` has no symbolic links. */
int cli_entry_resolve(struct cli *cli, const char *path, struct remora_entry *ret_entry);
/* The entry that a copy of path is made from. Links before the last component are followed; one at the end only with
 * `follow`, or if a slash was written after it. The entry's `path` is where it really is. */
int cli_entry_find_source(struct cli *cli, const struct cli_path *path, bool follow,
                          struct remora_entry *ret_entry);
/* Whether there is one. */
int cli_entry_exists(struct cli *cli, const char *path, bool *ret_exists, struct remora_entry *ret_entry);

#endif
