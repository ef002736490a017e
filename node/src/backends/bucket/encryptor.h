/* encryptor: the bytes of an encrypted object at any position, made from its plaintext one segment at a time. Any thread,
 * one at a time.
 *
 * An upload reads its body once for the checksum and once for each attempt, always with the same nonces. A failing disk
 * could return other bytes the second time, and two ciphertexts with one nonce would break GCM. So the encryptor keeps
 * the tag of each segment, and never releases a segment that differs from its first version. */
#ifndef NODE_BUCKET_ENCRYPTOR_H
#define NODE_BUCKET_ENCRYPTOR_H

#include "backends/bucket/cipher.h"

/* Lends at least one byte from position `at` on, until the next call. Returns 0 or a code. */
typedef int node_bucket_lend_fn(void *context, uint64_t at, const uint8_t **ret_bytes, size_t *ret_n);

struct node_bucket_encryptor;

/* The salt must be random. Of all encryptors with one salt, only one may have its bytes sent. Errors: NOMEM. */
int node_bucket_encryptor_new(const struct node_bucket_secret *secret,
                              const uint8_t salt[GOSSIP_BUCKET_SALT_SIZE], uint64_t plain_size,
                              node_bucket_lend_fn *lend_plain, void *context,
                              struct node_bucket_encryptor **ret_encryptor);
void node_bucket_encryptor_destroy(struct node_bucket_encryptor **encryptor); /* *encryptor may be NULL */

/* As node_bucket_lend_fn. Errors: those of lend_plain; NOMEM; CORRUPT: the plaintext has changed. */
int node_bucket_encryptor_lend(struct node_bucket_encryptor *encryptor, uint64_t at,
                               const uint8_t **ret_bytes, size_t *ret_n);

#endif
