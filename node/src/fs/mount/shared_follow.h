/* shared_follow: uncommitted writes whose file another node has renamed, replaced or removed (*displaced* writes,
 * replica/view_select.h). They move to the file's new path. If the file is gone, they are discarded as after a local unlink,
 * and that is reported. Loop only. */
#ifndef NODE_MOUNT_SHARED_FOLLOW_H
#define NODE_MOUNT_SHARED_FOLLOW_H

#include "fs/mount/shared.h"

#include "replica/view_select.h"

/* One for each file with uncommitted writes. It begins zeroed. */
struct mount_shared_follow {
    char *last_path;           /* at which a commit has had the file; owned, may be NULL */
    struct replica_view_base base; /* of writes that have moved; the view cannot find it at their new path */
    bool is_lost;              /* Written data has been discarded. */
    /* private */
    struct mount_shared_waiter *waiter;
    struct replica_path path;
    bool has_data; /* that would be lost */
    char *new_path;
};

/* Lock of inodes held. The number by which the volume knows the file. */
static inline uint64_t mount_shared_follow_identity(const struct mount_inode *inode)
{
    return inode->found.identity != 0 ? inode->found.identity : inode->found.number;
}

/* Whether the view has displaced writes of the inode at the path. */
bool mount_shared_follow_is_due(struct node_mount *mount, const struct mount_inode *inode,
                                struct replica_path path);
/* Finds such a path for an inode without a name. Errors: STALE (there is none). */
int mount_shared_follow_find(struct node_mount *mount, const struct mount_inode *inode, char *ret_text,
                             struct replica_path *ret_path);
/* Moves or discards the writes. After 0 or AGAIN the caller publishes again. Errors: STALE (follow->is_lost), BUSY (the new
 * path has other uncommitted writes; these are kept). The caller keeps the mount, the inode and the path. */
void mount_shared_follow_begin(struct mount_shared_follow *follow, struct node_mount *mount,
                               struct mount_inode *inode, struct replica_path path,
                               struct mount_shared_waiter *waiter);

/* shared_files.c */
/* A commit has a file with that identity at the path. */
void mount_shared_files_note_path(struct node_mount *mount, uint64_t identity, struct replica_path path);
/* Whether the file's writes have been discarded. */
bool mount_shared_files_is_lost(struct node_mount *mount, const struct mount_inode *inode);
/* The base of the file's writes if they have moved; otherwise its kind is 0. */
struct replica_view_base mount_shared_files_moved_base(struct node_mount *mount,
                                                       const struct mount_inode *inode);

#endif
