/* shown: what a view shows at a path, and how the kernel is told. */
#ifndef NODE_MOUNT_SHOWN_H
#define NODE_MOUNT_SHOWN_H

#include "fs/mount/inside.h"

/* picture.c */
/* Loop only. The view as it is now, from here on. Errors: NOTFOUND (the view is closed), NOMEM: the old one
 * stays. */
int mount_picture_publish(struct node_mount *mount);
void mount_picture_withdraw(struct node_mount *mount);
/* A reader for a moment. */
struct mount_reader {
    struct mount_picture *picture;
    struct replica_view *view;
    struct replica_path path; /* points into text */
    char text[REPLICA_PATH_MAX + 1];
};
/* Returns a reader of the newest picture, or of mount->ahead, and the path that an inode, or `name` in it, has there.
 * Errors: CANCELLED (there is no such picture), those of mount_inodes_path and replica_view_reader_new. */
int mount_picture_read_at(struct node_mount *mount, const struct mount_inode *inode, const char *name,
                          bool is_ahead, struct mount_reader *ret_reader);
void mount_picture_read_end(struct mount_reader *reader);

/* edited.c */
/* An app has changed the view by what that step has written, and the picture shows it. Ends the change (cache.h) that
 * node_mounts_edited has begun. log NULL: nothing was written. Loop only. */
void mount_edited_tell(struct node_mount *mount, const struct replica_kv_batch *log);

/* attributes.c */
/* What every inode's found has for a name of bytes (replica/entry.h). volume: salts it. */
uint64_t mount_attributes_hash_blob(const struct replica_id *volume, const struct replica_blob *blob);
uint64_t mount_attributes_hash_object(const struct replica_id *volume, const struct replica_id *object);
/* A number that no other file has, for the file that this request creates. */
uint64_t mount_attributes_new_identity(const struct node_mount *mount, uint64_t request);
int mount_attributes_errno(int code);
/* What was looked up at path, below the mount's root. */
void mount_attributes_of_version(struct node_mount *mount, struct replica_path path,
                                 const struct replica_version *version, struct mount_found *ret_found);
/* Of an inode, as fstat(2) and stat(2) show it. */
void mount_attributes_stat(struct node_mount *mount, struct mount_inode *inode, struct stat *ret_status);
/* For an answer that gives an inode that name. term: mount_cache_term from before the name was looked up. */
void mount_attributes_entry(struct node_mount *mount, struct mount_inode *inode, const char *name,
                            uint64_t term, struct fuse_entry_param *ret_entry);
/* For one that only names it: its number and kind. */
void mount_attributes_brief(const struct mount_inode *inode, struct fuse_entry_param *ret_entry);

/* lookup.c; all of it by the newest picture */
/* What is shown where an inode is; its found is brought up to date. version may be NULL. Errors: STALE: it has no name any
 * more, or another version of its file is there. */
int mount_lookup_at(struct node_mount *mount, struct mount_inode *inode, struct replica_version *version);
/* Loop only. The same, and the path at which the inode was found. ret_text: REPLICA_PATH_MAX + 1 bytes. Errors also:
 * NOTFOUND (the inode was unlinked in this view). */
int mount_lookup_locate(struct node_mount *mount, struct mount_inode *inode, struct replica_version *version,
                        char *ret_text, struct replica_path *ret_path);
/* Whether the kernel must drop a known name, because the newest picture, or mount->ahead, shows something else there.
 * Unless is_ahead, a name that now has a file with hard links is also bound to it, which passes its locks on. */
bool mount_lookup_is_outdated(struct node_mount *mount, struct mount_inode *parent, const char *name,
                              bool is_ahead);
/* Whether the newest picture, or mount->ahead, may show something under a name that was missing. */
bool mount_lookup_has_come(struct node_mount *mount, struct mount_inode *parent, const char *name,
                           bool is_ahead);
/* Call this before binding what was found. If another node has renamed the file, its inode gives up the old name. */
void mount_lookup_follow_rename(struct node_mount *mount, const struct mount_inode *parent, const char *name,
                                const struct mount_found *found);
/* The inode at a path, with one user more, whether or not the kernel knows it. NULL: there is none, or no memory. */
struct mount_inode *mount_lookup_path(struct node_mount *mount, struct replica_path path);
/* Whether another node has removed the directory of a shared mount, so that calls in it fail with ESTALE. */
static inline bool mount_lookup_is_gone(const struct node_mount *mount, const struct mount_inode *directory)
{
    return mount->options.shared && directory->standing == MOUNT_STALE;
}
/* mount_lookup_at for a request: if it fails, that is answered. */
int mount_lookup_for(fuse_req_t req, fuse_ino_t number, struct replica_version *version);
/* What a directory has under that name, for the kernel to be told: it counts one lookup more. Errors: an errno. */
int mount_lookup_in(struct node_mount *mount, struct mount_inode *parent, const char *name,
                    struct mount_inode **ret_inode);

/* xattr.c */
bool mount_xattr_has_any(const struct replica_entry *entry); /* that programs can see */
/* NODE_MOUNT_INODE_XATTR of a file or directory, or 0. */
uint64_t mount_xattr_identity(const struct replica_entry *entry);
/* The entry's attributes point into `xattrs` afterwards. An entry without room for one more stays as it is. */
void mount_xattr_set_identity(struct replica_entry *entry, uint64_t identity, struct replica_buffer *xattrs);
bool mount_xattr_has_acl(const struct replica_entry *entry);
/* Whether what is made in a directory gets an access control list from it. */
bool mount_xattr_gives_acl(const struct replica_entry *directory);

#endif
