/* What verbs know of mounted volumes. */
#ifndef CLI_MOUNT_H
#define CLI_MOUNT_H

#include "platform/config/mount_options.h"
#include "replica/ids.h"
#include "tools/cli/cli.h"

/* Whether a word that names a volume or a mounted path is a path. */
bool cli_mount_is_path(const char *word);
/* The view that path is mounted from, or lies in. 0, or an exit code, and why not. */
int cli_mount_probe(const char *path, uint32_t timeout_ms, struct replica_id *ret_view, char *ret_text,
                    size_t size);

/* Says what the node warned of when it answered a mount.create. False: nothing. */
bool cli_mount_warn(const struct cli_value *result);
/* The node has just denied a view or mount that could be written to: says why, and the advice if it would do as a read-only
 * one. Returns the exit code. */
int cli_mount_fail_denied(struct cli *cli, const char *volume, const char *advice);

#endif
