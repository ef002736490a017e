/* bulk_record: pieces of contents as one stream of bytes, encrypted and authenticated by AES-256-GCM
 * (libcrypto), or plain. docs/internals/protocol.md, "The bulk channel", has the format.
 *
 * A piece is a record with its head, then records with its bytes. A record has no length of its own: the head
 * says how many bytes follow, and they are cut at the same places by both ends. So the only number that is
 * believed is one that was authenticated, and it is bounded.
 *
 * Nothing here knows of sockets or threads: bytes come from, and go to, a node_bulk_wire. */
#ifndef NODE_TRANSPORT_BULK_RECORD_H
#define NODE_TRANSPORT_BULK_RECORD_H

#include "backends/transport/transport.h"

#define NODE_BULK_KEY_SIZE 32
#define NODE_BULK_TAG_SIZE 16
/* Plain bytes of a record. Four to a chunk: one is decrypted while the next arrives, and it is still in the
 * processor's cache then; smaller ones only mean more calls. */
#define NODE_BULK_RECORD_MAX ((size_t)256 << 10)
#define NODE_BULK_HEAD_SIZE  (NODE_PIECE_HEAD_SIZE + 4)
/* What a receiver reads a piece into: the tag of its last record lies behind it. */
#define NODE_BULK_PIECE_SPACE (NODE_PIECE_SIZE_MAX + NODE_BULK_TAG_SIZE)
/* What a sender of records works in: a sealed head and a sealed record. */
#define NODE_BULK_SCRATCH_SIZE (NODE_BULK_HEAD_SIZE + NODE_BULK_RECORD_MAX + 2 * NODE_BULK_TAG_SIZE)

/* One direction of one connection. Its key is used for nothing else, and its records are counted: that number
 * is the nonce, so none comes twice. */
struct node_bulk_cipher;
/* seals: encrypts; else decrypts. Errors: NOMEM. */
int node_bulk_record_cipher_new(const uint8_t key[NODE_BULK_KEY_SIZE], bool seals,
                                struct node_bulk_cipher **ret_cipher);
void node_bulk_record_cipher_destroy(struct node_bulk_cipher **cipher);
/* n plain bytes (0 … RECORD_MAX) become n + TAG_SIZE at sealed. Errors: LIMIT (the key has been used up: the
 * connection must end). */
int node_bulk_record_seal(struct node_bulk_cipher *cipher, const void *plain, size_t n, uint8_t *sealed);
/* The other way; n is without the tag, and plain may be sealed itself. Errors: LIMIT, DENIED (not what was sealed: plain holds nothing to
 * rely on). */
int node_bulk_record_open(struct node_bulk_cipher *cipher, const uint8_t *sealed, size_t n, void *plain);

/* The two keys of a connection: [0] for what its opener sends, [1] for what comes back. Both ends draw the
 * same from what the listener handed out over CURVE (ticket), from what the opener drew (salt), and from the
 * secret that the CURVE keys of the two nodes share: so whoever else learns ticket and salt still has no key.
 * Errors: DENIED (the peer's key is degenerate). */
#define NODE_BULK_TICKET_SIZE 48 /* name (16), secret (32) */
#define NODE_BULK_SALT_SIZE   32
int node_bulk_record_keys(const uint8_t own_secret[NODE_CURVE_KEY_SIZE],
                          const uint8_t peer_public[NODE_CURVE_KEY_SIZE],
                          const uint8_t ticket[NODE_BULK_TICKET_SIZE],
                          const uint8_t salt[NODE_BULK_SALT_SIZE], uint8_t ret_keys[2][NODE_BULK_KEY_SIZE]);

/* Where records come from and go to. Both move exactly n bytes or fail; more: further ones follow at once. */
struct node_bulk_wire {
    void *context;
    int (*read)(void *context, void *bytes, size_t n);
    int (*write)(void *context, const void *bytes, size_t n, bool more);
};

/* What precedes the bytes of a piece. */
struct node_bulk_head {
    uint8_t piece[NODE_PIECE_HEAD_SIZE];
    size_t size;    /* 1 … NODE_PIECE_SIZE_MAX */
    bool continues; /* The next chunk of the same run follows.  */
};

void node_bulk_record_pack_head(const struct node_bulk_head *head, uint8_t ret_head[NODE_BULK_HEAD_SIZE]);
/* cipher NULL: plain. scratch: SCRATCH_SIZE bytes. Errors: the wire's, LIMIT. */
int node_bulk_record_write_piece(const struct node_bulk_wire *wire, struct node_bulk_cipher *cipher,
                                 const struct node_bulk_head *head, const uint8_t *bytes, uint8_t *scratch);
/* bytes: NODE_BULK_PIECE_SPACE of them. Errors: the wire's; DENIED; MALFORMED (no such size): the stream cannot
 * be read any further. */
int node_bulk_record_read_piece(const struct node_bulk_wire *wire, struct node_bulk_cipher *cipher,
                                struct node_bulk_head *ret_head, uint8_t *bytes);

#endif
