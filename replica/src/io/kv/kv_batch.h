/* The operations of a batch, and their index in the order of keys. */
#ifndef REPLICA_SRC_KV_BATCH_H
#define REPLICA_SRC_KV_BATCH_H

#include "replica/kv.h"

/* The pointers are valid until the batch changes. */
struct kv_batch_operation {
    const uint8_t *key, *value; /* value NULL: a deletion */
    size_t key_n, value_n;
    size_t offset; /* in the batch's bytes; later operations have larger offsets */
};

/* The index orders all operations by key, and those on one key from the newest to the oldest. A *position* in it stays
 * valid until the batch is cleared. */
#define KV_BATCH_END 0

/* Adds the operations that the index lacks. A batch that nobody reads is never indexed. Errors: NOMEM. */
int kv_batch_index(struct replica_kv_batch *batch);
/* The first position whose key is at or after this one. The batch must not be empty. */
uint32_t kv_batch_seek(const struct replica_kv_batch *batch, const void *key, size_t n);
uint32_t kv_batch_next(const struct replica_kv_batch *batch, uint32_t position);
struct kv_batch_operation kv_batch_at(const struct replica_kv_batch *batch, uint32_t position);

#endif
