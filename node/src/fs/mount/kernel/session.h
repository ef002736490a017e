/* session: what a mount says to the kernel beside its answers, and the threads that give these. */
#ifndef NODE_MOUNT_SESSION_H
#define NODE_MOUNT_SESSION_H

#include "fs/mount/inside.h"
#include "fs/mount/kernel/threads.h"

/* Of the thread that answers the kernel: whether the request that it has in hand, a write or a setattr, takes away the set-user-id bit and, of a file
 * that its group may execute, the set-group-id bit. */
extern _Thread_local bool mount_takes_privileges;
/* The same: the id of that request (requests.h). */
extern _Thread_local uint64_t mount_request;
/* The same: whether the last node may have carried that request out already. */
extern _Thread_local bool mount_is_resent;
/* With the kernel, on the descriptor of a mount that is made here, or was by somebody else. Not on the loop: the
 * path may lie on a file system that does not answer. Errors: DENIED, UNAVAILABLE (the helper), IO, NOMEM, with
 * mount->message. */
int mount_session_begin(struct node_mount *mount);
/* Around what the node itself asks of the kernel that may wait for answers to programs, as for the pages of a file that is
 * being read. Not on the loop, which gives some of these answers. False: the session ends, or is left to the next node. */
bool mount_session_enter(struct node_mount *mount);
void mount_session_leave(struct node_mount *mount);
/* The threads are ended, and with them the connection: whoever has files open there is cut off. Answers that come
 * later reach nobody. */
void mount_session_end(struct node_mount *mount);
/* Whether the kernel has ended the connection of a live mount, which the loop may not have heard yet. */
bool mount_session_is_disconnected(const struct node_mount *mount);
/* Stops the threads and leaves the connection open. Errors: IO (a call into the kernel does not return). */
int mount_session_pause(struct node_mount *mount);
/* Takes over the last node's session, without serving it yet. fd is taken on success. Errors: NOMEM. */
int mount_session_adopt(struct node_mount *mount, int fd);
/* Serves an adopted session, beginning with the requests that the last node has not answered. Errors: IO, NOMEM. */
int mount_session_resume(struct node_mount *mount);
/* Replies to a READ without taking a lock, and so without committing the journal. Only if the kernel can resend. */
void mount_session_reply_unlocked(fuse_req_t req, const void *data, size_t n);
/* The kernel asks for the attributes of this inode again. This never waits. Returns false if the kernel does not have
 * the inode. */
bool mount_session_expire(struct node_mount *mount, uint64_t number);
/* Whether the kernel can expire a name. An older one would drop the name instead. */
bool mount_session_can_expire_names(const struct node_mount *mount);
/* Before Linux 6.16, the kernel writes back copies of pages, for which a drop of the pages does not wait. */
bool mount_session_drops_wait_for_writeback(void);
/* Whether the kernel sends the reads of a descriptor with O_DIRECT in the background, many at once. */
bool mount_session_has_parallel_direct_reads(const struct node_mount *mount);
/* Whether a notice reaches a name that the kernel has cached as missing. */
bool mount_session_can_drop_missing_names(void);
/* Sends notifications that may wait for a lock in the kernel (notifier.h), and clears `notices`. On a worker only. */
void mount_session_notify(struct node_mount *mount, struct replica_buffer *notices);
/* On a worker only. Has the kernel look up a path in the mount, if any process of the node can reach that.
 * thread: one that uses the mount, or 0. */
void mount_session_look_up(struct node_mount *mount, const char *path, pid_t thread);
/* Whether such a lookup can be expected to succeed. */
bool mount_session_can_look_up(const struct node_mount *mount);

/* barrier.c; for the threads that answer the kernel, each with its own slot */
void mount_barrier_join(struct mount_slot *slot);
void mount_barrier_mark(struct mount_slot *slot, bool may_have_release);
/* These two are for any thread. Waking interrupts the read of the slot's thread, if it is in one. */
bool mount_barrier_may_be_reading(const struct mount_slot *slot);
void mount_barrier_wake(const struct mount_slot *slot);
/* Returns when every release that the kernel sent before the caller's request has been handled. */
void mount_barrier_wait(struct node_mount *mount);
/* The same for a caller without a request: it first waits, for a limited time, until the kernel's queue is empty.
 * Returns whether it has seen that. */
bool mount_barrier_drain(struct node_mount *mount);

#endif
