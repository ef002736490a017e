/* Records in a kv whose values have a description (replica/codec.h). */
#ifndef REPLICA_RECORD_H
#define REPLICA_RECORD_H

#include "replica/codec.h"
#include "replica/kv.h"

/* Encodes the value, and puts it into the batch. A lack of memory fails the batch. Returns the value's size. */
#define REPLICA_RECORD_PUT(batch, key, key_n, code, value)                                                   \
    __extension__({                                                                                          \
        struct replica_buffer encoded_ = {0};                                                                \
        REPLICA_ENCODE(&encoded_, code, value);                                                              \
        replica_record_put(batch, key, key_n, &encoded_);                                                    \
    })

/* The same for a value that is encoded already. It closes the buffer. */
size_t replica_record_put(struct replica_kv_batch *batch, const void *key, size_t key_n,
                          struct replica_buffer *value);

/* As REPLICA_DECODE, for bytes that this node has stored. Errors: CORRUPT. */
#define REPLICA_RECORD_DECODE(bytes, n, code, value)                                                         \
    (REPLICA_DECODE(bytes, n, code, value) != 0 ? REPLICA_E_CORRUPT : 0)

#endif
