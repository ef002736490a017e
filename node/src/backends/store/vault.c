#include "backends/store/vault.h"

#include "backends/store/master_key.h"
#include "backends/store/store_internal.h"
#include "replica/error.h"

#include <errno.h>
#include <fcntl.h>
#include <sodium.h>
#include <stdio.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#define GUIDE "see docs/guides/encryption.md"

static int fail_errno(const struct node_vault *vault, const char *action, char **ret_message)
{
    return node_complain(store_record_errno(), ret_message, "data: cannot %s %s: %s", action, vault->path,
                         strerror(errno));
}

static bool has(const struct node_vault *vault, const char *name)
{
    return faccessat(vault->directory, name, F_OK, AT_SYMLINK_NOFOLLOW) == 0 || errno != ENOENT;
}

bool node_vault_exists(const char *path)
{
    char file[PATH_MAX];
    return (size_t)snprintf(file, sizeof file, "%s/" STORE_MASTER_KEY_FILE, path) < sizeof file &&
           access(file, F_OK) == 0;
}

int node_vault_open(struct node_vault *vault, const char *path, bool may_create, char **ret_message)
{
    snprintf(vault->path, sizeof vault->path, "%s", path);
    vault->directory = -1;
    *ret_message = NULL;
    if (may_create && store_directory_make(path) != 0)
        return fail_errno(vault, "create", ret_message);
    vault->directory = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (vault->directory < 0)
        return fail_errno(vault, "open", ret_message);
    if (!may_create && !has(vault, STORE_MASTER_KEY_FILE))
        return node_complain(REPLICA_E_NOTFOUND, ret_message,
                             "data: %s has no file " STORE_MASTER_KEY_FILE
                             "; name the --data of a node that uses --encrypt-key",
                             path);
    return 0;
}

void node_vault_close(struct node_vault *vault)
{
    if (vault->directory >= 0)
        close(vault->directory);
    vault->directory = -1;
}

/* The store's own LOCK is unreadable in a locked vault. Without this one, a second node would lock the first one out. */
static int claim(const struct node_vault *vault, char **ret_message)
{
    if (flock(vault->directory, LOCK_EX | LOCK_NB) == 0)
        return 0;
    if (errno != EWOULDBLOCK)
        return fail_errno(vault, "claim", ret_message);
    return node_complain(REPLICA_E_BUSY, ret_message,
                         "data: %s is in use by a running node; stop that node first", vault->path);
}

/* Creating */

static int check_file_system(const struct node_vault *vault, char **ret_message)
{
    if (store_fscrypt_covers(vault->directory))
        return node_complain(REPLICA_E_REFUSED, ret_message,
                             "data: %s lies in a directory that fscrypt already encrypts; omit --encrypt-key",
                             vault->path);
    if (store_fscrypt_is_supported(vault->directory))
        return 0;
    return node_complain(REPLICA_E_REFUSED, ret_message,
                         "data: cannot encrypt %s, because fscrypt is not enabled on its file system. On "
                         "ext4, run `tune2fs -O encrypt DEVICE` as root. On XFS or Btrfs, use a dm-crypt "
                         "(LUKS) device and omit --encrypt-key; " GUIDE,
                         vault->path);
}

static int check_empty(const struct node_vault *vault, char **ret_message)
{
    char name[NAME_MAX + 1];
    if (has(vault, "FORMAT"))
        return node_complain(REPLICA_E_EXISTS, ret_message,
                             "data: %s holds an unencrypted store, which cannot be encrypted in place; " GUIDE
                             ", \"Encrypting an existing node\"",
                             vault->path);
    if (has(vault, NODE_VAULT_STORE))
        return node_complain(REPLICA_E_CORRUPT, ret_message,
                             "data: %s/" STORE_MASTER_KEY_FILE
                             " is missing; restore it, or start with an empty --data",
                             vault->path);
    if (store_directory_find_stranger(vault->directory, name) != 0)
        return fail_errno(vault, "list", ret_message);
    if (name[0] != '\0')
        return node_complain(
            REPLICA_E_EXISTS, ret_message,
            "data: %s is not empty (it has \"%s\"); only a new or empty directory can be encrypted",
            vault->path, name);
    return 0;
}

int node_vault_examine_new(const char *path, const char *ancestor, char **ret_message)
{
    struct node_vault vault = {.directory = open(ancestor, O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
    snprintf(vault.path, sizeof vault.path, "%s", path);
    int rv = vault.directory < 0 ? fail_errno(&vault, "open", ret_message) : 0;
    if (rv == 0 && strcmp(path, ancestor) == 0)
        rv = check_empty(&vault, ret_message);
    if (rv == 0)
        rv = check_file_system(&vault, ret_message);
    node_vault_close(&vault);
    return rv;
}

static int create_master_key(const struct node_vault *vault, const char *key_path,
                             struct store_master_key *ret_master, char **ret_message)
{
    struct node_key_file keys;
    int rv = node_key_file_read(key_path, &keys, ret_message);
    if (rv == 0)
        rv = node_vault_examine_new(vault->path, vault->path, ret_message);
    if (rv == 0) {
        randombytes_buf(ret_master, sizeof *ret_master);
        rv = store_master_key_create(vault->directory, ret_master, keys.keys[0]);
    }
    node_key_file_close(&keys);
    return rv == 0 ? 0
                   : node_complain_once(ret_message, rv, "data: cannot write in %s: %s", vault->path,
                                        replica_error_text(rv));
}

/* Keys */

static int open_master_key(const struct node_vault *vault, const char *key_path, const uint8_t *new_key,
                           struct store_master_key *ret_master, char ret_id[33], char **ret_message)
{
    struct node_key_file keys;
    struct replica_id needed = {{0}};
    int rv = node_key_file_read(key_path, &keys, ret_message);
    if (rv != 0)
        return rv;
    rv = store_master_key_open(vault->directory, &keys, new_key, ret_master, &needed);
    node_key_file_close(&keys);
    replica_id_format(&needed, ret_id);
    if (rv == REPLICA_E_MISMATCH)
        return node_complain(REPLICA_E_DENIED, ret_message,
                             "data: \"%s\" is the wrong key file for %s, which needs the key with the id %s; "
                             "nothing was changed",
                             key_path, vault->path, ret_id);
    if (rv == REPLICA_E_CORRUPT)
        return node_complain(rv, ret_message,
                             "data: %s/" STORE_MASTER_KEY_FILE
                             " is damaged; restore it, or start with an empty --data",
                             vault->path);
    return rv == 0 ? 0
                   : node_complain(rv, ret_message, "data: cannot use %s/" STORE_MASTER_KEY_FILE ": %s",
                                   vault->path, replica_error_text(rv));
}

int node_vault_rekey(const struct node_vault *vault, const char *key_path, const char *new_key_path,
                     struct node_vault_rotation *ret_rotation, char **ret_message)
{
    struct store_master_key master;
    struct node_key_file new_keys;
    int rv = node_key_file_read(new_key_path != NULL ? new_key_path : key_path, &new_keys, ret_message);
    if (rv != 0)
        return rv;
    const struct replica_id new_id = node_key_file_id(new_keys.keys[0]);
    replica_id_format(&new_id, ret_rotation->to);
    rv = open_master_key(vault, key_path, new_key_path != NULL ? new_keys.keys[0] : NULL, &master,
                         ret_rotation->from, ret_message);
    node_key_file_close(&new_keys);
    sodium_memzero(&master, sizeof master);
    return rv;
}

/* Locking and unlocking */

/* Completes a creation that a crash has interrupted, and otherwise proves that the store is encrypted with this key. */
static int ensure_policy(const struct node_vault *vault, const struct store_fscrypt_id *id,
                         char **ret_message)
{
    int store, rv;
    if (mkdirat(vault->directory, NODE_VAULT_STORE, 0700) != 0 && errno != EEXIST)
        return fail_errno(vault, "write in", ret_message);
    store = openat(vault->directory, NODE_VAULT_STORE, O_RDONLY | O_DIRECTORY | O_CLOEXEC | O_NOFOLLOW);
    if (store < 0)
        return fail_errno(vault, "open the store in", ret_message);
    if (store_fscrypt_set_policy(store, id) == 0 && fsync(store) == 0 && fsync(vault->directory) == 0)
        rv = 0;
    else if (errno == ENOTEMPTY)
        rv = node_complain(REPLICA_E_EXISTS, ret_message,
                           "data: %s/" NODE_VAULT_STORE
                           " is not encrypted; copying a data directory decrypts it; " GUIDE
                           ", \"Encrypting an existing node\"",
                           vault->path);
    else if (errno == EEXIST)
        rv = node_complain(REPLICA_E_CORRUPT, ret_message,
                           "data: %s/" STORE_MASTER_KEY_FILE
                           " belongs to another data directory; restore the right file",
                           vault->path);
    else
        rv = fail_errno(vault, "encrypt", ret_message);
    close(store);
    return rv;
}

int node_vault_unlock(const struct node_vault *vault, const char *key_path, char **ret_message)
{
    struct store_master_key master;
    struct store_fscrypt_id id;
    char key_id[33];
    int rv = claim(vault, ret_message);
    if (rv == 0)
        rv = has(vault, STORE_MASTER_KEY_FILE)
                 ? open_master_key(vault, key_path, NULL, &master, key_id, ret_message)
                 : create_master_key(vault, key_path, &master, ret_message);
    if (rv == 0)
        rv = check_file_system(vault, ret_message);
    if (rv == 0 && store_fscrypt_add_key(vault->directory, master.bytes, &id) != 0)
        rv = fail_errno(vault, "give the kernel the key for", ret_message);
    sodium_memzero(&master, sizeof master);
    return rv == 0 ? ensure_policy(vault, &id, ret_message) : rv;
}

int node_vault_lock(const struct node_vault *vault, char **ret_message)
{
    struct store_fscrypt_id id;
    const int rv = claim(vault, ret_message);
    if (rv != 0)
        return rv;
    if (store_fscrypt_get_policy(vault->directory, NODE_VAULT_STORE, &id) != 0)
        return fail_errno(vault, "find an encrypted store in", ret_message);
    if (store_fscrypt_remove_key(vault->directory, &id) == 0)
        return 0;
    if (errno == EBUSY)
        return node_complain(REPLICA_E_BUSY, ret_message,
                             "data: files in %s are open and stay readable; close them, remove the node's "
                             "mounts with `remora umount`, and run `remora store lock %s`",
                             vault->path, vault->path);
    if (errno == EUSERS)
        return node_complain(REPLICA_E_DENIED, ret_message,
                             "data: another user has unlocked %s; run `remora store lock %s` as root",
                             vault->path, vault->path);
    return fail_errno(vault, "lock", ret_message);
}

bool node_vault_is_unlocked(const struct node_vault *vault)
{
    struct store_fscrypt_id id;
    return store_fscrypt_get_policy(vault->directory, NODE_VAULT_STORE, &id) == 0 &&
           store_fscrypt_has_key(vault->directory, &id);
}
