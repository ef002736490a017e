/* cache: the Hub's responses in this node's memory, least recently used first out. Any thread. */
#ifndef MIRROR_CACHE_H
#define MIRROR_CACHE_H

#include "replica/ids.h"
#include "services/mirror/tree.h"

#include <stdatomic.h>

/* Failures have a table of their own, so that requests for missing repositories or with wrong tokens displace nothing else. */
#define MIRROR_CACHE_ENTRIES_MAX 2048 /* in each table */
#define MIRROR_CACHE_BYTES_MAX   ((size_t)256 << 20)

/* One response of the Hub. Only its atomic fields change once it is in the cache. */
struct mirror_document {
    atomic_uint references;
    atomic_bool needs_token; /* The last refresh had no token, and met the rate limit. */
    uint64_t fetched_ms;     /* since 1970 */
    bool is_restricted;      /* It was fetched with a token, and is not known to be public (document.h). */
    struct mirror_failure failure;
    struct replica_buffer body;
    struct hub_revision revision; /* of a revision's information */
    struct mirror_tree tree;      /* of a listing */
};

struct mirror_cache;

/* Errors: NOMEM. */
int mirror_cache_new(struct mirror_cache **ret_cache);
void mirror_cache_destroy(struct mirror_cache **cache);

/* Returns the first reference, or NULL. */
struct mirror_document *mirror_cache_new_document(uint64_t fetched_ms);
struct mirror_document *mirror_cache_retain(struct mirror_document *document);
/* *document may be NULL. */
void mirror_cache_release(struct mirror_document **document);

/* A hash with a key that only this process knows, so that it reveals nothing of a token in name. */
struct replica_id mirror_cache_key(const struct mirror_cache *cache, const char *name);
/* Returns a reference, or NULL. *ret_is_valid: the document's valid_ms has not passed. */
struct mirror_document *mirror_cache_get(struct mirror_cache *cache, struct replica_id key,
                                         bool *ret_is_valid);
void mirror_cache_put(struct mirror_cache *cache, struct replica_id key, struct mirror_document *document,
                      uint64_t valid_ms);

/* Records that the documents of a key that were fetched before at_ms must not be used again. The record is never evicted.
 * Keys share records, so a collision rejects a usable document, and never accepts a revoked one. */
void mirror_cache_revoke(struct mirror_cache *cache, struct replica_id key, uint64_t at_ms);
bool mirror_cache_is_revoked(struct mirror_cache *cache, struct replica_id key, uint64_t fetched_ms);

#endif
