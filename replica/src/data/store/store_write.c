/* Pieces that arrive. Each is verified against the piece above it. A chunk goes to its slot in the content's own file, and
 * a content of one chunk is appended to a pack. Chunks are recorded only when the content is filled or flushed; until then
 * its mark lets the next start find them. */
#include "data/store/store.h"

#include "replica/mutant.h"
#include "replica/top_piece.h"

#include <assert.h>
#include <string.h>

/* A pack is deleted only when it is empty, so it should not outlive most of its contents. */
#define PACK_SIZE_MAX   ((uint64_t)64 << 20)
#define PACK_WRITE_BACK ((uint64_t)4 << 20)

enum { TRY_AGAIN = 1 };

/* A chunk that is buffered has a reservation of its own. */
static int take_space(struct store *store, struct store_item *item, uint32_t chunk, uint64_t bytes)
{
    const uint64_t reserved = store_buffer_unreserve(store, store_buffer_find(store, item, chunk));
    store_space_set_reserved(store, item, item->reserved + reserved);
    return store_space_take(store, item, bytes);
}

/* Packs */

int store_write_close_pack(struct store *store)
{
    const uint64_t pack = store->totals.pack;
    const struct store_key key = store_key(STORE_TAG_TOTALS, NULL);
    if (pack == 0)
        return 0;
    store->totals.pack = 0;
    store_record_set(store, &key, true); /* The commit then writes the totals. */
    return store_record_commit(store, store_file_delete_if_empty(store, pack));
}

static int open_pack(struct store *store)
{
    int rv = store->pack_size >= PACK_SIZE_MAX ? store_write_close_pack(store) : 0;
    if (rv != 0 || store->totals.pack != 0)
        return rv;
    store->pack_size = 0;
    return store_record_commit(store, store_file_create(store, 0, NULL, &store->totals.pack));
}

/* The pack is opened by its name each time, so nothing is ever appended to a file that somebody has removed or
 * linked. */
static int append(struct store *store, uint64_t pack, const void *data, size_t n, bool is_paced)
{
    struct replica_disk *disk = store->disk;
    const uint64_t at = store->pack_size, block = at - at % PACK_WRITE_BACK;
    int handle, rv = store_file_open(store, pack, REPLICA_DISK_WRITE, &handle);
    if (rv != 0)
        return rv;
    rv = disk->ops->write(disk, handle, data, n, at);
    if (!is_paced && at + n >= block + PACK_WRITE_BACK)
        disk->ops->write_back(disk, handle, block, PACK_WRITE_BACK);
    disk->ops->close(disk, handle);
    return rv;
}

static int fill_packed(struct store *store, struct store_item *item, struct store_place place,
                       uint64_t checksum)
{
    struct store_page *page;
    int rv = item->head.state == REPLICA_CONTENTS_ABSENT ? store_map_begin(store, item) : 0;
    if (rv == 0)
        rv = store_item_page(store, item, 0, &page);
    if (rv != 0 || store_is_present(&page->places[0]))
        return rv != 0 ? rv : store_map_finish(store, item, 0);
    if (place.file != 0 && (rv = store_file_add_bytes(store, place.file, item->id.length)) != 0)
        return rv;
    if (place.file != 0)
        store->pack_size += item->id.length;
    store_map_set_checked(store, item, page, 0, place, checksum);
    item->head.has_checksum = true;
    item->head.checksum = checksum;
    return store_map_finish(store, item, 0);
}

/* The caller also holds pack_lock. */
static int put_in_pack(struct store *store, struct store_item *item, const void *data, uint64_t checksum,
                       bool is_paced)
{
    const size_t n = (size_t)item->id.length;
    struct store_place place = {.flags = STORE_PACKED | STORE_UNSYNCED};
    int rv;
    if (item->head.state >= REPLICA_CONTENTS_FILLED)
        return 0;
    if (checksum == 0 && n > REPLICA_CONTENTS_PACKED_MAX && replica_is_zero(data, n))
        return fill_packed(store, item, (struct store_place){.flags = STORE_HOLE}, 0);
    rv = open_pack(store);
    if (rv == 0)
        rv = take_space(store, item, 0, n);
    if (rv != 0)
        return rv;
    place.file = store->totals.pack;
    place.offset = (uint32_t)store->pack_size;
    pthread_mutex_unlock(&store->lock);
    rv = append(store, place.file, data, n, is_paced);
    pthread_mutex_lock(&store->lock);
    store_space_end_write(store, n);
    if (rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_DENIED)
        return (rv = store_write_close_pack(store)) != 0 ? rv : place.offset > 0 ? TRY_AGAIN : REPLICA_E_IO;
    if (rv == 0 && is_paced)
        store_behind_note_append(store, place.file, place.offset, n);
    return rv != 0 ? rv : fill_packed(store, item, place, checksum);
}

static int write_packed(struct store *store, struct store_item *item, const void *data, bool is_new,
                        bool is_paced)
{
    uint64_t checksum;
    int rv;
    assert(item->id.length <= REPLICA_CHUNK_SIZE);
    store->behind.packing += is_paced ? item->id.length : 0;
    pthread_mutex_unlock(&store->lock);
    checksum = replica_chunk_checksum(0, data, (size_t)item->id.length);
    rv = is_new ? store_space_check_disk(store, REPLICA_SPACE_CACHE, item->id.length) : 0;
    pthread_mutex_lock(&store->pack_lock);
    pthread_mutex_lock(&store->lock);
    if (rv == 0)
        do
            rv = put_in_pack(store, item, data, checksum, is_paced);
        while (rv == TRY_AGAIN);
    pthread_mutex_unlock(&store->pack_lock);
    store->behind.packing -= is_paced ? item->id.length : 0;
    if (rv == 0 && item->writing == 0) /* This write has overtaken any buffered copy. */
        store_buffer_drop_all(store, item);
    return rv;
}

int store_write_packed(struct store *store, struct store_item *item, const void *data, bool is_new)
{
    return write_packed(store, item, data, is_new, false);
}

/* Own files */

int store_write_prepare(struct store *store, struct store_item *item)
{
    int rv = 0;
    store->needs_flush = true;
    if (item->head.own != 0 && item->is_marked)
        return 0;
    if (item->head.own == 0)
        rv = store_file_create(store, item->id.length, NULL, &item->head.own);
    if (rv != 0)
        return rv;
    store_record_mark(store, item, true);
    return store_record_finish(store, item, 0);
}

/* An own file has its full size from the start. Extending a truncated one would turn its lost chunks into zeros. */
static int open_slot(struct store *store, uint64_t file, enum replica_disk_mode mode, uint64_t end,
                     int *ret_handle)
{
    struct replica_disk *disk = store->disk;
    struct replica_disk_status status;
    int rv = store_file_open(store, file, mode, ret_handle);
    if (rv != 0)
        return rv;
    rv = disk->ops->status(disk, *ret_handle, &status);
    if (rv == 0 && status.size < end)
        rv = REPLICA_E_NOTFOUND;
    if (rv != 0)
        disk->ops->close(disk, *ret_handle);
    return rv;
}

int store_write_slot(struct store *store, uint64_t file, enum replica_disk_mode mode, uint32_t chunk,
                     const void *data, size_t n, bool is_paced)
{
    struct replica_disk *disk = store->disk;
    const uint64_t at = chunk * REPLICA_CHUNK_SIZE;
    int handle, rv = store_space_check_disk(store, REPLICA_SPACE_CACHE, n);
    if (rv == 0)
        rv = open_slot(store, file, mode, at + n, &handle);
    if (rv != 0)
        return rv;
    rv = disk->ops->write(disk, handle, data, n, at);
    if (rv != 0)
        (void)disk->ops->punch(disk, handle, at, n);
    else if (!is_paced)
        disk->ops->write_back(disk, handle, at, n);
    disk->ops->close(disk, handle);
    return rv;
}

/* Waits until the slot is free for this thread. Returns 0 and no page if the chunk is not needed any more. */
static int await_slot(struct store *store, struct store_item *item, uint32_t chunk,
                      struct store_page **ret_page)
{
    *ret_page = NULL;
    while (item->head.state == REPLICA_CONTENTS_PARTIAL) {
        struct store_page *page;
        int rv = store_item_page(store, item, chunk / REPLICA_PAGE_CHUNKS, &page);
        if (rv != 0 || store_is_present(&page->places[chunk % REPLICA_PAGE_CHUNKS]))
            return rv;
        if (page->places[chunk % REPLICA_PAGE_CHUNKS].flags & STORE_WRITING) {
            pthread_cond_wait(&store->changed, &store->lock);
        } else if (store_file_is_releasing(store, item->head.own, chunk * REPLICA_CHUNK_SIZE) &&
                   !REPLICA_MUTANT(WRITE_BEFORE_PUNCH)) {
            pthread_mutex_unlock(&store->lock);
            rv = replica_contents_reclaim(&store->base);
            pthread_mutex_lock(&store->lock);
            if (rv != 0)
                return rv;
        } else {
            *ret_page = page;
            return 0;
        }
    }
    return item->head.state == REPLICA_CONTENTS_ABSENT ? REPLICA_E_ABSENT : 0;
}

/* A loss of power can leave an own file that was handed out although its record does not say so. */
static int handle_write_error(struct store *store, struct store_item *item, int code)
{
    int rv;
    if (code == REPLICA_E_DENIED)
        return (rv = store_record_finish(store, item, store_map_disown(store, item))) != 0 ? rv : TRY_AGAIN;
    if (code != REPLICA_E_NOTFOUND)
        return code;
    rv = store_evict_item(store, item); /* Somebody has removed or truncated the file. */
    return rv != 0 ? rv : REPLICA_E_ABSENT;
}

/* The page stays in memory while one of its chunks is flagged as being written. */
static int write_own(struct store *store, struct store_item *item, struct store_page *page, uint32_t chunk,
                     const void *data, bool is_paced)
{
    const uint32_t i = chunk % REPLICA_PAGE_CHUNKS, n = replica_merkle_chunk_size(item->id.length, chunk);
    const uint64_t file = item->head.own;
    /* The faster mode may allocate neighbouring blocks, which is harmless if those are reserved, too. */
    const enum replica_disk_mode mode = item->reserved + item->writing + item->queued >= item->head.missing
                                            ? REPLICA_DISK_UPDATE
                                            : REPLICA_DISK_WRITE;
    uint64_t checksum;
    int rv = take_space(store, item, chunk, n);
    if (rv != 0)
        return rv;
    page->places[i].flags |= STORE_WRITING;
    item->writing += n;
    pthread_mutex_unlock(&store->lock);
    checksum = replica_chunk_checksum(chunk, data, n);
    rv = store_write_slot(store, file, mode, chunk, data, n, is_paced);
    pthread_mutex_lock(&store->lock);
    item->writing -= n;
    store_space_end_write(store, n);
    pthread_cond_broadcast(&store->changed);
    if (item->head.own != file)
        return TRY_AGAIN;
    page->places[i].flags &= (uint8_t)~STORE_WRITING;
    if (rv != 0)
        return handle_write_error(store, item, rv);
    if (is_paced)
        store_behind_note_dirty(store, file, chunk);
    store_map_set_checked(store, item, page, i, (struct store_place){.file = file, .flags = STORE_UNSYNCED},
                          checksum);
    if (is_paced && REPLICA_MUTANT(WRITE_BACK_IS_DURABLE))
        page->places[i].flags = 0;
    item->head.checksum += checksum;
    item->unsaved += n;
    store->unsaved += n;
    store->needs_flush = true;
    return item->head.missing == 0 ? store_map_finish(store, item, 0) : 0;
}

int store_write_chunk(struct store *store, struct store_item *item, uint32_t chunk, const void *data,
                      bool is_paced)
{
    int rv = store_is_small(item) ? write_packed(store, item, data, true, is_paced) : TRY_AGAIN;
    while (rv == TRY_AGAIN) {
        struct store_page *page;
        rv = await_slot(store, item, chunk, &page);
        if (rv == 0 && page != NULL && (rv = store_write_prepare(store, item)) == 0)
            rv = write_own(store, item, page, chunk, data, is_paced);
    }
    store->behind.has_failed = rv != 0 && rv != REPLICA_E_ABSENT;
    return rv;
}

/* Verifying */

/* A chunk that is present is verified too: see replica/contents_unproven.h. */
static int take_chunk(struct store *store, struct store_item *item, uint32_t chunk, const void *data,
                      size_t n)
{
    struct replica_hash expected, found;
    struct store_page *page;
    const int rv = store_item_page(store, item, chunk / REPLICA_PAGE_CHUNKS, &page);
    if (rv != 0)
        return rv;
    if (item->id.length <= REPLICA_CHUNK_SIZE) /* It is the top piece. */
        return store_is_present(&page->places[0]) ? 0 : store_behind_receive(store, item, chunk, data);
    expected = page->ids[chunk % REPLICA_PAGE_CHUNKS];
    pthread_mutex_unlock(&store->lock);
    replica_merkle_chunk(data, n, &found);
    pthread_mutex_lock(&store->lock);
    if (memcmp(&found, &expected, sizeof found) != 0 && !REPLICA_MUTANT(BELIEVE_BYTES))
        return REPLICA_E_MISMATCH;
    return store_behind_receive(store, item, chunk, data);
}

static int take_root(struct store *store, struct store_item *item, const struct replica_hash *ids, size_t n)
{
    const int rv = store_item_load_root(store, item);
    if (rv != REPLICA_E_ABSENT)
        return rv;
    if (!replica_merkle_verify_root(&item->id, ids, n))
        return REPLICA_E_MISMATCH;
    return store_record_finish(store, item, store_map_learn_root(store, item, ids));
}

static int take_page(struct store *store, struct store_item *item, uint32_t index,
                     const struct replica_hash *ids, size_t n)
{
    struct store_page *page;
    int rv = store_item_page(store, item, index, &page);
    if (rv != REPLICA_E_ABSENT || (rv = store_item_load_root(store, item)) != 0)
        return rv;
    if (!replica_merkle_verify_page(&item->page_ids[index], ids, n))
        return REPLICA_E_MISMATCH;
    rv = store_map_learn_page(store, item, index, ids, &page);
    if (rv == 0)
        rv = store_share_new_page(store, item, index);
    if (rv == 0 && item->is_open && !item->is_unproven && item->head.known == item->id.length &&
        store->on_ids_known != NULL)
        rv = store->on_ids_known(store, item);
    return rv;
}

int store_write(struct replica_contents *contents, const struct replica_content_id *id,
                struct replica_piece piece, const void *data, size_t n)
{
    struct store *store = store_of(contents);
    struct store_item *item;
    int rv;
    if (replica_top_piece_is(id, piece) && !replica_top_piece_verify(id, data, n) &&
        !REPLICA_MUTANT(BELIEVE_BYTES))
        return REPLICA_E_MISMATCH;
    rv = store_item_enter(store, id, &item);
    if (rv != 0)
        return rv;
    if (item->head.state == REPLICA_CONTENTS_ABSENT)
        rv = REPLICA_E_ABSENT;
    else if (item->head.state != REPLICA_CONTENTS_PARTIAL &&
             (piece.kind != REPLICA_PIECE_CHUNK || replica_top_piece_is(id, piece)))
        rv = 0;
    else if (piece.kind == REPLICA_PIECE_CHUNK)
        rv = take_chunk(store, item, piece.index, data, n);
    else if (piece.kind == REPLICA_PIECE_PAGE)
        rv = take_page(store, item, piece.index, data, n / REPLICA_HASH_SIZE);
    else
        rv = take_root(store, item, data, n / REPLICA_HASH_SIZE);
    store_item_leave(store, item);
    return rv;
}
