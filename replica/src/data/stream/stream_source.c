/* The streams of files that are written on this node.
 *
 * Invariant: a present chunk of a BOUND stream has the id that the content has at its place, and was not changed after it was
 * hashed. So whatever was read of it has the content's bytes. */
#include "data/stream/stream.h"

#include "replica/mutant.h"

#include <string.h>

/* The last span of a file waits for the commit, and each span costs an object. So spans double at these chunks. */
static const uint32_t DOUBLINGS[] = {256, 4096, 16384};
_Static_assert(REPLICA_STREAM_SPAN_CHUNKS << sizeof DOUBLINGS / sizeof DOUBLINGS[0] ==
                   REPLICA_SPAN_CHUNKS_MAX,
               "spans reach their limit");

struct replica_range stream_source_range(const struct files *files, uint32_t chunk)
{
    uint32_t n = files->streams->span_chunks;
    for (size_t i = 0; i < sizeof DOUBLINGS / sizeof DOUBLINGS[0] && chunk >= DOUBLINGS[i]; i++)
        n *= 2;
    return (struct replica_range){chunk & ~(n - 1), n};
}

static bool has_data(const struct stream_chunk *chunks, uint32_t n)
{
    for (uint32_t i = 0; i < n; i++)
        if (chunks[i].checksum != 0)
            return true;
    return false;
}

bool stream_source_add(struct files *files, uint64_t *number, const char *path, struct replica_range range,
                       const struct stream_chunk *chunks)
{
    if (!has_data(chunks, range.count))
        return false;
    struct streams *streams = stream_lock(&files->store.base);
    struct stream *stream = *number == 0 ? stream_new(streams, path) : stream_find(streams, *number);
    struct stream_span *span = NULL;
    if (stream != NULL && stream->status.state == REPLICA_STREAM_OPEN) {
        *number = stream->slot.hash;
        span = stream_add_span(streams, stream, range);
    }
    if (span != NULL) {
        memcpy(span->chunks, chunks, span->n * sizeof *chunks);
        span->has_ids = true;
        span->present = stream_all_bits(span);
    }
    stream_unlock(streams);
    return span != NULL;
}

void stream_source_note_change(struct files *files, uint64_t number, uint32_t chunk)
{
    struct streams *streams = stream_lock(&files->store.base);
    struct stream_span *span = stream_span_at(stream_find(streams, number), chunk);
    if (span != NULL)
        span->present &= ~stream_bit(chunk - span->first);
    stream_unlock(streams);
}

void stream_source_end(struct files *files, uint64_t number)
{
    const struct replica_stream_status status = files->ops.streams->status(&files->store.base, number);
    if (status.state != REPLICA_STREAM_BOUND || !status.has_taken)
        stream_close(&files->store.base, number);
}

/* Comparing with contents */

/* The chunks of a span that have the same ids in `page`, the span's page of a content. */
static uint64_t find_equal(const struct stream_span *span, const struct replica_buffer *page)
{
    uint64_t equal = 0;
    for (uint32_t i = 0; i < span->n; i++) {
        const size_t at = (span->first % REPLICA_PAGE_CHUNKS + i) * sizeof(struct replica_hash);
        if (at < page->size && memcmp(page->data + at, &span->chunks[i].id, sizeof(struct replica_hash)) == 0)
            equal |= stream_bit(i);
    }
    return equal;
}

/* Returns false if the ids are unknown. ret_ids is empty then, and for a page after the content's end. */
static bool read_page(struct replica_contents *contents, const struct replica_content_id *content,
                      uint32_t chunk, struct replica_buffer *ret_ids)
{
    const bool is_beyond = chunk >= replica_merkle_chunks(content->length);
    if (!is_beyond && replica_contents_read_ids(contents, content, chunk / REPLICA_PAGE_CHUNKS, ret_ids) == 0)
        return true;
    replica_buffer_clear(ret_ids);
    return is_beyond;
}

/* The file is at rest, so no spans are added meanwhile. */
void stream_source_bind(struct files *files, uint64_t number, const struct replica_content_id *content)
{
    struct replica_contents *contents = &files->store.base;
    struct replica_buffer ids = {0};
    struct streams *streams = stream_lock(contents);
    struct stream *stream;
    uint32_t page = UINT32_MAX;
    for (size_t i = 0; (stream = stream_find(streams, number)) != NULL && i < stream->spans_n;) {
        struct stream_span *span = stream->spans[i];
        if (span->first / REPLICA_PAGE_CHUNKS == page) {
            span->present &= find_equal(span, &ids);
            i++;
            continue;
        }
        page = span->first / REPLICA_PAGE_CHUNKS;
        stream_unlock(streams);
        (void)read_page(contents, content, page * REPLICA_PAGE_CHUNKS, &ids);
        streams = stream_lock(contents);
    }
    if (stream != NULL) {
        stream->status.state = REPLICA_STREAM_BOUND;
        stream->status.content = *content;
    }
    stream_unlock(streams);
    replica_buffer_close(&ids);
}

static bool differs_from(struct replica_contents *contents, const struct replica_stream_notice *notice,
                         const struct replica_content_id *content)
{
    struct replica_buffer ids = {0};
    bool differs = read_page(contents, content, notice->first, &ids);
    struct streams *streams = stream_lock(contents);
    const struct stream_span *span = stream_span_at(stream_find(streams, notice->stream), notice->first);
    differs = differs && span != NULL && 2 * (uint32_t)__builtin_popcountll(find_equal(span, &ids)) < span->n;
    stream_unlock(streams);
    replica_buffer_close(&ids);
    return differs;
}

static struct replica_content_id find_twin(struct replica_contents *contents, uint64_t number)
{
    struct replica_content_id twin = {.length = 0};
    struct streams *streams = stream_lock(contents);
    const struct stream_span *span = stream_span_at(stream_find(streams, number), 0);
    const struct stream_chunk first = span != NULL ? span->chunks[0] : (struct stream_chunk){.checksum = 0};
    stream_unlock(streams);
    if (first.checksum != 0)
        store_share_find_by_start(store_of(contents), &first.id, &twin);
    return twin;
}

bool replica_stream_is_new(struct replica_contents *contents, const struct replica_stream_notice *notice,
                           const struct replica_content_id *previous)
{
    const struct replica_content_id twin = find_twin(contents, notice->stream);
    return differs_from(contents, notice, previous) && differs_from(contents, notice, &twin);
}

/* For uploads */

/* Lock held. NULL: the span lacks that chunk of the file, or a program has changed it. */
static const struct stream_chunk *find_in_span(const struct stream_span *span, uint32_t chunk)
{
    if (span == NULL || chunk - span->first >= span->n || !(span->present & stream_bit(chunk - span->first)))
        return NULL;
    return &span->chunks[chunk - span->first];
}

/* Lock held. As above, for the streams that are bound to the content. */
static const struct stream_chunk *find_in_content(const struct streams *streams,
                                                  const struct replica_content_id *content, uint32_t chunk)
{
    REPLICA_TABLE_EACH (const struct stream, stream, &streams->all, slot) {
        if (stream->is_copy || !replica_content_id_equal(&stream->status.content, content))
            continue;

        const struct stream_chunk *found = find_in_span(stream_span_at(stream, chunk), chunk);
        if (found != NULL)
            return found;
    }
    return NULL;
}

/* What was noted when a chunk of a span or a content was hashed, or zeros. */
static struct stream_chunk recall_chunk(struct replica_contents *contents,
                                        const struct replica_content_id *content, uint32_t chunk)
{
    struct streams *streams = stream_lock(contents);
    const struct stream_span *span = stream_find_span(streams, content);
    const struct stream_chunk *found =
        span != NULL ? find_in_span(span, span->first + chunk) : find_in_content(streams, content, chunk);
    const struct stream_chunk result = found != NULL ? *found : (struct stream_chunk){.checksum = 0};
    stream_unlock(streams);
    return result;
}

uint64_t replica_stream_checksum(struct replica_contents *contents, const struct replica_content_id *content,
                                 uint32_t chunk)
{
    return recall_chunk(contents, content, chunk).checksum;
}

uint32_t replica_stream_crc(struct replica_contents *contents, const struct replica_content_id *content,
                            uint32_t chunk)
{
    return recall_chunk(contents, content, chunk).crc;
}

void replica_stream_keep_crcs(struct replica_contents *contents, replica_stream_crc_fn *compute)
{
    atomic_store(&files_of(contents)->streams->compute_crc, compute);
}

uint32_t stream_source_compute_crc(const struct files *files, const uint8_t *chunk)
{
    replica_stream_crc_fn *compute = atomic_load(&files->streams->compute_crc);

    /* Only a stream could keep it. */
    if (compute == NULL || chunk == NULL || files->streams->span_chunks == 0)
        return 0;
    return compute(chunk);
}

/* For the core */

bool stream_source_take(struct replica_contents *contents, uint64_t number, const struct replica_id *salt,
                        uint32_t first, struct replica_span *ret_span)
{
    struct streams *streams = stream_lock(contents);
    struct stream_span *span = stream_span_at(stream_find(streams, number), first);
    bool is_taken = span != NULL && span->stream->status.state == REPLICA_STREAM_OPEN &&
                    span->present == stream_all_bits(span);
    if (is_taken) {
        struct replica_hash ids[REPLICA_SPAN_CHUNKS_MAX];
        for (uint32_t i = 0; i < span->n; i++)
            ids[i] = span->chunks[i].id;
        *ret_span = replica_span_make(salt, span->first, ids, span->n);
        is_taken = stream_name_span(streams, span, &ret_span->id);
    }
    if (is_taken)
        span->stream->status.has_taken = true;
    stream_unlock(streams);
    return is_taken;
}

uint64_t stream_source_unchanged(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct streams *streams = stream_lock(contents);
    const struct stream_span *span = stream_find_span(streams, id);
    uint64_t unchanged = 0;
    if (span != NULL && span->stream->status.state == REPLICA_STREAM_BOUND)
        unchanged = REPLICA_MUTANT(LOCATE_REWRITTEN_CHUNKS) ? stream_all_bits(span) : span->present;
    stream_unlock(streams);
    return unchanged;
}
