/* metadata: mode, owner, time and attributes of what was restored. What the target's file system cannot hold is named in
 * a warning, and counted, and the rest goes on: bytes are worth more than their labels. */
#ifndef CLI_METADATA_H
#define CLI_METADATA_H

#include "tools/cli/get/restore.h"

#include <time.h>

/* Of anything but a directory, by its name, which is ours and fresh; nothing is followed. 0 or an exit code. */
int cli_metadata_set(struct cli_restore *restore, int dir, const char *name, const struct remora_entry *entry,
                     const char *shown);

/* Gives an open directory the mode, owner, attributes and times of its entry; last of all, because what
 * happens in it changes them. */
int cli_metadata_set_directory(struct cli_restore *restore, int dir, const struct remora_entry *entry,
                               const char *shown);

struct timespec cli_metadata_time(const struct remora_entry *entry);

/* Whether the open file grants more than its mode says. */
bool cli_metadata_has_acl(int fd);

/* Counts something that is not in the target, and warns, if it is not the last of many. what: "its owner" */
void cli_metadata_leave_out(struct cli_restore *restore, const char *shown, const char *what,
                            const char *reason);

#endif
