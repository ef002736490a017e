/* cache: values by key, in memory. The least recently used values are evicted at a limit, and all expire. Any thread. */
#ifndef NODE_DIFFERENCE_CACHE_H
#define NODE_DIFFERENCE_CACHE_H

#include "replica/table.h"

#include <pthread.h>

struct difference_cache {
    pthread_mutex_t lock;
    struct replica_table table;
    struct replica_list by_use;
    size_t key_size, bytes, bytes_max;
    uint64_t seed;
};

void difference_cache_init(struct difference_cache *cache, size_t key_size, size_t bytes_max);
void difference_cache_close(struct difference_cache *cache);

/* Replaces the key's value by a copy of n bytes, if there is memory. With n = 0, it only removes the value. */
void difference_cache_put(struct difference_cache *cache, const void *key, const void *value, size_t n);
/* Copies the value, and returns its size; 0: there is none. */
size_t difference_cache_get(struct difference_cache *cache, const void *key, void *ret_value,
                            size_t capacity);
/* Removes the values that were last used before that time. */
void difference_cache_expire(struct difference_cache *cache, uint64_t before_ms);

#endif
