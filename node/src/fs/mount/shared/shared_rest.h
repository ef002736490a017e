/* shared_rest: completes a commit of a whole shared view. Only the mount knows what was written to each file, and only it
 * can merge them. So such a commit leaves out every file whose data another node has changed too, and the mount then commits
 * each of them as its close would. Loop only. */
#ifndef NODE_MOUNT_SHARED_REST_H
#define NODE_MOUNT_SHARED_REST_H

#include "fs/mount/inside.h"

/* Returns the shared mount that can merge the view's files, or NULL. */
struct node_mount *mount_shared_rest_find(const struct node_mounts *mounts, const struct replica_id *view);
/* `done` gets the first failure, and may be called before this returns. */
void mount_shared_rest_commit(struct node_mounts *mounts, const struct replica_id *view, bool spares_saves,
                              void (*done)(void *context, int code), void *context);

/* A rename, an exchange or a link commits the files at or below its paths, and cannot merge them either. */
struct mount_shared_moved {
    struct replica_path paths[2];
    size_t n;
};
/* Commits these files beforehand, except the saves that can move along uncommitted. `moved` is borrowed for the call, and `done` is as above. */
void mount_shared_rest_commit_moved(struct node_mount *mount, const struct mount_shared_moved *moved,
                                    void (*done)(void *context, int code), void *context);
/* In the edit. Errors: CONFLICT (one of these files would replace another node's version), CORRUPT, IO, NOMEM. */
int mount_shared_rest_check_moved(struct node_mount *mount, struct replica_view *view,
                                  const struct mount_shared_moved *moved);

#endif
