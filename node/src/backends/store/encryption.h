/* Finds out whether what is written to a directory reaches the disk encrypted. What cannot be proved counts as unencrypted,
 * such as encryption by the drive or by a cloud provider. Any thread. */
#ifndef NODE_STORE_ENCRYPTION_H
#define NODE_STORE_ENCRYPTION_H

#include <stdbool.h>

enum node_encryption { NODE_ENCRYPTION_NONE, NODE_ENCRYPTION_FSCRYPT, NODE_ENCRYPTION_DM_CRYPT };

/* path is a file or a directory. If both kinds apply, the result is FSCRYPT. */
enum node_encryption node_encryption_detect(const char *path);
/* Whether every path from a block device down to a disk passes through dm-crypt. device is its directory in sysfs. */
bool node_encryption_covers_device(const char *device);

#endif
