/* Folding (replica/contents_fold.h).
 *
 * A tail file has one chunk, in its usual slot, and no owner. Only a fold writes to it, and only behind the bytes that its record
 * counts. Those bytes are synced before a map refers to them. It is never punched, and is deleted with its last user.
 *
 * The functions return ABSENT if either content has lost its chunks while the lock was released. */
#include "data/store/store.h"
#include "replica/append.h"
#include "replica/contents_fold.h"
#include "replica/mutant.h"

#include <stdlib.h>

struct fold {
    struct store *store;
    struct store_item *item, *source;
    uint64_t epoch, source_epoch;
    uint32_t chunk, size;  /* the item's last chunk */
    uint8_t *data, *other; /* one chunk each */
};

static int check_epochs(const struct fold *fold, int code)
{
    return atomic_load(&fold->item->epoch) != fold->epoch ||
                   atomic_load(&fold->source->epoch) != fold->source_epoch
               ? REPLICA_E_ABSENT
               : code;
}

/* The record of the file that has a chunk. It is zero if there is none. */
static struct store_file find_file(struct store *store, struct store_item *item, uint32_t chunk)
{
    struct store_file file = {.number = 0};
    struct store_page *page;
    if (chunk < replica_merkle_chunks(item->id.length) &&
        store_item_page(store, item, chunk / REPLICA_PAGE_CHUNKS, &page) == 0 &&
        page->places[chunk % REPLICA_PAGE_CHUNKS].file != 0)
        (void)store_file_get(store, page->places[chunk % REPLICA_PAGE_CHUNKS].file, &file);
    return file;
}

/* Records the item after its chunks have moved. A COMPLETE content must never be recorded with a missing chunk. */
static int finish_move(struct fold *fold, bool had_checksum, int code)
{
    if (fold->item->head.missing > 0)
        fold->store->batch.failed = true;
    fold->item->head.has_checksum = had_checksum;
    fold->epoch = atomic_load(&fold->item->epoch);
    return store_record_finish(fold->store, fold->item, code);
}

/* Full chunks. A version has its own copies of them if it was ingested or gathered. */

static int load_pages(const struct fold *fold, uint32_t index, struct store_page **ret_page,
                      struct store_page **ret_from)
{
    const int rv = store_item_page(fold->store, fold->item, index, ret_page);
    return rv != 0 ? rv : store_item_page(fold->store, fold->source, index, ret_from);
}

static int verify_source(const struct fold *fold, uint32_t index, const struct store_bits *chunks)
{
    int rv = 0;
    for (uint32_t i = 0; rv == 0 && i < REPLICA_PAGE_CHUNKS; i++)
        if (store_bit(chunks, i))
            rv = check_epochs(fold, store_read_range(fold->store, fold->source,
                                                     index * REPLICA_PAGE_SIZE + i * REPLICA_CHUNK_SIZE,
                                                     fold->data, REPLICA_CHUNK_SIZE, true));
    return rv;
}

/* own: the item's former file, whose chunks are given up only for copies that are healthy.
 *
 * The source leaves the index of similar pages. A fetch compares only a few of those, and needs the newest. */
static int share_page(struct fold *fold, uint32_t index, uint64_t own)
{
    struct store_bits chunks = {0}, doubtful = {0};
    struct store_page *page, *from;
    int rv = load_pages(fold, index, &page, &from);
    for (uint32_t i = 0;
         rv == 0 && i < from->n && store_chunk(from, i) < fold->source->id.length / REPLICA_CHUNK_SIZE; i++) {
        const struct store_place *place = &from->places[i];
        if (memcmp(&page->ids[i], &from->ids[i], sizeof page->ids[i]) != 0)
            return 0;
        store_set_bit(&chunks, i,
                      place->file != 0 && !(place->flags & STORE_PACKED) && page->places[i].file != 0 &&
                          place->file != page->places[i].file);
        store_set_bit(&doubtful, i, store_bit(&chunks, i) && page->places[i].file == own);
    }
    if (rv == 0)
        rv = verify_source(fold, index, &doubtful);
    if (rv != 0 || (rv = load_pages(fold, index, &page, &from)) != 0)
        return rv;
    store_share_index(fold->store, fold->source, from, false);
    if (replica_is_zero((const uint8_t *)&chunks, sizeof chunks))
        return store_record_commit(fold->store, 0);
    const bool had_checksum = fold->item->head.has_checksum;
    rv = store_map_drop(fold->store, fold->item, page, &chunks);
    if (rv == 0)
        rv = store_map_share(fold->store, fold->item, page, fold->source, from, &chunks);
    return finish_move(fold, had_checksum, rv);
}

/* The last chunk */

/* Makes the file begin with the chunk. No lock is held. Errors: MISMATCH (it cannot), NOSPACE, IO. */
static int write_tail(const struct fold *fold, const struct store_file *file)
{
    struct replica_disk *disk = fold->store->disk;
    const uint64_t at = fold->chunk * REPLICA_CHUNK_SIZE;
    const size_t common = file->bytes < fold->size ? (size_t)file->bytes : fold->size;
    int handle, rv = store_file_open(fold->store, file->number, REPLICA_DISK_READ, &handle);
    if (rv != 0)
        return REPLICA_E_MISMATCH;
    rv = common == 0 ? 0 : disk->ops->read(disk, handle, fold->other, common, at);
    disk->ops->close(disk, handle);
    if (rv != 0 || (memcmp(fold->data, fold->other, common) != 0 && !REPLICA_MUTANT(FOLD_WITHOUT_COMPARING)))
        return REPLICA_E_MISMATCH;
    if (common == fold->size ||
        (rv = store_space_check_disk(fold->store, REPLICA_SPACE_CACHE, fold->size - common)) != 0)
        return rv;
    if (store_file_open(fold->store, file->number, REPLICA_DISK_WRITE, &handle) != 0)
        return REPLICA_E_MISMATCH;
    rv = disk->ops->write(disk, handle, fold->data + common, fold->size - common, at + common);
    disk->ops->close(disk, handle);
    return rv != 0 || REPLICA_MUTANT(FOLD_BEFORE_SYNC) ? rv : store_sync_file(fold->store, file->number);
}

static int move_to_tail(struct fold *fold, struct store_file file)
{
    struct store *store = fold->store;
    struct store_item *item = fold->item;
    struct store_bits last = {0};
    struct store_page *page;
    pthread_mutex_unlock(&store->lock);
    int rv = write_tail(fold, &file);
    pthread_mutex_lock(&store->lock);
    rv = check_epochs(fold, rv);
    if (rv != 0 || (rv = store_item_page(store, item, fold->chunk / REPLICA_PAGE_CHUNKS, &page)) != 0)
        return rv;
    const bool had_checksum = item->head.has_checksum;
    store_set_bit(&last, fold->chunk % REPLICA_PAGE_CHUNKS, true);
    rv = store_map_drop(store, item, page, &last);
    if (rv != 0)
        return finish_move(fold, had_checksum, rv);
    const uint64_t added = fold->size > file.bytes ? fold->size - file.bytes : 0;
    file.is_tail = file.is_shared = true;
    file.bytes += added;
    store->totals.bytes += added;
    store_file_put(store, &file);
    rv = store_map_disown(store, item);
    store_map_set(item, page, fold->chunk % REPLICA_PAGE_CHUNKS, (struct store_place){.file = file.number});
    store_map_set_user(store, file.number, page->index, item, true);
    return finish_move(fold, had_checksum, rv);
}

/* The new file is the item's own until the chunk has moved, so that a start after a crash deletes it. */
static int start_tail(struct fold *fold)
{
    struct store_item *item = fold->item;
    int rv = store_write_prepare(fold->store, item);
    if (rv == 0)
        rv = move_to_tail(fold, (struct store_file){.number = item->head.own});
    if (atomic_load(&item->epoch) != fold->epoch)
        return rv;
    const int disowned = store_map_disown(fold->store, item);
    store_record_mark(fold->store, item, disowned != 0);
    return store_record_finish(fold->store, item, rv == REPLICA_E_MISMATCH ? REPLICA_E_IO : rv);
}

static int fold_last_chunk(struct fold *fold)
{
    const struct store_file now = find_file(fold->store, fold->item, fold->chunk);
    if (fold->size == REPLICA_CHUNK_SIZE || now.number == 0 || now.is_tail)
        return 0;
    int rv = check_epochs(fold, store_read_range(fold->store, fold->item, fold->chunk * REPLICA_CHUNK_SIZE,
                                                 fold->data, fold->size, true));
    if (rv != 0)
        return rv;
    const struct store_file tail = find_file(fold->store, fold->source, fold->chunk);
    rv = tail.is_tail ? move_to_tail(fold, tail) : REPLICA_E_MISMATCH;
    return rv == REPLICA_E_MISMATCH ? start_tail(fold) : rv;
}

/* One content */

/* Returns a reference to the first version that is folded, or else to the first that is complete; NULL: there is none. */
static struct store_item *choose_source(const struct fold *fold, const struct replica_content_id *earlier,
                                        size_t n)
{
    for (size_t i = 0; i < 2 * n; i++) {
        const struct replica_content_id *id = &earlier[i % n];
        struct store_item *source;
        if (id->length == 0 || id->length >= fold->item->id.length ||
            store_item_get(fold->store, id, &source) != 0)
            continue;
        if (source->head.state == REPLICA_CONTENTS_COMPLETE &&
            (i >= n || find_file(fold->store, source, fold->chunk).is_tail))
            return source;
        store_item_put(fold->store, source);
    }
    return NULL;
}

/* The item gives up its own file first, so nobody can open that file while the lock is released. */
static int fold_onto_source(struct fold *fold)
{
    struct store_item *item = fold->item;
    const uint64_t own = item->head.own;
    int rv = store_record_finish(fold->store, item, store_map_disown(fold->store, item));
    fold->epoch = contents_loan_recall(fold->store, item);
    fold->source_epoch = atomic_load(&fold->source->epoch);
    item->is_gathering = true;
    for (uint32_t index = 0; rv == 0 && index < replica_merkle_pages(fold->source->id.length); index++)
        rv = share_page(fold, index, own);
    if (rv == 0)
        rv = fold_last_chunk(fold);
    item->is_gathering = false;
    pthread_cond_broadcast(&fold->store->changed);
    return rv == REPLICA_E_ABSENT || rv == REPLICA_E_CORRUPT ? 0 : rv;
}

/* Holders and drafts may have the own file open. The one hold that is allowed is the fold's. */
static int fold_item(struct fold *fold, const struct replica_content_id *earlier, size_t n)
{
    const struct store_item *item = fold->item;
    if (item->head.state != REPLICA_CONTENTS_COMPLETE)
        return item->head.state == REPLICA_CONTENTS_FILLED || item->is_open ? REPLICA_E_BUSY : 0;
    if (item->holds.n > 1 || item->bases > 0)
        return REPLICA_E_BUSY;
    fold->source = choose_source(fold, earlier, n);
    if (fold->source == NULL)
        return 0;
    fold->size = replica_merkle_chunk_size(item->id.length, fold->chunk);
    fold->data = malloc(REPLICA_CHUNK_SIZE);
    fold->other = malloc(fold->size);
    const int rv = fold->data == NULL || fold->other == NULL ? REPLICA_E_NOMEM : fold_onto_source(fold);
    free(fold->data);
    free(fold->other);
    store_item_put(fold->store, fold->source);
    return rv;
}

int replica_contents_fold(struct replica_contents *contents, const struct replica_content_id *id,
                          const struct replica_content_id *earlier, size_t n)
{
    struct store *store = store_of(contents);
    struct replica_contents_hold *hold = NULL;
    if (id->length < REPLICA_APPEND_SHARED_MIN || id->length > REPLICA_CONTENT_SIZE_MAX)
        return 0;
    if (pthread_mutex_trylock(&store->fold_lock) != 0)
        return REPLICA_E_BUSY;
    int rv = replica_contents_hold(contents, id, REPLICA_RANGE_ALL, &hold);
    if (rv == 0) {
        struct fold fold = {
            .store = store, .item = hold->item, .chunk = replica_merkle_chunks(id->length) - 1};
        pthread_mutex_lock(&store->lock);
        rv = store->failed != 0 ? store->failed : fold_item(&fold, earlier, n);
        pthread_mutex_unlock(&store->lock);
    }
    replica_contents_unhold(&hold);
    pthread_mutex_unlock(&store->fold_lock);
    return rv;
}
