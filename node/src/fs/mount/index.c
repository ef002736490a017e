#include "fs/mount/index.h"

static size_t bucket_of(uint64_t key)
{
    return key * 0x9e3779b97f4a7c15u >> (64 - MOUNT_INDEX_BITS); /* Fibonacci hashing */
}

void mount_index_add(struct mount_index *index, struct mount_index_entry *entry, uint64_t key)
{
    struct mount_index_entry **bucket = &index->buckets[bucket_of(key)];
    *entry = (struct mount_index_entry){.next = *bucket, .at = bucket, .key = key};
    if (entry->next != NULL)
        entry->next->at = &entry->next;
    *bucket = entry;
    index->n++;
}

void mount_index_remove(struct mount_index *index, struct mount_index_entry *entry)
{
    *entry->at = entry->next;
    if (entry->next != NULL)
        entry->next->at = entry->at;
    index->n--;
}

void *mount_index_find(const struct mount_index *index, uint64_t key)
{
    struct mount_index_entry *entry = index->buckets[bucket_of(key)];
    while (entry != NULL && entry->key != key)
        entry = entry->next;
    return entry;
}

void mount_index_each(const struct mount_index *index, void (*visit)(void *context, void *object),
                      void *context)
{
    for (size_t i = 0, left = index->n; left > 0; i++)
        for (struct mount_index_entry *entry = index->buckets[i], *next; entry != NULL;
             entry = next, left--) {
            next = entry->next;
            visit(context, entry);
        }
}
