/* Shedding (replica/contents_shed.h). It reads records and not items, because memory may be ahead of a failed log. */
#include "data/store/store.h"

#include "replica/contents_shed.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

struct shed_file {
    struct replica_slot slot; /* Its hash is the file's number. */
    uint64_t bytes;           /* that shedding it frees; 0: it stays */
    bool is_exposed;
};

struct replica_shed {
    struct store *store;
    struct replica_table files;
    struct replica_content_id content; /* the last one that was examined */
    bool has_begun, is_surveyed;
    bool is_kept, is_read; /* of that content */
    uint64_t *victims;     /* the oldest last */
    size_t victims_n, victims_capacity;
    uint64_t bytes; /* of the victims */
};

static void mark_path(uint64_t file, char ret_path[STORE_PATH_MAX])
{
    snprintf(ret_path, STORE_PATH_MAX, "tmp/" STORE_SHED_PREFIX "%llu", (unsigned long long)file);
}

/* Visits the files that a content's records refer to, some of them repeatedly, until a result is not 0. */
static int each_file(struct store *store, const struct replica_content_id *id,
                     int (*visit)(void *context, uint64_t file), void *context)
{
    struct store_place places[REPLICA_PAGE_CHUNKS];
    struct store_head head;
    int rv = store_record_read_head(store, id, &store->value, &head);
    if (rv == 0 && head.own != 0)
        rv = visit(context, head.own);
    for (uint32_t page = 0; rv == 0 && head.foreign > 0 && page < replica_merkle_pages(id->length); page++) {
        rv = store_record_read_places(store, id, page, places);
        for (uint32_t i = 0; rv == 0 && i < replica_merkle_page_chunks(id->length, page); i++)
            if (places[i].file != 0 && (i == 0 || places[i].file != places[i - 1].file))
                rv = visit(context, places[i].file);
        rv = rv == REPLICA_E_ABSENT ? 0 : rv;
    }
    return rv;
}

int replica_contents_shed_new(struct replica_contents *contents, struct replica_shed **ret_shed)
{
    struct store *store = store_of(contents);
    struct replica_shed *shed = calloc(1, sizeof *shed);
    if (shed == NULL)
        return REPLICA_E_NOMEM;
    pthread_mutex_lock(&store->lock);
    if (store->failed == 0)
        store->failed = REPLICA_E_NOSPACE;
    store->has_lost_batch = true;
    pthread_mutex_unlock(&store->lock);
    shed->store = store;
    *ret_shed = shed;
    return 0;
}

void replica_contents_shed_destroy(struct replica_shed **shed)
{
    if (*shed == NULL)
        return;
    REPLICA_TABLE_EACH (struct shed_file, file, &(*shed)->files, slot)
        free(file);
    replica_table_close(&(*shed)->files);
    free((*shed)->victims);
    free(*shed);
    *shed = NULL;
}

/* The survey */

static struct shed_file *find_file(const struct replica_shed *shed, uint64_t number)
{
    return REPLICA_ITEM(replica_table_match(&shed->files, NULL, number), struct shed_file, slot);
}

/* Deleting a file with a second name would free nothing. NULL: there is no memory. */
static struct shed_file *add_file(struct replica_shed *shed, uint64_t number)
{
    struct shed_file *file = calloc(1, sizeof *file);
    struct replica_disk_status status;
    struct store_file record;
    if (file == NULL || replica_table_add(&shed->files, &file->slot, number) != 0) {
        free(file);
        return NULL;
    }
    if (!shed->is_kept && store_file_get(shed->store, number, &record) == 0 &&
        store_file_status(shed->store, number, &status) == 0 && status.links == 1) {
        file->bytes = status.allocated;
        file->is_exposed = record.is_exposed || status.is_protected;
    }
    return file;
}

static int note_use(void *context, uint64_t number)
{
    struct replica_shed *shed = context;
    struct shed_file *file = find_file(shed, number);
    if (file == NULL && (file = add_file(shed, number)) == NULL)
        return REPLICA_E_NOMEM;
    if (shed->is_kept || (shed->is_read && file->is_exposed))
        file->bytes = 0;
    return 0;
}

static int compare_descending(const void *a, const void *b)
{
    const uint64_t *x = a, *y = b;
    return (*x < *y) - (*x > *y);
}

static int list_victims(struct replica_shed *shed)
{
    REPLICA_TABLE_EACH (const struct shed_file, file, &shed->files, slot) {
        if (file->bytes == 0)
            continue;
        if (replica_grow(&shed->victims, shed->victims_n, &shed->victims_capacity, sizeof *shed->victims) !=
            0)
            return REPLICA_E_NOMEM;
        shed->victims[shed->victims_n++] = file->slot.hash;
        shed->bytes += file->bytes;
    }
    if (shed->victims_n > 0)
        qsort(shed->victims, shed->victims_n, sizeof *shed->victims, compare_descending);
    shed->is_surveyed = true;
    return 0;
}

int replica_contents_shed_survey(struct replica_shed *shed, replica_shed_verdict_fn *may_evict, void *context)
{
    struct store *store = shed->store;
    if (shed->is_surveyed)
        return 0;
    int rv =
        store_record_next(store, STORE_TAG_HEAD, shed->has_begun ? &shed->content : NULL, &shed->content);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? list_victims(shed) : rv;
    shed->has_begun = true;
    shed->is_kept = !may_evict(context, &shed->content);
    pthread_mutex_lock(&store->lock);
    const struct store_item *item = store_item_find(store, &shed->content);
    shed->is_kept |= item != NULL && (item->bases > 0 || item->holds.n > 0);
    shed->is_read = item != NULL && item->readers > 0;
    rv = each_file(store, &shed->content, note_use, shed);
    pthread_mutex_unlock(&store->lock);
    return rv != 0 ? rv : REPLICA_E_AGAIN;
}

/* Freeing */

uint64_t replica_contents_shed_bytes(const struct replica_shed *shed)
{
    assert(shed->is_surveyed);
    return shed->bytes + (shed->store->has_shed ? 0 : atomic_load(&shed->store->releasing));
}

/* A program may have the file open, so its bytes must not change. */
static int shed_exposed(struct store *store, const char *path, const char *mark)
{
    struct replica_disk *disk = store->disk;
    int handle, rv = disk->ops->open(disk, mark, REPLICA_DISK_CREATE, &handle);
    if (rv == 0)
        disk->ops->close(disk, handle);
    if (rv == 0 || rv == REPLICA_E_EXISTS)
        rv = store_file_sync_path(store, "tmp");
    return rv != 0 ? rv : disk->ops->remove(disk, path);
}

/* The file becomes its own mark, which needs no inode. Truncation also takes its blocks from idle readers. */
static int shed_private(struct store *store, const char *path, const char *mark)
{
    struct replica_disk *disk = store->disk;
    int handle, rv = disk->ops->open(disk, path, REPLICA_DISK_WRITE, &handle);
    if (rv != 0)
        return rv == REPLICA_E_DENIED ? shed_exposed(store, path, mark) : rv;
    rv = disk->ops->rename(disk, path, mark);
    if (rv == 0)
        rv = store_file_sync_path(store, "tmp");
    REPLICA_TABLE_EACH (struct store_item, item, &store->items, slot)
        contents_loan_recall(store, item); /* A late write could extend the file with zeros under a reader. */
    if (rv == 0)
        rv = disk->ops->resize(disk, handle, 0);
    disk->ops->close(disk, handle);
    return rv;
}

static int shed_oldest(struct replica_shed *shed)
{
    const struct shed_file *file = find_file(shed, shed->victims[--shed->victims_n]);
    char path[STORE_PATH_MAX], mark[STORE_PATH_MAX];
    store_file_path(file->slot.hash, path);
    mark_path(file->slot.hash, mark);
    shed->bytes -= file->bytes;
    const int rv = (file->is_exposed ? shed_exposed : shed_private)(shed->store, path, mark);
    return rv == REPLICA_E_NOTFOUND ? REPLICA_E_IO : rv;
}

int replica_contents_shed_next(struct replica_shed *shed)
{
    struct store *store = shed->store;
    assert(shed->is_surveyed);
    pthread_mutex_lock(&store->reclaim_lock);
    pthread_mutex_lock(&store->lock);
    const bool is_first = !store->has_shed;
    store->has_shed = true;
    const int rv = is_first              ? store_file_reclaim_recorded(store)
                   : shed->victims_n > 0 ? shed_oldest(shed)
                                         : REPLICA_E_NOTFOUND;
    pthread_mutex_unlock(&store->lock);
    pthread_mutex_unlock(&store->reclaim_lock);
    return rv;
}

/* The next start */

enum { WAS_SHED = 1 };

static int find_mark(void *context, uint64_t file)
{
    struct replica_disk *disk = context;
    struct replica_disk_status status;
    char mark[STORE_PATH_MAX];
    mark_path(file, mark);
    const int rv = disk->ops->path_status(disk, mark, &status);
    return rv == 0 ? WAS_SHED : rv == REPLICA_E_NOTFOUND ? 0 : rv;
}

static int remove_content(struct store *store, const struct replica_content_id *id)
{
    struct store_item *item;
    int rv = store_item_get(store, id, &item);
    if (rv != 0)
        return rv;
    item->is_marked = true; /* Marks are not loaded yet, and none may outlive its content. */
    item->head.state = REPLICA_CONTENTS_PARTIAL;
    rv = store_evict_item(store, item);
    store_item_put(store, item);
    return rv;
}

int store_shed_recover(struct store *store)
{
    struct replica_content_id id, *after = NULL;
    int rv;
    while ((rv = store_record_next(store, STORE_TAG_HEAD, after, &id)) == 0) {
        rv = each_file(store, &id, find_mark, store->disk);
        if (rv == WAS_SHED)
            rv = remove_content(store, &id);
        if (rv != 0)
            return rv;
        after = &id;
    }
    return rv == REPLICA_E_NOTFOUND ? replica_kv_sync(store->options.log) : rv;
}
