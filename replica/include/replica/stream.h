/* stream: how a shell learns of spans (replica/span.h), and decides whether they should leave early. Part of the file back
 * end. Any thread may call every function. */
#ifndef REPLICA_STREAM_H
#define REPLICA_STREAM_H

#include "replica/sketch.h"
#include "replica/span.h"

/* The chunks of a file's first spans. With smaller objects, the latency of a bucket starts to matter. */
#define REPLICA_STREAM_SPAN_CHUNKS 8u

/* A span whose chunks have been written and hashed. */
struct replica_stream_notice {
    uint64_t stream;
    uint64_t draft;               /* 0: the file is an intake (replica/contents_intake.h) */
    uint32_t first, count;        /* chunks of the file */
    struct replica_sketch sketch; /* of all that has been hashed so far */
};
typedef void replica_stream_notify_fn(void *context, const struct replica_stream_notice *notice);

/* Without this call, which precedes all writes, files have no streams. span_chunks: a power of two, from 2 to
 * REPLICA_STREAM_SPAN_CHUNKS. The threads of replica/contents_backlog.h call `notify` for the spans of drafts. */
void replica_stream_enable(struct replica_contents *contents, uint32_t span_chunks,
                           replica_stream_notify_fn *notify, void *context);

/* Whether a commit would have to send most of the span. It would not if the span's chunks are in `previous`, the version
 * that the file replaces (length 0: none), or in a stored content that begins like the file. Unknown chunks of `previous` count
 * as equal. */
bool replica_stream_is_new(struct replica_contents *contents, const struct replica_stream_notice *notice,
                           const struct replica_content_id *previous);
/* Reads a chunk of the file that lies in a span. Errors: ABSENT. */
int replica_stream_read(struct replica_contents *contents, uint64_t stream, uint32_t chunk, void *data);
/* The checksum that a chunk of a content had when it was hashed, while the content still has its stream; otherwise 0. */
uint64_t replica_stream_checksum(struct replica_contents *contents, const struct replica_content_id *content,
                                 uint32_t chunk);

/* CRCs for uploads. A chunk's CRC costs little while it is being hashed, and saves its upload a pass. */

/* Returns the CRC of REPLICA_CHUNK_SIZE bytes. */
typedef uint32_t replica_stream_crc_fn(const uint8_t *chunk);
/* The chunks that are hashed from now on get a CRC, unless `compute` is NULL. */
void replica_stream_keep_crcs(struct replica_contents *contents, replica_stream_crc_fn *compute);
/* The CRC that a chunk of a span or a content had when it was hashed. 0: it is unknown. */
uint32_t replica_stream_crc(struct replica_contents *contents, const struct replica_content_id *content,
                            uint32_t chunk);

#endif
