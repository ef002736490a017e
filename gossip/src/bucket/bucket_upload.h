/* Uploads: the one way in which data gets into a bucket, for writers, the archiver, repacking and repairs.
 *
 * An upload packs slots of contents into objects, puts them, and has a voter commit their locations. A voter's locations
 * are verified; those of any other node are its claims. */
#ifndef GOSSIP_SRC_BUCKET_UPLOAD_H
#define GOSSIP_SRC_BUCKET_UPLOAD_H

#include "bucket/bucket.h"

/* Slots of a content that are to be uploaded. */
struct bucket_span {
    struct replica_content_id content;
    uint32_t first, count;
};

/* Uploads all slots of the spans (copied), whatever locations they have already. Pieces that are not in this store are
 * fetched first, one object's worth at a time. After a success, the locations are committed, and applied on this node.
 * After a failure, some of them may be. context identifies the upload for bucket_upload_cancel. Errors: NOMEM. */
int bucket_upload_start(struct gossip_bucket *bucket, struct bucket_volume *volume,
                        const struct bucket_span *spans, size_t n, bucket_done_fn *done, void *context);
/* The callback is not invoked. Does nothing if there is no such upload. */
void bucket_upload_cancel(struct gossip_bucket *bucket, struct bucket_volume *volume, const void *context);

#endif
