/* hidden: files in the directory beneath a mount. Programs write them while the volume is not mounted. They are not in the
 * volume, and the next mount hides them, so the node reports them.
 *
 * Not every process can read a covered directory (cli/mount/covered.h), so the node keeps what it has found at the time of
 * the mount in its data directory. Any thread that may block; libfuse3 is not needed. */
#ifndef NODE_MOUNT_HIDDEN_H
#define NODE_MOUNT_HIDDEN_H

#include "fs/mount/mount.h"

#include <stdbool.h>

#define MOUNT_HIDDEN_TEXT (NODE_MOUNT_PATH_MAX + 511) /* of a finding; the stored records have this size */
#define MOUNT_HIDDEN_ALL  INT64_MIN                   /* as since_ms */

#define MOUNT_HIDDEN_ADVICE                                                                                  \
    "while the volume is unmounted, move them elsewhere; then copy them into the mount or delete them"

/* Opens a mount point before it is mounted. Returns -1 if it is unreadable, or in another volume, which keeps its files. */
int mount_hidden_open(const char *path);
/* Returns whether `beneath` (borrowed; it may be -1) has files that were changed at or after a wall time. ret_text then
 * names them. */
bool mount_hidden_find(const char *path, int beneath, int64_t since_ms, char ret_text[MOUNT_HIDDEN_TEXT]);
/* Whether the files in `beneath` are misplaced, as defined below. */
bool mount_hidden_is_misplaced(const char *data, const char *path, int beneath);
/* After the mount: logs and records the files in `beneath` (borrowed; -1: there are none). data: the data directory.
 * Returns whether the directory has no entries at all. */
bool mount_hidden_record(const char *data, const char *path, int beneath, bool was_sealed);
/* The same for a sealed directory that will not be mounted again. Call it before the seal is lifted. */
void mount_hidden_record_sealed(const char *data, const char *path);

/* is_misplaced: the directory had been sealed (seal.h) and so was empty, which means that a program has written
 * the files while the mount was absent. */
typedef void (*mount_hidden_fn)(void *context, const char *path, const char *text, bool is_misplaced);

/* Calls `found` with a sentence for each mount that hides files, for each directory with files that the next start will
 * mount, and for each former mount point that still has misplaced files. The node need not be running. */
void mount_hidden_each(const char *data, mount_hidden_fn found, void *context);

#endif
