/* cache: what the kernel may cache of a mount, and when it must drop that.
 *
 * The kernel caches names and attributes for a day, and keeps them right as long as changes go through it. Reloads and
 * applications that use the API change the view without it. For those, the node invalidates exactly the cached names that
 * now lead elsewhere: dropping a name also detaches whatever is mounted there, and breaks getcwd(3) below it.
 *
 * A reply may be under way while the view changes. Each request therefore notes the *term* before it reads a picture.
 * Every change ends the term, and a reply from an ended term is not cacheable. A cacheable reply has thus put its name
 * into the inode table before the change began, where the invalidation finds it.
 *
 * A *change in place* gives an inode other attributes without the kernel. Invalidating them is not enough: the kernel marks
 * attributes as valid before it stores those of a reply (fuse_change_attributes_common in fs/fuse/inode.c), and stat(2)
 * reads them without a lock, so a second thread can get the old ones. The first replies after such a change are therefore
 * not cacheable. Since Linux 6.13, even those briefly revive the previous validity. If the entry has changed, the inode's
 * names are therefore expired too: each thread then makes its own lookup, which takes the lock.
 *
 * A shared mount lets the kernel cache only pages (shared.h), unless it has a cache time (shared_dentries.h).
 *
 * Missing names follow the same rules, with a table of their own (inodes_missing.h). listings.h has the rules for listings.
 *
 * Aliases (replica/map.h) are never cached, because they come and go with changes at other paths. So does the link count of a file with hard links. Its
 * attributes are therefore cached only while the file is uncommitted, and every change invalidates them. */
#ifndef NODE_MOUNT_CACHE_H
#define NODE_MOUNT_CACHE_H

#include "fs/mount/inside.h"
#include "replica/delta.h"

/* Any thread. 0: the view is changing, and nothing may be cached. */
uint64_t mount_cache_term(const struct node_mount *mount);
/* Any thread. For how many seconds the kernel may cache a name, or attributes, that were looked up in that term. To be
 * asked once per reply, after the attributes have been read. */
double mount_cache_name_s(struct node_mount *mount, uint64_t term, const struct mount_inode *inode,
                          const char *name);
double mount_cache_attributes_s(struct node_mount *mount, uint64_t term, struct mount_inode *inode);
/* The same for a name that the directory does not have. */
double mount_cache_missing_s(struct node_mount *mount, uint64_t term, const struct mount_inode *parent,
                             const char *name);

/* Loop only. The view is about to change without the kernel. Calls may overlap. */
void mount_cache_begin_change(struct node_mount *mount);
/* During a change: appends the inodes that must be invalidated whichever paths it touches. mount_cache_end_change does this
 * itself. */
void mount_cache_take_linked(struct node_mount *mount, struct replica_buffer *numbers);
/* The picture shows the change, which has touched these inodes (mount_inodes_cached_path; borrowed; NULL: any).
 * node_mounts_wait tells when they have been invalidated. */
void mount_cache_end_change(struct node_mount *mount, const struct replica_buffer *numbers);

/* invalidate.c. On a worker, compares inodes (copied; NULL: all) with the newest picture, or with mount->ahead. The kernel
 * drops the attributes of all of them, and the names that differ or have come. Then `done` is called on the loop, never from within
 * this call. Errors: NOMEM, CANCELLED (the node is stopping); `done` is not called then. */
int mount_invalidate(struct node_mount *mount, const struct replica_buffer *numbers, bool is_ahead,
                     void (*done)(void *context), void *context);

/* anchor.c. Loop only. Marks the directories that a reload must leave in place, and appends to `numbers` those to check. */
void mount_anchor_update(struct node_mount *mount, struct replica_buffer *numbers);

/* reload.c. Loop only. If a reload is being prepared, makes a new picture show the view after it. */
bool mount_reload_is_prepared(const struct node_mount *mount);
void mount_reload_advance(struct node_mount *mount, struct replica_view_picture *picture);
/* Visits the ops of the commits from the mount's snapshot up to `after`. False: they are too many, or cannot be read. */
struct mount_reload_visitor {
    int (*visit)(void *context, const struct replica_op *op);
    void *context;
    uint64_t visited;         /* Commits up to this apply_seq are skipped. */
    struct replica_id commit; /* that has the op; set for each visit */
};
bool mount_reload_each_op(const struct node_mount *mount, uint64_t after,
                          struct mount_reload_visitor *visitor);
/* If the op gives a name to a link object, appends that object to the list for mount_inodes_ctime_linked. */
void mount_reload_note_link(const struct node_mount *mount, const struct replica_op *op,
                            struct replica_buffer *objects);

#endif
