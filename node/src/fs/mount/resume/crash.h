/* crash: keeps one request from crashing every node that the kernel sends it to.
 *
 * A node that gets a fault signal or aborts leaves the file CRASHED in its data directory. A node that is killed does not, so
 * any number of kills fails no request. After a crash, a resent request gets a *strike* in the journal before it is handled:
 *
 *   no strike yet   It is handled as usual.
 *   one strike      It is handled apart from other such requests, so that those are answered or stay at one strike.
 *   two strikes     It fails with EIO. */
#ifndef NODE_MOUNT_CRASH_H
#define NODE_MOUNT_CRASH_H

#include "fs/mount/inside.h"

/* Main thread. Records crashes of this process from now on, and returns whether the last node crashed. */
bool mount_crash_watch(const char *data);
/* A mount's thread, after a crash. Passes a resent request to `dispatch`, or returns false if the request must fail. */
bool mount_crash_retry(struct node_mount *mount, const struct fuse_buf *request,
                       void (*dispatch)(struct node_mount *mount, const struct fuse_buf *request));

#endif
