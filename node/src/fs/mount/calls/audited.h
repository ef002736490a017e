/* A mount's records in the audit log. The kernel sends every open, even if it has cached the file or reads it by passthrough,
 * because no mount ever answers an open with ENOSYS. Any thread. */
#ifndef NODE_MOUNT_AUDITED_H
#define NODE_MOUNT_AUDITED_H

#include "fs/mount/edits/edit.h"

/* Both return 0, or the code with which the request must fail. `access` may be NULL. */
int mount_audited_inode(fuse_req_t req, const struct mount_inode *inode, const char *event,
                        const char *access);
int mount_audited_edit(const struct mount_edit *edit);

/* The access of an open: "read", "write" or "read-write". */
const char *mount_audited_access(const struct fuse_file_info *info);

#endif
