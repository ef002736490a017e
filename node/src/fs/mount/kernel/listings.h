/* listings: the directory listings that the kernel caches in a read-only mount (FOPEN_CACHE_DIR).
 *
 * The kernel keeps a listing in the directory's pages, and uses it once a handle has read to the end. If a page is gone, it
 * asks the node again, even in the middle of a listing (fuse_readdir_cached in fs/fuse/readdir.c). Its offsets count names, so
 * they mean something else after a change. Three rules keep each listing right:
 *
 *   1. Only one open handle of a directory, its *lister*, uses the pages. No handle can thus meet the offsets of another one.
 *   2. The pages stay only if the lister has read all names at once, in the term of its open (cache.h). An open in a later
 *      term drops them, and so does an invalidation while a lister is open.
 *   3. A lister starts with a copy of these names as its position (handles.h), so the node can continue after any of them.
 *
 * Any thread. The functions take the lock of inodes, unless a comment says otherwise. */
#ifndef NODE_MOUNT_LISTINGS_H
#define NODE_MOUNT_LISTINGS_H

#include "fs/mount/calls/handles.h"

/* Sets the flags for the reply to the directory's open. */
void mount_listings_open(struct node_mount *mount, struct mount_handle *handle, struct fuse_file_info *info);
/* Call this before the reply that ends a listing. is_whole: the handle's position has all names of the directory. */
void mount_listings_end(struct node_mount *mount, struct mount_handle *handle, bool is_whole);

/* The lock is held for these three. A handle of the last node counts as a lister, because it may be one. */
void mount_listings_restore(struct node_mount *mount, struct mount_handle *handle);
void mount_listings_close(struct mount_handle *handle);
bool mount_listings_are_in_use(const struct mount_inode *directory);

#endif
