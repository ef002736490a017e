/* Uploads: the one way in which data gets into a bucket, for writers, the archiver, repacking and repairs.
 *
 * An upload packs slots of contents into objects, puts them, and has a voter commit their locations. A voter's locations
 * are verified; those of any other node are its claims.
 *
 *   bucket_upload.c           the uploads of a volume, and how many objects they have in flight
 *   bucket_upload_pack.c      which slots go into which object
 *   bucket_upload_transfer.c  one object, from fetching its pieces to its registration */
#ifndef GOSSIP_SRC_BUCKET_UPLOAD_H
#define GOSSIP_SRC_BUCKET_UPLOAD_H

#include "bucket/bucket.h"
#include "volume/quorum/writer/quorum_bucket.h"

/* Slots of a content that are to be uploaded. */
struct bucket_span {
    struct replica_content_id content;
    uint32_t first, count;
};
/* The size of a span's pieces. It is never 0. */
uint64_t bucket_upload_pack_bytes(const struct bucket_span *span);

/* The callback is not invoked. Does nothing if there is no such upload. */
void bucket_upload_cancel(struct gossip_bucket *bucket, struct bucket_volume *volume, const void *context);

/* The last chunk of that content begins with bytes that the bucket has. */
struct bucket_prefixed {
    struct replica_content_id content;
    struct replica_prefix prefix;
};

/* What an upload does. A zeroed struct is an empty plan. */
struct bucket_plan {
    struct bucket_span *spans;
    size_t spans_n, spans_capacity;
    /* Without an origin, these are new locations in objects that the volume has. Otherwise they are locations of the
     * origin, whose objects are copied. The slots of those that a voter refuses are uploaded instead. */
    struct replica_location *reused;
    size_t reused_n, reused_capacity;
    /* These bytes are left out of the spans, unless a voter refuses them. */
    struct bucket_prefixed *prefixed;
    size_t prefixed_n, prefixed_capacity;
    bool has_claimed_prefix;  /* Its new locations are claims, even if this node gets a seat meanwhile. */
    struct replica_id origin; /* the volume from which missing pieces are fetched; zero: this one */
    /* The upload ends before this node has applied its locations. */
    bool is_hasty;
    /* It registers an empty list, too. So it ends only when this node has applied all that a voter had. */
    bool catches_up;
    struct bucket_plan
        *awaited; /* owned, or NULL. Its spans are chunks that early uploads bring (bucket_early.h). */
    /* Borrowed, and only set for an early upload. Its `reused` get the locations of each object that is registered. */
    struct bucket_plan *registered;
};
/* Each adds to a plan, or extends the previous entry if the new one continues it. Errors: NOMEM. */
int bucket_upload_add_span(struct bucket_plan *plan, struct bucket_span span);
int bucket_upload_add_reused(struct bucket_plan *plan, const struct replica_location *location);
int bucket_upload_add_prefix(struct bucket_plan *plan, const struct replica_content_id *content,
                             const struct replica_prefix *prefix);
void bucket_upload_close_plan(struct bucket_plan *plan);
/* Uploads all slots of the plan's spans, whatever locations they have already. Pieces that are not in this store are
 * fetched first, one object's worth at a time. After a success, the locations are committed. After a failure, some of
 * them may be; ABSENT means that a piece could not be fetched. context identifies the upload for bucket_upload_cancel.
 *
 * Takes the plan, and leaves it empty. The answer's data is a struct replica_vector, which covers the commits of the
 * locations. Errors: NOMEM. */
int bucket_upload_run(struct gossip_bucket *bucket, struct bucket_volume *volume, struct bucket_plan *plan,
                      bucket_done_fn *done, void *context);

/* Zeros if there is no such upload. */
struct bucket_upload_progress bucket_upload_progress(const struct bucket_volume *volume, const void *context);

bool bucket_upload_is_running(const struct bucket_volume *volume, const void *context);

extern const struct bucket_part bucket_upload_part;

#endif
