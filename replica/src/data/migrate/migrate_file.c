/* Old files get their new names as hard links, so they keep their inodes and modification times, and no data is copied.
 *
 * A pack or a lender has several users, which may be converted in different batches. Such a file is *listed*: a record maps
 * its old name to its number, and says which of its chunks are counted already. */
#include "data/migrate/migrate.h"

#include <stdio.h>
#include <string.h>

static const char *const OLD_DIRECTORIES[] = {"packs", "partial", "whole"};
#define OLD_DIRECTORIES_N (sizeof OLD_DIRECTORIES / sizeof OLD_DIRECTORIES[0])
#define NUMBER_SIZE       8

static void old_path(const struct migrate_name *name, char ret_path[STORE_PATH_MAX])
{
    const unsigned long long length = name->id.length;
    char root[2 * REPLICA_HASH_SIZE + 1];
    replica_hex_format(name->id.root, REPLICA_HASH_SIZE, root);
    if (name->directory == MIGRATE_IN_PACKS)
        snprintf(ret_path, STORE_PATH_MAX, "packs/%llu.pack", length);
    else if (name->directory == MIGRATE_IN_PARTIAL)
        snprintf(ret_path, STORE_PATH_MAX, "partial/%s-%llu", root, length);
    else
        snprintf(ret_path, STORE_PATH_MAX, "whole/%.2s/%s-%llu", root, root, length);
}

/* Listed files */

static struct store_key listing_key(const struct migrate_name *name)
{
    struct store_key key = migrate_key(MIGRATE_TAG_RENAMED, NULL);
    store_key_number(&key, name->directory, 1);
    store_key_content(&key, &name->id);
    return key;
}

static size_t listing_size(const struct migrate_name *name)
{
    const size_t chunks = name->directory == MIGRATE_IN_PACKS ? 0 : replica_merkle_chunks(name->id.length);
    return NUMBER_SIZE + (chunks + 7) / 8;
}

int migrate_file_find(struct migration *migration, const struct migrate_name *name, struct migrate_file *file)
{
    struct store *store = &migration->store;
    const struct store_key key = listing_key(name);
    int rv;
    *file = (struct migrate_file){.name = *name};
    replica_buffer_init(&file->listing);
    rv = replica_kv_get(&store->transaction.kv, key.bytes, key.n, &file->listing);
    if (rv != 0)
        return rv;
    if (file->listing.size != listing_size(name))
        return REPLICA_E_CORRUPT;
    file->is_listed = true;
    return store_file_get(store, replica_u64_decode(file->listing.data), &file->record);
}

/* The file of a removed lender counts as wasted until its users are converted. */
static int list_file(struct migration *migration, struct migrate_file *file)
{
    struct migrate_place kept = {.stored = 0};
    uint8_t bytes[NUMBER_SIZE];
    const int rv = file->name.directory != MIGRATE_IN_WHOLE
                       ? 0
                       : migrate_content_place(migration, MIGRATE_TAG_KEPT, &file->name.id, &kept);
    if (rv != 0 && rv != REPLICA_E_NOTFOUND)
        return rv;
    replica_u64_encode(file->record.number, bytes);
    replica_buffer_append(&file->listing, bytes, sizeof bytes);
    while (!file->listing.failed && file->listing.size < listing_size(&file->name))
        replica_buffer_append(&file->listing, "", 1);
    if (file->listing.failed)
        return REPLICA_E_NOMEM;
    file->is_listed = file->is_changed = true;
    file->record.is_shared = file->name.directory != MIGRATE_IN_PACKS;
    file->record.wasted = kept.stored <= file->name.id.length ? kept.stored : 0;
    migration->store.totals.bytes += file->record.wasted;
    return 0;
}

/* New names */

static int check_exists(struct replica_disk *disk, const char *path)
{
    struct replica_disk_status status;
    int handle, rv = disk->ops->open(disk, path, REPLICA_DISK_READ, &handle);
    if (rv != 0)
        return rv;
    rv = disk->ops->status(disk, handle, &status);
    disk->ops->close(disk, handle);
    return rv == REPLICA_E_CORRUPT ? REPLICA_E_NOTFOUND : rv;
}

int migrate_file_open(struct migration *migration, const struct migrate_name *name, bool lists,
                      struct migrate_file *file)
{
    struct store *store = &migration->store;
    char path[STORE_PATH_MAX];
    int rv = migrate_file_find(migration, name, file);
    if (rv != REPLICA_E_NOTFOUND)
        return rv;
    old_path(name, path);
    rv = check_exists(store->disk, path);
    if (rv == 0)
        rv = replica_grow(&migration->linked, migration->linked_n, &migration->linked_capacity, sizeof *name);
    if (rv == 0)
        rv = store_file_create(store, 0, path, &file->record.number);
    if (rv != 0)
        return rv;
    migration->linked[migration->linked_n++] = *name;
    /* The old formats do not record which files were handed out. */
    file->record.is_exposed = name->directory != MIGRATE_IN_PACKS;
    return lists ? list_file(migration, file) : 0;
}

void migrate_file_count(struct migration *migration, struct migrate_file *file, uint32_t chunk, uint32_t n)
{
    const uint64_t counted = n < file->record.wasted ? n : file->record.wasted;
    if (file->record.is_shared) {
        uint8_t *bits = &file->listing.data[NUMBER_SIZE + chunk / 8];
        if (*bits >> chunk % 8 & 1)
            return;
        *bits |= (uint8_t)(1u << chunk % 8);
        file->is_changed = true;
    }
    file->record.bytes += n;
    file->record.wasted -= counted;
    migration->store.totals.bytes += n - counted;
}

void migrate_file_close(struct migration *migration, struct migrate_file *file)
{
    struct store *store = &migration->store;
    const struct store_key key = listing_key(&file->name);
    if (file->record.number != 0)
        store_file_put(store, &file->record);
    if (file->is_changed)
        replica_kv_batch_put(&store->batch, key.bytes, key.n, file->listing.data, file->listing.size);
    replica_buffer_close(&file->listing);
}

int migrate_file_sync_names(struct migration *migration)
{
    struct store *store = &migration->store;
    const uint64_t end = store->totals.next_file;
    int rv = 0;
    if (migration->linked_n == 0)
        return 0;
    for (uint64_t file = end - migration->linked_n; rv == 0 && file < end;
         file += STORE_DIRECTORY_FILES - file % STORE_DIRECTORY_FILES) {
        char path[STORE_PATH_MAX];
        store_file_directory(file, path);
        rv = store_file_sync_path(store, path);
    }
    if (rv == 0)
        rv = store_file_sync_path(store, "data");
    return rv != 0 ? rv : store_file_sync_path(store, ".");
}

/* Old names. A name that cannot be removed only takes space, so errors are ignored, and the next start tries again. */

/* A directory does not shrink, so each is removed once it is empty. That makes room for the new ones on a full disk. */
void migrate_file_unlink(struct migration *migration)
{
    struct replica_disk *disk = migration->store.disk;
    for (size_t i = 0; i < migration->linked_n; i++) {
        const struct migrate_name *name = &migration->linked[i];
        char path[STORE_PATH_MAX];
        old_path(name, path);
        (void)disk->ops->remove(disk, path);
        if (name->directory == MIGRATE_IN_WHOLE &&
            (i + 1 == migration->linked_n || name[1].id.root[0] != name->id.root[0])) {
            path[sizeof "whole/XX" - 1] = '\0';
            (void)disk->ops->remove(disk, path);
        }
    }
    migration->linked_n = 0;
}

bool migrate_file_has_directories(struct migration *migration)
{
    struct replica_disk *disk = migration->store.disk;
    for (size_t i = 0; i < OLD_DIRECTORIES_N; i++) {
        int handle;
        if (disk->ops->open(disk, OLD_DIRECTORIES[i], REPLICA_DISK_READ, &handle) == 0) {
            disk->ops->close(disk, handle);
            return true;
        }
    }
    return false;
}

struct directory {
    struct replica_disk *disk;
    char path[STORE_PATH_MAX];
};

/* The limit of a path's length bounds the recursion. */
static int remove_tree(void *context, const char *name)
{
    const struct directory *parent = context;
    struct replica_disk *disk = parent->disk;
    struct directory entry = {.disk = disk};
    if ((size_t)snprintf(entry.path, sizeof entry.path, "%s%s%s", parent->path, parent->path[0] ? "/" : "",
                         name) < sizeof entry.path &&
        disk->ops->remove(disk, entry.path) == REPLICA_E_NOTEMPTY) {
        (void)disk->ops->list(disk, entry.path, remove_tree, &entry);
        (void)disk->ops->remove(disk, entry.path);
    }
    return 0;
}

void migrate_file_remove_directories(struct migration *migration)
{
    struct directory root = {.disk = migration->store.disk};
    for (size_t i = 0; i < OLD_DIRECTORIES_N; i++)
        (void)remove_tree(&root, OLD_DIRECTORIES[i]);
}
