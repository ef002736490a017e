/* Contents that were written on this node. Their bytes are in memory or in a file of the disk, and their chunks are hashed.
 * Such a file becomes the content's own file by a second name, in place of whatever was fetched of the content before. */
#include "data/store/store.h"

#include "replica/mutant.h"
#include "replica/sketch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define ATTEMPTS 2 /* A stored copy turns out to be damaged at most once. */

void store_add_temporary(struct store *store, char ret_path[STORE_PATH_MAX])
{
    snprintf(ret_path, STORE_PATH_MAX, "tmp/%llu",
             (unsigned long long)atomic_fetch_add(&store->temporaries, 1));
}

/* Files */

struct adding {
    const struct store_incoming *incoming;
    struct store_item *item;
    struct store_item *base; /* NULL: nothing is shared */
    uint64_t own_bytes;
};

static bool is_shared(const struct adding *adding, uint32_t chunk)
{
    return adding->base != NULL && adding->incoming->shared[chunk / 8] >> chunk % 8 & 1;
}

static int check_shared(struct store *store, const struct adding *adding, uint32_t chunk)
{
    const uint32_t i = chunk % REPLICA_PAGE_CHUNKS;
    struct store_page *page;
    const int rv = chunk < replica_merkle_chunks(adding->base->id.length)
                       ? store_item_page(store, adding->base, chunk / REPLICA_PAGE_CHUNKS, &page)
                       : REPLICA_E_ABSENT;
    if (rv != 0)
        return rv == REPLICA_E_ABSENT ? REPLICA_E_REFUSED : rv;
    return page->places[i].file != 0 && !(page->places[i].flags & STORE_PACKED) &&
                   memcmp(&page->ids[i], &adding->incoming->ids[chunk], sizeof page->ids[i]) == 0
               ? 0
               : REPLICA_E_REFUSED;
}

/* Counts the bytes of the file, and loads the pages of the base. Nothing changes. */
static int check_file(struct store *store, struct adding *adding)
{
    const struct store_item *item = adding->item;
    const uint64_t replaced = item->head.stored - item->head.foreign + item->reserved;
    int rv = adding->base != NULL && (adding->base == item || !store_share_is_safe(store, item, adding->base))
                 ? REPLICA_E_REFUSED
                 : 0;
    for (uint32_t chunk = 0; rv == 0 && chunk < replica_merkle_chunks(item->id.length); chunk++) {
        if (contents_tree_is_hole(&item->id, chunk, &adding->incoming->ids[chunk]))
            continue;
        if (is_shared(adding, chunk))
            rv = check_shared(store, adding, chunk);
        else
            adding->own_bytes += replica_merkle_chunk_size(item->id.length, chunk);
    }
    if (rv == 0 && adding->own_bytes > replaced)
        rv = store_space_check_capacity(store, adding->own_bytes - replaced);
    return rv;
}

static int learn_root(struct store *store, struct store_item *item, const struct replica_hash *ids)
{
    const uint32_t pages = replica_merkle_pages(item->id.length);
    struct replica_hash *page_ids = malloc(pages * sizeof *page_ids);
    int rv;
    if (page_ids == NULL)
        return REPLICA_E_NOMEM;
    for (uint32_t page = 0; page < pages; page++)
        replica_merkle_fold(ids + (size_t)page * REPLICA_PAGE_CHUNKS,
                            replica_merkle_page_chunks(item->id.length, page), &page_ids[page]);
    rv = store_map_learn_root(store, item, page_ids);
    free(page_ids);
    return rv;
}

static int map_page(struct store *store, const struct adding *adding, uint32_t index)
{
    struct store_item *item = adding->item;
    const struct replica_hash *ids = adding->incoming->ids + (size_t)index * REPLICA_PAGE_CHUNKS;
    const struct store_place own = {.file = item->head.own, .flags = STORE_UNSYNCED};
    struct store_page *page = item->pages[index];
    struct store_bits shared = {0};
    const int rv = page != NULL ? 0 : store_map_learn_page(store, item, index, ids, &page);
    if (rv != 0)
        return rv;
    if (item->id.length <= REPLICA_CHUNK_SIZE && contents_tree_is_hole(&item->id, 0, &ids[0]))
        store_map_set_checked(store, item, page, 0, (struct store_place){.flags = STORE_HOLE}, 0);
    for (uint32_t i = 0; i < page->n; i++) {
        const uint32_t n = replica_merkle_chunk_size(item->id.length, store_chunk(page, i));
        if (store_is_present(&page->places[i]))
            continue;
        if (is_shared(adding, store_chunk(page, i))) {
            store_set_bit(&shared, i, true);
        } else {
            store_map_set_checked(store, item, page, i, own,
                                  adding->incoming->checksums[store_chunk(page, i)]);
            item->unsaved += n;
            store->unsaved += n;
        }
    }
    store_share_index(store, item, page, true);
    return replica_is_zero((const uint8_t *)&shared, sizeof shared)
               ? 0
               : store_map_share(store, item, page, adding->base, adding->base->pages[index], &shared);
}

/* After an error the content is PARTIAL, and later chunks go to another file than the caller's. */
static int map_file(struct store *store, const struct adding *adding)
{
    const struct store_incoming *incoming = adding->incoming;
    struct store_item *item = adding->item;
    int rv = store_file_create(store, 0, incoming->path, &item->head.own);
    if (rv != 0)
        return store_evict_item(store, item) == 0 ? rv : store->failed;
    store_record_mark(store, item, true);
    if (incoming->is_exposed)
        rv = store_file_expose(store, item->head.own);
    if (rv == 0 && replica_merkle_pages(item->id.length) > 1)
        rv = learn_root(store, item, incoming->ids);
    for (uint32_t index = 0; rv == 0 && index < replica_merkle_pages(item->id.length); index++)
        rv = map_page(store, adding, index);
    item->head.has_checksum = rv == 0 && adding->base == NULL && incoming->checksum != 0;
    item->head.checksum = incoming->checksum;
    if (rv == 0 && incoming->sketcher != NULL && item->id.length > REPLICA_CHUNK_SIZE) {
        struct replica_sketch_record record = {0};
        replica_sketch_make(incoming->sketcher, replica_merkle_chunks(item->id.length), &record.sketch);
        replica_sketch_save(&store->batch, &item->id, &record);
    }
    if (rv != 0)
        (void)store_map_disown(store, item);
    return store_map_finish(store, item, rv);
}

static int add_file(struct store *store, struct store_item *item, const struct store_incoming *incoming)
{
    struct adding adding = {.incoming = incoming, .item = item};
    int rv = incoming->base == NULL ? 0 : store_item_get(store, incoming->base, &adding.base);
    if (rv == 0)
        rv = check_file(store, &adding);
    if (rv == 0 && item->head.state == REPLICA_CONTENTS_PARTIAL)
        rv = store_evict_item(store, item);
    if (rv == 0)
        rv = store_map_begin(store, item);
    if (rv == 0)
        rv = map_file(store, &adding);
    if (rv == 0 && incoming->may_defer)
        store_deferred_add(store, item, adding.base);
    if (adding.base != NULL)
        store_item_put(store, adding.base);
    return rv;
}

/* Adding */

/* As for a descriptor, the files of a large content must be there and untouched. */
static int check_briefly(struct store *store, const struct replica_content_id *id, replica_progress *progress,
                         void *context)
{
    struct store_item *item;
    uint8_t byte;
    int handle, rv = replica_contents_open_file(&store->base, id, false, &handle);
    if (rv == 0)
        store->disk->ops->close(store->disk, handle);
    if (rv == REPLICA_E_STALE)
        return replica_contents_verify(&store->base, id, progress, context);
    if (rv != REPLICA_E_AGAIN)
        return rv;
    if (id->length > REPLICA_CHUNK_SIZE)
        return replica_contents_state(&store->base, id) == REPLICA_CONTENTS_FILLED
                   ? 0
                   : replica_contents_glance(&store->base, id);
    rv = store_item_enter(store, id, &item);
    if (rv != 0)
        return rv;
    store_trust_revoke(item, 0);
    rv = store_read_range(store, item, 0, &byte, 1, false);
    store_item_leave(store, item);
    return rv;
}

/* The caller is about to drop good bytes in favour of the stored copy, and bit rot shows only when that is read. */
int store_add_check(struct store *store, const struct replica_content_id *id, replica_progress *progress,
                    void *context)
{
    return id->length > REPLICA_CONTENTS_PACKED_MAX && !REPLICA_MUTANT(ADD_TRUSTS_COPY)
               ? replica_contents_verify(&store->base, id, progress, context)
               : check_briefly(store, id, progress, context);
}

/* Errors: EXISTS (the content is COMPLETE), and those of store_add. */
static int try_to_add(struct store *store, const struct store_incoming *incoming,
                      const struct replica_content_id *id)
{
    struct store_item *item;
    int rv = store_item_enter(store, id, &item);
    if (rv != 0)
        return rv;
    if (item->head.state >= REPLICA_CONTENTS_FILLED)
        rv = item->head.state == REPLICA_CONTENTS_COMPLETE ? REPLICA_E_EXISTS : 0;
    else if (incoming->data != NULL)
        rv = store_write_packed(store, item, incoming->data, incoming->is_new);
    else
        rv = add_file(store, item, incoming);
    store_item_leave(store, item);
    return rv;
}

int store_add(struct store *store, const struct store_incoming *incoming, struct replica_content_id *ret_id)
{
    struct replica_content_id id;
    int rv = REPLICA_E_ABSENT;
    contents_tree_root(incoming->ids, replica_merkle_chunks(incoming->length), incoming->length, &id);
    for (int attempt = 0; attempt < ATTEMPTS && (rv == REPLICA_E_ABSENT || rv == REPLICA_E_CORRUPT);
         attempt++) {
        rv = try_to_add(store, incoming, &id);
        if (rv == REPLICA_E_EXISTS) /* A small edit of a large base has too few bytes to replace the copy. */
            rv = (incoming->base != NULL ? check_briefly : store_add_check)(store, &id, incoming->progress,
                                                                            incoming->context);
    }
    if (rv == 0)
        *ret_id = id;
    return rv;
}

/* Bytes in memory */

static int write_file(struct store *store, const char *path, const uint8_t *data, size_t n)
{
    struct replica_disk *disk = store->disk;
    int handle, rv = store_space_check(store, n);
    if (rv == 0)
        rv = disk->ops->open(disk, path, REPLICA_DISK_CREATE, &handle);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? REPLICA_E_IO : rv;
    rv = disk->ops->resize(disk, handle, n);
    for (uint32_t chunk = 0; rv == 0 && chunk < replica_merkle_chunks(n); chunk++) {
        const uint64_t at = chunk * REPLICA_CHUNK_SIZE;
        if (!replica_is_zero(data + at, replica_merkle_chunk_size(n, chunk)))
            rv = disk->ops->write(disk, handle, data + at, replica_merkle_chunk_size(n, chunk), at);
    }
    disk->ops->close(disk, handle);
    return rv;
}

static int add_large(struct store *store, const struct replica_hash *ids, const void *data, size_t n,
                     struct replica_content_id *ret_id)
{
    char path[STORE_PATH_MAX];
    struct replica_sketcher sketcher = {0};
    uint64_t checksums[REPLICA_CONTENTS_INGEST_MAX / REPLICA_CHUNK_SIZE];
    struct store_incoming incoming = {
        .ids = ids, .checksums = checksums, .length = n, .sketcher = &sketcher, .path = path};
    int rv;
    for (uint32_t i = 0; i < replica_merkle_chunks(n); i++) {
        const uint8_t *chunk = (const uint8_t *)data + i * REPLICA_CHUNK_SIZE;
        struct replica_anchors anchors;
        checksums[i] = replica_chunk_checksum(i, chunk, replica_merkle_chunk_size(n, i));
        incoming.checksum += checksums[i];
        replica_sketch_find_anchors(chunk, n > REPLICA_CHUNK_SIZE ? replica_merkle_chunk_size(n, i) : 0,
                                    &anchors);
        replica_sketch_add(&sketcher, i, &anchors);
    }
    store_add_temporary(store, path);
    rv = write_file(store, path, data, n);
    if (rv == 0)
        rv = store_add(store, &incoming, ret_id);
    (void)store->disk->ops->remove(store->disk, path);
    return rv;
}

int store_add_bytes(struct replica_contents *contents, const void *data, size_t n,
                    struct replica_content_id *ret_id)
{
    struct replica_hash ids[REPLICA_CONTENTS_INGEST_MAX / REPLICA_CHUNK_SIZE];
    for (uint32_t i = 0; i < replica_merkle_chunks(n); i++)
        replica_merkle_chunk((const uint8_t *)data + i * REPLICA_CHUNK_SIZE, replica_merkle_chunk_size(n, i),
                             &ids[i]);
    if (n > REPLICA_CONTENTS_PACKED_MAX)
        return add_large(store_of(contents), ids, data, n, ret_id);
    return store_add(store_of(contents),
                     &(struct store_incoming){.ids = ids, .length = n, .data = data, .is_new = true}, ret_id);
}
