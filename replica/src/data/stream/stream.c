/* The table of a store's streams and spans. */
#include "data/stream/stream.h"

#include "replica/array.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>

struct streams *stream_lock(struct replica_contents *contents)
{
    struct streams *streams = files_of(contents)->streams;
    pthread_mutex_lock(&streams->lock);
    return streams;
}

void stream_unlock(struct streams *streams)
{
    pthread_mutex_unlock(&streams->lock);
}

/* Spans */

static int compare_with_span(const void *key, const void *item)
{
    const uint32_t chunk = *(const uint32_t *)key;
    const struct stream_span *span = *(struct stream_span *const *)item;
    return chunk < span->first ? -1 : chunk - span->first >= span->n;
}

static bool seek_span(const struct stream *stream, uint32_t chunk, size_t *ret_at)
{
    return replica_array_find(stream->spans, stream->spans_n, sizeof(struct stream_span *), &chunk,
                              compare_with_span, ret_at);
}

struct stream_span *stream_span_at(const struct stream *stream, uint32_t chunk)
{
    size_t at;
    return stream != NULL && seek_span(stream, chunk, &at) ? stream->spans[at] : NULL;
}

struct stream_span *stream_add_span(struct streams *streams, struct stream *stream,
                                    struct replica_range range)
{
    struct stream_span *span;
    size_t at;
    assert(range.count <= REPLICA_SPAN_CHUNKS_MAX);
    if (seek_span(stream, range.first, &at) ||
        (at < stream->spans_n && stream->spans[at]->first < range.first + range.count) ||
        streams->chunks_n + range.count > STREAM_CHUNKS_MAX)
        return NULL;
    span = calloc(1, sizeof *span + range.count * sizeof span->chunks[0]);
    if (span == NULL || replica_array_insert(&stream->spans, &stream->spans_n, &stream->spans_capacity,
                                             sizeof(struct stream_span *), at, &span) != 0) {
        free(span);
        return NULL;
    }
    span->stream = stream;
    span->first = range.first;
    span->n = range.count;
    streams->chunks_n += span->n;
    return span;
}

struct stream_span *stream_find_span(const struct streams *streams, const struct replica_content_id *id)
{
    REPLICA_TABLE_MATCHES (struct stream_span, span, &streams->spans, slot, replica_u64_decode(id->root))
        if (replica_content_id_equal(&span->id, id))
            return span;
    return NULL;
}

bool stream_name_span(struct streams *streams, struct stream_span *span, const struct replica_content_id *id)
{
    if (span->id.length > 0 || stream_find_span(streams, id) != NULL ||
        replica_table_add(&streams->spans, &span->slot, replica_u64_decode(id->root)) != 0)
        return false;
    span->id = *id;
    return true;
}

/* Streams */

struct stream *stream_new(struct streams *streams, const char *path)
{
    struct stream *stream = streams->all.n < REPLICA_STREAMS_MAX ? calloc(1, sizeof *stream) : NULL;
    if (stream == NULL || replica_table_add(&streams->all, &stream->slot, ++streams->last_number) != 0) {
        free(stream);
        return NULL;
    }
    stream->status.state = REPLICA_STREAM_OPEN;
    snprintf(stream->path, sizeof stream->path, "%s", path);
    return stream;
}

struct stream *stream_find(const struct streams *streams, uint64_t number)
{
    return REPLICA_ITEM(replica_table_match(&streams->all, NULL, number), struct stream, slot);
}

/* The caller frees the stream itself. */
static void remove_stream(struct streams *streams, struct stream *stream)
{
    for (size_t i = 0; i < stream->spans_n; i++) {
        if (stream->spans[i]->id.length > 0)
            replica_table_remove(&streams->spans, &stream->spans[i]->slot);
        streams->chunks_n -= stream->spans[i]->n;
        free(stream->spans[i]);
    }
    free(stream->spans);
    replica_table_remove(&streams->all, &stream->slot);
    pthread_cond_broadcast(&streams->written);
}

void stream_close(struct replica_contents *contents, uint64_t number)
{
    struct store *store = store_of(contents);
    struct streams *streams = stream_lock(contents);
    struct stream *stream = stream_find(streams, number);
    if (stream != NULL)
        remove_stream(streams, stream);
    stream_unlock(streams);
    if (stream != NULL && stream->is_copy) {
        pthread_mutex_lock(&store->lock);
        stream_copy_discard(store, stream);
        pthread_mutex_unlock(&store->lock);
    }
    free(stream);
}

static struct replica_stream_status read_status(struct replica_contents *contents, uint64_t number)
{
    struct streams *streams = stream_lock(contents);
    const struct stream *stream = stream_find(streams, number);
    const struct replica_stream_status status =
        stream != NULL ? stream->status : (struct replica_stream_status){.state = REPLICA_STREAM_CLOSED};
    stream_unlock(streams);
    return status;
}

static uint64_t find_owner(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct streams *streams = stream_lock(contents);
    const struct stream_span *span = stream_find_span(streams, id);
    const uint64_t number = span != NULL ? span->stream->slot.hash : 0;
    stream_unlock(streams);
    return number;
}

/* The table */

int stream_init(struct files *files)
{
    static const struct replica_stream_ops OPS = {.spans = &stream_pieces_ops,
                                                  .status = read_status,
                                                  .of_span = find_owner,
                                                  .close = stream_close,
                                                  .take = stream_source_take,
                                                  .unchanged = stream_source_unchanged,
                                                  .open = stream_copy_open,
                                                  .expect = stream_copy_expect,
                                                  .bind = stream_copy_bind,
                                                  .is_heir = stream_copy_is_heir};
    files->streams = calloc(1, sizeof *files->streams);
    if (files->streams == NULL)
        return REPLICA_E_NOMEM;
    pthread_mutex_init(&files->streams->lock, NULL);
    pthread_cond_init(&files->streams->written, NULL);
    files->ops.streams = &OPS;
    files->store.on_ids_known = stream_copy_inherit;
    return 0;
}

void replica_stream_enable(struct replica_contents *contents, uint32_t span_chunks,
                           replica_stream_notify_fn *notify, void *context)
{
    struct streams *streams = files_of(contents)->streams;
    assert(span_chunks >= 2);
    assert(REPLICA_STREAM_SPAN_CHUNKS % span_chunks == 0);
    streams->span_chunks = span_chunks;
    streams->notify = notify;
    streams->context = context;
}

/* The next start removes the files of copies. */
void stream_close_all(struct files *files)
{
    struct streams *streams = files->streams;
    if (streams == NULL)
        return;
    REPLICA_TABLE_EACH (struct stream, stream, &streams->all, slot) {
        files->store.streamed -= stream->bytes;
        remove_stream(streams, stream);
        free(stream);
    }
    assert(files->store.streamed == 0);
    assert(streams->chunks_n == 0);
    replica_table_close(&streams->all);
    replica_table_close(&streams->spans);
    pthread_cond_destroy(&streams->written);
    pthread_mutex_destroy(&streams->lock);
    free(streams);
}
