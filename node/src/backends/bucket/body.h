/* body: the bytes of an upload, which are an order's `bytes` followed by the pieces of its extents. It reads them from the
 * store one piece at a time. Private to this folder; any thread that may block, one at a time. */
#ifndef NODE_BUCKET_BODY_H
#define NODE_BUCKET_BODY_H

#include "gossip/bucket.h"
#include "gossip/step.h"
#include "replica/merkle.h"

struct node_bucket_body {
    struct replica_contents *contents;
    const struct gossip_bucket_order *order;
    uint64_t size;
    struct gossip_upload missing; /* after ABSENT: the content and its piece */

    /* private */
    struct replica_contents_hold **holds; /* one for each extent */
    struct replica_contents_reader *reader;
    size_t
        extent; /* The cursor: a slot of that extent, counted from its first, and where its piece starts. */
    uint32_t slot;
    uint64_t piece_at;
    struct replica_buffer piece; /* the bytes at the cursor, or none */
    /* The checksums of whole chunks that are known to be right, by the MiB in which they begin; 0: none. */
    uint64_t checksums[(REPLICA_OBJECT_INDEX_MAX + REPLICA_OBJECT_DATA_MAX) / REPLICA_CHUNK_SIZE + 1];
};

/* Both arguments are borrowed for the body's life. Does no I/O. */
void node_bucket_body_init(struct node_bucket_body *body, struct replica_contents *contents,
                           const struct gossip_bucket_order *order);
/* Keeps the pieces from being evicted until the body is closed. Errors: NOMEM, IO. */
int node_bucket_body_hold(struct node_bucket_body *body);
/* Frees the piece in memory and closes the open file, until the next read. */
void node_bucket_body_rest(struct node_bucket_body *body);
void node_bucket_body_close(struct node_bucket_body *body);

/* Lends at least one byte from position `at` on, until the next call. Reading is fast in ascending order.
 * Errors: ABSENT, CORRUPT (found only if `verifies`, or by chance), IO, NOMEM. */
int node_bucket_body_read(struct node_bucket_body *body, uint64_t at, bool verifies,
                          const uint8_t **ret_bytes, size_t *ret_n);
/* The caller has verified the chunk that it has just read, so later reads need not hash it again. */
void node_bucket_body_note_verified(struct node_bucket_body *body);
/* Reads up to n bytes of a whole chunk without verifying or copying them, and returns their number. 0: use
 * node_bucket_body_read for this position. */
size_t node_bucket_body_read_into(struct node_bucket_body *body, uint64_t at, void *data, size_t n);
/* The CRC that the store has kept (replica/stream.h), if a whole chunk begins at `at`; otherwise 0. */
uint32_t node_bucket_body_recall_crc(struct node_bucket_body *body, uint64_t at);

#endif
