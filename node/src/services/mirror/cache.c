#include "services/mirror/cache.h"

#include "platform/process/loop.h"
#include "replica/array.h"
#include "replica/error.h"

#include <pthread.h>
#include <sodium.h>
#include <stdlib.h>

#define REVOCATIONS (UINT16_MAX + 1)

struct slot {
    struct replica_id key;
    struct mirror_document *document;
    uint64_t until_ms;
};

/* The most recently used slot is the last. A search starts there, and so ends after a few slots. */
struct table {
    struct slot slots[MIRROR_CACHE_ENTRIES_MAX];
    size_t n, bytes;
};

struct mirror_cache {
    uint8_t secret[crypto_generichash_KEYBYTES];
    pthread_mutex_t lock;
    struct table successes, failures;
    uint64_t revoked_ms[REVOCATIONS];
};

struct mirror_document *mirror_cache_new_document(uint64_t fetched_ms)
{
    struct mirror_document *document = malloc(sizeof *document);
    if (document != NULL)
        *document = (struct mirror_document){.references = 1, .fetched_ms = fetched_ms};
    return document;
}

struct mirror_document *mirror_cache_retain(struct mirror_document *document)
{
    document->references++;
    return document;
}

void mirror_cache_release(struct mirror_document **document)
{
    if (*document != NULL && --(*document)->references == 0) {
        replica_buffer_close(&(*document)->body);
        mirror_tree_close(&(*document)->tree);
        free(*document);
    }
    *document = NULL;
}

static size_t memory_of(const struct mirror_document *document)
{
    return document->body.capacity + document->tree.n * sizeof *document->tree.entries;
}

static struct slot remove_slot(struct table *table, size_t i)
{
    const struct slot slot = table->slots[i];
    table->bytes -= memory_of(slot.document);
    replica_array_remove(table->slots, &table->n, sizeof slot, i);
    return slot;
}

static void shrink_table(struct table *table, size_t n, size_t bytes)
{
    while (table->n > n || (table->n > 1 && table->bytes > bytes)) {
        struct slot oldest = remove_slot(table, 0);
        mirror_cache_release(&oldest.document);
    }
}

static void append_slot(struct mirror_cache *cache, struct slot slot)
{
    struct table *table = slot.document->failure.status == 0 ? &cache->successes : &cache->failures;
    table->slots[table->n++] = slot;
    table->bytes += memory_of(slot.document);
    shrink_table(table, MIRROR_CACHE_ENTRIES_MAX - 1, MIRROR_CACHE_BYTES_MAX);
}

static struct slot take_slot(struct mirror_cache *cache, struct replica_id key)
{
    struct table *tables[] = {&cache->successes, &cache->failures};
    for (size_t t = 0; t < 2; t++)
        for (size_t i = tables[t]->n; i-- > 0;)
            if (replica_id_equal(&tables[t]->slots[i].key, &key))
                return remove_slot(tables[t], i);
    return (struct slot){0};
}

int mirror_cache_new(struct mirror_cache **ret_cache)
{
    struct mirror_cache *cache = sodium_init() < 0 ? NULL : calloc(1, sizeof *cache);
    if (cache == NULL)
        return REPLICA_E_NOMEM;
    pthread_mutex_init(&cache->lock, NULL);
    crypto_generichash_keygen(cache->secret);
    *ret_cache = cache;
    return 0;
}

void mirror_cache_destroy(struct mirror_cache **cache)
{
    if (*cache == NULL)
        return;
    shrink_table(&(*cache)->successes, 0, 0);
    shrink_table(&(*cache)->failures, 0, 0);
    free(*cache);
    *cache = NULL;
}

struct replica_id mirror_cache_key(const struct mirror_cache *cache, const char *name)
{
    struct replica_id key;
    crypto_generichash(key.bytes, sizeof key.bytes, (const uint8_t *)name, strlen(name), cache->secret,
                       sizeof cache->secret);
    return key;
}

struct mirror_document *mirror_cache_get(struct mirror_cache *cache, struct replica_id key,
                                         bool *ret_is_valid)
{
    struct slot slot;
    pthread_mutex_lock(&cache->lock);
    slot = take_slot(cache, key);
    if (slot.document != NULL) {
        mirror_cache_retain(slot.document);
        append_slot(cache, slot);
    }
    pthread_mutex_unlock(&cache->lock);
    *ret_is_valid = node_now_ms() < slot.until_ms;
    return slot.document;
}

/* A slow thread must not put an acceptance back over a later refusal. */
static bool supersedes(const struct mirror_document *kept, const struct mirror_document *offered)
{
    return kept != NULL && !mirror_failure_is_outage(&kept->failure) &&
           kept->fetched_ms > offered->fetched_ms && kept->fetched_ms <= node_wall_ms();
}

void mirror_cache_put(struct mirror_cache *cache, struct replica_id key, struct mirror_document *document,
                      uint64_t valid_ms)
{
    struct slot slot;
    pthread_mutex_lock(&cache->lock);
    slot = take_slot(cache, key);
    if (!supersedes(slot.document, document)) {
        mirror_cache_release(&slot.document);
        slot = (struct slot){key, mirror_cache_retain(document), node_now_ms() + valid_ms};
    }
    append_slot(cache, slot);
    pthread_mutex_unlock(&cache->lock);
}

static uint64_t *revocation_of(struct mirror_cache *cache, struct replica_id key)
{
    return &cache->revoked_ms[key.bytes[0] << 8 | key.bytes[1]];
}

void mirror_cache_revoke(struct mirror_cache *cache, struct replica_id key, uint64_t at_ms)
{
    uint64_t *revoked_ms = revocation_of(cache, key);
    pthread_mutex_lock(&cache->lock);
    *revoked_ms = at_ms > *revoked_ms ? at_ms : *revoked_ms;
    pthread_mutex_unlock(&cache->lock);
}

bool mirror_cache_is_revoked(struct mirror_cache *cache, struct replica_id key, uint64_t fetched_ms)
{
    bool is_revoked;
    pthread_mutex_lock(&cache->lock);
    is_revoked = fetched_ms < *revocation_of(cache, key);
    pthread_mutex_unlock(&cache->lock);
    return is_revoked;
}
