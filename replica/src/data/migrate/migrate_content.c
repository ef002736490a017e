/* The new records of one content of an older format.
 *
 * A complete content is not read: it keeps its chunk ids, its checksum, and the inode and time that were recorded for its
 * file. A content that was filled but not synced has no recorded chunk ids, so it is synced and hashed. A complete content
 * with a bad record is hashed, too. */
#include "data/migrate/migrate.h"

#include <stdlib.h>
#include <string.h>

#define PLACE_SIZE  25
#define LENDERS_MAX 8

struct content {
    struct migration *migration;
    struct replica_content_id id;
    uint32_t chunks;
    bool is_complete;
    struct migrate_place place;
    struct replica_buffer lenders; /* the value of `Co` */
    const uint8_t *origins;        /* in it: the index into `files` of each chunk; NULL: all are 0 */
    struct migrate_file files[1 + LENDERS_MAX]; /* its own file or pack, and its lenders' files */
    struct replica_hash *ids;                   /* of its chunks */
    bool has_ids, is_hashed;
    uint64_t checksum; /* 0: unknown */
};

/* Old records */

int migrate_content_place(struct migration *migration, enum migrate_tag tag,
                          const struct replica_content_id *id, struct migrate_place *ret_place)
{
    const struct store_key key = migrate_key(tag, id);
    const int rv = store_record_get(&migration->store, &key);
    const uint8_t *value = migration->store.value.data;
    struct migrate_place place = {.kind = MIGRATE_UNKNOWN};
    *ret_place = place;
    if (rv != 0 || migration->store.value.size != PLACE_SIZE)
        return rv;
    place.pack = place.inode = replica_u64_decode(value + 1);
    place.offset = place.mtime_ns = replica_u64_decode(value + 9);
    place.stored = replica_u64_decode(value + 17);
    if (value[0] == 'p' && id->length <= REPLICA_CONTENTS_PACKED_MAX && place.offset <= UINT32_MAX)
        place.kind = MIGRATE_PACKED;
    else if (value[0] == 'w' || value[0] == 'b')
        place.kind = value[0] == 'w' ? MIGRATE_OWN : MIGRATE_BORROWS;
    *ret_place = place;
    return 0;
}

/* origin: from 1. */
static struct replica_content_id lender(const struct content *content, size_t origin)
{
    struct replica_content_id id;
    replica_content_id_decode(content->lenders.data + 1 + (origin - 1) * REPLICA_CONTENT_ID_SIZE, &id);
    return id;
}

static bool has_valid_lenders(const struct content *content)
{
    const struct replica_buffer *value = &content->lenders;
    const size_t n = value->size == 0 ? 0 : value->data[0], head = 1 + n * REPLICA_CONTENT_ID_SIZE;
    struct replica_content_id ids[1 + LENDERS_MAX] = {content->id};
    if (n == 0 || n > LENDERS_MAX || value->size != head + content->chunks)
        return false;
    for (size_t origin = 1; origin <= n; origin++) {
        ids[origin] = lender(content, origin);
        for (size_t other = 0; other < origin; other++)
            if (ids[origin].length > REPLICA_CONTENT_SIZE_MAX ||
                replica_content_id_equal(&ids[origin], &ids[other]))
                return false;
    }
    for (uint32_t i = 0; i < content->chunks; i++)
        if (value->data[head + i] > n || i >= replica_merkle_chunks(ids[value->data[head + i]].length))
            return false;
    return true;
}

/* Without a valid record, the content survives only if its own file has all chunks. */
static int read_lenders(struct content *content)
{
    const struct store_key key = migrate_key(MIGRATE_TAG_LENDERS, &content->id);
    const int rv = replica_kv_get(content->migration->store.options.log, key.bytes, key.n, &content->lenders);
    if (rv == 0 && has_valid_lenders(content))
        content->origins = content->lenders.data + content->lenders.size - content->chunks;
    else
        content->place.kind = MIGRATE_UNKNOWN;
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static bool ids_match(const struct content *content)
{
    struct replica_content_id found;
    contents_tree_root(content->ids, content->chunks, content->id.length, &found);
    return replica_content_id_equal(&found, &content->id);
}

static int read_ids(struct content *content)
{
    struct store *store = &content->migration->store;
    if (content->chunks == 1)
        memcpy(content->ids, content->id.root, sizeof *content->ids);
    for (uint32_t page = 0; content->chunks > 1 && page < replica_merkle_pages(content->id.length); page++) {
        const struct store_key key =
            store_record_ids_key(&content->id, (struct replica_piece){REPLICA_PIECE_PAGE, page});
        const int rv = store_record_get(store, &key);
        if (rv != 0 ||
            store->value.size != replica_merkle_page_chunks(content->id.length, page) * sizeof *content->ids)
            return rv == REPLICA_E_NOTFOUND ? 0 : rv;
        memcpy(content->ids + (size_t)page * REPLICA_PAGE_CHUNKS, store->value.data, store->value.size);
    }
    content->has_ids = ids_match(content);
    return 0;
}

static int read_checksum(struct content *content)
{
    struct store *store = &content->migration->store;
    const struct store_key key = migrate_key(MIGRATE_TAG_CHECKSUM, &content->id);
    const int rv = content->place.kind == MIGRATE_PACKED ? REPLICA_E_NOTFOUND : store_record_get(store, &key);
    if (rv == 0 && store->value.size == sizeof content->checksum)
        content->checksum = replica_u64_decode(store->value.data);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Files */

static uint8_t origin_of(const struct content *content, uint32_t chunk)
{
    return content->origins == NULL ? 0 : content->origins[chunk];
}

/* Errors: NOTFOUND. */
static int open_files(struct content *content)
{
    const bool is_packed = content->place.kind == MIGRATE_PACKED;
    struct migrate_name name = {content->is_complete ? MIGRATE_IN_WHOLE : MIGRATE_IN_PARTIAL, content->id};
    int rv;
    if (is_packed)
        name = (struct migrate_name){MIGRATE_IN_PACKS, {.length = content->place.pack}};
    /* A borrower may be a lender, too. The other contents are converted after all borrowers. */
    rv = migrate_file_open(content->migration, &name, is_packed || content->origins != NULL,
                           &content->files[0]);
    for (uint32_t i = 0; rv == 0 && i < content->chunks; i++) {
        const uint8_t origin = origin_of(content, i);
        if (content->files[origin].record.number != 0)
            continue;
        name = (struct migrate_name){MIGRATE_IN_WHOLE, lender(content, origin)};
        rv = migrate_file_open(content->migration, &name, true, &content->files[origin]);
    }
    return rv;
}

/* A failed sync leaves pages in memory that the disk does not have, so the cache is dropped before the file is read. */
static int seal_own(struct content *content)
{
    struct replica_disk *disk = content->migration->store.disk;
    struct replica_disk_status status = {.size = 0};
    const bool is_packed = content->place.kind == MIGRATE_PACKED;
    int handle, rv = store_file_open(&content->migration->store, content->files[0].record.number,
                                     REPLICA_DISK_READ, &handle);
    if (rv != 0)
        return rv;
    if (!is_packed)
        rv = disk->ops->protect(disk, handle);
    if (rv == 0)
        rv = disk->ops->sync(disk, handle);
    if (rv == 0)
        rv = disk->ops->status(disk, handle, &status);
    disk->ops->drop_cache(disk, handle);
    disk->ops->close(disk, handle);
    content->place.inode = status.inode;
    content->place.mtime_ns = status.mtime_ns;
    return rv == 0 && !is_packed && status.size != content->id.length ? REPLICA_E_MISMATCH : rv;
}

static int hash_chunk(struct content *content, uint32_t chunk, uint8_t *data)
{
    struct store *store = &content->migration->store;
    const uint32_t n = replica_merkle_chunk_size(content->id.length, chunk);
    const uint64_t at =
        content->place.kind == MIGRATE_PACKED ? content->place.offset : chunk * REPLICA_CHUNK_SIZE;
    int handle, rv = store_file_open(store, content->files[origin_of(content, chunk)].record.number,
                                     REPLICA_DISK_READ, &handle);
    if (rv != 0)
        return rv;
    rv = store->disk->ops->read(store->disk, handle, data, n, at);
    store->disk->ops->close(store->disk, handle);
    if (rv != 0)
        return rv == REPLICA_E_CORRUPT ? REPLICA_E_MISMATCH : rv;
    replica_merkle_chunk(data, n, &content->ids[chunk]);
    content->checksum += replica_chunk_checksum(chunk, data, n);
    return 0;
}

/* Errors: MISMATCH. */
static int hash(struct content *content)
{
    uint8_t *data = malloc(replica_merkle_chunk_size(content->id.length, 0));
    int rv = data == NULL ? REPLICA_E_NOMEM : seal_own(content);
    for (uint32_t i = 0; rv == 0 && i < content->chunks; i++)
        rv = hash_chunk(content, i, data);
    free(data);
    content->is_hashed = true;
    return rv == 0 && !ids_match(content) ? REPLICA_E_MISMATCH : rv;
}

/* New records */

/* The test of a short chunk hashes zeros, which takes longer than the rest of a content's conversion. */
static bool is_hole(const struct content *content, uint32_t chunk)
{
    return content->place.kind != MIGRATE_PACKED && content->place.stored != content->id.length &&
           contents_tree_is_hole(&content->id, chunk, &content->ids[chunk]);
}

/* A listed file in which no content has a chunk is deleted at the end, so such a file must not have an owner. */
static uint64_t own_file(const struct content *content)
{
    bool owns = !content->files[0].is_listed;
    for (uint32_t i = 0; !owns && content->place.kind != MIGRATE_PACKED && i < content->chunks; i++)
        owns = origin_of(content, i) == 0 && !is_hole(content, i);
    return owns ? content->files[0].record.number : 0;
}

static void map_page(struct content *content, struct store_item *item, struct store_page *page)
{
    bool is_user[1 + LENDERS_MAX] = {false};
    for (uint32_t i = 0; i < page->n; i++) {
        const uint32_t chunk = store_chunk(page, i);
        struct migrate_file *file = &content->files[origin_of(content, chunk)];
        struct store_place place = {.file = file->record.number};
        if (content->place.kind == MIGRATE_PACKED)
            place = (struct store_place){place.file, (uint32_t)content->place.offset, STORE_PACKED};
        else if (is_hole(content, chunk))
            place = (struct store_place){.flags = STORE_HOLE};
        store_map_set(item, page, i, place);
        if (place.file == 0)
            continue;
        migrate_file_count(content->migration, file, chunk,
                           replica_merkle_chunk_size(content->id.length, chunk));
        is_user[origin_of(content, chunk)] = file->record.is_shared;
    }
    for (size_t origin = 0; origin <= LENDERS_MAX; origin++)
        if (is_user[origin])
            store_map_set_user(&content->migration->store, content->files[origin].record.number, page->index,
                               item, true);
}

/* Chunk ids and samples are written only if they are missing, so that the log grows with the number of contents, and not
 * with their size. */
static int put_pages(struct content *content, struct store_item *item)
{
    struct store *store = &content->migration->store;
    struct replica_hash page_ids[REPLICA_CONTENT_SIZE_MAX / REPLICA_PAGE_SIZE];
    for (uint32_t index = 0; index < replica_merkle_pages(content->id.length); index++) {
        const struct replica_hash *ids = content->ids + (size_t)index * REPLICA_PAGE_CHUNKS;
        struct store_page *page;
        if (store_item_add_page(store, item, index, ids, &page) != 0)
            return REPLICA_E_NOMEM;
        map_page(content, item, page);
        replica_merkle_fold(ids, page->n, &page_ids[index]);
        if (content->is_hashed)
            store_record_put_ids(store, &item->id, (struct replica_piece){REPLICA_PIECE_PAGE, index}, ids);
        if (content->is_hashed || !content->migration->has_samples)
            store_share_index(store, item, page, true);
    }
    store_record_put_ids(store, &item->id, (struct replica_piece){REPLICA_PIECE_ROOT, 0}, page_ids);
    return 0;
}

static void set_damaged(struct content *content, bool is_damaged)
{
    const struct store_key key = store_key(STORE_TAG_DAMAGED, &content->id);
    store_record_set(&content->migration->store, &key, is_damaged);
}

static int put_content(struct content *content, struct store_item *item)
{
    const uint64_t own = own_file(content);
    int rv;
    item->head = (struct store_head){.state = REPLICA_CONTENTS_COMPLETE,
                                     .own = own,
                                     .inode = own == 0 ? 0 : content->place.inode,
                                     .mtime_ns = own == 0 ? 0 : content->place.mtime_ns,
                                     .has_checksum = content->checksum != 0,
                                     .checksum = content->checksum,
                                     .known = content->id.length,
                                     .missing = content->id.length};
    if (!content->is_complete)
        set_damaged(content, false);
    rv = put_pages(content, item);
    return rv != 0 ? rv : store_record_save(&content->migration->store, item);
}

/* A complete content is marked as damaged, so that a voter fetches it again. A filled one was never acknowledged. */
static int forget_content(struct content *content, struct store_item *item)
{
    struct store *store = &content->migration->store;
    if (!content->is_complete)
        return 0;
    for (uint32_t index = 0; index < replica_merkle_pages(content->id.length); index++) {
        struct store_page *page;
        store_record_put_ids(store, &item->id, (struct replica_piece){REPLICA_PIECE_PAGE, index}, NULL);
        if (!content->has_ids || content->is_hashed)
            continue;
        if (store_item_add_page(store, item, index, content->ids + (size_t)index * REPLICA_PAGE_CHUNKS,
                                &page) != 0)
            return REPLICA_E_NOMEM;
        store_share_index(store, item, page, false);
    }
    store_record_put_ids(store, &item->id, (struct replica_piece){REPLICA_PIECE_ROOT, 0}, NULL);
    set_damaged(content, true);
    content->migration->progress.lost++;
    return 0;
}

/* Errors: NOTFOUND, MISMATCH. */
static int load(struct content *content)
{
    int rv = content->place.kind == MIGRATE_BORROWS ? read_lenders(content) : 0;
    if (rv == 0 && content->is_complete)
        rv = read_ids(content);
    if (rv == 0)
        rv = open_files(content);
    if (rv != 0)
        return rv;
    return content->has_ids && content->place.kind != MIGRATE_UNKNOWN ? read_checksum(content)
                                                                      : hash(content);
}

static int convert(struct content *content, struct store_item *item)
{
    struct store *store = &content->migration->store;
    const struct migrate_file *own = &content->files[0];
    int rv = load(content);
    const bool is_lost = rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_MISMATCH;
    if (rv == 0 || is_lost)
        rv = is_lost ? forget_content(content, item) : put_content(content, item);
    for (size_t origin = 0; origin <= LENDERS_MAX; origin++)
        migrate_file_close(content->migration, &content->files[origin]);
    if (is_lost && own->record.number != 0 && !own->is_listed)
        store_file_delete(store, &own->record);
    return rv;
}

int migrate_content(struct migration *migration, enum migrate_tag tag, const struct replica_content_id *id)
{
    const struct store_key key = migrate_key(tag, id);
    struct content content = {.migration = migration, .id = *id, .is_complete = tag == MIGRATE_TAG_COMPLETE};
    struct store_item *item;
    int rv = migrate_content_place(migration, tag, id, &content.place);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? 0 : rv;
    store_record_set(&migration->store, &key, false);
    if (id->length == 0 || id->length > REPLICA_CONTENT_SIZE_MAX)
        return 0;
    rv = store_item_get(&migration->store, id, &item);
    if (rv != 0)
        return rv;
    content.chunks = replica_merkle_chunks(id->length);
    content.ids = malloc(content.chunks * sizeof *content.ids);
    if (item->head.state == REPLICA_CONTENTS_ABSENT)
        rv = content.ids == NULL ? REPLICA_E_NOMEM : convert(&content, item);
    store_item_put(&migration->store, item);
    replica_buffer_close(&content.lenders);
    free(content.ids);
    return rv;
}
