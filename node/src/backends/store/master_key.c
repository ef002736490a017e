#include "backends/store/master_key.h"

#include "backends/store/record.h"
#include "replica/error.h"

#include <fcntl.h>
#include <sodium.h>
#include <string.h>
#include <sys/file.h>
#include <unistd.h>

#define COPY_VERSION 1
#define COPIES       2
#define COPY_SPACING 4096       /* A torn write damages one block. */
#define KDF_CONTEXT  "remstore" /* The same key may also serve buckets. */

struct copy {
    uint8_t version;
    struct replica_id key;
    uint8_t nonce[crypto_aead_xchacha20poly1305_ietf_NPUBBYTES];
    uint8_t sealed[STORE_FSCRYPT_KEY_SIZE + crypto_aead_xchacha20poly1305_ietf_ABYTES];
    uint8_t checksum[STORE_CHECKSUM_SIZE]; /* tells damage from a wrong key */
};
_Static_assert(sizeof(struct copy) == 129, "a copy is 129 bytes on disk");

static struct copy wrap(const struct store_master_key *master, const uint8_t *key)
{
    struct copy copy = {.version = COPY_VERSION, .key = node_key_file_id(key)};
    uint8_t subkey[crypto_aead_xchacha20poly1305_ietf_KEYBYTES];
    crypto_kdf_derive_from_key(subkey, sizeof subkey, COPY_VERSION, KDF_CONTEXT, key);
    randombytes_buf(copy.nonce, sizeof copy.nonce);
    crypto_aead_xchacha20poly1305_ietf_encrypt(copy.sealed, NULL, master->bytes, sizeof master->bytes, NULL,
                                               0, NULL, copy.nonce, subkey);
    sodium_memzero(subkey, sizeof subkey);
    store_record_checksum((const uint8_t *)&copy, offsetof(struct copy, checksum), copy.checksum);
    return copy;
}

static bool unwrap(const struct copy *copy, const uint8_t *key, struct store_master_key *ret_master)
{
    uint8_t subkey[crypto_aead_xchacha20poly1305_ietf_KEYBYTES];
    int rv;
    crypto_kdf_derive_from_key(subkey, sizeof subkey, COPY_VERSION, KDF_CONTEXT, key);
    rv = crypto_aead_xchacha20poly1305_ietf_decrypt(ret_master->bytes, NULL, NULL, copy->sealed,
                                                    sizeof copy->sealed, NULL, 0, copy->nonce, subkey);
    sodium_memzero(subkey, sizeof subkey);
    return rv == 0;
}

/* False: the copy is unreadable or damaged. */
static bool read_copy(int fd, int index, struct copy *ret_copy)
{
    uint8_t checksum[STORE_CHECKSUM_SIZE];
    if (pread(fd, ret_copy, sizeof *ret_copy, (off_t)index * COPY_SPACING) != sizeof *ret_copy)
        return false;
    store_record_checksum((const uint8_t *)ret_copy, offsetof(struct copy, checksum), checksum);
    return memcmp(checksum, ret_copy->checksum, sizeof checksum) == 0;
}

/* Returns the index of the first copy that one of the keys opens, or an error. */
static int find_copy(int fd, const struct node_key_file *keys, struct store_master_key *ret_master,
                     struct replica_id *ret_key)
{
    int rv = REPLICA_E_CORRUPT;
    for (int index = 0; index < COPIES; index++) {
        struct copy copy;
        if (!read_copy(fd, index, &copy))
            continue;
        if (copy.version != COPY_VERSION)
            return REPLICA_E_VERSION;
        *ret_key = copy.key;
        for (size_t i = 0; i < keys->n; i++)
            if (unwrap(&copy, keys->keys[i], ret_master))
                return index;
        rv = REPLICA_E_MISMATCH;
    }
    return rv;
}

/* A copy that needs no change is synced too, because its writer may have been killed before its own sync. */
static int renew_copy(int fd, int index, const struct store_master_key *master, const uint8_t *key)
{
    const struct copy fresh = wrap(master, key);
    uint8_t block[COPY_SPACING] = {0};
    struct copy present;
    if (!read_copy(fd, index, &present) || !replica_id_equal(&present.key, &fresh.key)) {
        memcpy(block, &fresh, sizeof fresh);
        const ssize_t written = pwrite(fd, block, sizeof block, (off_t)index * COPY_SPACING);
        if (written != sizeof block)
            return written < 0 ? store_record_errno() : REPLICA_E_NOSPACE;
    }
    return fsync(fd) == 0 ? 0 : store_record_errno();
}

int store_master_key_create(int directory, const struct store_master_key *master,
                            const uint8_t key[NODE_KEY_FILE_KEY_SIZE])
{
    const struct copy copy = wrap(master, key);
    uint8_t blocks[COPIES][COPY_SPACING] = {{0}};
    for (int index = 0; index < COPIES; index++)
        memcpy(blocks[index], &copy, sizeof copy);
    return store_record_write(directory, STORE_MASTER_KEY_FILE, blocks, sizeof blocks);
}

int store_master_key_open(int directory, const struct node_key_file *keys, const uint8_t *new_key,
                          struct store_master_key *ret_master, struct replica_id *ret_key)
{
    const int fd = openat(directory, STORE_MASTER_KEY_FILE,
                          (new_key != NULL ? O_RDWR : O_RDONLY) | O_CLOEXEC | O_NOFOLLOW);
    if (fd < 0)
        return store_record_errno();
    const int found =
        flock(fd, LOCK_EX) == 0 ? find_copy(fd, keys, ret_master, ret_key) : store_record_errno();
    int rv = found < 0 ? found : 0;
    /* The copy that was opened may be the only good one, so it is overwritten last. */
    for (int i = 1; rv == 0 && new_key != NULL && i <= COPIES; i++)
        rv = renew_copy(fd, (found + i) % COPIES, ret_master, new_key);
    close(fd);
    return rv;
}
