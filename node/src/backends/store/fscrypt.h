/* The kernel's interface to fscrypt, with version 2 policies (Documentation/filesystems/fscrypt.rst). None of it needs
 * privileges. Descriptors are borrowed. The functions return 0, or -1 with errno set. Any thread. */
#ifndef NODE_STORE_FSCRYPT_H
#define NODE_STORE_FSCRYPT_H

#include <stdbool.h>
#include <stdint.h>

#define STORE_FSCRYPT_KEY_SIZE 64

/* The kernel's name for a master key, which it derives from the key. */
struct store_fscrypt_id {
    uint8_t bytes[16];
};

/* Whether fscrypt is enabled on the file system of fd. */
bool store_fscrypt_is_supported(int fd);

/* Adds a master key to the file system of fd. */
int store_fscrypt_add_key(int fd, const uint8_t key[STORE_FSCRYPT_KEY_SIZE], struct store_fscrypt_id *ret_id);
/* Removes the key, which syncs the file system and drops the decrypted pages. A key that is absent counts as removed.
 * EBUSY: files that are open stay readable. EUSERS: another user has added the key too, and the caller is not root. */
int store_fscrypt_remove_key(int fd, const struct store_fscrypt_id *id);
bool store_fscrypt_has_key(int fd, const struct store_fscrypt_id *id);

/* Encrypts an empty directory, or confirms that it has this policy already. EEXIST: it has another one. ENOTEMPTY. */
int store_fscrypt_set_policy(int directory, const struct store_fscrypt_id *id);
/* Finds the key of the directory `name` in parent. ENODATA: it has no version 2 policy. */
int store_fscrypt_get_policy(int parent, const char *name, struct store_fscrypt_id *ret_id);
/* Whether a file or directory has a policy of any version. */
bool store_fscrypt_covers(int fd);

#endif
