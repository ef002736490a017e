/* The master key of an encrypted data directory, wrapped by a key from the operator's key file (docs/internals/storage-format.md).
 *
 * The file holds two copies in separate blocks. A rotation overwrites them in place, one after the other. One copy therefore
 * survives a crash or a bad sector, and no copy under the old key stays behind in a free block. Any thread. */
#ifndef NODE_STORE_MASTER_KEY_H
#define NODE_STORE_MASTER_KEY_H

#include "backends/store/fscrypt.h"
#include "backends/store/key_file.h"

#define STORE_MASTER_KEY_FILE "ENCRYPTION"

/* The caller wipes it after use. */
struct store_master_key {
    uint8_t bytes[STORE_FSCRYPT_KEY_SIZE];
};

/* Creates the file durably. Errors: DENIED, NOSPACE, IO. */
int store_master_key_create(int directory, const struct store_master_key *master,
                            const uint8_t key[NODE_KEY_FILE_KEY_SIZE]);
/* Unwraps the master key with any of `keys`. Unless new_key is NULL, both copies are then intact and wrapped by new_key.
 * *ret_key is the id of the key that wrapped it so far, also after MISMATCH.
 * Errors: MISMATCH: that key is not among them; CORRUPT: no copy is intact; VERSION; NOTFOUND, DENIED, NOSPACE, IO. */
int store_master_key_open(int directory, const struct node_key_file *keys, const uint8_t *new_key,
                          struct store_master_key *ret_master, struct replica_id *ret_key);

#endif
