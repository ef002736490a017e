/* Confirmation: before newly written data is deduplicated against objects of the catalog, a voter checks that the bucket
 * still has them. The voter retires those that somebody has deleted or truncated, so that the data is stored again.
 *
 *   bucket_confirm.c      the voter's side
 *   bucket_confirm_ask.c  the writer's side
 *
 * Both sides are jobs (bucket_job.h). Their own error is NOMEM. */
#ifndef GOSSIP_SRC_BUCKET_CONFIRM_H
#define GOSSIP_SRC_BUCKET_CONFIRM_H

#include "bucket/bucket_job.h"
#include "bucket/format/bucket_wire.h"
#include "replica/set.h"

/* Checks the objects (copied; they may repeat) on this voter. The answer is 0 if all exist with their sizes, or:
 *   STALE  Some are retired, perhaps by this check.
 *   BUSY   Some are missing, and could not be retired yet.
 *   IO     The bucket has not answered for some, and the others exist. */
int bucket_confirm_check(struct gossip_bucket *bucket, struct bucket_volume *volume,
                         const struct replica_id *objects, size_t n, bucket_done_fn *done, void *context);
/* BUCKET_METHOD_CONFIRM: [object, …] → the answer of that check. */
bucket_method_fn bucket_confirm_method;

/* What a writer wants to have confirmed. Caller-owned; a zeroed struct is empty. */
struct bucket_confirm {
    struct replica_set objects; /* of ids */
    bool is_stalled;            /* The voters do not answer, or cannot commit. */
};
/* Adds the objects of a content's usable locations. Errors: CORRUPT, IO, NOMEM. */
int bucket_confirm_ask_add(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                           struct bucket_confirm *confirm, const struct replica_content_id *content,
                           bool *ret_has_any);
/* Has voters check the objects, and applies their retirements on this node. It retries until it is cancelled, and borrows
 * `confirm` for that time. The answer is 0, or IO as above. */
int bucket_confirm_ask(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                       struct bucket_confirm *confirm, bucket_done_fn *done, void *context);

#endif
