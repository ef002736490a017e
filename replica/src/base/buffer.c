#include "replica/buffer.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#define ITEMS_FIRST 16 /* of a list, at its first use; it doubles from there */

void replica_buffer_init(struct replica_buffer *buffer)
{
    memset(buffer, 0, sizeof *buffer);
}

void replica_buffer_close(struct replica_buffer *buffer)
{
    free(buffer->data);
    replica_buffer_init(buffer);
}

void replica_buffer_clear(struct replica_buffer *buffer)
{
    buffer->size = 0;
    buffer->failed = false;
}

uint8_t *replica_buffer_reserve(struct replica_buffer *buffer, size_t n)
{
    size_t capacity = buffer->capacity < 32 ? 64 : buffer->capacity * 2;
    uint8_t *data;
    assert(buffer->size <= buffer->capacity);
    if (buffer->failed || n > SIZE_MAX / 2 - buffer->size) {
        buffer->failed = true;
        return NULL;
    }
    if (n <= buffer->capacity - buffer->size && buffer->data != NULL)
        return buffer->data + buffer->size;
    if (capacity - buffer->size < n)
        /* No doubling: large contents are appended in one call, and many buffers wait in queues. */
        capacity = buffer->size + n;
    data = realloc(buffer->data, capacity);
    if (data == NULL) {
        buffer->failed = true;
        return NULL;
    }
    buffer->data = data;
    buffer->capacity = capacity;
    return buffer->data + buffer->size;
}

int replica_buffer_append(struct replica_buffer *buffer, const void *data, size_t n)
{
    uint8_t *end;
    if (n == 0)
        return buffer->failed ? REPLICA_E_NOMEM : 0;
    end = replica_buffer_reserve(buffer, n);
    if (end == NULL)
        return REPLICA_E_NOMEM;
    memcpy(end, data, n);
    buffer->size += n;
    return 0;
}

int replica_grow(void *items_at, size_t n, size_t *capacity, size_t item_size)
{
    size_t wanted = *capacity == 0 ? ITEMS_FIRST : *capacity * 2;
    void *items;
    assert(n <= *capacity); /* lists grow by one: twice as much would not be enough otherwise */
    if (n < *capacity)
        return 0;
    memcpy(&items, items_at, sizeof items); /* of whatever type it is */
    items = reallocarray(items, wanted, item_size);
    if (items == NULL)
        return REPLICA_E_NOMEM;
    memcpy(items_at, &items, sizeof items);
    *capacity = wanted;
    return 0;
}
