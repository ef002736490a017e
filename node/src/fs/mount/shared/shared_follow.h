/* shared_follow: uncommitted writes whose file another node has renamed, replaced or removed (*displaced* writes,
 * replica/view_select.h). They move to the file's new path. If the file is gone, they are discarded as after a local unlink,
 * and that is reported. Loop only. */
#ifndef NODE_MOUNT_SHARED_FOLLOW_H
#define NODE_MOUNT_SHARED_FOLLOW_H

#include "fs/mount/shared/shared.h"

#include "replica/view_select.h"

#define MOUNT_SHARED_CYCLE_MAX 16 /* written files that can exchange their names; more stay BUSY */

/* One for each file with uncommitted writes. It begins zeroed, except for the inode. */
struct mount_shared_follow {
    struct mount_inode *inode;
    char *last_path;               /* at which a commit has had the file; owned, may be NULL */
    struct replica_view_base base; /* of writes that have moved; the view cannot find it at their new path */
    bool is_lost;                  /* Written data has been discarded. */
    bool has_moved;   /* Its writes have a new path, perhaps by another file's call. The owner clears this. */
    uint64_t blocker; /* after BUSY: the identity of the file whose writes are in the way */
    /* private */
    struct mount_shared_waiter *waiter;
    struct replica_path path;
    bool has_data; /* that would be lost */
    char *new_path;
    struct mount_shared_follow *next_moved; /* a ring of the files that have a new_path */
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
/* If an edit has just moved the file's writes, this gives the inodes their new names. The owner calls it before it uses or frees
 * `follow`, because the edit's answer may come after that of its own request. */
void mount_shared_follow_finish_move(struct node_mount *mount, struct mount_shared_follow *follow);

/* shared_follow_commit.c */
/* A commit has a file with that identity at the path. */
void mount_shared_files_note_path(struct node_mount *mount, uint64_t identity, struct replica_path path);
/* Returns NULL if no file with that identity has uncommitted writes. */
struct mount_shared_follow *mount_shared_files_find_follow(struct node_mount *mount, uint64_t identity);
/* Whether the file's writes have been discarded. */
bool mount_shared_files_is_lost(struct node_mount *mount, const struct mount_inode *inode);
/* The base of the file's writes if they have moved; otherwise its kind is 0. */
struct replica_view_base mount_shared_files_moved_base(struct node_mount *mount,
                                                       const struct mount_inode *inode);

#endif
