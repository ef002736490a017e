/* stuck: releases a node that waits for one of its own mounts after it has stopped serving them.
 *
 * A node calls into its own mount when an application passes it a file from there. No signal ends a call whose request has
 * been read, and even a killed process waits for the FLUSH of each open file. Such a node would keep its store locked,
 * so the next node, which would reply, could never start. Any thread; this code depends on libc only. */
#ifndef NODE_MOUNTD_STUCK_H
#define NODE_MOUNTD_STUCK_H

#include <stdbool.h>
#include <sys/types.h>

#define MOUNTD_REQUEST_MAX (2u << 20) /* The kernel wants room for the largest write, which has 1 MiB. */

/* Before Linux 6.9, each thread of a node reads the header of a request into the mount's first state file (fs/mount/resume/journal.h).
 * The kernel locks each page that it writes, so threads do not share one. The offset and the stride are in bytes. */
#define MOUNTD_RECEIPTS_OFFSET 24
#define MOUNTD_RECEIPT_STRIDE  4096
#define MOUNTD_RECEIPTS_MAX    8

/* Fails the requests of that process with EIO. Nobody else may be reading `fuse`. The next node answers the other
 * requests; before Linux 6.9 they fail too, but only if the process is stuck. node 0: it is in another PID namespace,
 * where its requests cannot be told from others, so nothing happens. state: the first state file, or -1.
 *
 * Since Linux 6.9 the queue is read even if the process is merely slow to end. That consumes FORGETs, which are never resent, so
 * the next node keeps those inodes in memory until the mount ends. */
void mountd_stuck_release(int fuse, int state, pid_t node);

#endif
