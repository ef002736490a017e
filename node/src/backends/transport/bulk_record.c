#include "backends/transport/bulk_record.h"

#include "replica/error.h"

#include <assert.h>
#include <openssl/evp.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

#define KEYS_PURPOSE "remora bulk 1"
#define NONCE_SIZE   12
/* Of one key. GCM's own bound is 2^32 for random nonces, and lies far beyond for counted ones; a PiB later a
 * connection may as well begin anew. */
#define RECORDS_MAX ((uint64_t)1 << 32)

_Static_assert(NODE_BULK_KEY_SIZE == crypto_auth_BYTES, "keys are what crypto_auth gives");
_Static_assert(crypto_auth_KEYBYTES == crypto_box_BEFORENMBYTES, "the shared secret keys crypto_auth");

struct node_bulk_cipher {
    EVP_CIPHER_CTX *context;
    uint64_t records;
};

/* The key stays in the context; from then on each record sets nothing but its nonce. */
int node_bulk_record_cipher_new(const uint8_t key[NODE_BULK_KEY_SIZE], bool seals,
                                struct node_bulk_cipher **ret_cipher)
{
    struct node_bulk_cipher *cipher = calloc(1, sizeof *cipher);
    if (cipher == NULL)
        return REPLICA_E_NOMEM;
    cipher->context = EVP_CIPHER_CTX_new();
    if (cipher->context == NULL ||
        EVP_CipherInit_ex(cipher->context, EVP_aes_256_gcm(), NULL, key, NULL, seals) != 1) {
        node_bulk_record_cipher_destroy(&cipher);
        return REPLICA_E_NOMEM;
    }
    *ret_cipher = cipher;
    return 0;
}

void node_bulk_record_cipher_destroy(struct node_bulk_cipher **cipher)
{
    if (*cipher == NULL)
        return;
    EVP_CIPHER_CTX_free((*cipher)->context); /* wipes the key */
    free(*cipher);
    *cipher = NULL;
}

static int next_nonce(struct node_bulk_cipher *cipher)
{
    uint8_t nonce[NONCE_SIZE] = {0};
    if (cipher->records >= RECORDS_MAX)
        return REPLICA_E_LIMIT;
    for (int i = 0; i < 8; i++)
        nonce[NONCE_SIZE - 1 - i] = (uint8_t)(cipher->records >> (8 * i));
    cipher->records++;
    return EVP_CipherInit_ex(cipher->context, NULL, NULL, NULL, nonce, -1) == 1 ? 0 : REPLICA_E_NOMEM;
}

int node_bulk_record_seal(struct node_bulk_cipher *cipher, const void *plain, size_t n, uint8_t *sealed)
{
    int size = 0, code = next_nonce(cipher);
    assert(n <= NODE_BULK_RECORD_MAX);
    if (code != 0)
        return code;
    if ((n > 0 && EVP_EncryptUpdate(cipher->context, sealed, &size, plain, (int)n) != 1) ||
        EVP_EncryptFinal_ex(cipher->context, sealed + n, &size) != 1 ||
        EVP_CIPHER_CTX_ctrl(cipher->context, EVP_CTRL_AEAD_GET_TAG, NODE_BULK_TAG_SIZE, sealed + n) != 1)
        return REPLICA_E_NOMEM;
    return 0;
}

int node_bulk_record_open(struct node_bulk_cipher *cipher, const uint8_t *sealed, size_t n, void *plain)
{
    uint8_t tag[NODE_BULK_TAG_SIZE], none[1];
    int size = 0, code = next_nonce(cipher);
    assert(n <= NODE_BULK_RECORD_MAX);
    if (code != 0)
        return code;
    memcpy(tag, sealed + n, sizeof tag);
    if ((n > 0 && EVP_DecryptUpdate(cipher->context, plain, &size, sealed, (int)n) != 1) ||
        EVP_CIPHER_CTX_ctrl(cipher->context, EVP_CTRL_AEAD_SET_TAG, NODE_BULK_TAG_SIZE, tag) != 1 ||
        EVP_DecryptFinal_ex(cipher->context, none, &size) != 1)
        return REPLICA_E_DENIED;
    return 0;
}

int node_bulk_record_keys(const uint8_t own_secret[NODE_CURVE_KEY_SIZE],
                          const uint8_t peer_public[NODE_CURVE_KEY_SIZE],
                          const uint8_t ticket[NODE_BULK_TICKET_SIZE],
                          const uint8_t salt[NODE_BULK_SALT_SIZE], uint8_t ret_keys[2][NODE_BULK_KEY_SIZE])
{
    struct {
        char purpose[sizeof KEYS_PURPOSE];
        uint8_t direction, ticket[NODE_BULK_TICKET_SIZE], salt[NODE_BULK_SALT_SIZE];
    } message = {.purpose = KEYS_PURPOSE};
    uint8_t shared[crypto_box_BEFORENMBYTES];
    if (crypto_box_beforenm(shared, peer_public, own_secret) != 0)
        return REPLICA_E_DENIED;
    memcpy(message.ticket, ticket, sizeof message.ticket);
    memcpy(message.salt, salt, sizeof message.salt);
    for (message.direction = 0; message.direction < 2; message.direction++)
        crypto_auth(ret_keys[message.direction], (const uint8_t *)&message, sizeof message, shared);
    sodium_memzero(shared, sizeof shared);
    sodium_memzero(&message, sizeof message);
    return 0;
}

/* Pieces */

#define CONTINUES (UINT32_C(1) << 31) /* in the size field */

void node_bulk_record_pack_head(const struct node_bulk_head *head, uint8_t ret_head[NODE_BULK_HEAD_SIZE])
{
    const uint32_t field = (uint32_t)head->size | (head->continues ? CONTINUES : 0);
    memcpy(ret_head, head->piece, NODE_PIECE_HEAD_SIZE);
    for (int i = 0; i < 4; i++)
        ret_head[NODE_PIECE_HEAD_SIZE + i] = (uint8_t)(field >> (24 - 8 * i));
}

/* Errors: MALFORMED. */
static int unpack_head(const uint8_t packed[NODE_BULK_HEAD_SIZE], struct node_bulk_head *ret_head)
{
    const uint8_t *at = packed + NODE_PIECE_HEAD_SIZE;
    const uint32_t field = (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3];
    const size_t size = field & ~CONTINUES;
    if (size == 0 || size > NODE_PIECE_SIZE_MAX)
        return REPLICA_E_MALFORMED;
    memcpy(ret_head->piece, packed, NODE_PIECE_HEAD_SIZE);
    ret_head->size = size;
    ret_head->continues = (field & CONTINUES) != 0;
    return 0;
}

static size_t record_size(size_t left)
{
    return left < NODE_BULK_RECORD_MAX ? left : NODE_BULK_RECORD_MAX;
}

/* The head leaves with the first record: a packet less, and nobody is woken for it alone. */
static int write_sealed(const struct node_bulk_wire *wire, struct node_bulk_cipher *cipher,
                        const uint8_t head[NODE_BULK_HEAD_SIZE], const uint8_t *bytes, size_t n,
                        uint8_t *scratch)
{
    size_t before = NODE_BULK_HEAD_SIZE + NODE_BULK_TAG_SIZE;
    int code = node_bulk_record_seal(cipher, head, NODE_BULK_HEAD_SIZE, scratch);
    while (code == 0 && n > 0) {
        size_t size = record_size(n);
        code = node_bulk_record_seal(cipher, bytes, size, scratch + before);
        if (code == 0)
            code = wire->write(wire->context, scratch, before + size + NODE_BULK_TAG_SIZE, n > size);
        bytes += size;
        n -= size;
        before = 0;
    }
    return code;
}

int node_bulk_record_write_piece(const struct node_bulk_wire *wire, struct node_bulk_cipher *cipher,
                                 const struct node_bulk_head *head, const uint8_t *bytes, uint8_t *scratch)
{
    uint8_t packed[NODE_BULK_HEAD_SIZE];
    int code;
    node_bulk_record_pack_head(head, packed);
    if (cipher != NULL)
        return write_sealed(wire, cipher, packed, bytes, head->size, scratch);
    code = wire->write(wire->context, packed, sizeof packed, true);
    return code == 0 ? wire->write(wire->context, bytes, head->size, false) : code;
}

/* A record is decrypted in place, since it has just been copied there and is still in the processor's cache.
 * Its tag takes the 16 bytes behind it, until the next record overwrites them. */
static int read_record(const struct node_bulk_wire *wire, struct node_bulk_cipher *cipher, uint8_t *bytes,
                       size_t n)
{
    int code;
    if (cipher == NULL)
        return wire->read(wire->context, bytes, n);
    code = wire->read(wire->context, bytes, n + NODE_BULK_TAG_SIZE);
    return code == 0 ? node_bulk_record_open(cipher, bytes, n, bytes) : code;
}

int node_bulk_record_read_piece(const struct node_bulk_wire *wire, struct node_bulk_cipher *cipher,
                                struct node_bulk_head *ret_head, uint8_t *bytes)
{
    uint8_t packed[NODE_BULK_HEAD_SIZE + NODE_BULK_TAG_SIZE];
    int code = read_record(wire, cipher, packed, NODE_BULK_HEAD_SIZE);
    if (code == 0)
        code = unpack_head(packed, ret_head);
    if (code != 0)
        return code;
    for (size_t n = ret_head->size, size; code == 0 && n > 0; n -= size, bytes += size) {
        size = record_size(n);
        code = read_record(wire, cipher, bytes, size);
    }
    return code;
}
