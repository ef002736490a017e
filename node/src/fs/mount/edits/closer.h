/* closer: what the node can find out about a program that closes a descriptor (fs/mountd/closer.h).
 *
 * Any thread but the loop. A process that executes a program holds a lock that /proc waits for, and may itself
 * be waiting for the loop. */
#ifndef NODE_MOUNT_CLOSER_H
#define NODE_MOUNT_CLOSER_H

#include "fs/mount/inside.h"
#include "fs/mountd/closer.h"

/* The fate is never HIDDEN: a process whose death nobody can see counts as one that has exited. */
struct mountd_closer mount_closer_examine(struct node_mount *mount, pid_t closer, pid_t opener);
/* Closes the file in /proc that the mount keeps for its last closer. The loop may call this too. */
void mount_closer_forget(struct node_mount *mount);

/* In ascending order of certainty. */
enum mount_copy {
    MOUNT_COPY_NONE,
    /* The node cannot see the process, or the descriptor may belong to another mount of the volume. */
    MOUNT_COPY_POSSIBLE,
    MOUNT_COPY_CERTAIN,
};

/* Whether the thread's process can still write to the file. A shell closes a copy of the descriptor after each
 * redirection, and NumPy after each array. */
enum mount_copy mount_closer_find_copy(struct node_mount *mount, const struct mount_inode *inode,
                                       pid_t thread);

#endif
