#include "backends/bucket/decryptor.h"

#include "replica/error.h"

#include <errno.h>
#include <sodium.h>
#include <stdlib.h>
#include <string.h>

struct node_bucket_decryptor {
    const struct node_bucket_secret *secret;
    node_bucket_sink_fn *sink;
    void *context;
    struct node_bucket_cipher cipher;
    bool has_salt;     /* A segment was authentic, so all others must have the same salt. */
    uint64_t from, to; /* in the plaintext */
    enum node_bucket_verdict verdict;
    uint64_t index; /* of `segment` */
    size_t size;    /* that has arrived of it */
    uint8_t segment[NODE_BUCKET_SEGMENT_SIZE];
};

int node_bucket_decryptor_new(const struct node_bucket_secret *secret, node_bucket_sink_fn *sink,
                              void *context, struct node_bucket_decryptor **ret_decryptor)
{
    struct node_bucket_decryptor *decryptor = calloc(1, sizeof *decryptor);
    if (decryptor == NULL)
        return REPLICA_E_NOMEM;
    decryptor->secret = secret;
    decryptor->sink = sink;
    decryptor->context = context;
    *ret_decryptor = decryptor;
    return 0;
}

void node_bucket_decryptor_destroy(struct node_bucket_decryptor **decryptor)
{
    if (*decryptor != NULL)
        node_bucket_cipher_close(&(*decryptor)->cipher);
    free(*decryptor);
    *decryptor = NULL;
}

struct node_bucket_range node_bucket_decryptor_begin(struct node_bucket_decryptor *decryptor,
                                                     struct node_bucket_range plain)
{
    const bool is_whole = plain.size == 0;
    uint64_t segments;
    decryptor->from = is_whole ? 0 : plain.offset;
    decryptor->to = is_whole ? UINT64_MAX : plain.offset + plain.size;
    decryptor->index = decryptor->from / NODE_BUCKET_PLAIN_SIZE;
    decryptor->size = 0;
    decryptor->has_salt = false;
    decryptor->verdict = NODE_BUCKET_AUTHENTIC;
    segments = is_whole ? 0 : (decryptor->to - 1) / NODE_BUCKET_PLAIN_SIZE + 1 - decryptor->index;
    return (struct node_bucket_range){decryptor->index * NODE_BUCKET_SEGMENT_SIZE,
                                      segments * NODE_BUCKET_SEGMENT_SIZE};
}

/* Returns MISMATCH. */
static int note_fault(struct node_bucket_decryptor *decryptor, enum node_bucket_verdict verdict)
{
    if (decryptor->verdict == NODE_BUCKET_AUTHENTIC)
        decryptor->verdict = verdict;
    return REPLICA_E_MISMATCH;
}

static int take_salt(struct node_bucket_decryptor *decryptor)
{
    struct gossip_bucket_header header;
    const int rv = gossip_bucket_encryption_read_header(decryptor->segment, decryptor->size, &header);
    if (rv != 0)
        return note_fault(decryptor,
                          rv == REPLICA_E_MALFORMED ? NODE_BUCKET_NOT_ENCRYPTED : NODE_BUCKET_CHANGED);
    if (memcmp(&header.encryption, &decryptor->secret->encryption, sizeof header.encryption) != 0)
        return note_fault(decryptor, NODE_BUCKET_FOREIGN);
    return node_bucket_cipher_set(&decryptor->cipher, decryptor->secret, header.salt);
}

/* Decrypts the segment, and passes on the part of it that lies in the range. */
static int deliver_segment(struct node_bucket_decryptor *decryptor)
{
    uint8_t *text = decryptor->segment + NODE_BUCKET_HEADER_SIZE;
    const size_t n = decryptor->size - NODE_BUCKET_OVERHEAD;
    const uint64_t start = decryptor->index * NODE_BUCKET_PLAIN_SIZE;
    const uint64_t from = start > decryptor->from ? start : decryptor->from;
    const uint64_t to = start + n < decryptor->to ? start + n : decryptor->to;
    int rv = decryptor->has_salt ? 0 : take_salt(decryptor);
    if (rv == 0)
        rv = node_bucket_cipher_decrypt(&decryptor->cipher, decryptor->index, decryptor->segment, n);
    if (rv == REPLICA_E_NOMEM)
        return ENOMEM;
    if (rv != 0) {
        (void)note_fault(decryptor, NODE_BUCKET_CHANGED);
        randombytes_buf(text, n);
    }
    decryptor->has_salt |= rv == 0;
    decryptor->index++;
    decryptor->size = 0;
    return from < to ? decryptor->sink(decryptor->context, from, text + (from - start), (size_t)(to - from))
                     : 0;
}

int node_bucket_decryptor_add(struct node_bucket_decryptor *decryptor, const void *bytes, size_t n)
{
    int error = 0;
    for (size_t done = 0; error == 0 && done < n;) {
        const size_t room = NODE_BUCKET_SEGMENT_SIZE - decryptor->size,
                     size = room < n - done ? room : n - done;
        memcpy(decryptor->segment + decryptor->size, (const uint8_t *)bytes + done, size);
        decryptor->size += size;
        done += size;
        if (size == room)
            error = deliver_segment(decryptor);
    }
    return error;
}

int node_bucket_decryptor_finish(struct node_bucket_decryptor *decryptor)
{
    if (decryptor->size >= NODE_BUCKET_OVERHEAD)
        return deliver_segment(decryptor);
    if (decryptor->index * NODE_BUCKET_PLAIN_SIZE < decryptor->to)
        (void)note_fault(decryptor, NODE_BUCKET_TRUNCATED);
    return 0;
}

enum node_bucket_verdict node_bucket_decryptor_verdict(const struct node_bucket_decryptor *decryptor)
{
    return decryptor->verdict;
}
