#include "backends/difference/cache.h"

#include "platform/process/loop.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct entry {
    struct replica_slot slot;
    struct replica_link link;
    uint64_t used_ms;
    size_t n;
    uint8_t bytes[]; /* the key, and n bytes of the value */
};

void difference_cache_init(struct difference_cache *cache, size_t key_size, size_t bytes_max)
{
    *cache = (struct difference_cache){.key_size = key_size, .bytes_max = bytes_max, .seed = node_now_us()};
    pthread_mutex_init(&cache->lock, NULL);
}

void difference_cache_close(struct difference_cache *cache)
{
    difference_cache_expire(cache, UINT64_MAX);
    assert(cache->bytes == 0);
    replica_table_close(&cache->table);
    pthread_mutex_destroy(&cache->lock);
}

static uint64_t hash_of(const struct difference_cache *cache, const void *key)
{
    return replica_table_hash(cache->seed, key, cache->key_size);
}

static struct entry *entry_of_key(const struct difference_cache *cache, const void *key)
{
    REPLICA_TABLE_MATCHES (struct entry, entry, &cache->table, slot, hash_of(cache, key))
        if (memcmp(entry->bytes, key, cache->key_size) == 0)
            return entry;
    return NULL;
}

static void drop(struct difference_cache *cache, struct entry *entry)
{
    replica_table_remove(&cache->table, &entry->slot);
    replica_list_remove(&cache->by_use, &entry->link);
    cache->bytes -= sizeof *entry + cache->key_size + entry->n;
    free(entry);
}

static void trim(struct difference_cache *cache, uint64_t before_ms)
{
    REPLICA_LIST_EACH (struct entry, entry, &cache->by_use, link) {
        if (entry->used_ms >= before_ms && cache->bytes <= cache->bytes_max)
            return;
        drop(cache, entry);
    }
}

void difference_cache_put(struct difference_cache *cache, const void *key, const void *value, size_t n)
{
    const size_t size = sizeof(struct entry) + cache->key_size + n;
    struct entry *entry = n == 0 ? NULL : malloc(size), *old;
    if (entry != NULL) {
        *entry = (struct entry){.used_ms = node_now_ms(), .n = n};
        memcpy(entry->bytes, key, cache->key_size);
        memcpy(entry->bytes + cache->key_size, value, n);
    }
    pthread_mutex_lock(&cache->lock);
    old = entry_of_key(cache, key);
    if (old != NULL)
        drop(cache, old);
    if (entry != NULL && replica_table_add(&cache->table, &entry->slot, hash_of(cache, key)) == 0) {
        replica_list_append(&cache->by_use, &entry->link);
        cache->bytes += size;
        trim(cache, 0);
    } else {
        free(entry);
    }
    pthread_mutex_unlock(&cache->lock);
}

size_t difference_cache_get(struct difference_cache *cache, const void *key, void *ret_value, size_t capacity)
{
    size_t n = 0;
    pthread_mutex_lock(&cache->lock);
    struct entry *entry = entry_of_key(cache, key);
    if (entry != NULL) {
        n = entry->n;
        assert(n <= capacity);
        memcpy(ret_value, entry->bytes + cache->key_size, n);
        entry->used_ms = node_now_ms();
        replica_list_remove(&cache->by_use, &entry->link);
        replica_list_append(&cache->by_use, &entry->link);
    }
    pthread_mutex_unlock(&cache->lock);
    return n;
}

void difference_cache_expire(struct difference_cache *cache, uint64_t before_ms)
{
    pthread_mutex_lock(&cache->lock);
    trim(cache, before_ms);
    pthread_mutex_unlock(&cache->lock);
}
