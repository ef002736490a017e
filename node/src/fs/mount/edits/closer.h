/* closer: what the node can find out about a program that closes a descriptor (fs/mountd/closer.h).
 *
 * Any thread but the loop. A process that executes a program holds a lock that /proc waits for, and may itself
 * be waiting for the loop. */
#ifndef NODE_MOUNT_CLOSER_H
#define NODE_MOUNT_CLOSER_H

#include "fs/mount/calls/handles.h"
#include "fs/mount/inside.h"
#include "fs/mountd/closer.h"
#include "fs/mountd/signals.h"

/* Loop only. `creator` is the process that has made the mount, or 0 if that is the node or unknown. */
void mount_closer_init(struct node_mount *mount, pid_t creator);
void mount_closer_close(struct node_mount *mount);

/* The fate is never HIDDEN: a process whose death nobody can see counts as one that has exited. */
struct mountd_closer mount_closer_examine(struct node_mount *mount, pid_t closer, pid_t opener);
/* Whether the caller of any request certainly belongs to the opener's process. */
bool mount_closer_is_opener(struct node_mount *mount, pid_t caller, pid_t opener);
/* Whether its process has opened a file in the mount that is still open. False if that is unknown. */
bool mount_closer_has_files(struct node_mount *mount, pid_t caller);
/* The pending signals of a thread whose request was interrupted. The loop may call this too. */
enum mountd_signals mount_closer_find_signals(const struct node_mount *mount, pid_t thread);
/* Closes the file in /proc that the mount keeps for its last closer. The loop may call this too. */
void mount_closer_forget(struct node_mount *mount);

/* In ascending order of certainty. */
enum mount_copy {
    MOUNT_COPY_NONE,
    /* The node cannot see the process, or the descriptor may belong to another mount of the volume. */
    MOUNT_COPY_POSSIBLE,
    MOUNT_COPY_CERTAIN,
};

/* For each FLUSH, so that mount_closer_find_copy knows which opens their own process has closed. */
void mount_closer_note_flush(struct node_mount *mount, uint64_t open, pid_t thread);
/* Whether the thread's process still has a descriptor of that open. A shell closes a copy of the descriptor after
 * each redirection, and NumPy after each array. /proc does not tell which open a descriptor belongs to. So there is a
 * copy if the process has more descriptors with that access than its other opens of the file explain. */
enum mount_copy mount_closer_find_copy(struct node_mount *mount, const struct mount_inode *inode,
                                       uint64_t open, pid_t thread);

#endif
