/* Contents that are open for reading. A whole content whose chunks are all trusted is read straight from its file, without the
 * store's lock. Everything else goes through the map. */
#include "data/store/store.h"
#include "replica/contents_reader.h"
#include "replica/number.h"

#include <assert.h>
#include <stdlib.h>

/* Readers keep at most this many handles. Further readers open their file for each read. */
#define READER_HANDLES_MAX 1024

struct replica_contents_reader {
    struct store *store;
    struct replica_content_id id;
    struct store_item *item; /* NULL: the reader is in store->lazy_readers. */
    struct replica_slot slot;
    bool is_base;
    pthread_rwlock_t lock;             /* Held for reading while the handle is used. */
    int handle;                        /* of the own file of a whole content; -1: none */
    uint64_t epoch;                    /* The handle is valid while the item has this epoch. */
    _Atomic uint64_t trusted_until_ms; /* Until then, reads through the handle need no check. */
};

/* Lock held. The reader keeps its reference to the item. */
static int load_item(struct replica_contents_reader *reader)
{
    if (reader->item != NULL)
        return 0;
    const int rv = store_item_get(reader->store, &reader->id, &reader->item);
    if (rv != 0)
        return rv;
    replica_table_remove(&reader->store->lazy_readers, &reader->slot);
    reader->item->readers++;
    reader->item->bases += reader->is_base;
    return 0;
}

bool reader_is_open(const struct store *store, const struct store_item *item)
{
    REPLICA_TABLE_MATCHES (struct replica_contents_reader, reader, &store->lazy_readers, slot,
                           replica_u64_decode(item->id.root))
        if (replica_content_id_equal(&reader->id, &item->id))
            return true;
    return item->readers > 0;
}

/* The kernel often serves a small file from its page cache, so the record of such a content is loaded only by the first read. */
static int open_reader(struct replica_contents *contents, const struct replica_content_id *id, bool is_base,
                       struct replica_contents_reader **ret_reader)
{
    struct store *store = store_of(contents);
    struct replica_contents_reader *reader = malloc(sizeof *reader);
    if (reader == NULL)
        return REPLICA_E_NOMEM;
    *reader = (struct replica_contents_reader){.store = store, .id = *id, .is_base = is_base, .handle = -1};
    pthread_mutex_lock(&store->lock);
    int rv = replica_table_add(&store->lazy_readers, &reader->slot, replica_u64_decode(id->root));
    if (rv == 0 && (is_base || id->length > REPLICA_CONTENTS_PACKED_MAX) && (rv = load_item(reader)) != 0)
        replica_table_remove(&store->lazy_readers, &reader->slot);
    pthread_mutex_unlock(&store->lock);
    if (rv != 0) {
        free(reader);
        return rv;
    }
    pthread_rwlock_init(&reader->lock, NULL);
    *ret_reader = reader;
    return 0;
}

int replica_contents_reader_open(struct replica_contents *contents, const struct replica_content_id *id,
                                 struct replica_contents_reader **ret_reader)
{
    return open_reader(contents, id, false, ret_reader);
}

int reader_open_base(struct replica_contents *contents, const struct replica_content_id *id,
                     struct replica_contents_reader **ret_reader)
{
    return open_reader(contents, id, true, ret_reader);
}

/* Takes the handle; -1: none. */
static void set_handle(struct replica_contents_reader *reader, int handle, uint64_t epoch)
{
    struct replica_disk *disk = reader->store->disk;
    pthread_rwlock_wrlock(&reader->lock);
    if (reader->handle >= 0)
        disk->ops->close(disk, reader->handle);
    reader->store->reader_handles += (uint64_t)((handle >= 0) - (reader->handle >= 0));
    reader->handle = handle;
    reader->epoch = epoch;
    pthread_rwlock_unlock(&reader->lock);
}

void replica_contents_reader_rest(struct replica_contents_reader *reader)
{
    set_handle(reader, -1, 0);
}

void replica_contents_reader_close(struct replica_contents_reader **reader)
{
    struct replica_contents_reader *gone = *reader;
    if (gone == NULL)
        return;
    replica_contents_reader_rest(gone);
    pthread_mutex_lock(&gone->store->lock);
    if (gone->item == NULL) {
        replica_table_remove(&gone->store->lazy_readers, &gone->slot);
    } else {
        store_checksums_commit(gone->store, gone->item);
        gone->item->readers--;
        gone->item->bases -= gone->is_base;
        store_item_put(gone->store, gone->item);
    }
    pthread_mutex_unlock(&gone->store->lock);
    pthread_rwlock_destroy(&gone->lock);
    free(gone);
    *reader = NULL;
}

const struct replica_content_id *replica_contents_reader_id(const struct replica_contents_reader *reader)
{
    return &reader->id;
}

struct replica_contents_copy replica_contents_reader_copy(struct replica_contents *contents,
                                                          const struct replica_content_id *id)
{
    struct store *store = store_of(contents);
    struct replica_contents_copy copy = {.is_unverified =
                                             id != NULL && id->length > REPLICA_CONTENTS_PACKED_MAX,
                                         .evictions = store->evictions};
    struct store_item *item;
    if (!copy.is_unverified || store_item_enter(store, id, &item) != 0)
        return copy;
    if (item->head.state == REPLICA_CONTENTS_COMPLETE && store_is_whole(&item->head))
        copy.stamp = item->head.own + item->head.mtime_ns;
    copy.evicted = *store_evicted_slot(store, id);
    copy.now_ms = store_trust_now_ms(store);
    copy.trusted_until_ms = store_trust_expiry_ms(store, item);
    store_item_leave(store, item);
    return copy;
}

/* The store's lock is held. */
static void update_trust(struct replica_contents_reader *reader)
{
    const bool is_trusted = store_trust_lacking(reader->store, reader->item) == 0;
    reader->trusted_until_ms = is_trusted ? store_trust_expiry_ms(reader->store, reader->item) : 0;
}

/* The reader's lock is held. */
static int read_checking(struct replica_contents_reader *reader, void *data, size_t n, uint64_t offset)
{
    struct store *store = reader->store;

    pthread_mutex_lock(&store->lock);
    const int rv = store_read_through(store, reader->item, reader->handle, reader->epoch, offset, data, n);
    update_trust(reader);
    pthread_mutex_unlock(&store->lock);
    return rv;
}

/* Errors: AGAIN (there is no handle), STALE (it has become invalid), and those of the disk and of a check. */
static int read_directly(struct replica_contents_reader *reader, void *data, size_t n, uint64_t offset)
{
    struct replica_disk *disk = reader->store->disk;
    int rv = REPLICA_E_AGAIN;
    pthread_rwlock_rdlock(&reader->lock);
    if (reader->handle >= 0) {
        if (store_trust_now_ms(reader->store) < reader->trusted_until_ms)
            rv = disk->ops->read(disk, reader->handle, data, n, offset);
        else
            rv = read_checking(reader, data, n, offset);
        if (atomic_load(&reader->item->epoch) != reader->epoch)
            rv = REPLICA_E_STALE;
    }
    pthread_rwlock_unlock(&reader->lock);
    return rv;
}

/* opens: a whole content gets a handle for the next reads. */
static int read_by_map(struct replica_contents_reader *reader, void *data, size_t n, uint64_t offset,
                       bool opens)
{
    struct store *store = reader->store;
    int handle, rv = REPLICA_E_AGAIN;
    pthread_mutex_lock(&store->lock);
    const int loaded = load_item(reader);
    if (loaded != 0) {
        pthread_mutex_unlock(&store->lock);
        return loaded;
    }
    struct store_item *item = reader->item;
    const uint64_t epoch = atomic_load(&item->epoch);
    if (opens && item->id.length > REPLICA_CONTENTS_PACKED_MAX)
        rv = store_read_open_whole(store, item, false, &handle);
    if (rv == REPLICA_E_AGAIN || rv == REPLICA_E_ABSENT) {
        rv = store_read_range(store, item, offset, data, n, false);
        pthread_mutex_unlock(&store->lock);
        return rv;
    }
    update_trust(reader);
    pthread_mutex_unlock(&store->lock);
    if (rv != 0)
        return rv;

    const uint64_t kept = store->reader_handles;
    set_handle(reader, handle, epoch);
    rv = read_directly(reader, data, n, offset);
    if (kept >= READER_HANDLES_MAX || !store_file_may_keep(store, handle, kept))
        replica_contents_reader_rest(reader);
    return rv == 0 ? 0 : read_by_map(reader, data, n, offset, false);
}

int replica_contents_reader_read(struct replica_contents_reader *reader, void *data, size_t n,
                                 uint64_t offset, size_t *ret_n)
{
    const uint64_t length = reader->id.length;
    int rv = 0;
    if (offset >= length)
        n = 0;
    else if (n > length - offset)
        n = (size_t)(length - offset);
    if (n > 0)
        rv = read_directly(reader, data, n, offset);
    if (rv != 0 && rv != REPLICA_E_AGAIN)
        replica_contents_reader_rest(reader);
    if (rv != 0)
        rv = read_by_map(reader, data, n, offset, true);
    if (rv == 0)
        *ret_n = n;
    return rv == REPLICA_E_CORRUPT ? REPLICA_E_ABSENT : rv;
}

uint64_t replica_contents_reader_unchecked(struct replica_contents_reader *reader)
{
    struct store *store = reader->store;
    uint64_t chunks = 0;

    /* It is packed, and its record may not be loaded. */
    if (reader->id.length <= REPLICA_CONTENTS_PACKED_MAX)
        return 0;

    pthread_mutex_lock(&store->lock);
    if (store_is_whole(&reader->item->head))
        chunks = store_trust_lacking(store, reader->item);
    pthread_mutex_unlock(&store->lock);

    return replica_min(chunks * REPLICA_CHUNK_SIZE, reader->id.length);
}

/* Errors: NOTFOUND (all chunks are trusted), and those of reading. */
static int check_next(struct replica_contents_reader *reader, uint8_t *buffer)
{
    uint32_t chunk;
    size_t n;

    pthread_mutex_lock(&reader->store->lock);
    const int rv = store_trust_pick(reader->store, reader->item, &chunk);
    update_trust(reader); /* Otherwise the read could skip the check of a chunk that has lost its trust. */
    pthread_mutex_unlock(&reader->store->lock);
    if (rv != 0)
        return rv;

    return replica_contents_reader_read(reader, buffer, REPLICA_CHUNK_SIZE, chunk * REPLICA_CHUNK_SIZE, &n);
}

int replica_contents_reader_check(struct replica_contents_reader *reader, uint64_t bytes)
{
    int rv = 0;

    assert(reader->id.length > REPLICA_CONTENTS_PACKED_MAX);

    uint8_t *buffer = malloc(replica_merkle_chunk_size(reader->id.length, 0));
    if (buffer == NULL)
        return REPLICA_E_NOMEM;

    for (uint64_t done = 0; rv == 0 && done < bytes; done += REPLICA_CHUNK_SIZE)
        rv = check_next(reader, buffer);

    free(buffer);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static bool needs_check(struct replica_contents_reader *reader, uint32_t chunk)
{
    pthread_mutex_lock(&reader->store->lock);
    const bool is_trusted = store_trust_has(reader->store, reader->item, chunk);
    pthread_mutex_unlock(&reader->store->lock);
    return !is_trusted;
}

int replica_contents_reader_check_range(struct replica_contents_reader *reader, struct replica_range range)
{
    const uint64_t end =
        replica_min((uint64_t)range.first + range.count, replica_merkle_chunks(reader->id.length));
    int rv = 0;

    assert(reader->id.length > REPLICA_CONTENTS_PACKED_MAX);

    uint8_t *buffer = malloc(replica_merkle_chunk_size(reader->id.length, 0));
    if (buffer == NULL)
        return REPLICA_E_NOMEM;

    for (uint32_t chunk = range.first; rv == 0 && chunk < end; chunk++) {
        size_t n;
        if (needs_check(reader, chunk))
            rv = replica_contents_reader_read(reader, buffer, REPLICA_CHUNK_SIZE, chunk * REPLICA_CHUNK_SIZE,
                                              &n);
    }

    free(buffer);
    return rv;
}

/* Each call returns a new descriptor, because its user may move its offset. */
int replica_contents_reader_fd(struct replica_contents_reader *reader, int *ret_fd)
{
    struct store *store = reader->store;
    int rv;

    if (reader->id.length <= REPLICA_CONTENTS_PACKED_MAX)
        return REPLICA_E_ABSENT;

    /* The store does not see the reads through a descriptor, so all checks have to come first. */
    pthread_mutex_lock(&store->lock);
    if (store_is_whole(&reader->item->head) && store_trust_lacking(store, reader->item) > 0)
        rv = REPLICA_E_AGAIN;
    else
        rv = store_read_open_whole(store, reader->item, true, ret_fd);
    pthread_mutex_unlock(&store->lock);

    return rv == REPLICA_E_CORRUPT ? REPLICA_E_ABSENT : rv;
}

/* A false hole counts as data, so that a sparse copy reads it, and finds the damage. */
static bool is_hole(const struct store_item *item, const struct store_page *page, uint32_t chunk)
{
    const uint32_t i = chunk % REPLICA_PAGE_CHUNKS;
    return page->places[i].flags & STORE_HOLE && !store_map_is_false_hole(item, page, i);
}

/* The first chunk from `chunk` on that is data, or a hole. Chunks whose ids are unknown count as data. */
static uint32_t find_chunk(struct store *store, struct store_item *item, uint32_t chunk, bool data)
{
    const uint32_t chunks = replica_merkle_chunks(item->id.length);
    if (item->head.missing + item->head.stored == item->head.known) /* No hole is known. */
        return data ? chunk : chunks;
    while (chunk < chunks) {
        struct store_page *page;
        const bool is_known = store_item_page(store, item, chunk / REPLICA_PAGE_CHUNKS, &page) == 0;
        if (data != (is_known && is_hole(item, page, chunk)))
            return chunk;
        chunk += is_known ? 1 : REPLICA_PAGE_CHUNKS - chunk % REPLICA_PAGE_CHUNKS;
    }
    return chunks;
}

void replica_contents_reader_seek(struct replica_contents_reader *reader, uint64_t offset, bool data,
                                  uint64_t *ret_offset)
{
    const uint64_t length = reader->id.length;
    uint64_t found = data ? offset : length;
    pthread_mutex_lock(&reader->store->lock);
    if (load_item(reader) == 0)
        found = find_chunk(reader->store, reader->item, (uint32_t)(offset / REPLICA_CHUNK_SIZE), data) *
                REPLICA_CHUNK_SIZE;
    pthread_mutex_unlock(&reader->store->lock);
    *ret_offset = found < offset ? offset : found < length ? found : length;
}
