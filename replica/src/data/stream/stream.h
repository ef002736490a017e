/* The inside of streams (replica/span.h, replica/stream.h).
 *
 *   stream.c         the table
 *   stream_source.c  the streams of files that are written on this node
 *   stream_copy.c    a voter's copies: their space, and their inheritance by a content
 *   stream_pieces.c  spans as contents
 *
 * Chunk i of a stream lies at offset i MiB of its file, as in a data file. The table's lock is taken after all others, and
 * chunks are read and written without it. */
#ifndef REPLICA_SRC_STREAM_H
#define REPLICA_SRC_STREAM_H

#include "data/store/files.h"
#include "replica/stream.h"

#define STREAM_CHUNKS_MAX (512u << 10) /* in all spans of a store: 24 MiB of memory */

struct stream_chunk {
    struct replica_hash id;
    uint64_t checksum; /* 0: zeros */
    uint32_t crc;      /* 0: unknown */
};

struct stream_span {
    struct replica_slot slot;
    struct stream *stream;
    struct replica_content_id id; /* Length 0: it has none yet, and is not in the table. */
    uint32_t first, n;
    bool has_ids;
    uint64_t present; /* a bit for each chunk that the file has; a change clears it for good */
    uint64_t touched; /* a copy: the chunks that a thread has begun to write */
    struct stream_chunk chunks[];
};

struct stream {
    struct replica_slot slot; /* Its hash is the stream's number. */
    struct replica_stream_status status;
    char path[STORE_PATH_MAX];
    struct stream_span **spans; /* sorted by their first chunk */
    size_t spans_n, spans_capacity;
    /* A copy: */
    bool is_copy;
    struct store *store;
    struct replica_id salt;
    uint64_t bytes;   /* its part of store->streamed */
    uint64_t awaited; /* of those, the bytes that have not arrived */
    unsigned writers; /* threads that are writing to the file */
};

struct streams {
    uint32_t span_chunks; /* 0: local files have no streams */
    replica_stream_notify_fn *notify;
    void *context;
    _Atomic(replica_stream_crc_fn *) compute_crc; /* NULL: uploads want none */
    pthread_mutex_t lock;                         /* protects the rest */
    pthread_cond_t written;
    struct replica_table all, spans;
    uint64_t last_number;
    size_t chunks_n;
};

static inline uint64_t stream_bit(uint32_t i)
{
    return (uint64_t)1 << i;
}

static inline uint64_t stream_all_bits(const struct stream_span *span)
{
    return UINT64_MAX >> (REPLICA_SPAN_CHUNKS_MAX - span->n);
}

/* stream.c */
int stream_init(struct files *files); /* Errors: NOMEM. */
void stream_close_all(struct files *files);
void stream_close(struct replica_contents *contents, uint64_t number);
struct streams *stream_lock(struct replica_contents *contents);
void stream_unlock(struct streams *streams);
/* The caller of the rest holds the lock. NULL: there is none, or a limit is reached. */
struct stream *stream_new(struct streams *streams, const char *path);
struct stream *stream_find(const struct streams *streams, uint64_t number);
struct stream_span *stream_add_span(struct streams *streams, struct stream *stream,
                                    struct replica_range range);
bool stream_name_span(struct streams *streams, struct stream_span *span, const struct replica_content_id *id);
struct stream_span *stream_find_span(const struct streams *streams, const struct replica_content_id *id);
struct stream_span *stream_span_at(const struct stream *stream, uint32_t chunk); /* stream may be NULL */

/* stream_source.c. The number of a stream that does not exist, such as 0, has no effect. */
/* The chunks of the span to which a chunk belongs. The range is empty if files have no streams. */
struct replica_range stream_source_range(const struct files *files, uint32_t chunk);
/* The CRC to keep for a whole chunk. It is 0 if none is wanted, or if `chunk` is NULL. */
uint32_t stream_source_compute_crc(const struct files *files, const uint8_t *chunk);
/* Adds a span of the file at `path`, and first creates the stream if *number is 0. Returns whether it was added. */
bool stream_source_add(struct files *files, uint64_t *number, const char *path, struct replica_range range,
                       const struct stream_chunk *chunks);
void stream_source_note_change(struct files *files, uint64_t number, uint32_t chunk);
/* The file has become that content. The caller holds no lock. */
void stream_source_bind(struct files *files, uint64_t number, const struct replica_content_id *content);
/* The file is gone. The stream stays only if it is bound, and the core has taken a span. */
void stream_source_end(struct files *files, uint64_t number);
bool stream_source_take(struct replica_contents *contents, uint64_t number, const struct replica_id *salt,
                        uint32_t first, struct replica_span *ret_span);
uint64_t stream_source_unchanged(struct replica_contents *contents, const struct replica_content_id *id);

/* stream_copy.c */
int stream_copy_open(struct replica_contents *contents, const struct replica_id *salt, uint64_t *ret_stream);
int stream_copy_expect(struct replica_contents *contents, uint64_t number, const struct replica_span *span,
                       uint64_t *ret_lacking);
void stream_copy_bind(struct replica_contents *contents, uint64_t number,
                      const struct replica_content_id *content);
bool stream_copy_is_heir(struct replica_contents *contents, const struct replica_content_id *content);
/* The caller of these two holds the store's lock, and not that of the table. */
void stream_copy_discard(struct store *store, struct stream *stream);
int stream_copy_inherit(struct store *store, struct store_item *item);

/* stream_pieces.c */
extern const struct replica_contents_ops stream_pieces_ops;

#endif
