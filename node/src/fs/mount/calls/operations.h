/* operations: what the kernel asks, as libfuse hands it on. Each answers its request, at once or later. */
#ifndef NODE_MOUNT_OPERATIONS_H
#define NODE_MOUNT_OPERATIONS_H

#include "fs/mount/inside.h"

/* lookup.c */
void mount_lookup_on_lookup(fuse_req_t req, fuse_ino_t parent, const char *name);
/* The same. With opens_release, a missing release is asked for (snapshot/versions.h). */
void mount_lookup_reply(fuse_req_t req, fuse_ino_t parent_number, const char *name, bool opens_release);
void mount_lookup_on_forget(fuse_req_t req, fuse_ino_t number, uint64_t lookups);
void mount_lookup_on_forget_multi(fuse_req_t req, size_t n, struct fuse_forget_data *forgets);
void mount_lookup_on_getattr(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info);
void mount_lookup_on_readlink(fuse_req_t req, fuse_ino_t number);
void mount_lookup_on_statfs(fuse_req_t req, fuse_ino_t number);

/* directory.c */
void mount_directory_on_opendir(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info);
void mount_directory_on_readdir(fuse_req_t req, fuse_ino_t number, size_t size, off_t offset,
                                struct fuse_file_info *info);
void mount_directory_on_readdirplus(fuse_req_t req, fuse_ino_t number, size_t size, off_t offset,
                                    struct fuse_file_info *info);

/* file.c */
void mount_file_on_open(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info);
void mount_file_on_read(fuse_req_t req, fuse_ino_t number, size_t size, off_t offset,
                        struct fuse_file_info *info);
void mount_file_on_release(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info);
void mount_file_on_lseek(fuse_req_t req, fuse_ino_t number, off_t offset, int whence,
                         struct fuse_file_info *info);

/* xattr.c */
void mount_xattr_on_getxattr(fuse_req_t req, fuse_ino_t number, const char *name, size_t size);
void mount_xattr_on_listxattr(fuse_req_t req, fuse_ino_t number, size_t size);
void mount_xattr_on_setxattr(fuse_req_t req, fuse_ino_t number, const char *name, const char *value, size_t n,
                             int flags);
void mount_xattr_on_removexattr(fuse_req_t req, fuse_ino_t number, const char *name);

/* write.c */
void mount_write_on_write(fuse_req_t req, fuse_ino_t number, const char *data, size_t n, off_t offset,
                          struct fuse_file_info *info);
void mount_write_on_fallocate(fuse_req_t req, fuse_ino_t number, int mode, off_t offset, off_t n,
                              struct fuse_file_info *info);
void mount_write_on_fsync(fuse_req_t req, fuse_ino_t number, int data_only, struct fuse_file_info *info);
void mount_write_on_fsyncdir(fuse_req_t req, fuse_ino_t number, int data_only, struct fuse_file_info *info);

/* copy.c */
void mount_copy_on_copy_file_range(fuse_req_t req, fuse_ino_t source_number, off_t source_offset,
                                   struct fuse_file_info *source_info, fuse_ino_t target_number,
                                   off_t target_offset, struct fuse_file_info *target_info, size_t n,
                                   int flags);

/* lock_calls.c */
void mount_lock_calls_on_setlk(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info,
                               struct flock *lock, int waits);
void mount_lock_calls_on_getlk(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info,
                               struct flock *lock);
void mount_lock_calls_on_flock(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info, int operation);
void mount_lock_calls_on_flush(fuse_req_t req, fuse_ino_t number, struct fuse_file_info *info);

/* names.c */
void mount_names_on_mkdir(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode);
void mount_names_on_symlink(fuse_req_t req, const char *target, fuse_ino_t parent, const char *name);
void mount_names_on_mknod(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode, dev_t device);
void mount_names_on_create(fuse_req_t req, fuse_ino_t parent, const char *name, mode_t mode,
                           struct fuse_file_info *info);
void mount_names_on_unlink(fuse_req_t req, fuse_ino_t parent, const char *name);
void mount_names_on_rmdir(fuse_req_t req, fuse_ino_t parent, const char *name);
void mount_names_on_rename(fuse_req_t req, fuse_ino_t parent, const char *name, fuse_ino_t new_parent,
                           const char *new_name, unsigned flags);
void mount_names_on_link(fuse_req_t req, fuse_ino_t number, fuse_ino_t parent, const char *name);

/* change.c */
void mount_change_on_setattr(fuse_req_t req, fuse_ino_t number, struct stat *status, int what,
                             struct fuse_file_info *info);

#endif
