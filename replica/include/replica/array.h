/* Searches in sorted arrays, and edits that keep the order. The caller owns the array and its length.
 * `size` is the size of one item in bytes. */
#ifndef REPLICA_ARRAY_H
#define REPLICA_ARRAY_H

#include <stdbool.h>
#include <stddef.h>

/* As for bsearch: negative if the key sorts before the item, 0 if they are equal, and otherwise positive. */
typedef int replica_array_compare_fn(const void *key, const void *item);

/* The index of the first item that does not sort before the key, or n. It is inline, so that the compiler can
 * inline the comparison. */
static inline size_t replica_array_lower_bound(const void *items, size_t n, size_t size, const void *key,
                                               replica_array_compare_fn *compare)
{
    size_t low = 0, high = n;
    while (low < high) {
        const size_t middle = low + (high - low) / 2;
        if (compare(key, (const char *)items + middle * size) > 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Whether an item equals the key. *ret_index is always set: the item is there, or belongs there. */
static inline bool replica_array_find(const void *items, size_t n, size_t size, const void *key,
                                      replica_array_compare_fn *compare, size_t *ret_index)
{
    *ret_index = replica_array_lower_bound(items, n, size, key, compare);
    return *ret_index < n && compare(key, (const char *)items + *ret_index * size) == 0;
}

/* Comparisons for items that are, or begin with, a replica_id, a replica_content_id or a uint64_t. They also
 * serve qsort and bsearch. */
replica_array_compare_fn replica_array_by_id, replica_array_by_content_id, replica_array_by_u64;

/* Inserts a copy of `item` at index, which is at most *n. items_at is the address of the array's pointer, as
 * for replica_grow. Errors: NOMEM; nothing has changed. */
int replica_array_insert(void *items_at, size_t *n, size_t *capacity, size_t size, size_t index,
                         const void *item);

/* Removes the item at index, which is less than *n. */
void replica_array_remove(void *items, size_t *n, size_t size, size_t index);

#endif
