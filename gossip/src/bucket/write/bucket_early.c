#include "bucket/write/bucket_early.h"

#include "replica/array.h"
#include "replica/number.h"

#include <assert.h>
#include <stdlib.h>

#define PAUSE_MS    10000 /* of a stream, after the bucket has failed */
#define IDLE_GRACES 8     /* A stream without new spans holds up the collector for so many grace periods. */
#define AGE_MS_MAX  ((uint64_t)6 * 3600 * 1000) /* A file that keeps growing holds it up for so long. */
#define FIRST_SLOT  1                           /* of a span's chunks, after its page */

struct early_upload {
    struct replica_link link; /* It is linked while QUEUED. */
    struct early_stream *stream;
    struct replica_span span;
    struct bucket_plan registered; /* Its `reused` are the span's locations. */
};

struct early_stream {
    struct replica_link link;
    uint64_t number;
    uint64_t began_ms, added_ms, paused_until_ms, bytes;
    struct early_upload **uploads; /* sorted by their first chunk */
    size_t n, capacity, running;
    struct replica_list queued;
};

static struct replica_stream_status status_of(const struct gossip_bucket *bucket,
                                              const struct early_stream *stream)
{
    return bucket->contents->ops->streams->status(bucket->contents, stream->number);
}

static int compare_with_upload(const void *key, const void *item)
{
    const uint32_t chunk = *(const uint32_t *)key;
    const struct replica_span *span = &(*(struct early_upload *const *)item)->span;
    return chunk < span->first ? -1 : chunk - span->first >= replica_merkle_chunks(span->id.length);
}

static bool seek_upload(const struct early_stream *stream, uint32_t chunk, size_t *ret_at)
{
    return replica_array_find(stream->uploads, stream->n, sizeof(struct early_upload *), &chunk,
                              compare_with_upload, ret_at);
}

/* Uploading */

static struct early_stream *open_stream(const struct gossip_bucket *bucket, struct bucket_volume *volume,
                                        uint64_t number)
{
    REPLICA_LIST_EACH (struct early_stream, known, &volume->streams, link)
        if (known->number == number)
            return known;
    struct early_stream *stream = malloc(sizeof *stream);
    if (stream != NULL) {
        *stream = (struct early_stream){.number = number, .began_ms = bucket->time.wall_ms};
        replica_list_append(&volume->streams, &stream->link);
    }
    return stream;
}

int bucket_early_add(struct gossip_bucket *bucket, const struct replica_id *id, uint64_t number,
                     const struct replica_span *span)
{
    struct bucket_volume *volume = bucket_find(bucket, id);
    struct early_stream *stream = volume == NULL ? NULL : open_stream(bucket, volume, number);
    size_t at;
    if (stream == NULL || seek_upload(stream, span->first, &at))
        return 0;
    struct early_upload *upload = malloc(sizeof *upload);
    if (upload == NULL || replica_array_insert(&stream->uploads, &stream->n, &stream->capacity,
                                               sizeof(struct early_upload *), at, &upload) != 0) {
        free(upload);
        return REPLICA_E_NOMEM;
    }
    *upload = (struct early_upload){.stream = stream, .span = *span};
    replica_list_append(&stream->queued, &upload->link);
    stream->bytes += span->id.length;
    stream->added_ms = bucket->time.now_ms;
    bucket->update->again = true;
    return 0;
}

/* ABSENT says nothing about the bucket: the program has changed the span. */
static int on_span_uploaded(struct gossip_bucket *bucket, void *context, const struct bucket_answer *answer)
{
    struct early_stream *stream = ((struct early_upload *)context)->stream;
    assert(stream->running > 0);
    stream->running--;
    if (answer->code != 0 && answer->code != REPLICA_E_ABSENT)
        stream->paused_until_ms = bucket->time.now_ms + PAUSE_MS;
    return 0;
}

static int start_upload(struct gossip_bucket *bucket, struct bucket_volume *volume,
                        struct early_stream *stream)
{
    struct early_upload *upload = REPLICA_ITEM(replica_list_pop(&stream->queued), struct early_upload, link);
    const struct bucket_span chunks = {.content = upload->span.id,
                                       .first = FIRST_SLOT,
                                       .count = replica_merkle_chunks(upload->span.id.length)};
    struct bucket_plan plan = {.is_hasty = true, .registered = &upload->registered};
    const int rv = bucket_upload_add_span(&plan, chunks);
    stream->running++;
    return rv != 0 ? rv : bucket_upload_run(bucket, volume, &plan, on_span_uploaded, upload);
}

static void remove_stream(struct gossip_bucket *bucket, struct bucket_volume *volume,
                          struct early_stream *stream)
{
    for (size_t i = 0; i < stream->n; i++) {
        bucket_upload_cancel(bucket, volume, stream->uploads[i]);
        bucket_upload_close_plan(&stream->uploads[i]->registered);
        free(stream->uploads[i]);
    }
    replica_list_remove(&volume->streams, &stream->link);
    free(stream->uploads);
    free(stream);
}

/* A part of the window is left to commits. */
static int tend_streams(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    const uint32_t window = request_window_get(&bucket->upload_window, bucket->time.now_ms).size;
    const size_t most = window - replica_min(window, GOSSIP_WINDOW_USUAL) / 2;
    size_t running = 0;
    int rv = 0;
    REPLICA_LIST_EACH (struct early_stream, stream, &volume->streams, link)
        if (status_of(bucket, stream).state == REPLICA_STREAM_CLOSED ||
            bucket->time.wall_ms >= stream->began_ms + AGE_MS_MAX ||
            bucket->time.now_ms >= stream->added_ms + (uint64_t)IDLE_GRACES * bucket->options.grace_ms)
            remove_stream(bucket, volume, stream);
        else
            running += stream->running;
    REPLICA_LIST_EACH (struct early_stream, stream, &volume->streams, link)
        for (; rv == 0 && stream->queued.n > 0 && running < most &&
               stream->bytes >= bucket->options.direct_bytes &&
               bucket->time.now_ms >= stream->paused_until_ms &&
               status_of(bucket, stream).state == REPLICA_STREAM_OPEN;
             running++)
            rv = start_upload(bucket, volume, stream);
    return rv;
}

static void remove_streams(struct gossip_bucket *bucket, struct bucket_volume *volume)
{
    REPLICA_LIST_EACH (struct early_stream, stream, &volume->streams, link)
        remove_stream(bucket, volume, stream);
}

static void check_streams(const struct gossip_bucket *bucket, const struct bucket_volume *volume)
{
    (void)bucket;
    REPLICA_LIST_EACH (const struct early_stream, stream, &volume->streams, link) {
        size_t running = 0;
        for (size_t i = 0; i < stream->n; i++) {
            const struct early_upload *upload = stream->uploads[i];
            const bool is_running = bucket_upload_is_running(volume, upload);
            assert(i == 0 || stream->uploads[i - 1]->span.first < upload->span.first);
            assert(!is_running || !replica_list_is_linked(&upload->link));
            running += is_running;
        }
        assert(running == stream->running);
    }
}

const struct bucket_part bucket_early_part = {
    .tick = tend_streams, .close = remove_streams, .check_invariants = check_streams};

uint64_t bucket_early_since_ms(const struct bucket_volume *volume)
{
    return volume->streams.n == 0 ? 0
                                  : REPLICA_ITEM(volume->streams.first, struct early_stream, link)->began_ms;
}

/* Inheriting */

static const struct early_stream *find_bound(const struct gossip_bucket *bucket,
                                             const struct bucket_volume *volume,
                                             const struct replica_content_id *content)
{
    if (content->length <= REPLICA_CHUNK_SIZE)
        return NULL;
    REPLICA_LIST_EACH (const struct early_stream, stream, &volume->streams, link) {
        const struct replica_stream_status status = status_of(bucket, stream);
        if (stream->n > stream->queued.n && replica_content_id_equal(&status.content, content))
            return stream;
    }
    return NULL;
}

bool bucket_early_has(const struct gossip_bucket *bucket, const struct bucket_volume *volume,
                      const struct replica_content_id *content)
{
    return find_bound(bucket, volume, content) != NULL;
}

static struct bucket_span slot_of(struct bucket_span span, uint32_t i)
{
    span.first += i;
    span.count = 1;
    return span;
}

/* The upload that has begun with the bytes of a content's slot, or NULL. *ret_slot is that of its span. */
static const struct early_upload *find_upload(const struct gossip_bucket *bucket,
                                              const struct early_stream *stream, struct bucket_span slot,
                                              uint32_t *ret_slot)
{
    const struct replica_piece piece = replica_extent_piece(slot.content.length, slot.first);
    size_t at;
    if (stream == NULL || piece.kind != REPLICA_PIECE_CHUNK || !seek_upload(stream, piece.index, &at))
        return NULL;
    const struct early_upload *upload = stream->uploads[at];
    const uint32_t i = piece.index - upload->span.first;
    if (replica_list_is_linked(&upload->link) ||
        !(bucket->contents->ops->streams->unchanged(bucket->contents, &upload->span.id) >> i & 1))
        return NULL;
    *ret_slot = FIRST_SLOT + i;
    return upload;
}

static int sort_span(const struct gossip_bucket *bucket, const struct bucket_volume *volume,
                     struct bucket_span span, struct bucket_plan *plan)
{
    const struct early_stream *stream = find_bound(bucket, volume, &span.content);
    int rv = stream == NULL ? bucket_upload_add_span(plan, span) : 0;
    for (uint32_t i = 0, slot; stream != NULL && rv == 0 && i < span.count; i++)
        rv = bucket_upload_add_span(
            find_upload(bucket, stream, slot_of(span, i), &slot) != NULL ? plan->awaited : plan,
            slot_of(span, i));
    return rv;
}

int bucket_early_subtract(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                          struct bucket_plan *plan)
{
    const struct bucket_plan before = *plan;
    int rv = 0;
    assert(plan->awaited == NULL);
    if (volume->streams.n == 0 || !replica_id_is_zero(&plan->origin))
        return 0;
    plan->awaited = calloc(1, sizeof *plan->awaited);
    if (plan->awaited == NULL)
        return REPLICA_E_NOMEM;
    plan->spans = NULL;
    plan->spans_n = plan->spans_capacity = 0;
    for (size_t i = 0; rv == 0 && i < before.spans_n; i++)
        rv = sort_span(bucket, volume, before.spans[i], plan);
    free(before.spans);
    return rv;
}

static int resolve_slot(const struct gossip_bucket *bucket, const struct early_stream *stream,
                        struct bucket_span slot, struct bucket_plan *plan)
{
    uint32_t at = 0;
    const struct early_upload *upload = find_upload(bucket, stream, slot, &at);
    for (size_t i = 0; upload != NULL && i < upload->registered.reused_n; i++) {
        struct replica_location location = upload->registered.reused[i];
        if (at < location.extent.first || at - location.extent.first >= location.extent.count)
            continue;
        location.extent = replica_extent_part(&location.extent, at, 1);
        location.extent.content = slot.content;
        location.extent.first = slot.first;
        return bucket_upload_add_reused(plan, &location);
    }
    return bucket_upload_add_span(plan, slot);
}

int bucket_early_resolve(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                         const struct bucket_plan *awaited, struct bucket_plan *ret_plan)
{
    int rv = 0;
    for (size_t s = 0; s < awaited->spans_n; s++) {
        const struct early_stream *stream = find_bound(bucket, volume, &awaited->spans[s].content);
        if (stream != NULL && stream->running > 0)
            return REPLICA_E_AGAIN;
    }
    for (size_t s = 0; rv == 0 && s < awaited->spans_n; s++) {
        const struct early_stream *stream = find_bound(bucket, volume, &awaited->spans[s].content);
        for (uint32_t i = 0; rv == 0 && i < awaited->spans[s].count; i++)
            rv = resolve_slot(bucket, stream, slot_of(awaited->spans[s], i), ret_plan);
    }
    return rv;
}
