/* Syncing the file of a draft, and remembering its writeback errors.
 *
 * Linux records a writeback error in the inode, returns it once, and may drop the pages that it could not write. The
 * error is lost if the inode is evicted, which only an open descriptor prevents. Two rules follow:
 *
 * - A draft is *pinned*, and keeps its descriptor, from the moment a chunk is queued until a sync covers that chunk or
 *   the hashes end. The backlog starts writeback only for a pinned draft.
 * - Every call that can return such an error is made here, and marks the draft as *failed*. A failed draft cannot be
 *   synced or committed until it is truncated to zero bytes. The mark exists only in memory. */
#include "data/draft/draft.h"

#include "replica/error.h"

#include <errno.h>
#include <fcntl.h>
#include <unistd.h>

/* Pins */

bool draft_sync_pin(struct replica_draft *draft)
{
    struct draft_sync *sync = &draft->sync;
    if (!atomic_load(&sync->is_pinned) && !draft_backlog_reserve_pin(draft->files->backlog))
        return false;
    atomic_store(&sync->is_pinned, true);
    atomic_store(&sync->was_awaited, false);
    atomic_fetch_add(&sync->changes, 1);
    return true;
}

void draft_sync_unpin(struct replica_draft *draft)
{
    if (atomic_exchange(&draft->sync.is_pinned, false))
        draft_backlog_release_pin(draft->files->backlog);
}

/* Syncs */

/* The sync lock is held. Converts errno. */
static int fail(struct replica_draft *draft)
{
    const int rv = files_errno();
    atomic_store(&draft->sync.has_failed, true);
    draft_hashes_end(draft);
    return rv;
}

/* The sync lock is held. */
static int sync_file(struct replica_draft *draft)
{
    const uint64_t changes = atomic_load(&draft->sync.changes);
    if (atomic_load(&draft->sync.has_failed))
        return REPLICA_E_IO;
    if (fsync(draft->fd) != 0)
        return fail(draft);
    pthread_mutex_lock(&draft->hashes.lock);
    if (atomic_load(&draft->sync.changes) == changes)
        draft_sync_unpin(draft);
    pthread_mutex_unlock(&draft->hashes.lock);
    return 0;
}

int draft_sync_file(struct replica_draft *draft)
{
    int rv;
    pthread_mutex_lock(&draft->sync.lock);
    rv = sync_file(draft);
    pthread_mutex_unlock(&draft->sync.lock);
    return rv;
}

/* Writeback */

/* The chunk is skipped during a sync, because waiting would delay the writeback of all other drafts. */
void draft_sync_start_writeback(struct replica_draft *draft, uint32_t chunk)
{
    struct draft_sync *sync = &draft->sync;
    if (pthread_mutex_trylock(&sync->lock) != 0)
        return;
    if (atomic_load(&sync->is_pinned) && !atomic_load(&sync->was_awaited))
        replica_file_write_back(draft->fd, chunk * REPLICA_CHUNK_SIZE, REPLICA_CHUNK_SIZE);
    pthread_mutex_unlock(&sync->lock);
}

int draft_sync_await_writeback(struct replica_draft *draft)
{
    struct draft_sync *sync = &draft->sync;
    if (draft_small_lock(draft)) {
        draft_small_check_writeback(draft);
        draft_small_unlock(draft);
    }
    pthread_mutex_lock(&sync->lock);
    atomic_store(&sync->was_awaited, true);
    if (atomic_load(&sync->is_pinned) && sync_file_range(draft->fd, 0, 0, SYNC_FILE_RANGE_WAIT_BEFORE) != 0) {
        /* Some sandboxes do not offer this call. */
        const bool is_unsupported = errno == ENOSYS || errno == EPERM || errno == EOPNOTSUPP;
        (void)(is_unsupported ? sync_file(draft) : fail(draft));
    }
    pthread_mutex_unlock(&sync->lock);
    return atomic_load(&sync->has_failed) ? REPLICA_E_IO : 0;
}
