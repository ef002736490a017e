/* shared_rest: completes a commit of a whole shared view. Only the mount knows which files were merely appended to, and only it
 * can merge them. So such a commit leaves out every file whose data another node has changed too, and the mount then commits
 * each of them as its close would. Loop only. */
#ifndef NODE_MOUNT_SHARED_REST_H
#define NODE_MOUNT_SHARED_REST_H

#include "fs/mount/inside.h"

/* Returns the shared mount that can merge the view's files, or NULL. */
struct node_mount *mount_shared_rest_find(const struct node_mounts *mounts, const struct replica_id *view);
/* `done` gets the first failure, and may be called before this returns. */
void mount_shared_rest_commit(struct node_mounts *mounts, const struct replica_id *view,
                              void (*done)(void *context, int code), void *context);
/* A rename commits the files that it moves, and cannot merge them either. This commits the mergeable files at or below the
 * path beforehand. `done` is as above. */
void mount_shared_rest_commit_logs(struct node_mount *mount, struct replica_path path,
                                   void (*done)(void *context, int code), void *context);

#endif
