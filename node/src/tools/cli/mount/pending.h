/* pending: the uncommitted changes in this node's mounts, for commands that read the latest state of a volume.
 *
 * `volume` may name a version, which has none. `path` is a path in the volume, or NULL for all of it. */
#ifndef CLI_MOUNT_PENDING_H
#define CLI_MOUNT_PENDING_H

#include "tools/cli/cli.h"

/* Before a snapshot, copy or restore: commits the finished changes of automatic mounts, and warns of what `what` will still lack.
 * With --local or --dry-run, it only warns. Connects if necessary. Returns 0 or an exit code. */
int cli_pending_publish(struct cli *cli, const char *volume, const char *path, const char *what);
/* The same for each of the paths that follow the volume on the command line. */
int cli_pending_publish_paths(struct cli *cli, const char *volume, size_t paths_n, const char *what);
/* Says that such changes exist, unless --quiet was given. It never waits. except: the id of the caller's own view, or NULL. */
void cli_pending_mention(struct cli *cli, const char *volume, const char *path, const uint8_t *except);

#endif
