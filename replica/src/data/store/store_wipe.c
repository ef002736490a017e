/* The wipe (replica/contents_wipe.h).
 *
 * An own file has only its owner's bytes. Any other file is a closed pack or has lost its owner, so nothing is written to it
 * while folding is locked out, and a range that no map refers to stays unused. One snapshot of the records therefore shows the *gaps* of these
 * files. Gaps have usually been punched. If one still has data, a copy without the gaps replaces the file under the same
 * name. No map changes, and whoever has the old file open keeps reading it. */
#include "data/store/store.h"
#include "replica/contents_wipe.h"

#include <stdlib.h>

#define RANGES_MAX (1u << 21) /* 48 MiB of memory; a store with more is wiped in several passes */

/* Bytes of a data file that are in use. An own file has one that ends at STORE_WHOLE_FILE. */
struct used_range {
    uint64_t file, offset, end;
};

struct wipe {
    struct store *store;
    replica_progress *progress;
    void *context;
    uint8_t *data; /* one chunk */
    uint64_t read_bytes;
    uint64_t first_file, end_file; /* of this pass */
    struct used_range *ranges;
    size_t n, capacity;
};

struct wiped_file {
    uint64_t number, size;
    int handle;
    const struct used_range *ranges;
    size_t n;
};

static int report_progress(const struct wipe *wipe)
{
    return wipe->progress != NULL && wipe->progress(wipe->context, wipe->read_bytes) != 0
               ? REPLICA_E_CANCELLED
               : 0;
}

/* What is in use */

static int compare_ranges(const void *a, const void *b)
{
    const struct used_range *x = a, *y = b;
    if (x->file != y->file)
        return x->file < y->file ? -1 : 1;
    return (x->offset > y->offset) - (x->offset < y->offset);
}

/* Returns false if the ranges neither overlap nor touch. */
static bool extend_range(struct used_range *range, const struct used_range *next)
{
    if (range->file != next->file || next->offset < range->offset || next->offset > range->end)
        return false;
    range->end = next->end > range->end ? next->end : range->end;
    return true;
}

static void merge_ranges(struct wipe *wipe)
{
    size_t last = 0;
    if (wipe->n == 0)
        return;
    qsort(wipe->ranges, wipe->n, sizeof *wipe->ranges, compare_ranges);
    for (size_t i = 1; i < wipe->n; i++)
        if (!extend_range(&wipe->ranges[last], &wipe->ranges[i]))
            wipe->ranges[++last] = wipe->ranges[i];
    wipe->n = last + 1;
}

/* Leaves the later half of the files to the next pass. */
static void narrow_pass(struct wipe *wipe)
{
    merge_ranges(wipe);
    if (wipe->n > RANGES_MAX / 2)
        wipe->end_file = wipe->ranges[RANGES_MAX / 2].file + 1;
    while (wipe->ranges[wipe->n - 1].file >= wipe->end_file)
        wipe->n--;
}

static int add_range(void *context, uint64_t file, uint64_t offset, uint64_t bytes)
{
    struct wipe *wipe = context;
    const struct used_range range = {file, offset, offset + bytes};
    if (file < wipe->first_file || file >= wipe->end_file ||
        (wipe->n > 0 && extend_range(&wipe->ranges[wipe->n - 1], &range)))
        return 0;
    if (replica_grow(&wipe->ranges, wipe->n, &wipe->capacity, sizeof range) != 0)
        return REPLICA_E_NOMEM;
    wipe->ranges[wipe->n++] = range;
    if (wipe->n == RANGES_MAX)
        narrow_pass(wipe);
    return report_progress(wipe);
}

/* One file */

enum { HAS_DATA = 1, NO_COPY = -1 };

/* Writes the data of a range to `copy`. With NO_COPY, returns HAS_DATA if there is any. */
static int scan_range(struct wipe *wipe, const struct wiped_file *file, uint64_t at, uint64_t end, int copy)
{
    struct replica_disk *disk = wipe->store->disk;
    int rv = 0;
    for (end = end < file->size ? end : file->size; rv == 0 && at < end; at += REPLICA_CHUNK_SIZE) {
        const size_t n = (size_t)(end - at < REPLICA_CHUNK_SIZE ? end - at : REPLICA_CHUNK_SIZE);
        if (!disk->ops->has_data(disk, file->handle, at, n))
            continue;
        wipe->read_bytes += n;
        rv = disk->ops->read(disk, file->handle, wipe->data, n, at);
        if (rv == 0 && !replica_is_zero(wipe->data, n))
            rv = copy == NO_COPY ? HAS_DATA : disk->ops->write(disk, copy, wipe->data, n, at);
        if (rv == 0)
            rv = report_progress(wipe);
    }
    return rv;
}

static int scan_gaps(struct wipe *wipe, const struct wiped_file *file)
{
    uint64_t at = 0;
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < file->n; at = file->ranges[i++].end)
        rv = scan_range(wipe, file, at, file->ranges[i].offset, NO_COPY);
    return rv != 0 ? rv : scan_range(wipe, file, at, file->size, NO_COPY);
}

static uint64_t count_used(const struct wiped_file *file)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < file->n; i++)
        bytes += file->ranges[i].end - file->ranges[i].offset;
    return bytes;
}

static int write_copy(struct wipe *wipe, const struct wiped_file *file, const char *path)
{
    struct replica_disk *disk = wipe->store->disk;
    int copy, rv = disk->ops->open(disk, path, REPLICA_DISK_CREATE, &copy);
    if (rv != 0)
        return rv;
    rv = disk->ops->resize(disk, copy, file->size);
    for (size_t i = 0; rv == 0 && i < file->n; i++)
        rv = scan_range(wipe, file, file->ranges[i].offset, file->ranges[i].end, copy);
    if (rv == 0)
        rv = disk->ops->sync(disk, copy);
    disk->ops->close(disk, copy);
    return rv;
}

/* The copy was never handed out. It wastes only the chunks that were given up while it was written. */
static int record_copy(struct store *store, const struct wiped_file *file)
{
    struct store_file record;
    int rv;
    pthread_mutex_lock(&store->lock);
    rv = store_file_get(store, file->number, &record);
    if (rv == 0) {
        const uint64_t unused = count_used(file) - record.bytes;
        const uint64_t freed = record.wasted > unused ? record.wasted - unused : 0;
        store->totals.bytes -= freed;
        record.wasted -= freed;
        record.is_exposed = false;
        store_file_put(store, &record);
    }
    rv = store_record_commit(store, rv);
    pthread_mutex_unlock(&store->lock);
    return rv;
}

/* Whether the last content has left the file since the snapshot. The next reclaim deletes it, if none has yet. */
static bool is_given_up(struct store *store, uint64_t file)
{
    struct store_key key = store_key(STORE_TAG_FILE, NULL);
    int rv;
    store_key_number(&key, file, 8);
    pthread_mutex_lock(&store->lock);
    rv = store_record_get(store, &key);
    pthread_mutex_unlock(&store->lock);
    return rv == REPLICA_E_NOTFOUND;
}

/* reclaim_lock keeps the rename from bringing a deleted file back. */
static int install_copy(struct store *store, uint64_t file, const char *copy)
{
    char path[STORE_PATH_MAX];
    int rv;
    store_file_path(file, path);
    pthread_mutex_lock(&store->reclaim_lock);
    rv = is_given_up(store, file) ? REPLICA_E_NOTFOUND : store->disk->ops->rename(store->disk, copy, path);
    pthread_mutex_unlock(&store->reclaim_lock);
    return rv;
}

static int replace_file(struct wipe *wipe, const struct wiped_file *file)
{
    struct store *store = wipe->store;
    char copy[STORE_PATH_MAX];
    int rv = store_space_check_disk(store, REPLICA_SPACE_COMMIT, count_used(file));
    store_add_temporary(store, copy);
    if (rv == 0)
        rv = write_copy(wipe, file, copy);
    if (rv == 0)
        rv = install_copy(store, file->number, copy);
    if (rv != 0)
        (void)store->disk->ops->remove(store->disk, copy);
    return rv != 0 ? rv : record_copy(store, file);
}

/* Clean gaps need the syncs too: punches are not synced, and an earlier wipe may have ended right after its rename. */
static int wipe_gaps(struct wipe *wipe, const struct wiped_file *file)
{
    char directory[STORE_PATH_MAX];
    int rv = scan_gaps(wipe, file);
    if (rv >= 0)
        rv = rv == HAS_DATA ? replace_file(wipe, file) : store_sync_file(wipe->store, file->number);
    store_file_directory(file->number, directory);
    return rv != 0 ? rv : store_file_sync_path(wipe->store, directory);
}

static int wipe_file(struct wipe *wipe, const struct used_range *ranges, size_t n)
{
    struct replica_disk *disk = wipe->store->disk;
    struct wiped_file file = {.number = ranges->file, .ranges = ranges, .n = n};
    struct replica_disk_status status = {0};
    int rv = store_file_open(wipe->store, file.number, REPLICA_DISK_READ, &file.handle);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    rv = disk->ops->status(disk, file.handle, &status);
    file.size = status.size;
    if (rv == 0 && (ranges->offset > 0 || ranges->end < file.size))
        rv = wipe_gaps(wipe, &file);
    disk->ops->close(disk, file.handle);
    return rv != 0 && is_given_up(wipe->store, file.number) ? 0 : rv;
}

/* All files */

/* The sync makes the snapshot durable before anything is destroyed, and the reclaim punches most of its gaps. */
static int run_pass(struct wipe *wipe)
{
    int rv = store_record_each_use(wipe->store, add_range, wipe);
    if (rv == 0)
        rv = replica_kv_sync(wipe->store->options.log);
    if (rv == 0)
        rv = replica_contents_reclaim(&wipe->store->base);
    merge_ranges(wipe);
    for (size_t first = 0, end = 1; rv == 0 && first < wipe->n; first = end++) {
        while (end < wipe->n && wipe->ranges[end].file == wipe->ranges[first].file)
            end++;
        if (wipe->ranges[first].end != STORE_WHOLE_FILE)
            rv = wipe_file(wipe, &wipe->ranges[first], end - first);
    }
    wipe->n = 0;
    return rv;
}

static int wipe_data_files(struct wipe *wipe)
{
    struct store *store = wipe->store;
    uint64_t next_file;
    int rv;
    pthread_mutex_lock(&store->pack_lock);
    pthread_mutex_lock(&store->lock);
    rv = store_write_close_pack(store);
    next_file = store->totals.next_file;
    pthread_mutex_unlock(&store->lock);
    pthread_mutex_unlock(&store->pack_lock);
    for (wipe->first_file = 1; rv == 0 && wipe->first_file < next_file; wipe->first_file = wipe->end_file) {
        wipe->end_file = next_file;
        rv = run_pass(wipe);
    }
    return rv != 0 ? rv : replica_contents_reclaim(&store->base);
}

int replica_contents_wipe(struct replica_contents *contents, replica_progress *progress, void *context)
{
    struct wipe wipe = {.store = store_of(contents),
                        .progress = progress,
                        .context = context,
                        .data = malloc(REPLICA_CHUNK_SIZE)};
    int rv = wipe.data == NULL ? REPLICA_E_NOMEM : store_damage_prune_quarantine(wipe.store);
    pthread_mutex_lock(&wipe.store->fold_lock);
    if (rv == 0)
        rv = wipe_data_files(&wipe);
    pthread_mutex_unlock(&wipe.store->fold_lock);
    free(wipe.ranges);
    free(wipe.data);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_DENIED ? REPLICA_E_IO : rv;
}
