/* workers: a few threads for what blocks: hashing, disk, resolving names. A job runs on a worker, then done
 * runs on the loop. */
#ifndef NODE_WORKERS_H
#define NODE_WORKERS_H

#include "platform/process/loop.h"

#include <stddef.h>

struct node_job {
    void (*run)(struct node_job *job);  /* on a worker */
    void (*done)(struct node_job *job); /* on the loop; may free the job */
    struct node_post post;              /* private */
    struct replica_link link;           /* private */
};

struct node_workers;
/* name: of the threads, for whoever looks at a running node (top -H); at most 15 bytes. */
int node_workers_new(struct node_loop *loop, const char *name, unsigned threads,
                     struct node_workers **ret_workers);
/* Jobs run in order of submission as threads become free. The job is borrowed until done. */
void node_workers_submit(struct node_workers *workers, struct node_job *job);
/* Closes descriptors on a worker: their file systems may be slow, or never answer. NULL: here. */
void node_workers_close(struct node_workers *workers, const int *fds, size_t n);
/* Waits until every submitted job has run. Their done callbacks are posted to the loop as ever. */
void node_workers_destroy(struct node_workers **workers);

#endif
