/* A vault is a data directory that Remora encrypts with fscrypt (docs/guides/encryption.md).
 *
 *   ENCRYPTION   the wrapped master key (master_key.h); durable before anything is encrypted with it
 *   encrypted/   an ordinary store (store.h) under an fscrypt policy
 *
 * The store is a subdirectory because the key must lie outside the policy, and the root of a file system cannot have one.
 * A vault is *unlocked* while the kernel has its master key. No process keeps a copy of any key.
 *
 * Every ret_message is malloc'ed or NULL, returned to the caller, and says what to do. The functions block on the disk. */
#ifndef NODE_STORE_VAULT_H
#define NODE_STORE_VAULT_H

#include <limits.h>
#include <stdbool.h>

#define NODE_VAULT_STORE "encrypted"

struct node_vault {
    char path[PATH_MAX]; /* for messages */
    int directory;
};

bool node_vault_exists(const char *path);
/* Opens the directory, and with may_create makes it first. The caller closes the vault, also after an error.
 * Errors: NOTFOUND (there is no vault, and may_create is false), DENIED, IO. */
int node_vault_open(struct node_vault *vault, const char *path, bool may_create, char **ret_message);
/* Leaves the vault locked or unlocked, as it is. */
void node_vault_close(struct node_vault *vault);

/* Unlocks the vault, or creates one in an empty directory. Until it is closed, no other process can lock or unlock it.
 * Errors: DENIED (a wrong key), BUSY, EXISTS (the directory holds something else), REFUSED (the file system has no fscrypt),
 * CORRUPT, VERSION, NOSPACE, IO, and those of node_key_file_read. */
int node_vault_unlock(const struct node_vault *vault, const char *key_path, char **ret_message);
/* Errors: BUSY (a node uses the vault, or files that are open stay readable), DENIED, IO. */
int node_vault_lock(const struct node_vault *vault, char **ret_message);
bool node_vault_is_unlocked(const struct node_vault *vault);

/* Key ids, as text. */
struct node_vault_rotation {
    char from[33], to[33];
};
/* Wraps the master key with the first key of new_key_path, also while a node runs. If new_key_path is NULL, this only checks that
 * key_path opens the vault, and reports the rotation to its first key. Errors: those of node_vault_unlock that concern keys. */
int node_vault_rekey(const struct node_vault *vault, const char *key_path, const char *new_key_path,
                     struct node_vault_rotation *ret_rotation, char **ret_message);
/* Whether a vault could be created at path, which lies at or below the existing directory `ancestor`. Changes nothing.
 * Errors: EXISTS, REFUSED, CORRUPT, DENIED, IO. */
int node_vault_examine_new(const char *path, const char *ancestor, char **ret_message);

#endif
