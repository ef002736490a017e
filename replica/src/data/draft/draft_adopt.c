/* A draft becomes a content. If it has all its chunks, its file becomes the content's file, without a copy. */
#include "data/draft/draft.h"

#include <stdlib.h>

struct adoption {
    struct replica_draft *draft;
    uint64_t size;
    int64_t mtime_ns;
    replica_progress *progress;
    void *context;
};

static int adopt_packed(const struct adoption *adoption, struct replica_content_id *ret_id)
{
    uint8_t bytes[REPLICA_CONTENTS_PACKED_MAX];
    struct replica_hash hash;
    size_t n;
    const int rv = draft_bytes_read(adoption->draft, bytes, sizeof bytes, 0, true, &n);
    _Static_assert(DRAFT_SLOT_DATA <= sizeof bytes, "a small draft needs no file for its commit");
    if (rv != 0)
        return rv;
    if (adoption->progress != NULL && adoption->progress(adoption->context, n) != 0)
        return REPLICA_E_CANCELLED;
    replica_merkle_chunk(bytes, n, &hash);
    return store_add(&adoption->draft->files->store,
                     &(struct store_incoming){.ids = &hash, .length = n, .data = bytes}, ret_id);
}

/* Refuses a draft that cannot fit before all of it is read. */
static int check_capacity(struct replica_draft *draft)
{
    struct store *store = &draft->files->store;
    struct replica_disk_status status;
    int rv = store->disk->ops->status(store->disk, draft->fd, &status);
    if (rv != 0)
        return rv;
    pthread_mutex_lock(&store->lock);
    rv = store_space_check_capacity(store, status.allocated < status.size ? status.allocated : status.size);
    pthread_mutex_unlock(&store->lock);
    return rv;
}

/* Errors: BUSY (another program has changed the file), those of hashing. */
static int hash_file(const struct adoption *adoption, struct replica_hash *ids, uint64_t *checksums,
                     struct replica_sketcher *sketcher, uint64_t *ret_checksum)
{
    struct replica_draft *draft = adoption->draft;
    const struct replica_file_reading reading = {.disk = files_disk(draft->files),
                                                 .fd = draft->fd,
                                                 .sketcher = sketcher,
                                                 .checksums = checksums,
                                                 .length = adoption->size,
                                                 .progress = adoption->progress,
                                                 .context = adoption->context};
    uint64_t size;
    int64_t mtime_ns;
    int rv = draft_hashes_complete(draft, &reading, ids, ret_checksum);
    if (rv == 0)
        rv = replica_draft_look(draft, &size, &mtime_ns);
    return rv == 0 && (size != adoption->size || mtime_ns != adoption->mtime_ns) ? REPLICA_E_BUSY : rv;
}

static int adopt_file(const struct adoption *adoption, struct replica_content_id *ret_id)
{
    struct replica_hash *ids = malloc(replica_merkle_chunks(adoption->size) * sizeof *ids);
    uint64_t *checksums = calloc(replica_merkle_chunks(adoption->size), sizeof *checksums);
    char path[FILES_NAME_MAX];
    struct replica_sketcher sketcher = {0};
    struct store_incoming incoming = {.ids = ids,
                                      .checksums = checksums,
                                      .sketcher = &sketcher,
                                      .length = adoption->size,
                                      .path = path,
                                      .is_exposed = true,
                                      .may_defer = true,
                                      .progress = adoption->progress,
                                      .context = adoption->context};
    int rv = ids == NULL || checksums == NULL ? REPLICA_E_NOMEM : check_capacity(adoption->draft);
    draft_files_path(adoption->draft->number, path);
    if (rv == 0)
        rv = hash_file(adoption, ids, checksums, &sketcher, &incoming.checksum);
    if (rv == 0)
        rv = store_add(&adoption->draft->files->store, &incoming, ret_id);
    free(checksums);
    free(ids);
    return rv;
}

static int adopt(const struct adoption *adoption, struct replica_content_id *ret_id)
{
    if (draft_base_is_needed(adoption->draft, adoption->size))
        return draft_whole_adopt(adoption->draft, adoption->progress, adoption->context, ret_id);
    if (adoption->size == 0)
        return replica_contents_ingest(&adoption->draft->files->store.base, "", 0, ret_id);
    return adoption->size <= REPLICA_CONTENTS_PACKED_MAX ? adopt_packed(adoption, ret_id)
                                                         : adopt_file(adoption, ret_id);
}

/* The freeze waits for writes that have begun: they belong to the commit. */
static int stop_writes(struct adoption *adoption)
{
    replica_draft_freeze(adoption->draft);
    replica_draft_rest(adoption->draft);
    return replica_draft_look(adoption->draft, &adoption->size, &adoption->mtime_ns);
}

int replica_draft_adopt(struct replica_contents *contents, uint64_t number, replica_progress *progress,
                        void *context, struct replica_content_id *ret_id)
{
    struct adoption adoption = {.progress = progress, .context = context};
    int rv = replica_draft_open(contents, number, &adoption.draft);
    if (rv != 0)
        return rv;
    rv = stop_writes(&adoption);
    if (rv == 0)
        rv = adopt(&adoption, ret_id);
    if (rv == 0)
        draft_set_became(adoption.draft, ret_id);
    replica_draft_close(&adoption.draft);
    return rv;
}
