/* Deferred contents (replica/contents_deferred.h).
 *
 * The flush only writes pages back, and proves nothing. The sync that follows makes the content durable like
 * any other, and finds little left to do.
 *
 * Slices go to the oldest and the newest content in turn, so a small commit passes a large one, and none
 * starves. */
#include "data/store/store.h"

#include "replica/contents_deferred.h"
#include "replica/mutant.h"
#include "replica/number.h"

#include <assert.h>
#include <stdlib.h>

#define REPORT_US 100000 /* of writeback, between reports of progress */
#define NO_HANDLE (-1)

struct store_deferred {
    struct replica_link link;
    struct store_item *item; /* NULL: it has been flushed or evicted. */
    struct replica_content_id id;
    uint64_t file;
    /* Linux forgets a writeback error with the inode, which only an open descriptor keeps. */
    int handle;
    bool follows;      /* It shares chunks of a deferred content, which its sync would have to write. */
    uint64_t offset;   /* The file has been written back up to here. */
    uint64_t reported; /* the offset at the last report */
    uint64_t unreported_us;
};

/* The beginning and the end of a deferral */

static bool should_defer(struct store *store, const struct store_item *item, bool follows)
{
    const struct replica_behind_options *options = &store->behind.options;
    const uint64_t bytes = item->head.stored - item->head.foreign;

    if (!store->behind.is_running || !options->defers || item->head.own == 0)
        return false;
    if (follows || store->deferrals.prompt_bytes + bytes > options->prompt_bytes_max)
        return true;

    store->deferrals.prompt_bytes += bytes;
    return false;
}

static void keep_handle(struct store *store, struct store_deferred *deferred)
{
    int handle;
    if (store_file_open(store, deferred->file, REPLICA_DISK_READ, &handle) != 0)
        return;

    if (!store_file_may_keep(store, handle, store->deferrals.handles)) {
        store->disk->ops->close(store->disk, handle);
        return;
    }
    deferred->handle = handle;
    store->deferrals.handles++;
}

void store_deferred_add(struct store *store, struct store_item *item, const struct store_item *base)
{
    struct store_deferrals *deferrals = &store->deferrals;
    const bool follows = base != NULL && base->deferred != NULL;

    assert(item->head.state == REPLICA_CONTENTS_FILLED);
    assert(item->is_marked); /* That keeps the item in memory. */
    assert(item->deferred == NULL);

    if (!should_defer(store, item, follows))
        return;
    struct store_deferred *deferred = malloc(sizeof *deferred);
    if (deferred == NULL) /* The next sync takes the content instead. */
        return;

    *deferred = (struct store_deferred){
        .item = item, .id = item->id, .file = item->head.own, .handle = NO_HANDLE, .follows = follows};
    keep_handle(store, deferred);

    item->deferred = deferred;
    replica_list_remove(&store->filled, &item->filled_link);
    replica_list_append(&deferrals->flushing, &deferred->link);
    pthread_cond_signal(&store->behind.due);
}

static void close_handle(struct store *store, struct store_deferred *deferred)
{
    if (deferred->handle == NO_HANDLE)
        return;

    store->disk->ops->close(store->disk, deferred->handle);
    deferred->handle = NO_HANDLE;
    store->deferrals.handles--;
}

static void detach(struct store *store, struct store_deferred *deferred)
{
    replica_list_remove(&store->deferrals.flushing, &deferred->link);
    deferred->item->deferred = NULL;
    deferred->item = NULL;
}

static void hand_to_sync(struct store *store, struct store_deferred *deferred)
{
    replica_list_append(&store->filled, &deferred->item->filled_link);
    detach(store, deferred);
    close_handle(store, deferred);

    replica_list_append(&store->deferrals.flushed, &deferred->link);
    pthread_cond_signal(&store->behind.due);
}

static void destroy(struct store *store, struct store_deferred *deferred)
{
    close_handle(store, deferred);
    free(deferred);
}

void store_deferred_cancel(struct store *store, struct store_item *item)
{
    struct store_deferred *deferred = item->deferred;

    assert(deferred != NULL);

    detach(store, deferred);
    item->head.state = REPLICA_CONTENTS_PARTIAL;
    if (deferred != store->deferrals.writing) /* Otherwise the end of its slice destroys it. */
        destroy(store, deferred);

    /* A caller of flush() may be waiting, and no slice need follow. */
    pthread_cond_broadcast(&store->changed);
}

void store_deferred_close(struct store *store)
{
    struct replica_link *link;
    while ((link = replica_list_pop(&store->deferrals.flushing)) != NULL)
        destroy(store, REPLICA_ITEM(link, struct store_deferred, link));
    while ((link = replica_list_pop(&store->deferrals.flushed)) != NULL)
        destroy(store, REPLICA_ITEM(link, struct store_deferred, link));
}

/* Slices */

/* The draft that became this content has the same file, and must not be committed after a restart either. */
static void fail_draft(struct store *store, int handle)
{
    struct replica_disk_status status;

    if (store->on_sync_error != NULL && store->disk->ops->status(store->disk, handle, &status) == 0)
        store->on_sync_error(store, status.inode);
}

/* Writes back up to `most` bytes of the next data, and moves *offset past them. No lock is held. Errors: REFUSED
 * (only a sync can write this file), and those of the writeback. */
static int write_back(struct store *store, int handle, uint64_t length, uint64_t most, uint64_t *offset,
                      uint64_t *ret_took_us)
{
    struct replica_disk *disk = store->disk;
    uint64_t from = *offset;

    /* Behind the last data, one byte is awaited all the same, because that reports an error. */
    if (disk->ops->seek(disk, handle, *offset, false, &from) == REPLICA_E_NOTFOUND || from >= length)
        from = length - 1;
    const uint64_t n = replica_min(most, length - from);

    const uint64_t began_us = store_pace_begin(store);
    disk->ops->write_back(disk, handle, from, (size_t)n);
    const int rv = disk->ops->await_write_back(disk, handle, from, n);
    if (rv != 0 && rv != REPLICA_E_REFUSED)
        fail_draft(store, handle);
    *ret_took_us = store_pace_end(store, began_us, n);

    *offset = from + n;
    return rv;
}

/* As write_back. A file that cannot be opened is left to its sync. */
static int open_and_write_back(struct store *store, const struct store_deferred *deferred, uint64_t most,
                               uint64_t *offset, uint64_t *ret_took_us)
{
    int handle = deferred->handle;
    if (handle == NO_HANDLE && store_file_open(store, deferred->file, REPLICA_DISK_READ, &handle) != 0)
        return REPLICA_E_REFUSED;

    const int rv = write_back(store, handle, deferred->id.length, most, offset, ret_took_us);
    if (deferred->handle == NO_HANDLE)
        store->disk->ops->close(store->disk, handle);
    return rv;
}

static struct store_deferred *choose_next(const struct store_deferrals *deferrals)
{
    struct store_deferred *oldest = REPLICA_ITEM(deferrals->flushing.first, struct store_deferred, link);
    struct store_deferred *newest =
        REPLICA_ITEM(replica_list_last(&deferrals->flushing), struct store_deferred, link);

    if (deferrals->slices % 2 == 0 || newest->follows)
        return oldest;
    return newest;
}

/* Returns the content that got the slice, or NULL if its deferral has ended. Releases the lock in between. */
static struct store_deferred *write_slice(struct store *store)
{
    struct store_deferrals *deferrals = &store->deferrals;

    assert(deferrals->flushing.n > 0);
    assert(deferrals->writing == NULL);

    struct store_deferred *deferred = choose_next(deferrals);
    const uint64_t most = store_pace_slice(store);
    uint64_t offset = deferred->offset;
    uint64_t took_us = 0;

    deferrals->writing = deferred;
    pthread_mutex_unlock(&store->lock);
    const int rv = open_and_write_back(store, deferred, most, &offset, &took_us);
    pthread_mutex_lock(&store->lock);
    deferrals->writing = NULL;
    deferrals->slices++;
    pthread_cond_broadcast(&store->changed);
    pthread_cond_signal(&store->behind.due);

    if (rv != 0 && rv != REPLICA_E_REFUSED)
        store_behind_fail(store, rv);
    if (deferred->item == NULL) {
        destroy(store, deferred);
        return NULL;
    }

    deferrals->bytes += offset - deferred->offset;
    deferred->offset = offset;
    deferred->unreported_us += took_us;
    if (rv == 0 && offset < deferred->id.length)
        return deferred;

    hand_to_sync(store, deferred);
    return NULL;
}

void store_deferred_await_slice(struct store *store, uint64_t file)
{
    const struct store_deferrals *deferrals = &store->deferrals;
    const uint64_t slices = deferrals->slices;

    while (deferrals->slices == slices && deferrals->writing != NULL && deferrals->writing->file == file)
        pthread_cond_wait(&store->changed, &store->lock);
}

/* The shell's threads */

bool store_deferred_is_due(const struct store *store)
{
    const struct store_deferrals *deferrals = &store->deferrals;
    return deferrals->flushed.n > 0 || (deferrals->flushing.n > 0 && deferrals->writing == NULL);
}

static struct replica_written take_news(struct store_deferred *deferred)
{
    const struct replica_written written = {.chunk.content = deferred->id,
                                            .is_filled = deferred->item == NULL,
                                            .is_deferred = true,
                                            .bytes = deferred->offset - deferred->reported};
    deferred->reported = deferred->offset;
    deferred->unreported_us = 0;
    return written;
}

bool store_deferred_work(struct store *store, struct replica_written *ret_written)
{
    struct replica_list *flushed = &store->deferrals.flushed;

    assert(store_deferred_is_due(store));

    struct store_deferred *deferred = flushed->n == 0 ? write_slice(store) : NULL;
    if (deferred != NULL && deferred->unreported_us >= REPORT_US) {
        *ret_written = take_news(deferred);
        return true;
    }

    deferred = REPLICA_ITEM(replica_list_pop(flushed), struct store_deferred, link);
    if (deferred == NULL)
        return false;
    *ret_written = take_news(deferred);
    destroy(store, deferred);
    return true;
}

/* Callers */

static bool is_deferred(const struct store *store, const struct replica_content_id *id)
{
    if (id == NULL)
        return store->deferrals.flushing.n > 0;

    const struct store_item *item = store_item_find(store, id);
    return item != NULL && item->deferred != NULL;
}

bool store_deferred_has(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct store *store = store_of(contents);

    pthread_mutex_lock(&store->lock);
    const bool has = is_deferred(store, id);
    pthread_mutex_unlock(&store->lock);
    return has;
}

/* While the shell's threads run, they do the work, because they also report its progress. */
static void flush(struct store *store, const struct replica_content_id *id)
{
    while (is_deferred(store, id) && store->failed == 0) {
        const bool has_threads = store->behind.is_running && !store->disk->is_single_threaded;
        if (has_threads || store->deferrals.writing != NULL)
            pthread_cond_wait(&store->changed, &store->lock);
        else if (store->behind.is_running)
            (void)write_slice(store);
        else
            hand_to_sync(store, choose_next(&store->deferrals));
    }
}

int replica_contents_deferred_sync(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct store *store = store_of(contents);

    if (id != NULL && replica_contents_state(contents, id) != REPLICA_CONTENTS_FILLED)
        return 0;

    pthread_mutex_lock(&store->lock);
    if (!REPLICA_MUTANT(FSYNC_SKIPS_DEFERRED))
        flush(store, id);
    pthread_mutex_unlock(&store->lock);

    return replica_contents_sync(contents);
}
