#include "replica/record.h"

size_t replica_record_put(struct replica_kv_batch *batch, const void *key, size_t key_n,
                          struct replica_buffer *value)
{
    const size_t size = value->size;
    batch->failed |= value->failed;
    replica_kv_batch_put(batch, key, key_n, value->data, size);
    replica_buffer_close(value);
    return size;
}
