/* Reading. A chunk that is not trusted (store_trust.h) is read whole, and checked by its checksum or else by its id. If the caller asks
 * for that, every read compares the chunk with its id. */
#include "data/store/store.h"

#include "replica/contents_origin.h"
#include "replica/mutant.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>
#include <xxhash.h>
#ifdef REPLICA_XXHASH_DISPATCH
#include <xxh_x86dispatch.h> /* the same sums, with the widest registers that the CPU has */
#endif

#define ATTEMPTS 2 /* A chunk is read twice before it is called damaged, because memory errs too. */

enum { TRY_AGAIN = 1 };

uint64_t replica_chunk_checksum(uint32_t index, const void *data, size_t n)
{
    return replica_is_zero(data, n) ? 0 : XXH3_64bits_withSeed(data, n, index);
}

/* A part of one chunk, and what is needed to read it without the lock. */
struct part {
    uint32_t chunk, size;
    size_t skip, n;
    uint8_t *data;
    bool verifies; /* Only a comparison with the id will do. */
    int handle;    /* of the own file; -1: the file is opened for each read */
    uint64_t handle_epoch;
    struct store_place place;
    struct replica_hash id;
    uint64_t checksum; /* 0: unknown */
};

/* Without the lock */

/* Bytes that the disk cannot read count as damaged, because another node's copy can replace them. */
static int read_place(struct store *store, const struct part *part, size_t skip, void *data, size_t n)
{
    struct replica_disk *disk = store->disk;
    const uint64_t offset = part->place.offset + part->chunk * REPLICA_CHUNK_SIZE + skip;
    int handle = part->handle;

    int rv = handle >= 0 ? 0 : store_file_open(store, part->place.file, REPLICA_DISK_READ, &handle);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? REPLICA_E_CORRUPT : rv == REPLICA_E_DENIED ? REPLICA_E_IO : rv;

    rv = disk->ops->read(disk, handle, data, n, offset);
    if (part->handle < 0)
        disk->ops->close(disk, handle);
    return rv == REPLICA_E_IO ? REPLICA_E_CORRUPT : rv;
}

static int read_by_id(struct store *store, const struct part *part, uint8_t *whole)
{
    int rv = REPLICA_E_CORRUPT;
    for (int attempt = 0; attempt < ATTEMPTS && rv == REPLICA_E_CORRUPT; attempt++) {
        struct replica_hash found;
        rv = read_place(store, part, 0, whole, part->size);
        if (rv != 0)
            continue;
        replica_merkle_chunk(whole, part->size, &found);
        rv = memcmp(&found, &part->id, sizeof found) == 0 ? 0 : REPLICA_E_CORRUPT;
    }
    return rv;
}

int store_read_verified(struct store *store, const struct store_place *place, uint32_t chunk,
                        const struct replica_hash *id, uint8_t *data, size_t n)
{
    const struct part part = {.chunk = chunk, .size = (uint32_t)n, .handle = -1, .place = *place, .id = *id};
    return read_by_id(store, &part, data);
}

/* A checksum can only confirm a chunk. The id decides whether it is damaged, and the part has the right checksum afterwards. */
static int read_by_checksum(struct store *store, struct part *part, uint8_t *whole)
{
    if (part->checksum != 0 && read_place(store, part, 0, whole, part->size) == 0 &&
        replica_chunk_checksum(part->chunk, whole, part->size) == part->checksum)
        return 0;

    const int rv = read_by_id(store, part, whole);
    if (rv == 0)
        part->checksum = replica_chunk_checksum(part->chunk, whole, part->size);
    return rv;
}

static int read_checked(struct store *store, struct part *part)
{
    uint8_t *whole = part->n == part->size ? part->data : malloc(part->size);
    if (whole == NULL)
        return REPLICA_E_NOMEM;

    const int rv = part->verifies ? read_by_id(store, part, whole) : read_by_checksum(store, part, whole);
    if (whole != part->data) {
        if (rv == 0)
            memcpy(part->data, whole + part->skip, part->n);
        free(whole);
    }
    return rv;
}

/* Errors: CORRUPT (the range of the file has other bytes than zeros), NOMEM. */
static int expect_zeros(struct store *store, uint64_t file, uint64_t offset, size_t n)
{
    struct replica_disk *disk = store->disk;
    int handle, rv = 0;

    /* Whoever opens the file for a descriptor notices that it is gone. */
    if (store_file_open(store, file, REPLICA_DISK_READ, &handle) != 0)
        return 0;

    if (disk->ops->has_data(disk, handle, offset, n)) {
        uint8_t *bytes = malloc(n);
        if (bytes == NULL)
            rv = REPLICA_E_NOMEM;
        else if (disk->ops->read(disk, handle, bytes, n, offset) != 0 || !replica_is_zero(bytes, n))
            rv = REPLICA_E_CORRUPT;
        free(bytes);
    }

    disk->ops->close(disk, handle);
    return rv;
}

/* With the lock, which is released while bytes are read */

int store_read_check_hole(struct store *store, struct store_item *item, uint32_t chunk)
{
    const struct store_place own = {.file = item->head.own};
    const size_t n = replica_merkle_chunk_size(item->id.length, chunk);

    if (own.file == 0)
        return 0;

    pthread_mutex_unlock(&store->lock);
    const int rv = expect_zeros(store, own.file, chunk * REPLICA_CHUNK_SIZE, n);
    pthread_mutex_lock(&store->lock);

    /* The content has given up the file meanwhile, so its state does not matter. */
    if (item->head.own != own.file)
        return 0;

    if (rv == 0)
        store_trust_grant(store, item, chunk);
    return rv == REPLICA_E_CORRUPT ? store_damage_set_aside(store, item, own) : rv;
}

static int locate(struct store *store, struct store_item *item, struct part *part)
{
    const uint32_t i = part->chunk % REPLICA_PAGE_CHUNKS;
    struct store_page *page;
    const int rv = store_item_page(store, item, part->chunk / REPLICA_PAGE_CHUNKS, &page);
    if (rv != 0 || !store_is_present(&page->places[i]))
        return rv != 0 ? rv : REPLICA_E_ABSENT;
    if (store_map_is_false_hole(item, page, i))
        return store_damage_set_aside(store, item, (struct store_place){.file = item->head.own});

    part->place = page->places[i];
    part->id = page->ids[i];
    part->checksum = store_checksums_get(item, page, i);

    /* The chunk may have moved to another file. */
    if (part->handle_epoch != atomic_load(&item->epoch))
        part->handle = -1;
    return 0;
}

/* This read does not need the file. But a descriptor would show what the file has there, and a content that was read through should be
 * ready for one. */
static int read_hole(struct store *store, struct store_item *item, const struct part *part)
{
    memset(part->data, 0, part->n);

    if (!store_is_whole(&item->head) || store_trust_has(store, item, part->chunk))
        return 0;
    return store_read_check_hole(store, item, part->chunk);
}

static void note_checked(struct store *store, struct store_item *item, const struct part *part)
{
    struct store_page *page = item->pages[part->chunk / REPLICA_PAGE_CHUNKS];

    store_trust_grant(store, item, part->chunk);
    if (page != NULL) /* It may have been freed while the lock was released. */
        store_checksums_set(item, page, part->chunk % REPLICA_PAGE_CHUNKS, part->checksum);
}

static int read_part(struct store *store, struct store_item *item, struct part *part)
{
    const uint64_t epoch = atomic_load(&item->epoch);

    int rv = locate(store, item, part);
    if (rv == REPLICA_E_ABSENT)
        return store_buffer_read(store, item, part->chunk, part->skip, part->data, part->n);
    if (rv != 0)
        return rv;
    if (part->place.file == 0)
        return read_hole(store, item, part);

    const bool checks = part->verifies || !store_trust_has(store, item, part->chunk);
    pthread_mutex_unlock(&store->lock);
    if (!checks)
        rv = read_place(store, part, part->skip, part->data, part->n);
    if (checks || rv == REPLICA_E_CORRUPT) /* One failed read is not damage yet. */
        rv = read_checked(store, part);
    pthread_mutex_lock(&store->lock);

    if (atomic_load(&item->epoch) != epoch) /* The bytes may have been punched meanwhile. */
        return rv == 0 && checks ? 0 : TRY_AGAIN;

    if (rv == REPLICA_E_CORRUPT) {
        store_trust_revoke(item, part->chunk); /* A FILLED content is not set aside yet. */
        return store_damage_set_aside(store, item, part->place);
    }
    if (rv == 0 && checks)
        note_checked(store, item, part);
    return rv;
}

/* part: its data, and the way to read it. */
static int read_parts(struct store *store, struct store_item *item, struct part *part, uint64_t offset,
                      size_t n)
{
    assert(offset + n <= item->id.length);

    while (n > 0) {
        int rv;

        part->chunk = (uint32_t)(offset / REPLICA_CHUNK_SIZE);
        part->skip = (size_t)(offset % REPLICA_CHUNK_SIZE);
        part->size = replica_merkle_chunk_size(item->id.length, part->chunk);
        part->n = part->size - part->skip < n ? part->size - part->skip : n;

        do
            rv = read_part(store, item, part);
        while (rv == TRY_AGAIN);
        if (rv != 0)
            return rv;

        part->data += part->n;
        offset += part->n;
        n -= part->n;
    }
    return 0;
}

int store_read_range(struct store *store, struct store_item *item, uint64_t offset, uint8_t *data, size_t n,
                     bool verifies)
{
    return read_parts(store, item, &(struct part){.data = data, .verifies = verifies, .handle = -1}, offset,
                      n);
}

int store_read_through(struct store *store, struct store_item *item, int handle, uint64_t epoch,
                       uint64_t offset, uint8_t *data, size_t n)
{
    assert(handle >= 0);

    return read_parts(store, item, &(struct part){.data = data, .handle = handle, .handle_epoch = epoch},
                      offset, n);
}

int store_read(struct replica_contents *contents, const struct replica_content_id *id, uint64_t offset,
               void *data, size_t n, size_t *ret_n)
{
    struct store *store = store_of(contents);
    struct store_item *item;
    int rv = store_item_enter(store, id, &item);
    if (rv != 0)
        return rv == REPLICA_E_TOOBIG ? REPLICA_E_ABSENT : rv;
    rv = store_read_range(store, item, offset, data, n,
                          !(REPLICA_MUTANT(ORIGIN_SEND_UNVERIFIED) && replica_contents_origin_is(id)));
    store_item_leave(store, item);
    if (rv == 0)
        *ret_n = n;
    return rv;
}

int store_read_piece(struct replica_contents *contents, const struct replica_content_id *id,
                     struct replica_piece piece, struct replica_buffer *ret_data)
{
    struct store *store = store_of(contents);
    uint8_t *chunk;
    size_t n;
    int rv;
    if (!contents_tree_shape(id, piece, &n))
        return REPLICA_E_INVALID;
    if (piece.kind != REPLICA_PIECE_CHUNK) {
        pthread_mutex_lock(&store->lock);
        rv = store_record_read_ids(store, id, piece);
        if (rv == 0)
            rv = replica_buffer_append(ret_data, store->value.data, n);
        pthread_mutex_unlock(&store->lock);
        return rv;
    }
    chunk = replica_buffer_reserve(ret_data, n);
    rv = chunk == NULL ? REPLICA_E_NOMEM
                       : store_read(contents, id, piece.index * REPLICA_CHUNK_SIZE, chunk, n, &n);
    if (rv == 0)
        ret_data->size += n;
    return rv;
}

/* Whole files */

/* The inode and time of a FILLED content are recorded only by its sync. */
static int check_file(struct store *store, const struct store_item *item, int handle)
{
    const struct store_head *head = &item->head;
    struct replica_disk_status status;
    const int rv = store->disk->ops->status(store->disk, handle, &status);
    if (rv != 0 || status.size != item->id.length)
        return rv != 0 ? rv : REPLICA_E_CORRUPT;
    return head->state == REPLICA_CONTENTS_FILLED ||
                   (status.inode == head->inode && status.mtime_ns == head->mtime_ns)
               ? 0
               : REPLICA_E_STALE;
}

/* Release 0.6 could record the only chunk of a content as a hole, with a file of zeros. Reads of a whole
 * file bypass the map, so they would never find that false hole. */
static bool is_one_false_hole(const struct store_item *item)
{
    const struct replica_content_id *id = &item->id;
    return id->length == REPLICA_CHUNK_SIZE && item->head.stored == 0 && !replica_contents_origin_is(id) &&
           !contents_tree_is_hole(id, 0, (const struct replica_hash *)id->root);
}

int store_read_open_whole(struct store *store, struct store_item *item, bool hands_out, int *ret_handle)
{
    const uint64_t file = item->head.own;
    int handle, rv;
    if (!store_is_whole(&item->head))
        return item->head.state >= REPLICA_CONTENTS_FILLED ? REPLICA_E_AGAIN : REPLICA_E_ABSENT;
    if (is_one_false_hole(item))
        return store_damage_set_aside(store, item, (struct store_place){.file = file});

    rv = store_file_open(store, file, REPLICA_DISK_READ, &handle);
    if (rv == 0) {
        rv = check_file(store, item, handle);
        if (rv == 0 && hands_out)
            rv = store_record_commit(store, store_file_expose(store, file));
        if (rv != 0)
            store->disk->ops->close(store->disk, handle);
    }
    if (rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_CORRUPT)
        return store_damage_set_aside(store, item, (struct store_place){.file = file});
    if (rv == 0)
        *ret_handle = handle;
    return rv == REPLICA_E_DENIED ? REPLICA_E_IO : rv;
}

int replica_contents_open_file(struct replica_contents *contents, const struct replica_content_id *id,
                               bool hands_out, int *ret_file)
{
    struct store *store = store_of(contents);
    struct store_item *item;
    int rv = store_item_enter(store, id, &item);
    if (rv != 0)
        return rv == REPLICA_E_TOOBIG ? REPLICA_E_ABSENT : rv;
    rv = store_read_open_whole(store, item, hands_out, ret_file);
    store_item_leave(store, item);
    return rv;
}
