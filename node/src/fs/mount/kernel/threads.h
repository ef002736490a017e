/* threads: the threads that answer the kernel. They exist only while their mount is in use.
 *
 * A thread blocks in read(2) on its mount's descriptor, and needs a resident buffer of 1 MiB for that (threads.c says
 * why). An idle mount therefore has no thread. One *watcher* for the whole process polls the mounts that could use another
 * thread, and starts one when a request is waiting. It also *retires* threads: those that have been idle for a second, and
 * the least recently used ones if the process has reached its budget. A retired thread ends after its current request.
 *
 * Invariant: a served mount with fewer than two threads is polled, unless its connection has ended. */
#ifndef NODE_MOUNT_THREADS_H
#define NODE_MOUNT_THREADS_H

#include "fs/mount/inside.h"

/* The kernel wants room for the largest write and its headers. */
#define MOUNT_REQUEST_MAX (MOUNT_DATA_MAX + 4096)

/* Of the thread that answers the kernel: MOUNT_DATA_MAX bytes. */
extern _Thread_local char *mount_buffer;

/* Starts to serve a session. `serve` reads one request into a buffer of MOUNT_REQUEST_MAX bytes and handles it, and
 * returns false if the connection has ended. The last thread then posts mount->ended. Errors: NOMEM. */
int mount_threads_begin(struct node_mount *mount,
                        bool (*serve)(struct mount_slot *slot, struct fuse_buf *request));
/* Returns when all threads of the mount have ended. The result is whether mount->ended has been posted. */
bool mount_threads_end(struct node_mount *mount);

#endif
