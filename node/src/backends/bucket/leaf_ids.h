/* leaf_ids: writes the leaf ids of an upload's chunks into the head of its object (replica/object_head.h).
 * Private to this folder; any thread that may block, one at a time.
 *
 * The store remembers the ids of chunks that were just written (replica/leaf_memo.h). Any other chunk, as of
 * a voter's backlog, is read and hashed here, instead of being hashed for the digest. */
#ifndef NODE_BUCKET_LEAF_IDS_H
#define NODE_BUCKET_LEAF_IDS_H

#include "backends/bucket/body.h"
#include "replica/object_head.h"

/* How far the ids are written. It starts as zeros. */
struct node_bucket_leaf_ids {
    struct replica_head_cursor cursor;
    size_t written;  /* bytes */
    uint64_t offset; /* of the latest chunk in the body */
};

/* Continues to replace the zeros at the end of order->bytes. The body must be that of the order, and hold
 * its pieces. The call may be repeated after any error.
 * Errors: AGAIN (it has hashed enough for one job), ABSENT (body->missing), CORRUPT, IO, NOMEM. */
int node_bucket_leaf_ids_fill(struct node_bucket_leaf_ids *progress, struct node_bucket_body *body,
                              struct gossip_bucket_order *order);

#endif
