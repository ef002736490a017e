/* interrupt: ends a waiting request early when a signal ends its program (FUSE_INTERRUPT). A handled signal never fails a call.
 *
 * Once the node has read a request, the kernel waits for the reply even after SIGKILL. Whatever may wait for another
 * node or for a sync therefore polls for an interrupt and replies EINTR. Polling happens on the loop. */
#ifndef NODE_MOUNT_INTERRUPT_H
#define NODE_MOUNT_INTERRUPT_H

#include "fs/mount/inside.h"

/* Starts zeroed, except for is_unannounced. */
struct mount_interrupt {
    bool is_unannounced; /* The program waits for the request, but the kernel sends no interrupt for it. */
    bool was_polled;
    bool is_due; /* mount_interrupt_poll has returned true. */
};

/* Any thread. Whether the request's thread is in the node's /proc. */
bool mount_interrupt_sees_signals(fuse_req_t req);
/* Returns true if the request, which has no reply yet, must end with EINTR. */
bool mount_interrupt_poll(struct mount_interrupt *interrupt, fuse_req_t req);
/* For a request that can succeed without waiting any longer. Whether its program may have got SIGINT or a fatal signal. */
bool mount_interrupt_may_be_stopping(fuse_req_t req);

/* A request whose work may finish after the program has stopped waiting for it, such as fsync. */
struct mount_wait {
    struct node_mount *mount;
    fuse_req_t req; /* NULL: it was interrupted */
    /* private */
    void (*start)(struct mount_wait *wait);
    struct mount_interrupt interrupt;
    struct node_timer *timer;
    struct node_post post;
};

/* Any thread. Keeps the mount and calls `start` on the loop. `wait` is borrowed until mount_wait_end. */
void mount_wait_begin(struct mount_wait *wait, fuse_req_t req, void (*start)(struct mount_wait *wait));
/* Loop only. Returns the request for the caller to answer, or NULL if it was interrupted. mount_wait_end must still follow. */
static inline fuse_req_t mount_wait_take(struct mount_wait *wait)
{
    fuse_req_t req = wait->req;
    wait->req = NULL;
    node_loop_timer_destroy(&wait->timer);
    return req;
}
/* Loop only. Replies with `error` (0 or an errno) unless the request was interrupted, and releases the mount. */
void mount_wait_end(struct mount_wait *wait, int error);

#endif
