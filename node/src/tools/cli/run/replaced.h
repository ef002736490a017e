/* replaced: tells the user of a failed run how to restore the files that it has overwritten last.
 *
 * A program that raises an exception closes its files, and that looks like the end of a save. A background commit
 * may therefore have published a partial file, and the node cannot tell which one. */
#ifndef CLI_RUN_REPLACED_H
#define CLI_RUN_REPLACED_H

#include "platform/config/mount_words.h"
#include "tools/cli/cli.h"

/* For a view with background commits, after its last commit. began_ms is the wall time at which the run began. It
 * asks no other node, and prints nothing if the run has overwritten no file. */
void replaced_suggest_restore(struct cli *cli, const struct mount_words *words,
                              const struct remora_view *view, uint64_t began_ms);

#endif
