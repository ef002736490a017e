/* Reading a content through, to verify it or to make it whole. Gathering copies the chunks that are elsewhere to their
 * slots in the own file, syncs that file, and only then changes the map. */
#include "data/store/store.h"

#include "replica/contents_deferred.h"

#include <stdlib.h>

/* A file that cannot be punched may waste this part of the length of the only content that needs it. */
#define WASTED_SHARE 8

struct pass {
    struct store *store;
    struct store_item *item;
    bool gathers;
    bool may_exceed; /* The copy counts toward the capacity only when it is done. */
    uint64_t epoch;  /* Only damage can change it, because all chunks are held. */
    uint64_t checksum;
    uint8_t *data;
    replica_progress *progress;
    void *context;
};

/* Unused slots */

static bool is_unused(struct store *store, struct store_item *item, uint32_t chunk)
{
    struct store_page *page;
    const int rv = store_item_page(store, item, chunk / REPLICA_PAGE_CHUNKS, &page);
    return rv == 0 ? page->places[chunk % REPLICA_PAGE_CHUNKS].file != item->head.own
                   : rv == REPLICA_E_ABSENT;
}

int store_gather_trim_own(struct store *store, struct store_item *item)
{
    const uint32_t chunks = replica_merkle_chunks(item->id.length);
    struct replica_disk *disk = store->disk;
    struct store_file file;
    int handle, rv;
    if (item->head.own == 0 || store_is_whole(&item->head))
        return 0;
    rv = store_file_get(store, item->head.own, &file);
    if (rv != 0)
        return rv;
    if (item->head.stored == item->head.foreign || !store_file_may_punch(store, &file) ||
        store_file_open(store, file.number, REPLICA_DISK_WRITE, &handle) != 0)
        return item->head.stored == item->head.foreign ? store_map_disown(store, item) : 0;
    for (uint32_t first = 0, end = 0; first < chunks; first = ++end) {
        uint64_t at = first * REPLICA_CHUNK_SIZE, n = 0;
        for (; end < chunks && is_unused(store, item, end); end++)
            n += replica_merkle_chunk_size(item->id.length, end);
        if (n > 0 && disk->ops->has_data(disk, handle, at, n))
            (void)disk->ops->punch(disk, handle, at, n);
    }
    disk->ops->close(disk, handle);
    return 0;
}

/* The pass */

static void note_checksum(struct pass *pass, uint32_t chunk, uint64_t checksum)
{
    struct store_page *page = pass->item->pages[chunk / REPLICA_PAGE_CHUNKS];

    pass->checksum += checksum;
    if (page != NULL) /* It may have been freed while the lock was released. */
        store_checksums_set(pass->item, page, chunk % REPLICA_PAGE_CHUNKS, checksum);
}

static int pass_chunk(struct pass *pass, uint32_t chunk)
{
    struct store *store = pass->store;
    struct store_item *item = pass->item;
    const uint64_t at = chunk * REPLICA_CHUNK_SIZE, own = item->head.own;
    const size_t n = replica_merkle_chunk_size(item->id.length, chunk);
    struct store_page *page;
    uint64_t file;
    int rv = store_item_page(store, item, chunk / REPLICA_PAGE_CHUNKS, &page);
    if (rv != 0)
        return rv;

    const uint32_t i = chunk % REPLICA_PAGE_CHUNKS;
    if (store_map_is_false_hole(item, page, i))
        return store_damage_set_aside(store, item, (struct store_place){.file = own});

    file = page->places[i].file;
    rv = file == 0 ? store_read_check_hole(store, item, chunk)
                   : store_read_range(store, item, at, pass->data, n, true);
    if (rv != 0)
        return rv;
    pthread_mutex_unlock(&store->lock);
    const uint64_t checksum = file != 0 ? replica_chunk_checksum(chunk, pass->data, n) : 0;
    if (file != 0 && file != own && pass->gathers)
        rv = store_write_slot(store, own, REPLICA_DISK_WRITE, chunk, pass->data, n, false);
    if (rv == 0 && pass->progress != NULL && pass->progress(pass->context, at + n) != 0)
        rv = REPLICA_E_CANCELLED;
    pthread_mutex_lock(&store->lock);
    if (atomic_load(&item->epoch) != pass->epoch)
        return REPLICA_E_ABSENT;
    note_checksum(pass, chunk, checksum);
    return rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_DENIED ? REPLICA_E_IO : rv;
}

static int pass_chunks(struct pass *pass)
{
    int rv = 0;
    for (uint32_t chunk = 0; rv == 0 && chunk < replica_merkle_chunks(pass->item->id.length); chunk++)
        rv = pass_chunk(pass, chunk);
    return rv;
}

/* A longer file is damaged too, because a descriptor would show that. */
static int look_at_own(struct pass *pass, struct replica_disk_status *ret_status)
{
    const struct store_place own = {.file = pass->item->head.own};
    const int rv = own.file == 0 ? 0 : store_file_status(pass->store, own.file, ret_status);
    if (rv == REPLICA_E_NOTFOUND || rv == REPLICA_E_CORRUPT ||
        (rv == 0 && own.file != 0 && ret_status->size != pass->item->id.length))
        return store_damage_set_aside(pass->store, pass->item, own);
    return rv;
}

static int record_health(const struct pass *pass, const struct replica_disk_status *status)
{
    struct store_head *head = &pass->item->head;
    if (head->state != REPLICA_CONTENTS_COMPLETE ||
        (head->inode == status->inode && head->mtime_ns == status->mtime_ns && head->has_checksum))
        return 0;
    head->inode = status->inode;
    head->mtime_ns = status->mtime_ns;
    head->has_checksum = true;
    head->checksum = pass->checksum;
    return store_record_finish(pass->store, pass->item, 0);
}

static int verify(struct pass *pass)
{
    struct replica_disk_status status = {0};
    int rv = look_at_own(pass, &status); /* before the reading, so that a change meanwhile shows later */
    if (rv == 0)
        rv = pass_chunks(pass);
    return rv != 0 ? rv : record_health(pass, &status);
}

/* Gathering */

static int move_page(struct store *store, struct store_item *item, struct store_page *page, void *context)
{
    struct store_bits chunks = {0};
    int rv;
    (void)context;
    for (uint32_t i = 0; i < page->n; i++)
        store_set_bit(&chunks, i, page->places[i].file != 0 && page->places[i].file != item->head.own);
    rv = store_map_drop(store, item, page, &chunks);
    for (uint32_t i = 0; i < page->n; i++)
        if (store_bit(&chunks, i) && page->places[i].file == 0) {
            const uint32_t n = replica_merkle_chunk_size(item->id.length, store_chunk(page, i));
            store_map_set(item, page, i, (struct store_place){.file = item->head.own});
            item->unsaved += n;
            store->unsaved += n;
        }
    return rv;
}

static int copy_and_sync(struct pass *pass)
{
    struct store *store = pass->store;
    const uint64_t own = pass->item->head.own;
    int rv;
    pthread_mutex_unlock(&store->lock);
    rv = replica_contents_reclaim(&store->base); /* A slot may still be waiting to be punched. */
    pthread_mutex_lock(&store->lock);
    if (rv == 0)
        rv = pass_chunks(pass);
    if (rv != 0)
        return rv;
    pthread_mutex_unlock(&store->lock);
    rv = store_sync_file(store, own);
    pthread_mutex_lock(&store->lock);
    return atomic_load(&pass->item->epoch) != pass->epoch ? REPLICA_E_ABSENT : rv;
}

static bool is_protected(struct store *store, uint64_t file)
{
    int handle;
    const int rv = store_file_open(store, file, REPLICA_DISK_WRITE, &handle);
    if (rv == 0)
        store->disk->ops->close(store->disk, handle);
    return rv == REPLICA_E_DENIED;
}

/* A migrated content can have shared chunks beside an own file that was handed out. So can a content that was gathered
 * and handed out just before a loss of power, and then only the file's permissions show it. */
static int leave_exposed_file(struct store *store, struct store_item *item)
{
    struct store_file file;
    const int rv = item->head.own == 0 ? 0 : store_file_get(store, item->head.own, &file);
    if (rv != 0 || item->head.own == 0 || (!file.is_exposed && !is_protected(store, file.number)))
        return rv;
    return store_record_finish(store, item, store_map_disown(store, item));
}

static int gather(struct pass *pass)
{
    struct store *store = pass->store;
    struct store_item *item = pass->item;
    struct replica_disk_status status = {0};
    int rv = leave_exposed_file(store, item);
    const uint64_t bytes = pass->may_exceed && !store_space_is_exceeded(store) ? 0 : item->head.foreign;
    if (rv == 0)
        rv = store_space_take(store, item, bytes);
    if (rv != 0)
        return rv;
    rv = store_write_prepare(store, item);
    if (rv == 0)
        rv = copy_and_sync(pass);
    store_space_end_write(store, bytes);
    if (atomic_load(&item->epoch) != pass->epoch)
        return rv;
    if (rv == 0)
        rv = store_item_each_page(store, item, REPLICA_RANGE_ALL, move_page, NULL);
    if (rv != 0) /* A content of holes would count as whole in a file that is not durable. */
        (void)(item->head.stored == 0 ? store_map_disown(store, item) : store_gather_trim_own(store, item));
    store_record_mark(store, item, false);
    rv = store_record_finish(store, item, rv);
    if (rv == 0)
        rv = look_at_own(pass, &status);
    return rv != 0 ? rv : record_health(pass, &status);
}

/* One pass at a time runs over a content. */
static int run_alone(struct pass *pass)
{
    struct store_item *item = pass->item;
    int rv;
    while (item->is_gathering)
        pthread_cond_wait(&pass->store->changed, &pass->store->lock);
    if (item->head.state < REPLICA_CONTENTS_FILLED)
        return REPLICA_E_ABSENT;
    pass->gathers =
        pass->gathers && item->head.state == REPLICA_CONTENTS_COMPLETE && !store_is_whole(&item->head);
    pass->epoch = atomic_load(&item->epoch);
    item->is_gathering = true;
    const uint64_t began_ms = store_trust_now_ms(pass->store);
    rv = pass->gathers ? gather(pass) : verify(pass);
    if (rv == 0) {
        store_trust_renew(item, began_ms);
        store_checksums_commit(pass->store, item);
    }
    item->is_gathering = false;
    pthread_cond_broadcast(&pass->store->changed);
    return rv;
}

static int run(struct pass *pass, const struct replica_content_id *id)
{
    struct replica_contents_hold *hold = NULL;
    int rv;
    if (id->length == 0)
        return 0;
    pass->data = malloc(replica_merkle_chunk_size(id->length, 0));
    rv = pass->data == NULL ? REPLICA_E_NOMEM
                            : replica_contents_hold(&pass->store->base, id, REPLICA_RANGE_ALL, &hold);
    if (rv == 0) {
        pass->item = hold->item;
        pthread_mutex_lock(&pass->store->lock);
        rv = run_alone(pass);
        pthread_mutex_unlock(&pass->store->lock);
    }
    replica_contents_unhold(&hold);
    free(pass->data);
    return rv;
}

int replica_contents_verify(struct replica_contents *contents, const struct replica_content_id *id,
                            replica_progress *progress, void *context)
{
    return run(&(struct pass){.store = store_of(contents), .progress = progress, .context = context}, id);
}

static int sync_and_run(struct pass *pass, const struct replica_content_id *id)
{
    const int rv = replica_contents_deferred_sync(&pass->store->base, id);
    return rv != 0 ? rv : run(pass, id);
}

int replica_contents_gather(struct replica_contents *contents, const struct replica_content_id *id,
                            replica_progress *progress, void *context)
{
    struct pass pass = {
        .store = store_of(contents), .gathers = true, .progress = progress, .context = context};
    return sync_and_run(&pass, id);
}

int replica_contents_gather_on_demand(struct replica_contents *contents, const struct replica_content_id *id,
                                      replica_progress *progress, void *context)
{
    struct store *store = store_of(contents);
    struct pass pass = {.store = store,
                        .gathers = true,
                        .may_exceed = store->options.is_cache,
                        .progress = progress,
                        .context = context};
    return sync_and_run(&pass, id);
}

/* Choosing what to gather in the background */

static int find_waste(struct store *store, struct store_item *item, struct store_page *page, void *context)
{
    uint64_t previous = 0;
    (void)context;
    for (uint32_t i = 0; i < page->n; i++) {
        const uint64_t number = page->places[i].file;
        struct store_file file;
        bool has_other_user;
        if (number == 0 || number == item->head.own || number == previous)
            continue;
        previous = number;
        if (store_file_get(store, number, &file) == 0 && file.wasted > item->id.length / WASTED_SHARE &&
            store_map_has_other_user(store, item, number, page->index, &has_other_user) == 0 &&
            !has_other_user)
            return 1;
    }
    return 0;
}

static bool is_worth_gathering(struct store *store, const struct replica_content_id *id)
{
    struct store_item *item;
    bool is_worth;
    if (store_item_enter(store, id, &item) != 0)
        return false;
    is_worth = item->head.state == REPLICA_CONTENTS_COMPLETE &&
               (2 * item->head.foreign < item->head.stored ||
                store_item_each_page(store, item, REPLICA_RANGE_ALL, find_waste, NULL) > 0);
    store_item_leave(store, item);
    return is_worth;
}

int replica_contents_gather_next(struct replica_contents *contents, const struct replica_content_id *after,
                                 struct replica_content_id *ret_id)
{
    struct replica_content_id id;
    int rv;
    while ((rv = store_record_next(store_of(contents), STORE_TAG_SCATTERED, after, &id)) == 0 &&
           !is_worth_gathering(store_of(contents), &id))
        after = &id;
    if (rv == 0)
        *ret_id = id;
    return rv;
}
