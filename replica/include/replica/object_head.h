/* object_head: the bytes of a bucket's object that precede its extents (replica/extent.h).
 *
 *   index │ zeros │ the leaf ids of each chunk of a large file │ the extents
 *
 * With its leaf ids, a reader can verify 64 KiB of a chunk without the rest. They are no more trusted than
 * the data: they count only if they hash to the chunk's id. The catalog records the whole head as the
 * object's index, which is why nodes of 0.5 neither look at the ids nor take them for garbage.
 * docs/internals/bucket-format.md has the encoding. Pure. */
#ifndef REPLICA_OBJECT_HEAD_H
#define REPLICA_OBJECT_HEAD_H

#include "replica/extent.h"
#include "replica/leaf_ids.h"

/* Whether the content is large enough for leaf ids. */
bool replica_object_head_is_large(const struct replica_content_id *content);
/* Whether the chunks of that extent have leaf ids, if its object has any. */
bool replica_object_head_covers(const struct replica_extent *extent);

/* A position among the slots of an object's extents. It starts as zeros. */
struct replica_head_cursor {
    size_t extent;
    uint32_t slot; /* from that extent's first */
};
/* Yields the chunks that have leaf ids, in the order of those ids. False: there are no more. */
bool replica_object_head_next(const struct replica_extent *extents, size_t n,
                              struct replica_head_cursor *cursor, struct replica_extent *ret_chunk);

/* Writing */

enum replica_head_layout {
    REPLICA_HEAD_INDEX_ONLY,
    REPLICA_HEAD_LEAF_IDS,
    /* Also, the first chunk with leaf ids begins at a multiple of 64 KiB. In an encrypted object, each of its
     * leaves is then one segment, and not parts of two. */
    REPLICA_HEAD_ALIGNED,
};

struct replica_head_sizes {
    uint64_t leaf_ids; /* the end of the head; 0: the head is only an index */
    uint64_t head;
    uint64_t object;
};
/* Encodes the index into the empty buffer `out`, and sets the offsets of the extents. The head is only an
 * index if no chunk needs leaf ids, or if they do not fit. */
struct replica_head_sizes replica_object_head_pack(struct replica_extent *extents, size_t n,
                                                   enum replica_head_layout layout,
                                                   struct replica_buffer *out);

/* Reading */

struct replica_head_chunk {
    uint32_t offset, size; /* of the chunk in its object */
    struct replica_leaf_ids leaves;
};
/* Decodes an untrusted head, which other bytes may follow, without verifying its leaf ids. *ret_chunks is
 * returned to the caller, who frees it. Errors: ABSENT (it has no leaf ids), MALFORMED, VERSION, NOMEM. */
int replica_object_head_read(const uint8_t *data, size_t size, struct replica_head_chunk **ret_chunks,
                             size_t *ret_n);
/* Finds the leaf ids of an extent of one chunk, and checks that they hash to that chunk's id. *ret_leaves is
 * borrowed from `chunks`. Errors: MISMATCH (the head or the id is wrong), NOTFOUND (the chunk is short, and
 * only a part of what was uploaded there). */
int replica_object_head_prove(const struct replica_head_chunk *chunks, size_t n,
                              const struct replica_extent *chunk, const struct replica_hash *chunk_id,
                              const struct replica_leaf_ids **ret_leaves);

#endif
