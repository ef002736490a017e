/* Spans as contents (replica/contents.h). A program may change its file at any time, so every read is compared with the
 * chunk's checksum. */
#include "data/stream/stream.h"

#include "replica/contents_reader.h"
#include "replica/number.h"
#include "replica/stream_pieces.h"

#include <assert.h>
#include <string.h>

/* What is needed to read or write a chunk without the lock. */
struct access {
    uint64_t stream;
    uint32_t index; /* in the file */
    struct stream_chunk chunk;
    char path[STORE_PATH_MAX];
};

static struct access describe_access(const struct stream_span *span, uint32_t i)
{
    struct access access = {
        .stream = span->stream->slot.hash, .index = span->first + i, .chunk = span->chunks[i]};
    memcpy(access.path, span->stream->path, sizeof access.path);
    return access;
}

static bool has_piece(const struct stream_span *span, struct replica_piece piece)
{
    if (span == NULL || !span->has_ids || piece.kind == REPLICA_PIECE_ROOT)
        return false;
    return piece.kind == REPLICA_PIECE_PAGE
               ? piece.index == 0
               : piece.index < span->n && span->present & stream_bit(piece.index);
}

static bool span_has(struct replica_contents *contents, const struct replica_content_id *id,
                     struct replica_piece piece)
{
    struct streams *streams = stream_lock(contents);
    const bool has = has_piece(stream_find_span(streams, id), piece);
    stream_unlock(streams);
    return has;
}

static enum replica_contents_state span_state(struct replica_contents *contents,
                                              const struct replica_content_id *id)
{
    struct streams *streams = stream_lock(contents);
    const struct stream_span *span = stream_find_span(streams, id);
    const enum replica_contents_state state = span == NULL ? REPLICA_CONTENTS_ABSENT
                                              : span->present == stream_all_bits(span)
                                                  ? REPLICA_CONTENTS_FILLED
                                                  : REPLICA_CONTENTS_PARTIAL;
    stream_unlock(streams);
    return state;
}

/* Reading */

static int read_file(const struct files *files, const struct access *access, size_t skip, void *data,
                     size_t n)
{
    int handle, rv = files_open(files, access->path, REPLICA_DISK_READ, &handle);
    if (rv != 0)
        return rv;
    rv = files_read(files, handle, data, n, access->index * REPLICA_CHUNK_SIZE + skip);
    files_close(files, handle);
    return rv;
}

/* The file loses its name after it has become a content. */
static int read_content(struct replica_contents *contents, const struct access *access, void *data)
{
    const struct replica_stream_status status = contents->ops->streams->status(contents, access->stream);
    size_t n = 0;
    struct replica_contents_reader *reader;
    int rv = status.state == REPLICA_STREAM_BOUND
                 ? replica_contents_reader_open(contents, &status.content, &reader)
                 : REPLICA_E_ABSENT;
    if (rv != 0)
        return rv;
    rv = replica_contents_reader_read(reader, data, REPLICA_CHUNK_SIZE, access->index * REPLICA_CHUNK_SIZE,
                                      &n);
    replica_contents_reader_close(&reader);
    return rv == 0 && n != REPLICA_CHUNK_SIZE ? REPLICA_E_ABSENT : rv;
}

/* Releases the lock. Errors of the disk are left for the commit to report. */
static int read_and_unlock(struct files *files, const struct stream_span *span, uint32_t i, void *data)
{
    const bool is_present = has_piece(span, (struct replica_piece){REPLICA_PIECE_CHUNK, i});
    const bool is_source = is_present && !span->stream->is_copy;
    const struct access access = is_present ? describe_access(span, i) : (struct access){.stream = 0};
    stream_unlock(files->streams);
    int rv = is_present ? read_file(files, &access, 0, data, REPLICA_CHUNK_SIZE) : REPLICA_E_ABSENT;
    if (rv == REPLICA_E_NOTFOUND && is_source)
        rv = read_content(&files->store.base, &access, data);
    if (rv == 0 && replica_chunk_checksum(access.index, data, REPLICA_CHUNK_SIZE) == access.chunk.checksum)
        return 0;
    if (is_source)
        stream_source_note_change(files, access.stream, access.index);
    return REPLICA_E_ABSENT;
}

int replica_stream_read(struct replica_contents *contents, uint64_t stream, uint32_t chunk, void *data)
{
    const struct stream_span *span = stream_span_at(stream_find(stream_lock(contents), stream), chunk);
    return read_and_unlock(files_of(contents), span, span == NULL ? 0 : chunk - span->first, data);
}

bool replica_stream_pieces_read_unverified(struct replica_contents *contents,
                                           const struct replica_content_id *id, uint64_t offset, void *data,
                                           size_t n)
{
    const struct replica_piece piece = {REPLICA_PIECE_CHUNK, (uint32_t)(offset / REPLICA_CHUNK_SIZE)};
    struct streams *streams = stream_lock(contents);
    const struct stream_span *span = stream_find_span(streams, id);
    const struct access access =
        has_piece(span, piece) ? describe_access(span, piece.index) : (struct access){.stream = 0};
    stream_unlock(streams);
    assert(offset % REPLICA_CHUNK_SIZE + n <= REPLICA_CHUNK_SIZE);
    return access.stream != 0 &&
           read_file(files_of(contents), &access, offset % REPLICA_CHUNK_SIZE, data, n) == 0 &&
           span_has(contents, id, piece);
}

/* No program can open a span, so only whole chunks are read. */
static int span_read(struct replica_contents *contents, const struct replica_content_id *id, uint64_t offset,
                     void *data, size_t n, size_t *ret_n)
{
    if (offset % REPLICA_CHUNK_SIZE != 0 || n != REPLICA_CHUNK_SIZE)
        return REPLICA_E_ABSENT;
    const int rv = read_and_unlock(files_of(contents), stream_find_span(stream_lock(contents), id),
                                   (uint32_t)(offset / REPLICA_CHUNK_SIZE), data);
    if (rv == 0)
        *ret_n = n;
    return rv;
}

static int span_read_piece(struct replica_contents *contents, const struct replica_content_id *id,
                           struct replica_piece piece, struct replica_buffer *ret_data)
{
    if (piece.kind == REPLICA_PIECE_CHUNK) {
        uint8_t *data = replica_buffer_reserve(ret_data, REPLICA_CHUNK_SIZE);
        return data == NULL ? REPLICA_E_NOMEM
                            : span_read(contents, id, piece.index * REPLICA_CHUNK_SIZE, data,
                                        REPLICA_CHUNK_SIZE, &ret_data->size);
    }
    struct streams *streams = stream_lock(contents);
    const struct stream_span *span = stream_find_span(streams, id);
    int rv = has_piece(span, piece) ? 0 : REPLICA_E_ABSENT;
    for (uint32_t i = 0; rv == 0 && i < span->n; i++)
        rv = replica_buffer_append(ret_data, &span->chunks[i].id, sizeof span->chunks[i].id);
    stream_unlock(streams);
    return rv;
}

/* Writing */

static struct stream_span *find_writable(const struct streams *streams, const struct replica_content_id *id)
{
    struct stream_span *span = stream_find_span(streams, id);
    return span != NULL && span->stream->is_copy && span->stream->status.state != REPLICA_STREAM_INHERITED
               ? span
               : NULL;
}

static int span_begin(struct replica_contents *contents, const struct replica_content_id *id)
{
    struct streams *streams = stream_lock(contents);
    const bool is_writable = find_writable(streams, id) != NULL;
    stream_unlock(streams);
    return is_writable ? 0 : REPLICA_E_ABSENT;
}

/* A span has its space from the start. */
static int span_reserve(struct replica_contents *contents, const struct replica_content_id *id,
                        uint64_t bytes, uint64_t *ret_lacking)
{
    (void)bytes;
    *ret_lacking = 0;
    return span_begin(contents, id);
}

static void note_arrival(struct stream_span *span, uint32_t i)
{
    struct stream *stream = span->stream;
    const uint64_t bytes =
        span->present & stream_bit(i) ? 0 : replica_min(stream->awaited, REPLICA_CHUNK_SIZE);
    assert(stream->is_copy);
    stream->awaited -= bytes;
    atomic_fetch_sub(&stream->store->awaited, bytes);
    span->present |= stream_bit(i);
}

static int learn_ids(struct stream_span *span, const struct replica_hash *ids)
{
    const struct replica_span found = replica_span_make(&span->stream->salt, span->first, ids, span->n);
    if (!replica_content_id_equal(&found.id, &span->id))
        return REPLICA_E_MISMATCH;
    for (uint32_t i = 0; i < span->n && !span->has_ids; i++) {
        span->chunks[i].id = ids[i];
        if (contents_tree_is_hole(&span->id, i, &ids[i]))
            note_arrival(span, i);
    }
    span->has_ids = true;
    return 0;
}

/* Returns 1 if the chunk is not needed. */
static int begin_write(struct streams *streams, const struct replica_content_id *id, uint32_t i,
                       const struct replica_hash *found, struct access *ret_access)
{
    struct stream_span *span = find_writable(streams, id);
    if (span == NULL || !span->has_ids)
        return REPLICA_E_ABSENT;
    if (memcmp(found, &span->chunks[i].id, sizeof *found) != 0)
        return REPLICA_E_MISMATCH;
    if (span->present & stream_bit(i))
        return 1;
    span->touched |= stream_bit(i);
    span->stream->writers++;
    *ret_access = describe_access(span, i);
    return 0;
}

/* It must not take the store's lock, under which an heir waits for it. */
static int write_file(const struct files *files, const struct access *access, const void *data)
{
    const uint64_t at = access->index * REPLICA_CHUNK_SIZE;
    int handle, rv = files_open(files, access->path, REPLICA_DISK_WRITE, &handle);
    if (rv != 0)
        return rv == REPLICA_E_NOTFOUND ? REPLICA_E_ABSENT : rv;
    rv = files_write(files, handle, data, REPLICA_CHUNK_SIZE, at);
    if (rv == 0)
        files_disk(files)->ops->write_back(files_disk(files), handle, at, REPLICA_CHUNK_SIZE);
    files_close(files, handle);
    return rv;
}

static int end_write(struct streams *streams, const struct access *access, int code)
{
    struct stream_span *span = stream_span_at(stream_find(streams, access->stream), access->index);
    if (span == NULL)
        return REPLICA_E_ABSENT;
    assert(span->stream->writers > 0);
    span->stream->writers--;
    pthread_cond_broadcast(&streams->written);
    if (code == 0) {
        span->chunks[access->index - span->first] = access->chunk;
        note_arrival(span, access->index - span->first);
    }
    return code;
}

static int write_chunk(struct replica_contents *contents, const struct replica_content_id *id, uint32_t i,
                       const void *data)
{
    struct files *files = files_of(contents);
    struct replica_hash found;
    struct access access;
    int rv = store_space_check_disk(&files->store, REPLICA_SPACE_CACHE, REPLICA_CHUNK_SIZE);
    if (rv != 0)
        return rv;
    replica_merkle_chunk(data, REPLICA_CHUNK_SIZE, &found);
    rv = begin_write(stream_lock(contents), id, i, &found, &access);
    stream_unlock(files->streams);
    if (rv != 0)
        return rv > 0 ? 0 : rv;
    access.chunk.checksum = replica_chunk_checksum(access.index, data, REPLICA_CHUNK_SIZE);
    rv = write_file(files, &access, data);
    rv = end_write(stream_lock(contents), &access, rv);
    stream_unlock(files->streams);
    return rv;
}

/* The caller has checked that the piece and its size fit the id's length. */
static int span_write(struct replica_contents *contents, const struct replica_content_id *id,
                      struct replica_piece piece, const void *data, size_t n)
{
    struct streams *streams = stream_lock(contents);
    struct stream_span *span = find_writable(streams, id);
    const int rv = span == NULL                       ? REPLICA_E_ABSENT
                   : piece.kind == REPLICA_PIECE_PAGE ? learn_ids(span, data)
                                                      : 0;
    stream_unlock(streams);
    if (rv != 0 || piece.kind == REPLICA_PIECE_PAGE)
        return rv;
    assert(n == REPLICA_CHUNK_SIZE);
    return write_chunk(contents, id, piece.index, data);
}

const struct replica_contents_ops stream_pieces_ops = {.state = span_state,
                                                       .begin = span_begin,
                                                       .reserve = span_reserve,
                                                       .write = span_write,
                                                       .has = span_has,
                                                       .read_piece = span_read_piece,
                                                       .read = span_read};
