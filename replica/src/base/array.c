#include "replica/array.h"

#include "replica/buffer.h"
#include "replica/ids.h"

#include <assert.h>

int replica_array_by_id(const void *key, const void *item)
{
    return replica_id_compare(key, item);
}

int replica_array_by_content_id(const void *key, const void *item)
{
    return replica_content_id_compare(key, item);
}

int replica_array_by_u64(const void *key, const void *item)
{
    const uint64_t *a = key, *b = item;
    return (*a > *b) - (*a < *b);
}

int replica_array_insert(void *items_at, size_t *n, size_t *capacity, size_t size, size_t index,
                         const void *item)
{
    char *items;
    const int rv = replica_grow(items_at, *n, capacity, size);
    assert(index <= *n);
    if (rv != 0)
        return rv;
    memcpy(&items, items_at, sizeof items);
    memmove(items + (index + 1) * size, items + index * size, (*n - index) * size);
    memcpy(items + index * size, item, size);
    ++*n;
    return 0;
}

void replica_array_remove(void *items, size_t *n, size_t size, size_t index)
{
    assert(index < *n);
    --*n;
    memmove((char *)items + index * size, (char *)items + (index + 1) * size, (*n - index) * size);
}
