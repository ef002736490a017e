/* locks: the flock(2) and fcntl(2) locks of a mount, with the semantics that Linux gives them.
 *
 * The kernel could keep them itself, but it keeps them by inode, and each version of a file is an inode of its own. Here
 * they are kept by a key that outlives a reload (inodes_lineage.c). Locks are local to the mount,
 * unless it is shared (shared_locks.h).
 *
 * This is the table alone; lock_calls.c serves the kernel from it. Callers hold `mutex`. */
#ifndef NODE_MOUNT_LOCKS_H
#define NODE_MOUNT_LOCKS_H

#include "gossip/lock.h"
#include "replica/list.h"
#include "replica/set.h"

#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define MOUNT_LOCKS_MAX     (1u << 20) /* of a mount, some 80 MiB; further ones fail with ENOLCK */
#define MOUNT_LOCKS_CLOSERS 256

struct mount_lock {
    uint64_t key;         /* of the file */
    uint64_t owner;       /* a process or an open file description; an owner never conflicts with itself */
    uint64_t handle;      /* of the open file through which it was taken */
    uint64_t first, last; /* bytes, both included */
    int type;             /* F_RDLCK or F_WRLCK; in a request also F_UNLCK */
    int pid;
    bool is_flock; /* The two kinds do not conflict with each other. */
    /* A descriptor of the handle has been closed. If it was the last one, the release may be under way. */
    bool may_be_released;
    /* In a shared mount, these are the same for all locks of a file (struct gossip_lock). `key` is the id if that is final. */
    bool is_lost;
    uint64_t path_key, id;
    struct replica_link link; /* private */
};

struct mount_locked_file {
    uint64_t key;
    struct replica_list locks; /* never empty between calls */
};

struct mount_locks {
    pthread_mutex_t mutex;
    atomic_size_t n;                               /* may be read without the mutex */
    struct replica_set files;                      /* of mount_locked_file */
    struct replica_list waiters;                   /* oldest first (lock_calls.c) */
    _Atomic uint64_t closers[MOUNT_LOCKS_CLOSERS]; /* lock_owner.h; they need no mutex */
    struct gossip_lock_session session;            /* of a shared mount, for the journal */
    int releases; /* its requests that may remove a lock, and have not ended */
};

void mount_locks_init(struct mount_locks *locks);
void mount_locks_close(struct mount_locks *locks);

/* The locks of a file, valid until the next change. */
const struct replica_list *mount_locks_of(struct mount_locks *locks, uint64_t key);
bool mount_locks_has_key(struct mount_locks *locks, uint64_t key);

/* The lock of another owner that is in the way of `wanted`; borrowed. NULL: there is none. */
const struct mount_lock *mount_locks_conflict(struct mount_locks *locks, const struct mount_lock *wanted);
/* Replaces what the owner holds in the range by `wanted` (copied). Returns 0 or an errno. Errors: EAGAIN (a conflict; as
 * on Linux, a flock that was to be converted is lost then), ENOLCK. */
int mount_locks_set(struct mount_locks *locks, const struct mount_lock *wanted);
/* A process has closed a descriptor of the file, which ends its fcntl locks there. */
void mount_locks_flush(struct mount_locks *locks, uint64_t key, uint64_t owner, uint64_t handle);
/* The last descriptor of a handle is gone, which ends the locks that were taken through it. */
void mount_locks_release(struct mount_locks *locks, uint64_t key, uint64_t handle);
/* Sets is_lost in all locks. */
void mount_locks_lose(struct mount_locks *locks);
/* Whether the file has a lock of another handle that may be in the course of being released. */
bool mount_locks_may_be_released(struct mount_locks *locks, const struct mount_lock *wanted);

#endif
