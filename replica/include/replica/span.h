/* span: data that leaves a node before its file has a content id (docs/internals/protocol-early.md).
 *
 * A *stream* is a large file that is being written, or a voter's copy of it. A *span* is a run of its whole chunks. A span acts
 * as a temporary content of one page, so the swarm and uploads move it like any other. Streams exist only in memory and in
 * temporary files.
 *
 *   writer   OPEN ──the file becomes a content──▸ BOUND ─────────────────────────────────────────▸ CLOSED
 *   voter    OPEN ──bind──▸ BOUND ──all ids of the content have arrived──▸ INHERITED ──close──▸ CLOSED
 *
 * Invariant: a span is never durable, so replica_contents_state calls it ABSENT, and no commit can count it.
 *
 * This header is what the pure core uses, and replica/stream.h has the rest. Any thread may call every function. */
#ifndef REPLICA_SPAN_H
#define REPLICA_SPAN_H

#include "replica/contents.h"
#include "replica/merkle.h"

#define REPLICA_SPAN_CHUNKS_MAX 64u  /* as many as an object in a bucket has */
#define REPLICA_STREAMS_MAX     1024 /* of a store; further files wait for their commit */

struct replica_span {
    struct replica_content_id id;
    uint32_t first; /* the chunk of the file at which it begins */
};

/* Computes the id of a span of n chunks. The salt makes it unique to its stream. */
struct replica_span replica_span_make(const struct replica_id *salt, uint32_t first,
                                      const struct replica_hash *ids, uint32_t n);
/* Whether the id has the marker of spans, which the root of no file has. */
bool replica_span_is(const struct replica_content_id *id);
/* Checks a span that a peer has sent. */
bool replica_span_is_sound(const struct replica_span *span);

enum replica_stream_state {
    REPLICA_STREAM_CLOSED,
    REPLICA_STREAM_OPEN,
    REPLICA_STREAM_BOUND,
    REPLICA_STREAM_INHERITED,
};

struct replica_stream_status {
    enum replica_stream_state state;
    bool has_taken;                    /* The core has taken one of its spans. */
    struct replica_content_id content; /* from BOUND on */
};

/* Streams have numbers, which are not 0. */
struct replica_stream_ops {
    const struct replica_contents_ops *spans; /* They replace the store's own for the pieces of spans. */
    struct replica_stream_status (*status)(struct replica_contents *contents, uint64_t stream);
    uint64_t (*of_span)(struct replica_contents *contents, const struct replica_content_id *span); /* or 0 */
    /* Its spans become absent. A voter's space returns to the disk with the next sync. */
    void (*close)(struct replica_contents *contents, uint64_t stream);

    /* On the writer: gives the span at chunk `first` its id. False: it is gone, has changed, or was taken before. */
    bool (*take)(struct replica_contents *contents, uint64_t stream, const struct replica_id *salt,
                 uint32_t first, struct replica_span *ret_span);
    /* A bit for each chunk of the span that the content of its BOUND stream has at the same place. */
    uint64_t (*unchanged)(struct replica_contents *contents, const struct replica_content_id *span);

    /* On a voter: creates a stream. Errors: BUSY (a limit), REFUSED (the disk cannot punch holes), NOSPACE, IO. */
    int (*open)(struct replica_contents *contents, const struct replica_id *salt, uint64_t *ret_stream);
    /* Takes the space for a sound span, which can then be fetched. Errors: NOSPACE (*ret_lacking bytes), REFUSED (it
     * overlaps another span, or a limit is reached), IO. */
    int (*expect)(struct replica_contents *contents, uint64_t stream, const struct replica_span *span,
                  uint64_t *ret_lacking);
    /* The content will inherit the stream's file, with those chunks whose ids it has at the same place. */
    void (*bind)(struct replica_contents *contents, uint64_t stream,
                 const struct replica_content_id *content);
    bool (*is_heir)(struct replica_contents *contents, const struct replica_content_id *content);
};

/* Whether a stream is bound to the content. Its fetch should then get all ids before any chunk. */
bool replica_span_is_heir(struct replica_contents *contents, const struct replica_content_id *content);

#endif
