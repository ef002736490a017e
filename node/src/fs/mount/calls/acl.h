/* acl: POSIX access control lists, as the kernel hands them over in the extended attributes below. The kernel checks
 * them; here mode and list are kept in step, and new files get what their directory says. Pure. */
#ifndef NODE_MOUNT_ACL_H
#define NODE_MOUNT_ACL_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define MOUNT_ACL_ACCESS  "system.posix_acl_access"
#define MOUNT_ACL_DEFAULT "system.posix_acl_default" /* of a directory: for what is made in it */

/* The permission bits that a list means; *ret_is_mode: they say all that it does. Errors: INVALID. */
int mount_acl_read(const uint8_t *acl, size_t n, uint32_t *ret_mode, bool *ret_is_mode);
/* chmod(2): the list becomes what mode says. acl was read without an error. */
void mount_acl_set_mode(uint8_t *acl, size_t n, uint32_t mode);
/* A directory's default list becomes the list of what is made in it, with a mode that its maker has asked for: neither
 * allows more than the other. */
void mount_acl_inherit(uint8_t *acl, size_t n, uint32_t *mode);

#endif
