/* Data files. A file is created before its record is written, so a crash can leave files whose numbers the totals have not
 * reached; the next start deletes those. Space is freed in two steps: the change that gives it up records a release, and
 * replica_contents_reclaim carries that out once the log is durable. */
#include "data/store/store.h"

#include "replica/mutant.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#define KEPT_HANDLES_SHARE 16 /* of the disk's handles, for each kind of user */

#define FILE_NUMBERS 3
#define BLOCK_SIZE   4096 /* of the usual file systems */

enum { FILE_EXPOSED = 1, FILE_SHARED = 2, FILE_TAIL = 4 };

/* Names */

void store_file_directory(uint64_t file, char ret_path[STORE_PATH_MAX])
{
    snprintf(ret_path, STORE_PATH_MAX, "data/%llu", (unsigned long long)(file / STORE_DIRECTORY_FILES));
}

void store_file_path(uint64_t file, char ret_path[STORE_PATH_MAX])
{
    snprintf(ret_path, STORE_PATH_MAX, "data/%llu/%llu", (unsigned long long)(file / STORE_DIRECTORY_FILES),
             (unsigned long long)file);
}

/* A loss of power can lose the record that a file was handed out. Its permissions do not stop root, but a hard link shows. */
int store_file_open(struct store *store, uint64_t file, enum replica_disk_mode mode, int *ret_handle)
{
    struct replica_disk *disk = store->disk;
    struct replica_disk_status status;
    char path[STORE_PATH_MAX];
    int rv;
    store_file_path(file, path);
    rv = disk->ops->open(disk, path, mode, ret_handle);
    if (rv != 0 || mode == REPLICA_DISK_READ)
        return rv;
    rv = disk->ops->status(disk, *ret_handle, &status);
    if (rv == 0 && status.links <= 1)
        return 0;
    disk->ops->close(disk, *ret_handle);
    return rv != 0 ? rv : REPLICA_E_DENIED;
}

/* A disk gives out the lowest free number, so a high one shows that handles are running short. */
bool store_file_may_keep(struct store *store, int handle, uint64_t kept)
{
    const uint64_t max = store->disk->ops->handles_max(store->disk);

    return kept < max / KEPT_HANDLES_SHARE && (uint64_t)handle < max / 2;
}

int store_file_status(struct store *store, uint64_t file, struct replica_disk_status *ret_status)
{
    int handle, rv = store_file_open(store, file, REPLICA_DISK_READ, &handle);
    if (rv != 0)
        return rv;
    rv = store->disk->ops->status(store->disk, handle, ret_status);
    store->disk->ops->close(store->disk, handle);
    return rv;
}

int store_file_sync_path(struct store *store, const char *path)
{
    struct replica_disk *disk = store->disk;
    struct replica_disk_status status;
    int handle, rv = disk->ops->open(disk, path, REPLICA_DISK_READ, &handle);
    if (rv != 0)
        return rv;
    rv = disk->ops->sync(disk, handle);
    if (rv != 0 && store->on_sync_error != NULL && disk->ops->status(disk, handle, &status) == 0)
        store->on_sync_error(store, status.inode);
    disk->ops->close(disk, handle);
    return rv;
}

static int make(struct replica_disk *disk, const char *path, uint64_t size, const char *from)
{
    int handle, rv;
    if (from != NULL)
        return disk->ops->link(disk, from, path);
    rv = disk->ops->open(disk, path, REPLICA_DISK_CREATE, &handle);
    if (rv != 0)
        return rv;
    rv = size > 0 ? disk->ops->resize(disk, handle, size) : 0;
    disk->ops->close(disk, handle);
    if (rv != 0)
        (void)disk->ops->remove(disk, path);
    return rv;
}

int store_file_create(struct store *store, uint64_t size, const char *from, uint64_t *ret_file)
{
    struct replica_disk *disk = store->disk;
    const struct store_file file = {.number = store->totals.next_file};
    char path[STORE_PATH_MAX], directory[STORE_PATH_MAX];
    int rv;
    store_file_path(file.number, path);
    store_file_directory(file.number, directory);
    rv = make(disk, path, size, from);
    if (rv == REPLICA_E_NOTFOUND && (rv = disk->ops->make_directory(disk, directory)) == 0) {
        store->has_new_directory = true;
        rv = make(disk, path, size, from);
    } else if (rv == REPLICA_E_EXISTS && (rv = disk->ops->remove(disk, path)) == 0) {
        rv = make(disk, path, size, from); /* A loss of power has brought an unrecorded file back. */
    }
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_EXISTS ? REPLICA_E_IO : rv;
    store->totals.next_file++;
    store_file_put(store, &file);
    *ret_file = file.number;
    return 0;
}

/* Records */

static struct store_key file_key(uint64_t number)
{
    struct store_key key = store_key(STORE_TAG_FILE, NULL);
    store_key_number(&key, number, 8);
    return key;
}

int store_file_get(struct store *store, uint64_t number, struct store_file *ret_file)
{
    const struct store_key key = file_key(number);
    uint64_t numbers[FILE_NUMBERS];
    int rv = store_record_get(store, &key);
    if (rv == 0)
        rv = store_record_read_numbers(store->value.data, store->value.size, numbers, FILE_NUMBERS);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? store_record_missing_error(store) : rv;
    *ret_file = (struct store_file){.number = number,
                                    .is_exposed = numbers[0] & FILE_EXPOSED,
                                    .is_shared = numbers[0] & FILE_SHARED,
                                    .is_tail = numbers[0] & FILE_TAIL,
                                    .bytes = numbers[1],
                                    .wasted = numbers[2]};
    return 0;
}

void store_file_put(struct store *store, const struct store_file *file)
{
    const struct store_key key = file_key(file->number);
    const uint64_t flags = (file->is_exposed ? FILE_EXPOSED : 0u) | (file->is_shared ? FILE_SHARED : 0u) |
                           (file->is_tail ? FILE_TAIL : 0u);
    store_record_put_numbers(store, &key, (uint64_t[]){flags, file->bytes, file->wasted}, FILE_NUMBERS);
}

int store_file_add_bytes(struct store *store, uint64_t number, uint64_t bytes)
{
    struct store_file file;
    const int rv = store_file_get(store, number, &file);
    if (rv != 0)
        return rv;
    file.bytes += bytes;
    store->totals.bytes += bytes;
    store_file_put(store, &file);
    return 0;
}

int store_file_account(struct store *store, struct store_item *item)
{
    const int rv = item->unsaved == 0 ? 0 : store_file_add_bytes(store, item->head.own, item->unsaved);
    if (rv == 0) {
        store->unsaved -= item->unsaved;
        item->unsaved = 0;
    }
    return rv;
}

/* Handing out */

int store_file_expose(struct store *store, uint64_t number)
{
    struct store_file file;
    int handle, rv = store_file_get(store, number, &file);
    if (rv != 0 || file.is_exposed || REPLICA_MUTANT(PUNCH_EXPOSED_FILES))
        return rv;
    rv = store_file_open(store, number, REPLICA_DISK_READ, &handle);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? REPLICA_E_IO : rv;
    rv = store->disk->ops->protect(store->disk, handle);
    store->disk->ops->close(store->disk, handle);
    if (rv != 0)
        return rv;
    file.is_exposed = true;
    store_file_put(store, &file);
    return 0;
}

/* The record that a file is exposed is not synced before the file is handed out. Only a loss of power can lose it, and only
 * hard links survive that. */
bool store_file_may_punch(struct store *store, const struct store_file *file)
{
    struct replica_disk_status status;
    return store->can_punch && !file->is_exposed && store_file_status(store, file->number, &status) == 0 &&
           status.links == 1;
}

/* Releases */

static struct store_key release_key(const struct store_release *release)
{
    struct store_key key = store_key(STORE_TAG_RELEASE, NULL);
    store_key_number(&key, release->file, 8);
    store_key_number(&key, release->offset, 8);
    return key;
}

static int enqueue(struct store *store, const struct store_release *release)
{
    if (replica_grow(&store->releases, store->releases_n, &store->releases_capacity, sizeof *release) != 0)
        return REPLICA_E_NOMEM;
    store->releases[store->releases_n++] = *release;
    atomic_fetch_add(&store->releasing, release->bytes);
    return 0;
}

static void add_release(struct store *store, const struct store_release *release)
{
    const struct store_key key = release_key(release);
    store->totals.bytes -= release->bytes < store->totals.bytes ? release->bytes : store->totals.bytes;
    store_record_put_numbers(store, &key, &release->bytes, 1);
    if (enqueue(store, release) != 0) /* The next start would punch a slot that is in use again. */
        store->batch.failed = true;
}

void store_file_release(struct store *store, uint64_t file, uint64_t offset, uint64_t bytes)
{
    add_release(store, &(struct store_release){.file = file, .offset = offset, .bytes = bytes});
}

void store_file_delete(struct store *store, const struct store_file *file)
{
    const struct store_key key = file_key(file->number);
    store_record_set(store, &key, false);
    add_release(store, &(struct store_release){.file = file->number,
                                               .offset = STORE_WHOLE_FILE,
                                               .bytes = file->bytes + file->wasted,
                                               .is_private = !file->is_exposed});
}

int store_file_delete_if_empty(struct store *store, uint64_t number)
{
    struct store_file file;
    const int rv = store_file_get(store, number, &file);
    if (rv == 0 && file.bytes == 0)
        store_file_delete(store, &file);
    return rv;
}

static bool covers(const struct store_release *release, uint64_t offset)
{
    if (offset == STORE_WHOLE_FILE || release->offset == STORE_WHOLE_FILE)
        return offset == release->offset;
    return offset >= release->offset && offset - release->offset < release->bytes;
}

bool store_file_is_releasing(const struct store *store, uint64_t file, uint64_t offset)
{
    for (size_t i = 0; i < store->releases_n; i++)
        if (store->releases[i].file == file && covers(&store->releases[i], offset))
            return true;
    return false;
}

static int load_release(void *context, const uint8_t *key, const uint8_t *value, size_t n)
{
    struct store_release release = {.file = replica_u64_decode(key), .offset = replica_u64_decode(key + 8)};
    const int rv = store_record_read_numbers(value, n, &release.bytes, 1);
    return rv != 0 ? rv : enqueue(context, &release);
}

int store_file_load_releases(struct store *store)
{
    const struct store_key prefix = store_key(STORE_TAG_RELEASE, NULL);
    return store_record_each(store, &prefix, 16, load_release, store);
}

/* Reclaiming */

/* Punching frees whole blocks only. A block at the edge of a packed content goes once its neighbours have gone, too, which
 * shows in that it is all zeros. */
static void punch_edge(struct replica_disk *disk, int handle, uint64_t offset)
{
    uint8_t block[BLOCK_SIZE];
    const uint64_t at = offset - offset % BLOCK_SIZE;
    if (at != offset && disk->ops->read(disk, handle, block, sizeof block, at) == 0 &&
        replica_is_zero(block, sizeof block))
        (void)disk->ops->punch(disk, handle, at, BLOCK_SIZE);
}

/* After an error the blocks stay until the file is deleted. */
static void punch(struct store *store, uint64_t file, uint64_t offset, uint64_t n)
{
    struct replica_disk *disk = store->disk;
    int handle;
    if (!store->can_punch || store_file_open(store, file, REPLICA_DISK_UPDATE, &handle) != 0)
        return;
    (void)disk->ops->punch(disk, handle, offset, n);
    pthread_mutex_lock(&store->pack_lock); /* An append could fill a block between the check and the punch. */
    punch_edge(disk, handle, offset);
    punch_edge(disk, handle, offset + n);
    pthread_mutex_unlock(&store->pack_lock);
    disk->ops->close(disk, handle);
}

/* An idle reader may have the file open, which would keep its blocks. Its next read notices the changed epoch. */
static void empty_file(struct store *store, uint64_t file)
{
    struct replica_disk *disk = store->disk;
    int handle;
    if (store_file_open(store, file, REPLICA_DISK_WRITE, &handle) != 0)
        return;
    (void)disk->ops->resize(disk, handle, 0);
    disk->ops->close(disk, handle);
}

static int unlink_file(struct store *store, const struct store_release *release)
{
    char path[STORE_PATH_MAX];
    int rv;
    if (release->is_private)
        empty_file(store, release->file);
    store_file_path(release->file, path);
    rv = store->disk->ops->remove(store->disk, path);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* Without the sync, a loss of power could bring back a file that no record knows. next_file: the directory that gets new
 * files stays. */
static int settle_directory(struct store *store, uint64_t file, uint64_t next_file)
{
    char path[STORE_PATH_MAX];
    int rv;
    store_file_directory(file, path);
    rv = store_file_sync_path(store, path);
    if (rv == 0 && file / STORE_DIRECTORY_FILES < next_file / STORE_DIRECTORY_FILES)
        (void)store->disk->ops->remove(store->disk, path);
    return rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

/* By file, and a file's deletion before its ranges. */
static int compare_releases(const void *a, const void *b)
{
    const struct store_release *x = a, *y = b;
    if (x->file != y->file)
        return x->file < y->file ? -1 : 1;
    return (x->offset + 1 > y->offset + 1) - (x->offset + 1 < y->offset + 1);
}

static int carry_out(struct store *store, struct store_release *releases, size_t n, uint64_t next_file)
{
    uint64_t unlinked = 0; /* the last such file, until its directory is synced */
    int rv = 0;
    qsort(releases, n, sizeof *releases, compare_releases);
    for (size_t i = 0, end = 1; rv == 0 && i < n; i = end++) {
        const struct store_release *first = &releases[i];
        const bool is_whole = first->offset == STORE_WHOLE_FILE;
        uint64_t bytes = first->bytes;
        while (end < n && releases[end].file == first->file &&
               (is_whole || releases[end].offset == first->offset + bytes))
            bytes += releases[end++].bytes;
        if (!is_whole) {
            punch(store, first->file, first->offset, bytes);
            continue;
        }
        if (unlinked != 0 && unlinked / STORE_DIRECTORY_FILES != first->file / STORE_DIRECTORY_FILES)
            rv = settle_directory(store, unlinked, next_file);
        if (rv == 0)
            rv = unlink_file(store, first);
        unlinked = first->file;
    }
    return rv == 0 && unlinked != 0 ? settle_directory(store, unlinked, next_file) : rv;
}

static int forget_releases(struct store *store, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const struct store_key key = release_key(&store->releases[i]);
        store_record_set(store, &key, false);
        atomic_fetch_sub(&store->releasing, store->releases[i].bytes);
    }
    store->releases_n -= n;
    memmove(store->releases, store->releases + n, store->releases_n * sizeof *store->releases);
    return store_record_commit(store, 0);
}

/* Releases stay in the queue while they are carried out, so that nobody writes to their slots meanwhile. */
static int reclaim(struct store *store)
{
    const size_t n = store->releases_n;
    const uint64_t next_file = store->totals.next_file;
    struct store_release *copy;
    int rv;
    if (n == 0 || store->failed != 0)
        return store->failed;
    copy = malloc(n * sizeof *copy);
    if (copy == NULL)
        return REPLICA_E_NOMEM;
    memcpy(copy, store->releases, n * sizeof *copy);
    pthread_mutex_unlock(&store->lock);
    rv = REPLICA_MUTANT(FREE_BEFORE_LOG_SYNCED) ? 0 : replica_kv_sync(store->options.log);
    if (rv == 0)
        rv = carry_out(store, copy, n, next_file);
    free(copy);
    pthread_mutex_lock(&store->lock);
    return rv != 0 ? rv : forget_releases(store, n);
}

/* A record at the same offset may be that of an earlier, shorter release. */
static bool is_recorded(struct store *store, const struct store_release *release)
{
    const struct store_key key = release_key(release);
    uint64_t bytes;
    return store_record_get(store, &key) == 0 &&
           store_record_read_numbers(store->value.data, store->value.size, &bytes, 1) == 0 &&
           bytes == release->bytes;
}

int store_file_reclaim_recorded(struct store *store)
{
    struct store_release *copy = malloc((store->releases_n + 1) * sizeof *copy);
    size_t n = 0;
    assert(store->has_lost_batch);
    if (copy == NULL)
        return REPLICA_E_NOMEM;
    for (size_t i = 0; i < store->releases_n; i++)
        if (is_recorded(store, &store->releases[i]))
            copy[n++] = store->releases[i];
    pthread_mutex_unlock(&store->lock);
    const int rv = carry_out(store, copy, n, 0 /* All directories stay. */);
    free(copy);
    pthread_mutex_lock(&store->lock);
    return rv;
}

int replica_contents_reclaim(struct replica_contents *contents)
{
    struct store *store = store_of(contents);
    int rv;
    pthread_mutex_lock(&store->reclaim_lock);
    pthread_mutex_lock(&store->lock);
    rv = reclaim(store);
    pthread_mutex_unlock(&store->lock);
    pthread_mutex_unlock(&store->reclaim_lock);
    return rv;
}
