/* Records with a codec description (replica/codec.h) in a step: storing and loading them, and lists that stay encoded. */
#ifndef GOSSIP_SRC_RUNTIME_RECORD_H
#define GOSSIP_SRC_RUNTIME_RECORD_H

#include "gossip/step.h"
#include "replica/codec.h"

/* Writes the value to the log kv. A lack of memory fails the update. */
#define RECORD_PUT(update, key, key_n, code, value)                                                          \
    do {                                                                                                     \
        struct replica_buffer record_ = {0};                                                                 \
        REPLICA_ENCODE(&record_, code, value);                                                               \
        (update)->failed |= record_.failed;                                                                  \
        replica_kv_batch_put(&(update)->log, key, key_n, record_.data, record_.size);                        \
        replica_buffer_close(&record_);                                                                      \
    } while (0)

/* Reads a value that borrows nothing. Returns if_missing if there is no such key. Errors: CORRUPT, IO, NOMEM. */
#define RECORD_GET(kv, key, key_n, if_missing, code, value)                                                  \
    __extension__({                                                                                          \
        struct replica_buffer record_ = {0};                                                                 \
        int rv_ = replica_kv_get(kv, key, key_n, &record_);                                                  \
        if (rv_ == 0 && REPLICA_DECODE(record_.data, record_.size, code, value) != 0)                        \
            rv_ = REPLICA_E_CORRUPT;                                                                         \
        replica_buffer_close(&record_);                                                                      \
        rv_ == REPLICA_E_NOTFOUND ? (if_missing) : rv_;                                                      \
    })

/* A list that is too large for a struct. Its items are encoded and decoded one at a time. */
struct record_items {
    size_t n;
    struct replica_pack_reader reader; /* has exactly the n items, and borrows them */
};

static inline struct record_items record_items_of(const struct replica_buffer *encoded, size_t n)
{
    return (struct record_items){n,
                                 {.data = encoded->data, .size = encoded->size, .failed = encoded->failed}};
}

void record_code_items(struct replica_codec *c, struct record_items *items, size_t max);

/* As replica_codec_has_more, for a group of n fields of a record that counts only if it is complete. */
bool record_has_fields(const struct replica_codec *c, size_t n, bool is_written);
/* As replica_codec_has_more, for a field that counts only if it has that type. */
bool record_has_field_of(const struct replica_codec *c, enum replica_pack_type type, bool is_written);

#endif
