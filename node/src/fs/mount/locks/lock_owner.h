/* lock_owner: whether an fcntl lock belongs to a process or to an open file description. Linux reports deadlocks only to processes,
 * and FUSE sends the same request for both. Any thread. */
#ifndef NODE_MOUNT_LOCK_OWNER_H
#define NODE_MOUNT_LOCK_OWNER_H

#include "fs/mount/locks/locks.h"

#include <sys/types.h>

/* The owner in a flush is always a process. */
static inline void mount_lock_owner_note_close(struct mount_locks *locks, uint64_t owner)
{
    locks->closers[owner % MOUNT_LOCKS_CLOSERS] = owner;
}

/* `thread` waits for a lock of that owner. Returns false if there is no evidence. Without may_sleep, it also does so
 * until the thread is asleep, and the caller asks again later. */
bool mount_lock_owner_is_process(const struct mount_locks *locks, pid_t thread, uint64_t owner,
                                 bool may_sleep);

#endif
