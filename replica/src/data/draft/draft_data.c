/* How many bytes of a draft are data and not holes, for st_blocks. */
#include "data/draft/draft.h"

#include "replica/merkle.h"

static uint64_t least(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

/* The base's holes are not located, so a chunk that the draft has overwritten may be counted twice. */
static uint64_t count_base(const struct draft_base *base)
{
    uint64_t kept = 0;
    for (uint32_t chunk = 0; chunk < base->chunks; chunk++)
        kept += draft_base_has(base, chunk) ? REPLICA_CHUNK_SIZE : 0;
    if (base->below != NULL)
        return least(kept, replica_draft_data_bytes(base->below));
    return base->reader == NULL
               ? kept
               : least(kept,
                       replica_contents_data_bytes(base->contents, replica_contents_reader_id(base->reader)));
}

uint64_t replica_draft_data_bytes(struct replica_draft *draft)
{
    struct replica_disk *disk = files_disk(draft->files);
    struct replica_disk_status status = {0};
    uint64_t bytes;
    if (atomic_load(&draft->is_small))
        return atomic_load(&draft->small.size);
    pthread_rwlock_rdlock(&draft->lock);
    (void)disk->ops->status(disk, draft->fd, &status);
    bytes = status.allocated + (draft->base == NULL ? 0 : count_base(draft->base));
    pthread_rwlock_unlock(&draft->lock);
    return least(bytes, status.size);
}
