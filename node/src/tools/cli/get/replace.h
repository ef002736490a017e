/* replace: a local name gets something new whole, or stays what it was: what may be replaced, the temporary
 * name that it is written under, and the rename. */
#ifndef CLI_REPLACE_H
#define CLI_REPLACE_H

#include "tools/cli/get/restore.h"
#include "tools/cli/get/temporary.h"

#include <sys/stat.h>

/* Whether `entry` may take the place of what `there` describes: files and symbolic links give way, a
 * directory only to a directory, which is merged into it, and anything special only to its own kind. 0, or
 * CLI_REFUSED after naming `shown`. */
int cli_replace_check(const struct stat *there, enum remora_kind kind, const char *shown);

/* Renames in dir. Unless `replace`, nothing may have come up under the name meanwhile: then it stays, also where the file
 * system cannot rename on that condition. 0 or an exit code. */
int cli_replace_rename(int dir, const char *temporary, const char *target, bool replace, const char *shown);

/* As cli_restore, but under the temporary name, to be renamed by the caller once it is on the disk. If nothing could be made
 * (restore->skipped), there is no temporary. */
int cli_replace_aside(struct cli_restore *restore, int dir, const char *target, const char *path,
                      const struct remora_entry *entry, const char *shown,
                      struct cli_temporary *ret_temporary);

/* As cli_restore, but whole or not at all, by way of a temporary, and on the disk when it returns. */
int cli_replace_whole(struct cli_restore *restore, int dir, const char *target, const char *path,
                      const struct remora_entry *entry, bool replace, const char *shown);

#endif
