/* index: finds objects by a 64-bit key. An object embeds its entry as its first member, so adding it cannot fail. Keys
 * may repeat. A zeroed index is empty. The caller serializes all calls. */
#ifndef NODE_MOUNT_INDEX_H
#define NODE_MOUNT_INDEX_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#define MOUNT_INDEX_BITS 12 /* With 100,000 open files, a bucket has 25 entries. */

struct mount_index_entry {
    struct mount_index_entry *next, **at;
    uint64_t key;
};

struct mount_index {
    atomic_size_t n; /* Any thread may read this. */
    struct mount_index_entry *buckets[1 << MOUNT_INDEX_BITS];
};

void mount_index_add(struct mount_index *index, struct mount_index_entry *entry, uint64_t key);
void mount_index_remove(struct mount_index *index, struct mount_index_entry *entry);
/* Returns an object with that key, or NULL. */
void *mount_index_find(const struct mount_index *index, uint64_t key);
/* `visit` may remove the object that it is given. */
void mount_index_each(const struct mount_index *index, void (*visit)(void *context, void *object),
                      void *context);

#endif
