#include "backends/bucket/cipher.h"

#include "replica/error.h"

#include <assert.h>
#include <openssl/evp.h>
#include <sodium.h>
#include <string.h>

#define NONCE_SIZE 12

_Static_assert(GOSSIP_BUCKET_SECRET_SIZE == crypto_auth_hmacsha256_BYTES, "a key is one block of HKDF");

void node_bucket_cipher_derive(const uint8_t key[GOSSIP_BUCKET_SECRET_SIZE], const void *bytes, size_t n,
                               const char *text, uint8_t ret_key[GOSSIP_BUCKET_SECRET_SIZE])
{
    static const uint8_t FIRST_BLOCK = 1;
    crypto_auth_hmacsha256_state state;
    crypto_auth_hmacsha256_init(&state, key, GOSSIP_BUCKET_SECRET_SIZE);
    crypto_auth_hmacsha256_update(&state, bytes, n);
    crypto_auth_hmacsha256_update(&state, (const uint8_t *)text, strlen(text));
    crypto_auth_hmacsha256_update(&state, &FIRST_BLOCK, 1);
    crypto_auth_hmacsha256_final(&state, ret_key);
    sodium_memzero(&state, sizeof state);
}

uint64_t node_bucket_cipher_stored_size(uint64_t plain_size)
{
    return plain_size + (plain_size / NODE_BUCKET_PLAIN_SIZE + 1) * NODE_BUCKET_OVERHEAD;
}

uint64_t node_bucket_cipher_plain_size(uint64_t stored_size)
{
    if (stored_size % NODE_BUCKET_SEGMENT_SIZE < NODE_BUCKET_OVERHEAD)
        return 0;
    return stored_size - (stored_size / NODE_BUCKET_SEGMENT_SIZE + 1) * NODE_BUCKET_OVERHEAD;
}

int node_bucket_cipher_set(struct node_bucket_cipher *cipher, const struct node_bucket_secret *secret,
                           const uint8_t salt[GOSSIP_BUCKET_SALT_SIZE])
{
    uint8_t key[GOSSIP_BUCKET_SECRET_SIZE];
    bool is_set;
    if (cipher->context == NULL && (cipher->context = EVP_CIPHER_CTX_new()) == NULL)
        return REPLICA_E_NOMEM;
    cipher->header = gossip_bucket_encryption_header(&secret->encryption, salt);
    node_bucket_cipher_derive(secret->key, &cipher->header, sizeof cipher->header, secret->name, key);
    is_set = EVP_EncryptInit_ex(cipher->context, EVP_aes_256_gcm(), NULL, key, NULL) == 1;
    sodium_memzero(key, sizeof key);
    return is_set ? 0 : REPLICA_E_NOMEM;
}

void node_bucket_cipher_close(struct node_bucket_cipher *cipher)
{
    EVP_CIPHER_CTX_free(cipher->context); /* wipes the key */
    cipher->context = NULL;
}

/* The nonce is the index, followed by a byte that marks the last segment. */
static bool transform(struct node_bucket_cipher *cipher, bool encrypts, uint64_t index, uint8_t *text,
                      size_t n)
{
    uint8_t nonce[NONCE_SIZE] = {[NONCE_SIZE - 1] = n < NODE_BUCKET_PLAIN_SIZE};
    int size;
    assert(n <= NODE_BUCKET_PLAIN_SIZE);
    replica_u64_encode(index, nonce + NONCE_SIZE - 1 - sizeof index);
    return EVP_CipherInit_ex(cipher->context, NULL, NULL, NULL, nonce, encrypts) == 1 &&
           EVP_CipherUpdate(cipher->context, text, &size, text, (int)n) == 1;
}

int node_bucket_cipher_encrypt(struct node_bucket_cipher *cipher, uint64_t index, uint8_t *segment, size_t n)
{
    uint8_t *text = segment + NODE_BUCKET_HEADER_SIZE, *tag = text + n;
    int size;
    memcpy(segment, &cipher->header, sizeof cipher->header);
    if (!transform(cipher, true, index, text, n) || EVP_CipherFinal_ex(cipher->context, tag, &size) != 1 ||
        EVP_CIPHER_CTX_ctrl(cipher->context, EVP_CTRL_AEAD_GET_TAG, NODE_BUCKET_TAG_SIZE, tag) != 1)
        return REPLICA_E_NOMEM;
    return 0;
}

int node_bucket_cipher_decrypt(struct node_bucket_cipher *cipher, uint64_t index, uint8_t *segment, size_t n)
{
    uint8_t *text = segment + NODE_BUCKET_HEADER_SIZE, *tag = text + n;
    int size;
    if (memcmp(segment, &cipher->header, sizeof cipher->header) != 0)
        return REPLICA_E_MISMATCH;
    if (!transform(cipher, false, index, text, n) ||
        EVP_CIPHER_CTX_ctrl(cipher->context, EVP_CTRL_AEAD_SET_TAG, NODE_BUCKET_TAG_SIZE, tag) != 1)
        return REPLICA_E_NOMEM;
    return EVP_CipherFinal_ex(cipher->context, tag, &size) == 1 ? 0 : REPLICA_E_MISMATCH;
}
