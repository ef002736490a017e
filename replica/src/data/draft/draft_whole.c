/* All bytes of a draft that has only some chunks of its own, in one file.
 *
 * The chunks that it has not written keep their ids, so only the others are hashed. A content leaves the
 * base's bytes where they are, if they are most of it (store_share.c). Otherwise, and for a descriptor, they
 * are copied, or cloned where the file system can. They must not have rotted: so their checksums, which are
 * ten times as fast as hashing, are summed up on the way, and compared with the base's. If they differ, or
 * nothing is known to compare with, each chunk is read as for anybody else, verified, and what is damaged is
 * set aside. */
#include "data/draft/draft.h"

#include "replica/error.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

struct whole {
    struct replica_draft *draft;
    const struct replica_content_id *base; /* NULL: a draft that never became a content */
    uint64_t size;
    uint32_t chunks;
    int to;
    bool cloned, verified;
    uint8_t *bytes;
    uint64_t checksum,
        base_checksum; /* of chunks that the new content shares with the base; of all of the base */
    uint64_t own;      /* … and of the others, once they are hashed */
    bool hashed;
    struct replica_hash *ids; /* NULL: not wanted */
    uint64_t *checksums;      /* of each chunk in the file, if the ids are wanted */
    uint8_t *known;           /* a bit for each id that the base gave */
    uint8_t *shared;          /* … and for each chunk that stays where the base has it */
    int (*progress)(void *context, uint64_t bytes);
    void *context;
};

static bool is_shared(const struct whole *whole, uint32_t chunk)
{
    const struct draft_base *base = whole->draft->base;
    uint64_t n = replica_merkle_chunk_size(whole->size, chunk);
    assert(chunk < whole->chunks);
    return whole->base != NULL && draft_base_has(base, chunk) &&
           chunk * REPLICA_CHUNK_SIZE + n <= base->keep &&
           n == replica_merkle_chunk_size(whole->base->length, chunk);
}

/* The ids of a page that both have. */
static int share_ids(struct whole *whole, uint32_t page)
{
    uint32_t first = page * REPLICA_PAGE_CHUNKS, n = replica_merkle_page_chunks(whole->size, page);
    struct replica_buffer ids;
    bool any = false;
    int rv;
    assert(whole->ids != NULL);
    for (uint32_t i = 0; i < n && !any; i++)
        any = is_shared(whole, first + i);
    if (!any)
        return 0;
    replica_buffer_init(&ids);
    rv = replica_contents_read_piece(&whole->draft->files->store.base, whole->base,
                                     (struct replica_piece){REPLICA_PIECE_PAGE, page}, &ids);
    for (uint32_t i = first; rv == 0 && i < first + n; i++)
        if (is_shared(whole, i)) {
            memcpy(whole->ids[i].bytes, ids.data + (i - first) * REPLICA_HASH_SIZE, REPLICA_HASH_SIZE);
            whole->known[i / 8] |= (uint8_t)(1u << i % 8);
        }
    replica_buffer_close(&ids);
    return rv;
}

static int copy_chunk(struct whole *whole, uint32_t chunk)
{
    struct replica_draft *draft = whole->draft;
    uint64_t at = chunk * REPLICA_CHUNK_SIZE, checksum;
    size_t n = replica_merkle_chunk_size(whole->size, chunk);
    bool below = draft_base_has(draft->base, chunk), shared = is_shared(whole, chunk);
    int rv = below ? draft_base_read(draft->base, whole->bytes, n, at, whole->verified)
                   : files_read(draft->files, draft->fd, whole->bytes, n, at);
    assert(whole->to >= 0);
    if (rv != 0)
        return rv;
    if (shared) {
        checksum = replica_chunk_checksum(chunk, whole->bytes, n);
        whole->checksum += checksum;
        whole->base_checksum += checksum;
        if (whole->checksums != NULL)
            whole->checksums[chunk] = checksum;
    }
    if (whole->cloned ? shared : replica_is_zero(whole->bytes, n))
        return 0;
    rv = store_space_check_disk(&draft->files->store, REPLICA_SPACE_COMMIT, n);
    if (rv == 0)
        rv = files_write(draft->files, whole->to, whole->bytes, n, at);
    if (store_pace_is_eager(&draft->files->store, n))
        files_disk(draft->files)->ops->write_back(files_disk(draft->files), whole->to, at, n);
    return rv;
}

static int copy_all(struct whole *whole)
{
    int rv = 0;
    whole->checksum = whole->base_checksum = 0;
    for (uint32_t i = 0; rv == 0 && i < whole->chunks; i++) {
        rv = copy_chunk(whole, i);
        if (rv == 0 && whole->progress != NULL &&
            whole->progress(whole->context,
                            i * REPLICA_CHUNK_SIZE + replica_merkle_chunk_size(whole->size, i)) != 0)
            rv = REPLICA_E_CANCELLED;
    }
    return rv;
}

/* Those of the base's chunks that are not in the new content count for its checksum all the same. */
static int sum_others(struct whole *whole)
{
    const struct replica_content_id *id = whole->base;
    int rv = 0;
    for (uint32_t i = 0; rv == 0 && i < replica_merkle_chunks(id->length); i++) {
        size_t got, n = replica_merkle_chunk_size(id->length, i);
        if (i < whole->chunks && is_shared(whole, i))
            continue;
        rv = replica_contents_reader_read(whole->draft->base->reader, whole->bytes, n, i * REPLICA_CHUNK_SIZE,
                                          &got);
        if (rv == 0)
            whole->base_checksum += replica_chunk_checksum(i, whole->bytes, n);
    }
    return rv == REPLICA_E_STALE ? REPLICA_E_ABSENT : rv;
}

static bool is_worth_summing(const struct whole *whole, uint64_t checksum)
{
    uint32_t shared = 0;
    if (whole->base == NULL || checksum == 0)
        return false;
    for (uint32_t i = 0; i < whole->chunks; i++)
        shared += is_shared(whole, i);
    return shared > replica_merkle_chunks(whole->base->length) / 2;
}

/* The base's file is only borrowed, so that it can still be evicted in parts afterwards. */
static void try_to_clone(struct whole *whole)
{
    struct replica_contents *contents = &whole->draft->files->store.base;
    struct replica_disk *disk = files_disk(whole->draft->files);
    struct replica_contents_hold *hold;
    int from;
    if (whole->base == NULL || replica_contents_hold(contents, whole->base, REPLICA_RANGE_ALL, &hold) != 0)
        return;
    if (replica_contents_open_file(contents, whole->base, false, &from) == 0) {
        whole->cloned = disk->ops->clone(disk, whole->to, from);
        disk->ops->close(disk, from);
    }
    replica_contents_unhold(&hold);
}

static int fill(struct whole *whole)
{
    uint64_t checksum =
        whole->base == NULL ? 0 : replica_contents_checksum(&whole->draft->files->store.base, whole->base);
    int rv;
    whole->verified = !is_worth_summing(whole, checksum);
    rv = files_resize(whole->draft->files, whole->to, whole->size);
    if (rv == 0)
        rv = copy_all(whole);
    if (rv != 0 || whole->verified)
        return rv;
    rv = sum_others(whole);
    if (rv != 0 || whole->base_checksum == checksum)
        return rv;
    whole->verified = true; /* finds what is damaged */
    whole->cloned = false;
    rv = files_resize(whole->draft->files, whole->to, 0);
    if (rv == 0)
        rv = files_resize(whole->draft->files, whole->to, whole->size);
    return rv != 0 ? rv : copy_all(whole);
}

static int begin_whole(struct whole *whole, struct replica_draft *draft)
{
    int64_t mtime_ns;
    whole->draft = draft;
    whole->base = draft->base->reader == NULL ? NULL : replica_contents_reader_id(draft->base->reader);
    const int rv = replica_draft_look(draft, &whole->size, &mtime_ns);
    whole->chunks = replica_merkle_chunks(whole->size);
    whole->bytes = malloc(REPLICA_CHUNK_SIZE);
    return whole->bytes == NULL ? REPLICA_E_NOMEM : rv;
}

/* A content */

static bool is_known(const struct whole *whole, uint32_t chunk)
{
    return whole->known[chunk / 8] & 1u << chunk % 8;
}

static int hash_rest(struct whole *whole)
{
    const struct replica_file_reading reading = {.disk = files_disk(whole->draft->files),
                                                 .fd = whole->to,
                                                 .length = whole->size,
                                                 .known = whole->known,
                                                 .checksums = whole->checksums};
    int rv = whole->hashed ? 0 : draft_hashes_complete(whole->draft, &reading, whole->ids, &whole->own);
    whole->hashed = rv == 0;
    return rv;
}

static bool is_worth_sharing(const struct whole *whole)
{
    uint32_t shared = 0;
    if (whole->base == NULL || whole->cloned)
        return false;

    /* A content of one chunk is never gathered, so it would keep the base's file for good. */
    if (whole->chunks == 1)
        return false;

    for (uint32_t i = 0; i < whole->chunks; i++)
        shared += is_known(whole, i);
    return shared >= whole->chunks - whole->chunks / 2;
}

/* Copies only the chunks that cannot be shared with the base. */
static int fill_own(struct whole *whole)
{
    int rv = files_resize(whole->draft->files, whole->to, whole->size);
    assert(whole->base != NULL);
    memcpy(whole->shared, whole->known, whole->chunks / 8 + 1);
    if (rv == 0)
        rv = store_share_plan(&whole->draft->files->store, whole->base, whole->chunks, whole->shared);
    whole->verified = true;
    for (uint32_t i = 0; i < whole->chunks && rv == 0; i++)
        if (!(whole->shared[i / 8] & 1u << i % 8))
            rv = copy_chunk(whole, i);
    return rv;
}

/* Errors: REFUSED (shares: the file should have all chunks), those of the adoption. */
static int adopt_file(struct whole *whole, const char *path, bool shares, struct replica_content_id *ret_id)
{
    int rv = shares ? fill_own(whole) : fill(whole);
    if (rv == 0)
        rv = hash_rest(whole);
    return rv != 0 ? rv
                   : store_add(&whole->draft->files->store,
                               &(struct store_incoming){.ids = whole->ids,
                                                        .checksum = whole->checksum + whole->own,
                                                        .checksums = whole->checksums,
                                                        .length = whole->size,
                                                        .path = path,
                                                        .may_defer = true,
                                                        .base = shares ? whole->base : NULL,
                                                        .shared = whole->shared,
                                                        .progress = whole->progress,
                                                        .context = whole->context},
                               ret_id);
}

static int adopt_packed(const struct whole *whole, struct replica_content_id *ret_id)
{
    size_t n = (size_t)whole->size;
    struct replica_hash hash;
    int rv = draft_bytes_read(whole->draft, whole->bytes, n, 0, true, &n);
    if (rv != 0)
        return rv;
    replica_merkle_chunk(whole->bytes, n, &hash);
    return store_add(&whole->draft->files->store,
                     &(struct store_incoming){.ids = &hash, .length = n, .data = whole->bytes}, ret_id);
}

static int adopt_whole(struct whole *whole, struct replica_content_id *ret_id)
{
    struct files *files = whole->draft->files;
    char name[STORE_PATH_MAX];
    int rv;
    whole->ids = malloc(whole->chunks * sizeof *whole->ids);
    whole->checksums = calloc(whole->chunks, sizeof *whole->checksums);
    whole->known = calloc(1, whole->chunks / 8 + 1);
    whole->shared = calloc(1, whole->chunks / 8 + 1);
    rv = whole->ids == NULL || whole->checksums == NULL || whole->known == NULL || whole->shared == NULL
             ? REPLICA_E_NOMEM
             : files_make_temporary(files, name, &whole->to);
    if (rv != 0)
        return rv;
    for (uint32_t page = 0; rv == 0 && page < replica_merkle_pages(whole->size); page++)
        rv = share_ids(whole, page);
    if (rv == 0) {
        try_to_clone(whole);
        rv = is_worth_sharing(whole) ? adopt_file(whole, name, true, ret_id) : REPLICA_E_REFUSED;
    }
    if (rv == REPLICA_E_REFUSED)
        rv = adopt_file(whole, name, false, ret_id);
    files_close(files, whole->to);
    (void)files_remove(files, name);
    return rv;
}

int draft_whole_adopt(struct replica_draft *draft, int (*progress)(void *context, uint64_t bytes),
                      void *context, struct replica_content_id *ret_id)
{
    struct whole whole = {.to = -1, .progress = progress, .context = context};
    struct replica_contents_hold *hold = NULL;
    int rv = draft_base_know(draft);
    if (rv != 0)
        return rv;
    pthread_rwlock_rdlock(&draft->lock); /* it stays on its base */
    rv = begin_whole(&whole, draft);
    if (rv == 0 && whole.base != NULL)
        rv = replica_contents_hold(&draft->files->store.base, whole.base, REPLICA_RANGE_ALL, &hold);
    if (rv == 0 && whole.size == 0)
        rv = replica_contents_ingest(&draft->files->store.base, "", 0, ret_id);
    else if (rv == 0)
        rv = whole.size <= REPLICA_CONTENTS_PACKED_MAX ? adopt_packed(&whole, ret_id)
                                                       : adopt_whole(&whole, ret_id);
    replica_contents_unhold(&hold);
    pthread_rwlock_unlock(&draft->lock);
    free(whole.ids);
    free(whole.checksums);
    free(whole.known);
    free(whole.shared);
    free(whole.bytes);
    return rv == REPLICA_E_CORRUPT ? REPLICA_E_ABSENT : rv;
}

/* A descriptor */

static bool is_made_whole(struct replica_draft *draft)
{
    bool is;
    pthread_mutex_lock(&draft->files->drafts_lock);
    is = draft->whole >= 0;
    pthread_mutex_unlock(&draft->files->drafts_lock);
    return is;
}

int replica_draft_make_whole(struct replica_draft *draft)
{
    struct whole whole = {.to = -1};
    char name[STORE_PATH_MAX];
    int rv;
    if (draft->base == NULL)
        return draft_small_promote(draft);
    if (is_made_whole(draft))
        return 0;
    pthread_rwlock_rdlock(&draft->lock);
    rv = begin_whole(&whole, draft);
    if (rv == 0)
        rv = files_make_temporary(draft->files, name, &whole.to);
    if (rv == 0) {
        (void)files_remove(draft->files, name); /* it goes with its last descriptor */
        try_to_clone(&whole);
        rv = fill(&whole);
    }
    pthread_rwlock_unlock(&draft->lock);
    free(whole.bytes);
    if (rv != 0 && whole.to >= 0)
        files_close(draft->files, whole.to);
    if (rv != 0)
        return rv;
    pthread_mutex_lock(&draft->files->drafts_lock);
    if (draft->whole >= 0) /* somebody else was faster */
        files_close(draft->files, whole.to);
    else
        draft->whole = whole.to;
    pthread_mutex_unlock(&draft->files->drafts_lock);
    return 0;
}
