/* twins: a file that is equal in several trees of a tag has one inode below all their @TREE paths (versions.h), and so one page cache.
 *
 * The table of inodes treats such a file as a link object without an id. An open file keeps its tree from expiring, but the kernel
 * does not say by which name it opens an inode. It may therefore not cache the names of a twin, and a handle counts for each name
 * that was looked up shortly before its open. Any thread. */
#ifndef NODE_MOUNT_TWINS_H
#define NODE_MOUNT_TWINS_H

#include "fs/mount/calls/handles.h"

/* Whether the entry becomes a twin below @TREE. */
bool mount_twins_accepts(const struct replica_entry *entry);
/* Makes such a file a twin. number does not depend on its tree. */
void mount_twins_make(const struct node_mount *mount, uint64_t number, struct mount_found *found);
/* The lock of inodes is held. Calls mount_versions_note_use for each tree in which any handle may have been opened. */
void mount_twins_note_use(struct node_mount *mount, struct mount_handle *handle);

#endif
