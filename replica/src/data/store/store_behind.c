/* Paces the writes of fetched chunks. The *window* is what the disk has recently written in WINDOW_US of being busy. Only
 * that much may be dirty, so the kernel throttles nobody, and a sync finds little to do. Only a part of it is in the device's
 * queue, so a commit's writes wait behind little. Further chunks go to the buffer. */
#include "data/store/store.h"

#include "replica/mutant.h"
#include "replica/number.h"

#include <assert.h>

#define WINDOW_US    250000
#define WINDOW_MIN   2  /* chunks: one is copied while the other is written back */
#define QUEUED_PARTS 4  /* The device gets this part of the window, in two batches. */
#define PACK_PARTS   16 /* The pack starts with this part of the first window. */
#define BATCH_MIN    8  /* Fewer chunks are not worth waking a thread; the next flush writes them. */
#define BATCH_MAX    64
#define YIELD_CHUNKS 4
#define YIELD_US_MAX 2000000
/* On a slow disk, the pack gets this part of the window: one batch. With less, no batch would start. */
#define SYNCED_PARTS (2 * QUEUED_PARTS)
/* Only on a disk with a larger window do arrivals pass the buffered chunks. The writing threads alone could not catch up there. */
#define PASSING_CHUNKS 128
/* A write that takes this long has waited for the journal, or for other programs' dirty pages. Arrivals then avoid the
 * file system for a multiple of that time. */
#define STALL_US       100000
#define AVOIDED_FACTOR 20
#define AVOIDED_US_MAX 10000000

struct batch {
    struct replica_link link;
    uint64_t number;
    size_t n;
    struct store_dirty chunks[BATCH_MAX];
};

uint64_t store_behind_now_us(const struct store *store)
{
    return store->behind.options.now_us(store->behind.options.context);
}

/* The window */

uint64_t store_behind_disk_rate(const struct store *store)
{
    return store->behind.window * (1000000 / WINDOW_US);
}

static uint64_t window_chunks(const struct store_behind *behind)
{
    const uint64_t bytes = replica_min(behind->window, behind->options.limit / 2);
    return replica_clamp(bytes / REPLICA_CHUNK_SIZE, WINDOW_MIN, STORE_DIRTY_MAX);
}

static uint64_t free_chunks(const struct store_behind *behind)
{
    return replica_excess(window_chunks(behind), behind->writing_n + behind->dirty_n + behind->started_n);
}

bool store_behind_is_overdrawn(const struct store *store)
{
    return store->behind.dirty_n > window_chunks(&store->behind);
}

/* A sum of the written bytes, which decays with the time for which the disk is busy. */
static void measure_disk(struct store *store, size_t chunks)
{
    struct store_behind *behind = &store->behind;
    const uint64_t now_us = store_behind_now_us(store),
                   busy_us = behind->batches.n == 0 ? 0 : now_us - behind->measured_us;
    const uint64_t sum = replica_min(behind->window + chunks * REPLICA_CHUNK_SIZE, UINT32_MAX);
    behind->window = sum * WINDOW_US / (WINDOW_US + busy_us);
    behind->measured_us = now_us;
}

/* The size of the batch that may start now, or 0. The queue starts short, because the first window is only a guess. */
static size_t due_batch(const struct store_behind *behind)
{
    const uint64_t queued =
        replica_clamp(window_chunks(behind) / QUEUED_PARTS, 1, 1 + behind->batches_begun - behind->batches.n);
    const uint64_t most = replica_clamp(queued / 2, 1, BATCH_MAX), n = replica_min(behind->dirty_n, most);
    return n >= replica_min(most, BATCH_MIN) && behind->started_n + n <= queued ? n : 0;
}

static uint64_t count_unwritten(const struct store_behind *behind, uint64_t file)
{
    uint64_t n = 0;
    for (size_t i = 0; i < behind->dirty_n; i++)
        n += behind->dirty[(behind->first + i) % STORE_DIRTY_MAX].file == file;
    REPLICA_LIST_EACH (const struct batch, batch, &behind->batches, link)
        for (size_t i = 0; i < batch->n; i++)
            n += batch->chunks[i].file == file;
    return n;
}

/* Every sync writes all that is dirty in the pack, and a commit waits for several syncs in a row. The limit starts low,
 * because the first window is only a guess. */
static uint64_t pack_window_chunks(const struct store *store)
{
    const struct store_behind *behind = &store->behind;
    const uint64_t first = replica_max(behind->options.window / PACK_PARTS / REPLICA_CHUNK_SIZE, WINDOW_MIN);
    const uint64_t most =
        replica_min(window_chunks(behind), first + behind->batches_begun - behind->batches.n);
    if (!store_buffer_is_bottleneck(store))
        return most;
    /* fsync also waits for writeback that starts after it, so it would follow the appends until the pack is full. */
    if (behind->syncing != 0 && behind->syncing == store->totals.pack)
        return 0;
    return replica_clamp(behind->window / SYNCED_PARTS / REPLICA_CHUNK_SIZE, 1, most);
}

/* Chunks of large contents do not count, because the buffer keeps the window full of them. */
static bool is_pack_behind(const struct store *store)
{
    const struct store_behind *behind = &store->behind;
    const uint64_t limit = replica_excess(pack_window_chunks(store), behind->packing / REPLICA_CHUNK_SIZE);
    return behind->dirty_n + behind->started_n >= limit &&
           count_unwritten(behind, store->totals.pack) >= limit;
}

static bool is_write_due(const struct store *store)
{
    const struct store_buffered *next = store_buffer_next(store);
    return next != NULL && free_chunks(&store->behind) > 0 &&
           !(store_is_small(next->item) && is_pack_behind(store));
}

static bool has_work(const struct store *store)
{
    return is_write_due(store) || due_batch(&store->behind) > 0 || store_deferred_is_due(store);
}

static void wake_thread(struct store *store)
{
    if (has_work(store))
        pthread_cond_signal(&store->behind.due);
}

/* Arrivals */

void store_behind_note_dirty(struct store *store, uint64_t file, uint32_t chunk)
{
    struct store_behind *behind = &store->behind;
    assert(behind->dirty_n < STORE_DIRTY_MAX);
    behind->dirty[(behind->first + behind->dirty_n++) % STORE_DIRTY_MAX] = (struct store_dirty){file, chunk};
}

static bool is_keeping_up(const struct store *store, const struct store_item *item)
{
    const struct store_behind *behind = &store->behind;
    const bool may_pass = store->buffer.used == 0 || behind->window >= PASSING_CHUNKS * REPLICA_CHUNK_SIZE;
    const bool has_room = store_is_small(item)
                              ? !is_pack_behind(store) && (may_pass || !store_buffer_is_bottleneck(store))
                              : free_chunks(behind) > 0 && may_pass;
    return has_room && store_behind_now_us(store) >= behind->avoided_until_us;
}

static int write_to_page_cache(struct store *store, struct store_item *item, uint32_t chunk, const void *data)
{
    const size_t chunks = store_is_small(item) ? 0 : 1; /* `packing` counts the former. */
    const uint64_t began_us = store_behind_now_us(store);
    store->behind.writing_n += chunks;
    const int rv = store_write_chunk(store, item, chunk, data, true);
    store->behind.writing_n -= chunks;
    const uint64_t took_us = store_behind_now_us(store) - began_us;
    if (took_us >= STALL_US)
        store->behind.avoided_until_us =
            began_us + took_us + replica_min(AVOIDED_FACTOR * took_us, AVOIDED_US_MAX);
    return rv;
}

/* The swarm requests only what fits. Chunks that were in flight when the disk fell behind may still find the buffer full. */
int store_behind_receive(struct store *store, struct store_item *item, uint32_t chunk, const void *data)
{
    /* A slow write to a tmpfs has waited for a CPU or for pages, and the buffer would need more of both. */
    if (store->behind.options.is_in_memory)
        return store_write_chunk(store, item, chunk, data, false);

    while (store->behind.is_running && !store->behind.has_failed && item->mode != REPLICA_WRITE_THROUGH) {
        measure_disk(store, 0);
        const bool is_direct = is_keeping_up(store, item);
        if (store_buffer_find(store, item, chunk) != NULL)
            return 0;
        if (is_direct || store_buffer_has_room(store, item)) {
            const int rv = (is_direct ? write_to_page_cache : store_buffer_add)(store, item, chunk, data);
            wake_thread(store);
            return rv;
        }
        if (store->buffer.used == 0 || store->disk->is_single_threaded)
            break;
        pthread_cond_wait(&store->changed, &store->lock);
    }
    return store_write_chunk(store, item, chunk, data, false);
}

/* A chunk for which the ring has no room is left to the next sync. */
void store_behind_note_append(struct store *store, uint64_t pack, uint64_t offset, size_t n)
{
    if (offset % REPLICA_CHUNK_SIZE + n < REPLICA_CHUNK_SIZE ||
        store->behind.dirty_n + store->behind.writing_n >= STORE_DIRTY_MAX)
        return;
    store_behind_note_dirty(store, pack, (uint32_t)(offset / REPLICA_CHUNK_SIZE));
    wake_thread(store);
}

/* Writeback */

/* Starts or awaits the writeback of each run of chunks. A file that cannot be opened is left to its sync. No lock is held. */
static int pass_over(struct store *store, const struct batch *batch, bool waits)
{
    struct replica_disk *disk = store->disk;
    int rv = 0;
    for (size_t i = 0, n; rv == 0 && i < batch->n; i += n) {
        const struct store_dirty *run = &batch->chunks[i];
        int handle;
        for (n = 1; i + n < batch->n && run[n].file == run->file && run[n].chunk == run->chunk + n;)
            n++;
        if (store_file_open(store, run->file, REPLICA_DISK_READ, &handle) != 0)
            continue;
        if (waits)
            rv = disk->ops->await_write_back(disk, handle, run->chunk * REPLICA_CHUNK_SIZE,
                                             n * REPLICA_CHUNK_SIZE);
        else
            disk->ops->write_back(disk, handle, run->chunk * REPLICA_CHUNK_SIZE, n * REPLICA_CHUNK_SIZE);
        disk->ops->close(disk, handle);
    }
    return rv == REPLICA_E_REFUSED ? 0 : rv;
}

/* A sync gets as much time as the device's queue takes, or as a few chunks do. */
static void yield_disk(struct store *store)
{
    const struct store_behind *behind = &store->behind;
    const uint64_t chunk_us = WINDOW_US * REPLICA_CHUNK_SIZE / (behind->window + 1);
    if (store->buffer.used == 0 || behind->options.yield == NULL)
        return;
    pthread_mutex_unlock(&store->lock);
    behind->options.yield(behind->options.context,
                          replica_clamp(YIELD_CHUNKS * chunk_us, WINDOW_US / QUEUED_PARTS, YIELD_US_MAX));
    pthread_mutex_lock(&store->lock);
}

void store_behind_fail(struct store *store, int code)
{
    if (store->failed != 0 || REPLICA_MUTANT(IGNORE_FAILED_WRITE_BACK))
        return;

    store->failed = code;
    store->needs_flush = true;
}

static void write_batch_back(struct store *store, size_t n)
{
    struct store_behind *behind = &store->behind;
    struct batch batch = {.n = n};
    for (size_t i = 0; i < n; i++)
        batch.chunks[i] = behind->dirty[behind->first++ % STORE_DIRTY_MAX];
    behind->dirty_n -= n;
    behind->started_n += n;
    yield_disk(store);
    batch.number = behind->batches_begun++;
    measure_disk(store, 0);
    replica_list_append(&behind->batches, &batch.link);
    wake_thread(store);
    pthread_mutex_unlock(&store->lock);
    (void)pass_over(store, &batch, false);
    const int rv = pass_over(store, &batch, true);
    pthread_mutex_lock(&store->lock);
    if (rv != 0)
        store_behind_fail(store, rv);
    measure_disk(store, n);
    replica_list_remove(&behind->batches, &batch.link);
    behind->started_n -= n;
    pthread_cond_broadcast(&store->changed);
}

static bool is_in_batch(const struct store_behind *behind, uint64_t file, uint64_t before)
{
    REPLICA_LIST_EACH (const struct batch, batch, &behind->batches, link)
        for (size_t i = 0; batch->number < before && i < batch->n; i++)
            if (batch->chunks[i].file == file)
                return true;
    return false;
}

static void set_syncing(struct store *store, uint64_t file)
{
    pthread_mutex_lock(&store->lock);
    store->behind.syncing = file;
    wake_thread(store);
    pthread_mutex_unlock(&store->lock);
}

int store_behind_sync(struct store *store, uint64_t file)
{
    char path[STORE_PATH_MAX];
    store_file_path(file, path);
    set_syncing(store, file);
    const int rv = store_file_sync_path(store, path);
    set_syncing(store, 0);
    return rv;
}

int store_behind_check_sync(struct store *store, uint64_t file)
{
    pthread_mutex_lock(&store->lock);
    for (const uint64_t before = store->behind.batches_begun; is_in_batch(&store->behind, file, before);)
        pthread_cond_wait(&store->changed, &store->lock);
    store_deferred_await_slice(store, file);
    const int rv = store->failed;
    pthread_mutex_unlock(&store->lock);
    return rv;
}

/* The shell's threads */

void replica_contents_behind_start(struct replica_contents *contents,
                                   const struct replica_behind_options *options)
{
    struct store *store = store_of(contents);
    pthread_mutex_lock(&store->lock);
    store->behind.options = *options;
    store->behind.window = options->window;
    store->behind.is_running = true;
    pthread_mutex_unlock(&store->lock);
}

void replica_contents_behind_stop(struct replica_contents *contents)
{
    struct store *store = store_of(contents);
    pthread_mutex_lock(&store->lock);
    store->behind.is_running = false;
    pthread_cond_broadcast(&store->behind.due);
    pthread_cond_broadcast(&store->changed);
    pthread_mutex_unlock(&store->lock);
}

bool replica_contents_behind_is_due(struct replica_contents *contents, bool waits)
{
    struct store *store = store_of(contents);
    pthread_mutex_lock(&store->lock);
    while (waits && store->behind.is_running && !has_work(store))
        pthread_cond_wait(&store->behind.due, &store->lock);
    const bool is_due = store->behind.is_running && has_work(store);
    pthread_mutex_unlock(&store->lock);
    return is_due;
}

bool replica_contents_behind_work(struct replica_contents *contents, struct replica_written *ret_written)
{
    struct store *store = store_of(contents);
    bool has_news = false;
    pthread_mutex_lock(&store->lock);
    if (store_deferred_is_due(store)) {
        has_news = store_deferred_work(store, ret_written);
    } else if (due_batch(&store->behind) > 0) {
        write_batch_back(store, due_batch(&store->behind));
    } else if (is_write_due(store)) {
        store->behind.writing_n++;
        wake_thread(store);
        *ret_written = store_buffer_write_next(store);
        store->behind.writing_n--;
        has_news = ret_written->code != 0 || ret_written->is_filled || store->buffer.chunks.n == 0;
    }
    pthread_mutex_unlock(&store->lock);
    return has_news;
}
