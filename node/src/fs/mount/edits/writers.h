/* Who has written to a mount. A commit that no client has asked for, such as a background commit, names that user. */
#ifndef NODE_MOUNT_WRITERS_H
#define NODE_MOUNT_WRITERS_H

#include "fs/mount/mount.h"

#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>

/* Each field is 0 for nobody, a uid plus 1, or UINT64_MAX for several users. The struct begins as zeros. */
struct mount_writers {
    _Atomic uint64_t recent; /* since the latest commit was requested */
    uint64_t taken;          /* of the changes that this commit publishes; loop only */
    bool is_published;
};

/* Any thread. */
void mount_writers_note(struct mount_writers *writers, uint32_t uid);

/* These are for the loop, and ignore a view that is not mounted. node_mounts_take_writer is called for each commit request. It
 * returns the user who made the unpublished changes, or `fallback` if there are several or none is known. */
uint32_t node_mounts_take_writer(struct node_mounts *mounts, const struct replica_id *view,
                                 uint32_t fallback);
void node_mounts_note_writer(struct node_mounts *mounts, const struct replica_id *view, uint32_t uid);
void node_mounts_note_published(struct node_mounts *mounts, const struct replica_id *view);

#endif
