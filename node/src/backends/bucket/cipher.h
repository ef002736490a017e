/* cipher: the keys and segments of encrypted objects, as in docs/internals/bucket-format.md, "Encryption". No I/O; any thread.
 *
 * This is the STREAM construction (Hoang, Reyhanitabar, Rogaway and Vizár, 2015) with AES-256-GCM and a key per object,
 * as in Tink. Every segment repeats the object's header, so a range needs only one request. */
#ifndef NODE_BUCKET_CIPHER_H
#define NODE_BUCKET_CIPHER_H

#include "gossip/bucket_encryption.h"

/* The plaintext of every segment but the last, which is shorter and may be empty. It is the least that a read downloads. */
#define NODE_BUCKET_PLAIN_SIZE   ((size_t)64 << 10)
#define NODE_BUCKET_HEADER_SIZE  sizeof(struct gossip_bucket_header)
#define NODE_BUCKET_TAG_SIZE     16
#define NODE_BUCKET_OVERHEAD     (NODE_BUCKET_HEADER_SIZE + NODE_BUCKET_TAG_SIZE)
#define NODE_BUCKET_SEGMENT_SIZE (NODE_BUCKET_PLAIN_SIZE + NODE_BUCKET_OVERHEAD)

/* What encrypts an object, apart from its salt. */
struct node_bucket_secret {
    struct gossip_bucket_encryption encryption;
    uint8_t key[GOSSIP_BUCKET_SECRET_SIZE]; /* the volume's data key or metadata key */
    const char *name; /* borrowed; the object can be decrypted only with the same name */
};

/* HKDF-Expand (RFC 5869) with SHA-256. Its info is the n bytes, followed by the text. */
void node_bucket_cipher_derive(const uint8_t key[GOSSIP_BUCKET_SECRET_SIZE], const void *bytes, size_t n,
                               const char *text, uint8_t ret_key[GOSSIP_BUCKET_SECRET_SIZE]);

uint64_t node_bucket_cipher_stored_size(uint64_t plain_size);
/* 0 if no encrypted object can have that size. */
uint64_t node_bucket_cipher_plain_size(uint64_t stored_size);

/* The key of one object. Starts zeroed. */
struct node_bucket_cipher {
    struct gossip_bucket_header header;
    struct evp_cipher_ctx_st *context;
};
/* May be called again for another object. Errors: NOMEM. */
int node_bucket_cipher_set(struct node_bucket_cipher *cipher, const struct node_bucket_secret *secret,
                           const uint8_t salt[GOSSIP_BUCKET_SALT_SIZE]);
void node_bucket_cipher_close(struct node_bucket_cipher *cipher);

/* Both work in place on a segment whose n bytes of plaintext start at NODE_BUCKET_HEADER_SIZE.
 * Errors: NOMEM; MISMATCH: the segment is not authentic, and its bytes must not be used. */
int node_bucket_cipher_encrypt(struct node_bucket_cipher *cipher, uint64_t index, uint8_t *segment, size_t n);
int node_bucket_cipher_decrypt(struct node_bucket_cipher *cipher, uint64_t index, uint8_t *segment, size_t n);

#endif
