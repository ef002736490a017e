/* The start of a store. Only what was under way is looked at: unrecorded files, pending releases, and marked contents. Of
 * a marked content, the chunks that its record does not vouch for are verified, and are kept or dropped. */
#include "data/store/store.h"

#include "replica/mutant.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

/* Directories */

struct listing {
    struct store *store;
    char path[STORE_PATH_MAX];
};

static int list(struct store *store, const char *path, int (*visit)(void *context, const char *name))
{
    struct listing listing = {.store = store};
    snprintf(listing.path, sizeof listing.path, "%s", path);
    return store->disk->ops->list(store->disk, path, visit, &listing);
}

/* A name that is too long is not the store's. */
static bool join(const struct listing *listing, const char *name, char ret_path[STORE_PATH_MAX])
{
    return snprintf(ret_path, STORE_PATH_MAX, "%s/%s", listing->path, name) < STORE_PATH_MAX;
}

static int remove_name(void *context, const char *name)
{
    const struct listing *listing = context;
    char path[STORE_PATH_MAX];
    const int rv =
        join(listing, name, path) ? listing->store->disk->ops->remove(listing->store->disk, path) : 0;
    return rv == REPLICA_E_NOTEMPTY ? 0 : rv;
}

static int remove_temporary(void *context, const char *name)
{
    if (strncmp(name, STORE_SHED_PREFIX, strlen(STORE_SHED_PREFIX)) != 0)
        return remove_name(context, name);
    ((struct listing *)context)->store->has_shed = true;
    return 0;
}

static int count_quarantined(void *context, const char *name)
{
    (void)name;
    ((struct listing *)context)->store->quarantined++;
    return 0;
}

static bool is_number_from(const char *name, uint64_t least)
{
    char *end;
    const uint64_t number = strtoull(name, &end, 10);
    return end != name && *end == '\0' && number >= least;
}

static int remove_unrecorded(void *context, const char *name)
{
    return is_number_from(name, ((struct listing *)context)->store->totals.next_file)
               ? remove_name(context, name)
               : 0;
}

static int clean_directory(void *context, const char *name)
{
    const struct listing *listing = context;
    char path[STORE_PATH_MAX];
    int rv;
    if (!is_number_from(name, listing->store->totals.next_file / STORE_DIRECTORY_FILES) ||
        !join(listing, name, path))
        return 0;
    rv = list(listing->store, path, remove_unrecorded);
    return rv != 0 ? rv : store_file_sync_path(listing->store, path);
}

/* A disk that is too full for the probe is assumed to be a usual one. */
static bool can_punch(struct replica_disk *disk)
{
    static const char path[] = "tmp/probe";
    int handle, rv = disk->ops->open(disk, path, REPLICA_DISK_CREATE, &handle);
    if (rv != 0)
        return true;
    rv = disk->ops->punch(disk, handle, 0, REPLICA_CHUNK_SIZE);
    disk->ops->close(disk, handle);
    (void)disk->ops->remove(disk, path);
    return rv != REPLICA_E_REFUSED;
}

static int prepare_directories(struct store *store)
{
    static const char *const names[] = {"data", "tmp", "quarantine"};
    int rv = 0;
    for (size_t i = 0; rv == 0 && i < sizeof names / sizeof names[0]; i++) {
        rv = store->disk->ops->make_directory(store->disk, names[i]);
        rv = rv == REPLICA_E_EXISTS ? 0 : rv;
    }
    if (rv == 0)
        rv = store_file_sync_path(store, ".");
    if (rv == 0)
        rv = list(store, "tmp", remove_temporary);
    if (rv == 0)
        rv = list(store, "quarantine", count_quarantined);
    if (rv == 0)
        rv = list(store, "data", clean_directory);
    store->can_punch = rv == 0 && can_punch(store->disk);
    return rv != 0 ? rv : store_file_sync_path(store, "data");
}

/* One seek for each directory. Errors: NOTFOUND at the end. */
static int find_file_from(struct store *store, uint64_t *file)
{
    struct store_key key = store_key(STORE_TAG_FILE, NULL);
    uint8_t number[8];
    store_key_number(&key, *file, sizeof number);
    struct replica_scan scan = REPLICA_SCAN(store->options.log, key.bytes, 2, .rest_min = sizeof number,
                                            .from = key.bytes, .from_n = key.n);
    const int rv = replica_scan_first(&scan, number);
    if (rv != 0 || replica_u64_decode(number) >= store->totals.next_file)
        return rv != 0 ? rv : REPLICA_E_NOTFOUND;
    *file = replica_u64_decode(number);
    return 0;
}

int store_recover_find_directories(struct store *store, bool creates, bool *ret_has_all)
{
    struct replica_disk *disk = store->disk;
    uint64_t file = 0;
    int rv;
    *ret_has_all = true;
    while ((rv = find_file_from(store, &file)) == 0) {
        char path[STORE_PATH_MAX];
        int handle;
        store_file_directory(file, path);
        rv = disk->ops->open(disk, path, REPLICA_DISK_READ, &handle);
        if (rv == 0)
            disk->ops->close(disk, handle);
        if (rv == REPLICA_E_NOTFOUND) {
            *ret_has_all = false;
            store->has_new_directory = true;
            rv = creates ? disk->ops->make_directory(disk, path) : 0;
        }
        if (rv != 0)
            return rv;
        file += STORE_DIRECTORY_FILES - file % STORE_DIRECTORY_FILES;
    }
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Marked contents */

struct recovery {
    uint8_t *data;
    uint64_t synced;    /* the file that was synced last */
    uint64_t directory; /* a file of the directory that was synced last; 0: none */
};

/* A sync that failed earlier leaves pages in memory that the disk does not have. What is verified must come from the disk.
 * Errors: NOTFOUND, IO, NOSPACE. */
static int make_durable(struct store *store, struct recovery *recovery, uint64_t file)
{
    struct replica_disk *disk = store->disk;
    char path[STORE_PATH_MAX];
    int handle, rv = file == recovery->synced ? 0 : store_file_open(store, file, REPLICA_DISK_READ, &handle);
    if (rv != 0 || file == recovery->synced)
        return rv;
    rv = disk->ops->sync(disk, handle);
    if (!REPLICA_MUTANT(TRUST_PAGE_CACHE))
        disk->ops->drop_cache(disk, handle);
    disk->ops->close(disk, handle);
    store_file_directory(file, path);
    if (rv == 0 && (recovery->directory == 0 ||
                    recovery->directory / STORE_DIRECTORY_FILES != file / STORE_DIRECTORY_FILES))
        rv = store_file_sync_path(store, path);
    recovery->synced = recovery->directory = file;
    return rv;
}

/* Errors: CORRUPT (the place does not have the chunk), IO, NOSPACE. */
static int check_chunk(struct store *store, const struct store_item *item, const struct store_page *page,
                       uint32_t i, const struct store_place *place, struct recovery *recovery)
{
    const uint32_t chunk = store_chunk(page, i);
    const int rv = make_durable(store, recovery, place->file);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? REPLICA_E_CORRUPT : rv;
    return store_read_verified(store, place, chunk, &page->ids[i], recovery->data,
                               replica_merkle_chunk_size(item->id.length, chunk));
}

static int check_unsynced(struct store *store, struct store_item *item, struct store_page *page,
                          void *recovery)
{
    struct store_bits lost = {0};
    for (uint32_t i = 0; i < page->n; i++) {
        struct store_place *place = &page->places[i];
        const bool is_doubtful = place->flags & STORE_UNSYNCED && !REPLICA_MUTANT(TRUST_UNSYNCED_CHUNKS);
        const int rv = is_doubtful ? check_chunk(store, item, page, i, place, recovery) : 0;
        if (rv != 0 && rv != REPLICA_E_CORRUPT)
            return rv;
        page->is_changed = page->is_changed || place->flags & STORE_UNSYNCED;
        if (rv == 0)
            place->flags &= (uint8_t)~STORE_UNSYNCED;
        store_set_bit(&lost, i, rv != 0);
    }
    return store_map_drop(store, item, page, &lost);
}

/* Takes in the chunks that were written to the own file after the record. */
static int find_unrecorded(struct store *store, struct store_item *item, struct store_page *page,
                           void *context)
{
    struct recovery *recovery = context;
    struct replica_disk *disk = store->disk;
    const struct store_place own = {.file = item->head.own};
    int handle, rv = store_file_open(store, own.file, REPLICA_DISK_READ, &handle);
    if (rv != 0)
        return rv;
    for (uint32_t i = 0; rv == 0 && i < page->n; i++) {
        const uint32_t chunk = store_chunk(page, i), n = replica_merkle_chunk_size(item->id.length, chunk);
        if (store_is_present(&page->places[i]) ||
            !disk->ops->has_data(disk, handle, chunk * REPLICA_CHUNK_SIZE, n))
            continue;
        rv = check_chunk(store, item, page, i, &own, recovery);
        if (rv == 0) {
            const uint64_t checksum = replica_chunk_checksum(chunk, recovery->data, n);
            store_map_set(item, page, i, own);
            store_checksums_set(item, page, i, checksum);
            item->head.checksum += checksum;
            item->unsaved += n;
            store->unsaved += n;
        }
        rv = rv == REPLICA_E_CORRUPT ? 0 : rv;
    }
    disk->ops->close(disk, handle);
    return rv;
}

/* Returns CORRUPT if the own file has anything but zeros in the place of a hole, which a descriptor would show. */
static int check_holes(struct store *store, struct store_item *item, struct store_page *page, void *context)
{
    const struct recovery *recovery = context;
    struct replica_disk *disk = store->disk;
    int handle, rv = store_file_open(store, item->head.own, REPLICA_DISK_READ, &handle);
    if (rv != 0)
        return rv;
    for (uint32_t i = 0; rv == 0 && i < page->n; i++) {
        const uint64_t at = store_chunk(page, i) * REPLICA_CHUNK_SIZE;
        const uint32_t n = replica_merkle_chunk_size(item->id.length, store_chunk(page, i));
        if (page->places[i].flags & STORE_HOLE && disk->ops->has_data(disk, handle, at, n) &&
            (rv = disk->ops->read(disk, handle, recovery->data, n, at)) == 0 &&
            !replica_is_zero(recovery->data, n))
            rv = REPLICA_E_CORRUPT;
    }
    disk->ops->close(disk, handle);
    return rv;
}

/* A loss of power can take the name or the size of a new file. A file that others may have open is never written. */
static int check_own(struct store *store, struct store_item *item, struct recovery *recovery)
{
    struct replica_disk_status status;
    struct store_file file;
    int rv = store_file_get(store, item->head.own, &file);
    if (rv == 0)
        rv = store_file_status(store, file.number, &status);
    if (rv == REPLICA_E_NOTFOUND ||
        (rv == 0 && (status.size != item->id.length ||
                     ((file.is_exposed || status.links > 1) && item->head.missing > 0))))
        return store_map_disown(store, item);
    return rv != 0 ? rv : make_durable(store, recovery, file.number);
}

static int recover_item(struct store *store, struct store_item *item, struct recovery *recovery)
{
    struct store_head *head = &item->head;
    int rv = store_item_each_page(store, item, REPLICA_RANGE_ALL, check_unsynced, recovery);
    if (rv == 0 && head->own != 0)
        rv = check_own(store, item, recovery);
    if (rv == 0 && head->own != 0)
        rv = store_item_each_page(store, item, REPLICA_RANGE_ALL, find_unrecorded, recovery);
    if (head->missing > 0)
        head->state = REPLICA_CONTENTS_PARTIAL;
    if (rv == 0)
        rv = store_gather_trim_own(store, item);
    if (rv == 0 && head->own != 0 &&
        (rv = store_item_each_page(store, item, REPLICA_RANGE_ALL, check_holes, recovery)) ==
            REPLICA_E_CORRUPT)
        rv = store_map_disown(store, item);
    if (rv != 0) /* Nothing is recorded, and the start fails. */
        return rv;
    if (head->state == REPLICA_CONTENTS_PARTIAL && head->stored == 0 && head->missing > 0)
        return store_evict_item(store, item);
    if (head->state == REPLICA_CONTENTS_FILLED)
        head->state = REPLICA_CONTENTS_PARTIAL; /* It is filled again, and so queued for the next sync. */
    store_record_mark(store, item, false);
    return store_map_finish(store, item, 0);
}

static int recover_marked(struct store *store)
{
    struct recovery recovery = {0};
    struct replica_content_id id, *after = NULL;
    struct store_item *item;
    int rv;
    while ((rv = store_record_next(store, STORE_TAG_MARK, after, &id)) == 0 &&
           (rv = store_item_get(store, &id, &item)) == 0) {
        item->is_marked = true;
        if (recovery.data == NULL && (recovery.data = malloc(REPLICA_CHUNK_SIZE)) == NULL)
            rv = REPLICA_E_NOMEM;
        else
            rv = item->is_recorded ? recover_item(store, item, &recovery) : REPLICA_E_CORRUPT;
        store_item_put(store, item);
        if (rv != 0) {
            rv = rv == REPLICA_E_NOTFOUND ? REPLICA_E_IO : rv;
            break;
        }
        after = &id;
    }
    free(recovery.data);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Directories are missing, so anything may be, and all records are read. */
static int check_all(struct store *store)
{
    struct replica_content_id id, *after = NULL;
    struct store_place place;
    struct store_item *item;
    int rv;
    while ((rv = store_record_next(store, STORE_TAG_HEAD, after, &id)) == 0 &&
           (rv = store_item_get(store, &id, &item)) == 0) {
        rv = item->head.state == REPLICA_CONTENTS_FILLED ? 0 : store_damage_glance(store, item, &place);
        if (rv == REPLICA_E_CORRUPT) {
            store->missing += item->head.state == REPLICA_CONTENTS_COMPLETE;
            rv = store_damage_remove(store, item);
        }
        store_item_put(store, item);
        if (rv != 0)
            return rv;
        after = &id;
    }
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int recover_contents(struct store *store)
{
    const struct store_key damaged = store_key(STORE_TAG_DAMAGED, NULL);
    bool has_all;
    int rv = replica_kv_has_prefix(store->options.log, damaged.bytes, damaged.n, &store->has_damaged);
    store->named =
        store->totals.next_file; /* The names of older files are synced as their contents are recovered. */
    if (rv == 0)
        rv = store_write_close_pack(store); /* Its end may be torn. */
    if (rv == 0 && store->has_shed && (rv = store_shed_recover(store)) == 0)
        rv = list(store, "tmp", remove_name);
    store->has_shed = false;
    if (rv == 0)
        rv = recover_marked(store);
    if (rv == 0)
        rv = store_recover_find_directories(store, true, &has_all);
    return rv == 0 && !has_all ? check_all(store) : rv;
}

/* Pending releases go first: a chunk that is about to be punched must not be taken in again. */
int store_recover(struct store *store)
{
    int rv = prepare_directories(store);
    if (rv == 0)
        rv = store_file_load_releases(store);
    if (rv == 0)
        rv = replica_contents_reclaim(&store->base);
    pthread_mutex_lock(&store->lock);
    if (rv == 0)
        rv = recover_contents(store);
    pthread_mutex_unlock(&store->lock);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_DENIED ? REPLICA_E_IO : rv;
}
