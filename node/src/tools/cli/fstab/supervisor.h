/* supervisor: the process that makes a mount of mount.remora, and stays until somebody unmounts it.
 *
 *   mount ──▸ WAITING ──a node accepts the descriptor──▸ SERVED
 *                ▴──a new node has not resumed the mount, so a fresh one replaces it──┘
 *
 * Root mounts, so the node needs no privilege, and need not even see the directory. While WAITING, only the
 * supervisor has the FUSE descriptor and nobody reads it, so the kernel holds all calls. While SERVED, only the
 * node and its holder have it. The mount then lives and dies like any other, also if the supervisor is killed.
 *
 * Only the first attempt can fail for good. After it the directory always stays covered, because programs that
 * were ordered after the mount would otherwise write to the local disk. */
#ifndef CLI_FSTAB_SUPERVISOR_H
#define CLI_FSTAB_SUPERVISOR_H

#include "tools/cli/fstab/request.h"

enum fstab_outcome {
    FSTAB_MOUNTED,   /* The node serves it. */
    FSTAB_WAITING,   /* It is mounted, and its calls wait for a node or a majority. */
    FSTAB_NO_VOLUME, /* The source does not exist. */
    FSTAB_FAILED,
};

/* Mounts, starts the supervisor, and waits for its first attempt. Failures are printed. */
enum fstab_outcome fstab_supervisor_start(const struct fstab_request *request);

#endif
