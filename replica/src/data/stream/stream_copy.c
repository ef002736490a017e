/* A voter's copy of a stream is a file in tmp/. The content that the stream is bound to inherits it as its own file, so the
 * content is whole without another copy. Inherited chunks are unsynced, like fetched ones.
 *
 * Invariant: an inherited file has only chunks that were verified against the ids which the content has at their places. */
#include "data/stream/stream.h"

#include "replica/mutant.h"
#include "replica/number.h"

#include <assert.h>
#include <string.h>

int stream_copy_open(struct replica_contents *contents, const struct replica_id *salt, uint64_t *ret_stream)
{
    struct files *files = files_of(contents);
    char path[STORE_PATH_MAX];
    int handle;
    const int rv = files->store.can_punch ? files_make_temporary(files, path, &handle) : REPLICA_E_REFUSED;
    if (rv != 0)
        return rv;
    files_close(files, handle);
    struct streams *streams = stream_lock(contents);
    struct stream *stream = stream_new(streams, path);
    if (stream != NULL) {
        stream->is_copy = true;
        stream->store = &files->store;
        stream->salt = *salt;
        *ret_stream = stream->slot.hash;
    }
    stream_unlock(streams);
    if (stream == NULL)
        (void)files_remove(files, path);
    return stream == NULL ? REPLICA_E_BUSY : 0;
}

/* Space */

static int add_expected(struct store *store, uint64_t number, const struct replica_span *expected)
{
    const struct replica_range range = {expected->first, replica_merkle_chunks(expected->id.length)};
    struct streams *streams = stream_lock(&store->base);
    struct stream *stream = stream_find(streams, number);
    struct stream_span *span = stream == NULL || stream->status.state == REPLICA_STREAM_INHERITED
                                   ? NULL
                                   : stream_add_span(streams, stream, range);
    const bool is_added = span != NULL && stream_name_span(streams, span, &expected->id);
    if (is_added) {
        stream->bytes += expected->id.length;
        stream->awaited += expected->id.length;
        store->streamed += expected->id.length;
        atomic_fetch_add(&store->awaited, expected->id.length);
    }
    stream_unlock(streams);
    return is_added ? 0 : REPLICA_E_REFUSED;
}

/* No more chunks will arrive. */
static void stop_awaiting(struct store *store, struct stream *stream)
{
    atomic_fetch_sub(&store->awaited, stream->awaited);
    store->streamed -= stream->awaited;
    stream->bytes -= stream->awaited;
    stream->awaited = 0;
}

int stream_copy_expect(struct replica_contents *contents, uint64_t number, const struct replica_span *span,
                       uint64_t *ret_lacking)
{
    struct store *store = store_of(contents);
    assert(replica_span_is_sound(span));
    pthread_mutex_lock(&store->lock);
    int rv = store_space_check_reservation(store, span->id.length, ret_lacking);
    if (rv == 0)
        rv = add_expected(store, number, span);
    pthread_mutex_unlock(&store->lock);
    return rv;
}

/* Unlinking a large file takes long, so the file is released like a data file. */
void stream_copy_discard(struct store *store, struct stream *stream)
{
    stop_awaiting(store, stream);
    struct store_file file = {.bytes = stream->bytes};
    store->streamed -= stream->bytes;
    if (file.bytes > 0 && store->failed == 0 &&
        store_file_create(store, 0, stream->path, &file.number) == 0) {
        store->totals.bytes += file.bytes;
        store_file_delete(store, &file);
        (void)store_record_commit(store, 0); /* An error fails the store. */
    }
    (void)store->disk->ops->remove(store->disk, stream->path);
}

/* Heirs */

void stream_copy_bind(struct replica_contents *contents, uint64_t number,
                      const struct replica_content_id *content)
{
    struct streams *streams = stream_lock(contents);
    struct stream *stream = stream_find(streams, number);
    if (stream != NULL && stream->status.state == REPLICA_STREAM_OPEN)
        stream->status = (struct replica_stream_status){.state = REPLICA_STREAM_BOUND, .content = *content};
    stream_unlock(streams);
}

/* Of several copies, the largest is taken. */
static struct stream *find_bound(const struct streams *streams, const struct replica_content_id *content)
{
    struct stream *best = NULL;
    REPLICA_TABLE_EACH (struct stream, stream, &streams->all, slot)
        if (stream->is_copy && stream->status.state == REPLICA_STREAM_BOUND &&
            replica_content_id_equal(&stream->status.content, content) &&
            (best == NULL || stream->bytes > best->bytes))
            best = stream;
    return best;
}

bool stream_copy_is_heir(struct replica_contents *contents, const struct replica_content_id *content)
{
    struct streams *streams = stream_lock(contents);
    const bool is_heir = find_bound(streams, content) != NULL;
    stream_unlock(streams);
    return is_heir;
}

/* Inheriting. The store's lock is held throughout, so loaded pages stay. */

/* The item's page, if it lacks chunk i of the span and the file has that chunk; otherwise NULL. */
static struct store_page *find_taker(struct store *store, struct store_item *item,
                                     const struct stream_span *span, uint32_t i)
{
    const uint32_t chunk = span->first + i, at = chunk % REPLICA_PAGE_CHUNKS;
    struct store_page *page;
    if (!(span->present & span->touched & stream_bit(i)) || chunk >= item->id.length / REPLICA_CHUNK_SIZE ||
        store_item_page(store, item, chunk / REPLICA_PAGE_CHUNKS, &page) != 0 ||
        store_is_present(&page->places[at]))
        return NULL;
    return memcmp(&page->ids[at], &span->chunks[i].id, sizeof page->ids[at]) == 0 ||
                   REPLICA_MUTANT(INHERIT_REWRITTEN_CHUNKS)
               ? page
               : NULL;
}

/* Punches the chunks that were written but are not present, with one call for each run. */
static int punch_span(struct replica_disk *disk, int handle, const struct stream_span *span)
{
    int rv = 0;
    for (uint32_t i = 0; rv == 0 && i < span->n; i++) {
        const uint32_t first = i;
        while (i < span->n && (span->touched & ~span->present & stream_bit(i)))
            i++;
        if (i > first)
            rv = disk->ops->punch(disk, handle, (span->first + first) * REPLICA_CHUNK_SIZE,
                                  (i - first) * REPLICA_CHUNK_SIZE);
    }
    return rv;
}

/* Gives the file the item's size, and punches what the item does not take. That decision is final, although a page that
 * failed to load may load later. Errors: ABSENT (it takes nothing), those of the disk. */
static int trim_file(struct store *store, struct store_item *item, struct stream *stream)
{
    struct replica_disk *disk = store->disk;
    bool takes_any = false;
    int handle, rv = disk->ops->open(disk, stream->path, REPLICA_DISK_WRITE, &handle);
    if (rv != 0)
        return rv;
    for (size_t s = 0; s < stream->spans_n; s++) {
        struct stream_span *span = stream->spans[s];
        for (uint32_t i = 0; i < span->n; i++)
            if (find_taker(store, item, span, i) != NULL)
                takes_any = true;
            else if (span->touched & stream_bit(i))
                span->present &= ~stream_bit(i);
    }
    for (size_t s = 0; rv == 0 && takes_any && s < stream->spans_n; s++)
        rv = punch_span(disk, handle, stream->spans[s]);
    if (rv == 0)
        rv = takes_any ? disk->ops->resize(disk, handle, item->id.length) : REPLICA_E_ABSENT;
    disk->ops->close(disk, handle);
    return rv;
}

static void map_span(struct store *store, struct store_item *item, const struct stream_span *span)
{
    const struct store_place own = {.file = item->head.own, .flags = STORE_UNSYNCED};
    for (uint32_t i = 0; i < span->n; i++) {
        struct store_page *page = find_taker(store, item, span, i);
        if (page == NULL)
            continue;
        store_map_set_checked(store, item, page, (span->first + i) % REPLICA_PAGE_CHUNKS, own,
                              span->chunks[i].checksum);
        item->head.checksum += span->chunks[i].checksum;
        item->unsaved += REPLICA_CHUNK_SIZE;
        store->unsaved += REPLICA_CHUNK_SIZE;
    }
}

/* Inherited chunks no longer yield their space, so a content that is then refused would keep other commits out. */
static bool has_space_for_rest(struct store *store, const struct store_item *item,
                               const struct stream *stream)
{
    const uint64_t rest = replica_excess(item->head.missing, stream->bytes + item->reserved);
    uint64_t lacking;
    return rest == 0 || store_space_check_reservation(store, rest, &lacking) == 0;
}

/* If the disk fails or is full, the chunks are fetched again. */
static int hand_over(struct store *store, struct store_item *item, struct stream *stream)
{
    const bool has_space = has_space_for_rest(store, item, stream);
    stop_awaiting(store, stream);
    if (!has_space || trim_file(store, item, stream) != 0)
        return 0;
    const int rv = store_map_disown(store, item);
    if (rv != 0 || store_file_create(store, 0, stream->path, &item->head.own) != 0)
        return store_record_finish(store, item, rv);
    (void)store->disk->ops->remove(store->disk, stream->path);
    store->streamed -= stream->bytes;
    stream->bytes = 0;
    store_record_mark(store, item, true);
    store->needs_flush = true;
    for (size_t s = 0; s < stream->spans_n; s++)
        map_span(store, item, stream->spans[s]);
    return store_map_finish(store, item, 0);
}

int stream_copy_inherit(struct store *store, struct store_item *item)
{
    struct streams *streams = stream_lock(&store->base);
    struct stream *stream = find_bound(streams, &item->id);
    const uint64_t number = stream == NULL ? 0 : stream->slot.hash;
    assert(item->head.state == REPLICA_CONTENTS_PARTIAL);
    if (stream != NULL)
        stream->status.state = REPLICA_STREAM_INHERITED; /* No further write begins. */
    while ((stream = stream_find(streams, number)) != NULL && stream->writers > 0)
        pthread_cond_wait(&streams->written, &streams->lock);
    const int rv = stream == NULL ? 0 : hand_over(store, item, stream);
    stream_unlock(streams);
    return rv;
}
