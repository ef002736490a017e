/* Encrypts and decrypts objects in memory, for the unit test and the fuzz target. */
#ifndef TESTS_UNIT_ENCRYPTED_OBJECT_H
#define TESTS_UNIT_ENCRYPTED_OBJECT_H

#include "backends/bucket/decryptor.h"
#include "backends/bucket/encryptor.h"

#include <assert.h>
#include <string.h>

static const struct node_bucket_secret TEST_SECRET = {
    .encryption = {{{1}}, {{2}}}, .key = {3}, .name = "points/1"};

/* The context is a buffer. Its pieces do not line up with the segments. */
static inline int encrypted_object_lend(void *context, uint64_t at, const uint8_t **ret_bytes, size_t *ret_n)
{
    const struct replica_buffer *plain = context;
    assert(at < plain->size);
    *ret_bytes = plain->data + at;
    *ret_n = plain->size - at < 50000 ? plain->size - at : 50000;
    return 0;
}

static inline struct replica_buffer encrypted_object_make(struct replica_buffer *plain, uint8_t salt)
{
    struct replica_buffer object = {.size = 0};
    struct node_bucket_encryptor *encryptor;
    int rv = node_bucket_encryptor_new(&TEST_SECRET, (uint8_t[GOSSIP_BUCKET_SALT_SIZE]){salt}, plain->size,
                                       encrypted_object_lend, plain, &encryptor);
    while (rv == 0 && object.size < node_bucket_cipher_stored_size(plain->size)) {
        const uint8_t *bytes;
        size_t n;
        rv = node_bucket_encryptor_lend(encryptor, object.size, &bytes, &n);
        if (rv == 0)
            rv = replica_buffer_append(&object, bytes, n < 40000 ? n : 40000);
    }
    assert(rv == 0);
    node_bucket_encryptor_destroy(&encryptor);
    return object;
}

struct encrypted_object_reading {
    const struct replica_buffer *plain;
    uint64_t end;   /* of the bytes that were delivered */
    size_t correct; /* bytes in deliveries that equal the plaintext */
    enum node_bucket_verdict verdict;
};

static inline int encrypted_object_compare(void *context, uint64_t at, const void *bytes, size_t n)
{
    struct encrypted_object_reading *reading = context;
    assert(at == reading->end);
    reading->end += n;
    if (reading->end <= reading->plain->size && memcmp(bytes, reading->plain->data + at, n) == 0)
        reading->correct += n;
    return 0;
}

/* Reads a range as a server would return it, `step` bytes at a time. If it is authentic, it must equal the plaintext. */
static inline struct encrypted_object_reading
encrypted_object_read(const struct node_bucket_secret *secret, const struct replica_buffer *object,
                      const struct replica_buffer *plain, struct node_bucket_range range, size_t step)
{
    struct encrypted_object_reading reading = {.plain = plain, .end = range.offset};
    struct node_bucket_decryptor *decryptor;
    int rv = node_bucket_decryptor_new(secret, encrypted_object_compare, &reading, &decryptor);
    assert(rv == 0);
    const struct node_bucket_range stored = node_bucket_decryptor_begin(decryptor, range);
    const size_t end = stored.size > 0 && stored.offset + stored.size < object->size
                           ? stored.offset + stored.size
                           : object->size;
    for (size_t at = stored.offset; at < end; at += step)
        rv |= node_bucket_decryptor_add(decryptor, object->data + at, step < end - at ? step : end - at);
    rv |= node_bucket_decryptor_finish(decryptor);
    assert(rv == 0);
    reading.verdict = node_bucket_decryptor_verdict(decryptor);
    node_bucket_decryptor_destroy(&decryptor);
    const size_t rest = range.offset < plain->size ? plain->size - range.offset : 0;
    if (reading.verdict == NODE_BUCKET_AUTHENTIC) {
        assert(reading.correct == (range.size > 0 && range.size < rest ? range.size : rest));
        assert(reading.correct == reading.end - range.offset);
    }
    return reading;
}

#endif
