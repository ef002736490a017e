/* A hash set that stores small items by value. Each item begins with its key, which has no padding and is compared byte by
 * byte. Items that need stable addresses, or whose keys a peer chooses freely, belong in a replica_table.
 *
 * A zeroed set is empty. Adding or removing an item may move the others. The order of the slots depends only on the keys and
 * on the order of the operations, so that simulations are reproducible. The set has no lock. */
#ifndef REPLICA_SET_H
#define REPLICA_SET_H

#include <stdbool.h>
#include <stddef.h>

struct replica_set {
    void *items;   /* `capacity` slots, of which the free ones are zeroed */
    bool *is_used; /* for each slot */
    size_t n, capacity;
    size_t key_size, item_size;
};

/* Frees the memory, and leaves the set empty. */
void replica_set_close(struct replica_set *set);

/* The item with that key, or NULL. */
void *replica_set_find(const struct replica_set *set, const void *key);

/* The item with that key, which is added with zeros after the key if there is none. NULL: there is no memory. All items of
 * a set have the same sizes. */
void *replica_set_add(struct replica_set *set, const void *key, size_t key_size, size_t item_size);
#define REPLICA_SET_ADD(set, type, key) ((type *)replica_set_add(set, key, sizeof *(key), sizeof(type)))

/* Returns whether there was an item with that key. */
bool replica_set_remove(struct replica_set *set, const void *key);

/* The first item at or after *slot, or NULL. It moves *slot there. */
void *replica_set_seek(const struct replica_set *set, size_t *slot);

/* Declares `item` and visits all items. The body must neither add nor remove any. */
#define REPLICA_SET_EACH(type, item, set)                                                                    \
    for (type *item = replica_set_next(set, NULL); item != NULL; item = replica_set_next(set, item))
void *replica_set_next(const struct replica_set *set, const void *after);

#endif
