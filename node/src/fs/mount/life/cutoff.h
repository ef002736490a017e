/* cutoff: a stopping node ends a mount in which programs may still be saving files.
 *
 * Unlike a rewrite, a new file has no mark in the view, because that would cost every small file another edit.
 * It gets the mark here, so that the last commit sets it aside (replica/view_unfinished.h). Loop only. */
#ifndef NODE_MOUNT_CUTOFF_H
#define NODE_MOUNT_CUTOFF_H

#include "fs/mount/inside.h"

/* Ends the session, unless it has ended already. Returns whether that has interrupted a save.
 * `done` is called when the view is ready for its last commit, possibly before this function returns. */
bool mount_cutoff_end_session(struct node_mount *mount, void (*done)(struct node_mounts *mounts));

#endif
