/* Batches. The index is a skip list in one array of words. A node is the offset of its operation, followed by the position
 * of its successor on each of its levels. The head is at position 0, which no link leads to. */
#include "io/kv/kv_batch.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define HEADER_SIZE 9 /* kind u8, key size u32, value size u32 */
enum { OPERATION_PUT = 1, OPERATION_DELETE = 2 };

#define LEVELS    10 /* Each has a quarter of the nodes below it, which suits a million operations. */
#define NODE_MAX  (1 + LEVELS)
#define INDEX_MIN 256

void replica_kv_batch_init(struct replica_kv_batch *batch)
{
    memset(batch, 0, sizeof *batch);
    replica_buffer_init(&batch->bytes);
}

void replica_kv_batch_close(struct replica_kv_batch *batch)
{
    replica_buffer_close(&batch->bytes);
    free(batch->index);
    replica_kv_batch_init(batch);
}

void replica_kv_batch_clear(struct replica_kv_batch *batch)
{
    replica_buffer_clear(&batch->bytes);
    batch->failed = false;
    batch->count = batch->index_n = batch->indexed = 0;
}

static void add_write(struct replica_kv_batch *batch, uint8_t kind, const void *key, size_t key_n,
                      const void *value, size_t n)
{
    uint8_t header[HEADER_SIZE] = {kind};
    const uint32_t key_size = (uint32_t)key_n, size = (uint32_t)n;
    /* All of it or nothing: batches are walked through by these sizes, those without memory, too. */
    if (batch->failed || key_n > REPLICA_KV_KEY_MAX || n > REPLICA_KV_VALUE_MAX ||
        batch->bytes.size > UINT32_MAX / 2 ||
        replica_buffer_reserve(&batch->bytes, sizeof header + key_n + n) == NULL) {
        batch->failed = true;
        return;
    }
    memcpy(header + 1, &key_size, sizeof key_size); /* native order: batches never leave the process */
    memcpy(header + 5, &size, sizeof size);
    replica_buffer_append(&batch->bytes, header, sizeof header);
    replica_buffer_append(&batch->bytes, key, key_n);
    replica_buffer_append(&batch->bytes, value, n);
    assert(!batch->bytes.failed);
    batch->count++;
}

void replica_kv_batch_put(struct replica_kv_batch *batch, const void *key, size_t key_n, const void *value,
                          size_t n)
{
    add_write(batch, OPERATION_PUT, key, key_n, value, n);
}

void replica_kv_batch_delete(struct replica_kv_batch *batch, const void *key, size_t key_n)
{
    add_write(batch, OPERATION_DELETE, key, key_n, NULL, 0);
}

static struct kv_batch_operation operation_at(const struct replica_kv_batch *batch, size_t offset)
{
    const uint8_t *header = batch->bytes.data + offset, *key = header + HEADER_SIZE;
    uint32_t key_n, value_n;
    memcpy(&key_n, header + 1, sizeof key_n);
    memcpy(&value_n, header + 5, sizeof value_n);
    return (struct kv_batch_operation){key, header[0] == OPERATION_PUT ? key + key_n : NULL, key_n, value_n,
                                       offset};
}

static size_t end_of(const struct kv_batch_operation *operation)
{
    return operation->offset + HEADER_SIZE + operation->key_n + operation->value_n;
}

int replica_kv_batch_each(const struct replica_kv_batch *batch,
                          int (*visit)(void *context, const uint8_t *key, size_t key_n, const uint8_t *value,
                                       size_t n),
                          void *context)
{
    size_t at = 0;
    while (at < batch->bytes.size) {
        const struct kv_batch_operation operation = operation_at(batch, at);
        const int rv = visit(context, operation.key, operation.key_n, operation.value, operation.value_n);
        if (rv != 0)
            return rv;
        at = end_of(&operation);
    }
    assert(at == batch->bytes.size);
    return 0;
}

/* The index */

struct kv_batch_operation kv_batch_at(const struct replica_kv_batch *batch, uint32_t position)
{
    assert(position != KV_BATCH_END);
    assert(position < batch->index_n);
    return operation_at(batch, batch->index[position]);
}

uint32_t kv_batch_next(const struct replica_kv_batch *batch, uint32_t position)
{
    return batch->index[position + 1];
}

/* Finds the last node before the key on each level. */
static void find_before(const struct replica_kv_batch *batch, const void *key, size_t n,
                        uint32_t ret_before[LEVELS])
{
    uint32_t at = 0, bound = KV_BATCH_END;
    for (size_t level = LEVELS; level-- > 0;) {
        uint32_t next;
        while ((next = batch->index[at + 1 + level]) != bound) {
            const struct kv_batch_operation operation = operation_at(batch, batch->index[next]);
            if (replica_bytes_compare(operation.key, operation.key_n, key, n) >= 0)
                break;
            at = next;
        }
        bound = next;
        ret_before[level] = at;
    }
}

uint32_t kv_batch_seek(const struct replica_kv_batch *batch, const void *key, size_t n)
{
    uint32_t before[LEVELS];
    assert(batch->indexed > 0);
    find_before(batch, key, n, before);
    return kv_batch_next(batch, before[0]);
}

/* Heights follow from a hash, because the core has no randomness of its own. */
static size_t height_of(size_t offset)
{
    uint64_t bits = (offset + 1) * UINT64_C(0x9e3779b97f4a7c15);
    size_t height = 1;
    for (bits = (bits ^ bits >> 32) * UINT64_C(0xd6e8feb86659fd93); height < LEVELS && bits >> 62 == 0;
         bits <<= 2)
        height++;
    return height;
}

static int reserve_node(struct replica_kv_batch *batch)
{
    if (batch->index_n + NODE_MAX > batch->index_capacity) {
        const size_t capacity = batch->index_capacity == 0 ? INDEX_MIN : 2 * batch->index_capacity;
        uint32_t *index = realloc(batch->index, capacity * sizeof *index);
        if (index == NULL)
            return REPLICA_E_NOMEM;
        batch->index = index;
        batch->index_capacity = capacity;
    }
    if (batch->index_n == 0) {
        memset(batch->index, 0, NODE_MAX * sizeof *batch->index);
        batch->index_n = NODE_MAX;
    }
    return 0;
}

int kv_batch_index(struct replica_kv_batch *batch)
{
    while (batch->indexed < batch->bytes.size) {
        const struct kv_batch_operation operation = operation_at(batch, batch->indexed);
        const size_t height = height_of(operation.offset);
        uint32_t before[LEVELS];
        if (reserve_node(batch) != 0)
            return REPLICA_E_NOMEM;
        find_before(batch, operation.key, operation.key_n, before);
        const uint32_t node = (uint32_t)batch->index_n;
        batch->index[node] = (uint32_t)operation.offset;
        for (size_t level = 0; level < height; level++) {
            batch->index[node + 1 + level] = batch->index[before[level] + 1 + level];
            batch->index[before[level] + 1 + level] = node;
        }
        batch->index_n += 1 + height;
        batch->indexed = end_of(&operation);
    }
    return 0;
}
