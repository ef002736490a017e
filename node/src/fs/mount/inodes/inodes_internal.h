/* The inside of inodes, shared by inodes*.c. For all here the lock is held: whoever changes a table asserts it.
 *
 *   inodes.c         how long they live; their paths
 *   inodes_tables.c  finding them
 *   inodes_bind.c    what was looked up
 *   inodes_names.c   what programs do with names
 *   inodes_ctime.c   change times
 *   inodes_lineage.c which versions of a file share their locks
 *   inodes_saved.c   saving and restoring them
 *   inodes_cached.c  what the kernel may have cached
 *   inodes_missing.c the names that it may have cached as missing */
#ifndef NODE_MOUNT_INODES_INTERNAL_H
#define NODE_MOUNT_INODES_INTERNAL_H

#include "fs/mount/inodes/inodes.h"
#include "platform/process/lock.h"

/* For assertions: whether an inode cannot go meanwhile, since the kernel knows it or somebody here holds it. */
static inline bool inodes_is_held(const struct mount_inode *inode)
{
    return inode->lookups > 0 || inode->users > 0;
}

/* inodes_tables.c */
/* NULL: there is none. */
struct mount_inode *inodes_tables_find_number(struct mount_inodes *inodes, uint64_t number);
struct mount_name *inodes_tables_find_name(struct mount_inodes *inodes, const struct mount_inode *parent,
                                           const char *text, size_t n);
/* Where those begin that may be it: by number, by the bytes of a draft, by what linked names have in common. */
struct mount_inode **inodes_tables_number_bucket(struct mount_inodes *inodes, uint64_t number);
struct mount_name **inodes_tables_name_bucket(struct mount_inodes *inodes, uint64_t parent, const char *name,
                                              size_t n);
struct mount_inode **inodes_tables_draft_bucket(struct mount_inodes *inodes, uint64_t bytes);
struct mount_inode **inodes_tables_object_bucket(struct mount_inodes *inodes, uint64_t object);
void inodes_tables_place(struct mount_inodes *inodes, struct mount_inode *inode);
void inodes_tables_place_name(struct mount_inodes *inodes, struct mount_name *name);
/* By what inode->found says. */
void inodes_tables_add_draft(struct mount_inodes *inodes, struct mount_inode *inode);
void inodes_tables_remove_draft(struct mount_inodes *inodes, struct mount_inode *inode);
void inodes_tables_add_object(struct mount_inodes *inodes, struct mount_inode *inode);
void inodes_tables_remove_object(struct mount_inodes *inodes, struct mount_inode *inode);
/* Before one more comes. */
void inodes_tables_grow(struct mount_inodes *inodes);
/* For a walk over all buckets that has come to this one: lets its cache misses overlap. */
void inodes_tables_prefetch(const struct mount_inodes *inodes, size_t bucket);

/* inodes_bind.c */
/* Whether what was found is that inode: the same directory, or the same bytes by whichever of their names. A file may gain a
 * link object, but one with another object, or none, is a copy. */
bool inodes_bind_is_same(const struct mount_inode *inode, const struct mount_found *found);

/* inodes_cached.c */
/* Notes a change in place (cache.h) if `found` has other attributes than the inode. */
void inodes_cached_compare(struct mount_inode *inode, const struct mount_found *found);
/* Drops a name without the kernel's knowledge. */
void inodes_cached_drop(struct mount_inodes *inodes, struct mount_name *name);

/* inodes_missing.c */
/* These two append the numbers of records. */
void inodes_missing_list_one(const struct mount_inodes *inodes, const struct mount_inode *parent,
                             struct replica_path name, struct replica_buffer *numbers);
void inodes_missing_list_all(const struct mount_inodes *inodes, struct replica_buffer *numbers);
void inodes_missing_write_all(struct mount_inodes *inodes);
/* from: a record_missing from its time on. Errors: CORRUPT, NOMEM. */
int inodes_missing_restore(struct mount_inodes *inodes, const struct mount_inode *parent,
                           struct mount_record *from);
void inodes_missing_close(struct mount_inodes *inodes);

/* inodes_lineage.c */
/* A name of `old` leads to `new` from now on, without the kernel's doing. */
void inodes_lineage_replace(struct mount_inodes *inodes, struct mount_inode *old, struct mount_inode *new);
/* The same for a file with hard links that is found under a name which had no inode. */
void inodes_lineage_follow_link(struct mount_inodes *inodes, struct mount_inode *new);
/* Makes `old` an elder if it is open, and `new` the newest inode. lineage NULL: one is started if `old` is open. */
void inodes_lineage_join(struct mount_inodes *inodes, struct mount_lineage *lineage, struct mount_inode *old,
                         struct mount_inode *new);
/* For each inode when the whole table is freed. */
void inodes_lineage_close(struct mount_inodes *inodes, const struct mount_inode *inode);

/* inodes_saved.c */
void inodes_saved_name(struct mount_inodes *inodes, const struct mount_name *name, bool exists);
void inodes_saved_reload(struct mount_inodes *inodes, const struct mount_reloaded *reload);

/* inodes_ctime.c */
void inodes_ctime_add_reload(struct mount_inodes *inodes, const struct mount_reloaded *reload);
/* The change time of an inode that is about to be created for this version. */
int64_t inodes_ctime_first(const struct mount_inodes *inodes, const struct mount_found *found);
/* A known name has been compared with the newest picture. */
void inodes_ctime_check_link(const struct mount_inodes *inodes, struct mount_name *name, bool is_gone);
/* The inode has been found under a name that the table lacked. */
void inodes_ctime_find_link(const struct mount_inodes *inodes, struct mount_inode *inode,
                            const struct mount_found *found);
/* Whether `found` shows a change of the inode's attributes. */
bool inodes_ctime_is_changed(const struct mount_inode *inode, const struct mount_found *found);
/* Advances the inode's change time if `found`, which is about to replace inode->found, shows a change. */
void inodes_ctime_refresh(const struct mount_inodes *inodes, struct mount_inode *inode,
                          const struct mount_found *found);

/* inodes.c */
/* Errors: NOMEM. */
int inodes_add_name(struct mount_inodes *inodes, struct mount_inode *parent, const char *text, size_t n,
                    struct mount_inode *inode);
void inodes_drop_name(struct mount_inodes *inodes, struct mount_name *name);
/* Its file is closed by the caller, without the lock. */
void inodes_free_if_unused(struct mount_inodes *inodes, struct mount_inode *inode);

#endif
