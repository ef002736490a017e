#include "backends/bucket/encryptor.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define NO_SEGMENT UINT64_MAX

struct first_version {
    bool exists;
    uint8_t tag[NODE_BUCKET_TAG_SIZE];
};

struct node_bucket_encryptor {
    struct node_bucket_cipher cipher;
    uint64_t plain_size;
    node_bucket_lend_fn *lend_plain;
    void *context;
    uint64_t index; /* of `segment` */
    uint8_t segment[NODE_BUCKET_SEGMENT_SIZE];
    struct first_version versions[]; /* one for each segment */
};

int node_bucket_encryptor_new(const struct node_bucket_secret *secret,
                              const uint8_t salt[GOSSIP_BUCKET_SALT_SIZE], uint64_t plain_size,
                              node_bucket_lend_fn *lend_plain, void *context,
                              struct node_bucket_encryptor **ret_encryptor)
{
    const size_t segments = (size_t)(plain_size / NODE_BUCKET_PLAIN_SIZE + 1);
    struct node_bucket_encryptor *encryptor =
        calloc(1, sizeof *encryptor + segments * sizeof *encryptor->versions);
    if (encryptor == NULL || node_bucket_cipher_set(&encryptor->cipher, secret, salt) != 0) {
        node_bucket_encryptor_destroy(&encryptor);
        return REPLICA_E_NOMEM;
    }
    encryptor->plain_size = plain_size;
    encryptor->lend_plain = lend_plain;
    encryptor->context = context;
    encryptor->index = NO_SEGMENT;
    *ret_encryptor = encryptor;
    return 0;
}

void node_bucket_encryptor_destroy(struct node_bucket_encryptor **encryptor)
{
    if (*encryptor != NULL)
        node_bucket_cipher_close(&(*encryptor)->cipher);
    free(*encryptor);
    *encryptor = NULL;
}

static int copy_plaintext(struct node_bucket_encryptor *encryptor, uint64_t from, size_t n)
{
    for (size_t done = 0, size; done < n; done += size) {
        const uint8_t *bytes;
        const int rv = encryptor->lend_plain(encryptor->context, from + done, &bytes, &size);
        if (rv != 0)
            return rv;
        size = size < n - done ? size : n - done;
        memcpy(encryptor->segment + NODE_BUCKET_HEADER_SIZE + done, bytes, size);
    }
    return 0;
}

static int make_segment(struct node_bucket_encryptor *encryptor, uint64_t index, size_t n)
{
    const uint8_t *tag = encryptor->segment + NODE_BUCKET_HEADER_SIZE + n;
    struct first_version *first = &encryptor->versions[index];
    int rv = copy_plaintext(encryptor, index * NODE_BUCKET_PLAIN_SIZE, n);
    encryptor->index = NO_SEGMENT;
    if (rv == 0)
        rv = node_bucket_cipher_encrypt(&encryptor->cipher, index, encryptor->segment, n);
    if (rv != 0)
        return rv;
    if (first->exists && memcmp(first->tag, tag, sizeof first->tag) != 0)
        return REPLICA_E_CORRUPT;
    first->exists = true;
    memcpy(first->tag, tag, sizeof first->tag);
    encryptor->index = index;
    return 0;
}

int node_bucket_encryptor_lend(struct node_bucket_encryptor *encryptor, uint64_t at,
                               const uint8_t **ret_bytes, size_t *ret_n)
{
    const uint64_t index = at / NODE_BUCKET_SEGMENT_SIZE,
                   left = encryptor->plain_size - index * NODE_BUCKET_PLAIN_SIZE;
    const size_t n = left < NODE_BUCKET_PLAIN_SIZE ? (size_t)left : NODE_BUCKET_PLAIN_SIZE;
    const size_t skipped = (size_t)(at % NODE_BUCKET_SEGMENT_SIZE);
    int rv;
    assert(at < node_bucket_cipher_stored_size(encryptor->plain_size));
    rv = index == encryptor->index ? 0 : make_segment(encryptor, index, n);
    if (rv != 0)
        return rv;
    *ret_bytes = encryptor->segment + skipped;
    *ret_n = n + NODE_BUCKET_OVERHEAD - skipped;
    return 0;
}
