/* Computes the content id of a draft whose base is not, or not entirely, on this node.
 *
 * An unchanged chunk keeps the id that it has in the base, so only the base's page of ids is needed for it. Every other
 * chunk is hashed. That needs the base's bytes in one case: a chunk whose length was changed without a write to it. */
#include "data/draft/draft.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

/* Each failed commit of a file that is being written adds a draft to the chain below it, and reads pass through all. */
#define DEPTH_MAX 16

struct deriving {
    struct replica_draft *draft;
    struct replica_contents *contents;
    struct replica_derived_request *request;
    uint64_t size, hashed_bytes;
    uint32_t chunks;
    uint8_t *bytes; /* one chunk */
    /* The page of the base that was read last */
    struct replica_buffer page_ids;
    struct replica_content_id page_content;
    uint32_t page;
};

enum origin { ORIGIN_DRAFT, ORIGIN_UNCHANGED, ORIGIN_RESIZED };

static enum origin origin_of(const struct deriving *deriving, uint32_t chunk,
                             struct replica_content_id *ret_base)
{
    const uint32_t n = replica_merkle_chunk_size(deriving->size, chunk);
    uint64_t keep;
    if (!draft_base_source(deriving->draft, chunk, ret_base, &keep))
        return ORIGIN_DRAFT;
    return chunk * REPLICA_CHUNK_SIZE + n <= keep && n == replica_merkle_chunk_size(ret_base->length, chunk)
               ? ORIGIN_UNCHANGED
               : ORIGIN_RESIZED;
}

static bool is_worth_deriving(const struct deriving *deriving)
{
    struct replica_content_id base;
    if (deriving->chunks < 2 || !replica_draft_base_content(deriving->draft, &base) ||
        replica_contents_state(deriving->contents, &base) >= REPLICA_CONTENTS_FILLED ||
        replica_draft_depth(deriving->draft) >= DEPTH_MAX || draft_derived_is_full(deriving->draft->files))
        return false;
    for (uint32_t chunk = 0; chunk < deriving->chunks; chunk++)
        if (origin_of(deriving, chunk, &base) != ORIGIN_DRAFT &&
            !replica_contents_has(deriving->contents, &base,
                                  (struct replica_piece){REPLICA_PIECE_CHUNK, chunk}))
            return true;
    return false;
}

/* Runs before anything is hashed, because the caller starts over after each fetch. A chunk arrives with its page, and
 * the search starts at the end, where a resized chunk usually is. */
static bool find_missing(const struct deriving *deriving)
{
    uint32_t known_page = UINT32_MAX;
    for (uint32_t chunk = deriving->chunks; chunk-- > 0;) {
        struct replica_content_id base;
        const enum origin origin = origin_of(deriving, chunk, &base);
        const uint32_t page = chunk / REPLICA_PAGE_CHUNKS;
        const struct replica_piece needed = origin == ORIGIN_RESIZED
                                                ? (struct replica_piece){REPLICA_PIECE_CHUNK, chunk}
                                                : (struct replica_piece){REPLICA_PIECE_PAGE, page};
        if (origin == ORIGIN_DRAFT || (origin == ORIGIN_UNCHANGED && page == known_page))
            continue;
        deriving->request->missing = chunk;
        if (!replica_contents_has(deriving->contents, &base, needed))
            return true;
        known_page = page;
    }
    return false;
}

static int copy_id(struct deriving *deriving, const struct replica_content_id *base, uint32_t chunk,
                   struct replica_hash *ret_id)
{
    const struct replica_piece page = {REPLICA_PIECE_PAGE, chunk / REPLICA_PAGE_CHUNKS};
    const size_t at = (size_t)(chunk % REPLICA_PAGE_CHUNKS) * REPLICA_HASH_SIZE;
    if (page.index != deriving->page || !replica_content_id_equal(base, &deriving->page_content)) {
        const int rv = replica_contents_read_piece(deriving->contents, base, page, &deriving->page_ids);
        if (rv != 0)
            return rv;
        deriving->page = page.index;
        deriving->page_content = *base;
    }
    assert(at < deriving->page_ids.size);
    memcpy(ret_id->bytes, deriving->page_ids.data + at, REPLICA_HASH_SIZE);
    return 0;
}

int draft_derive_read(struct replica_draft *draft, uint32_t chunk, void *data, size_t n)
{
    const uint64_t offset = chunk * REPLICA_CHUNK_SIZE;
    int rv;
    pthread_rwlock_rdlock(&draft->lock);
    rv = draft->base != NULL && draft_base_has(draft->base, chunk)
             ? draft_base_read(draft->base, data, n, offset, true)
             : files_read(draft->files, draft->fd, data, n, offset);
    pthread_rwlock_unlock(&draft->lock);
    return rv;
}

static int hash_chunk(struct deriving *deriving, uint32_t chunk, struct replica_hash *ret_id)
{
    const struct replica_derived_request *request = deriving->request;
    const size_t n = replica_merkle_chunk_size(deriving->size, chunk);
    uint64_t checksum;
    int rv;
    if (draft_hashes_get(deriving->draft, chunk, ret_id, &checksum))
        return 0;
    rv = draft_derive_read(deriving->draft, chunk, deriving->bytes, n);
    if (rv != 0)
        return rv;
    if (replica_is_zero(deriving->bytes, n))
        replica_merkle_zero_chunk(n, ret_id);
    else
        replica_merkle_chunk(deriving->bytes, n, ret_id);
    atomic_fetch_add(&deriving->draft->files->hashed, 1);
    deriving->hashed_bytes += n;
    return request->progress != NULL && request->progress(request->context, deriving->hashed_bytes) != 0
               ? REPLICA_E_CANCELLED
               : 0;
}

static int compute_ids(struct deriving *deriving, struct replica_hash *ret_ids)
{
    int rv = 0;
    for (uint32_t chunk = 0; rv == 0 && chunk < deriving->chunks; chunk++) {
        struct replica_content_id base;
        deriving->request->missing = chunk; /* the base may be evicted meanwhile */
        rv = origin_of(deriving, chunk, &base) == ORIGIN_UNCHANGED
                 ? copy_id(deriving, &base, chunk, &ret_ids[chunk])
                 : hash_chunk(deriving, chunk, &ret_ids[chunk]);
    }
    return rv;
}

static int derive(struct deriving *deriving, struct replica_hash *ids, struct replica_content_id *ret_id)
{
    struct replica_derived derived = {.volume = deriving->request->volume, .draft = deriving->draft->number};
    int rv = compute_ids(deriving, ids);
    if (rv == 0)
        rv = replica_draft_sync(deriving->draft);
    if (rv != 0)
        return rv;
    contents_tree_root(ids, deriving->chunks, deriving->size, &derived.content);
    rv = draft_derived_add(deriving->draft, &derived, ids);
    if (rv == 0)
        *ret_id = derived.content;
    return rv;
}

int replica_derived_make(struct replica_draft *draft, struct replica_derived_request *request,
                         struct replica_content_id *ret_id)
{
    struct deriving deriving = {.draft = draft, .contents = &draft->files->store.base, .request = request};
    struct replica_hash *ids;
    int64_t mtime_ns;
    int rv;
    assert(!replica_draft_is_writable(draft));
    rv = replica_draft_look(draft, &deriving.size, &mtime_ns);
    if (rv != 0)
        return rv;
    deriving.chunks = replica_merkle_chunks(deriving.size);
    if (!is_worth_deriving(&deriving))
        return REPLICA_E_REFUSED;
    if (find_missing(&deriving))
        return REPLICA_E_ABSENT;
    replica_buffer_init(&deriving.page_ids);
    deriving.bytes = malloc(REPLICA_CHUNK_SIZE);
    ids = malloc(deriving.chunks * sizeof *ids);
    rv = ids == NULL || deriving.bytes == NULL ? REPLICA_E_NOMEM : derive(&deriving, ids, ret_id);
    free(ids);
    free(deriving.bytes);
    replica_buffer_close(&deriving.page_ids);
    return rv;
}
