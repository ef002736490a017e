/* A roll call, in which the archiver asks the other voters by DUTY whether they can reach the bucket. It runs only when
 * somebody asks for the status. The voters answer from the result of their last check (bucket_owner.c), so it causes no
 * request to the bucket. */
#ifndef GOSSIP_SRC_BUCKET_ACCESS_H
#define GOSSIP_SRC_BUCKET_ACCESS_H

#include "bucket/bucket.h"
#include "gossip/bucket_access.h"

/* Caller-owned, and zeroed at first. It is the context of its calls, so bucket_call_forget ends it. */
struct bucket_access_roll {
    struct gossip_bucket_access access; /* complete while pending_n is 0 */
    size_t pending_n;
};

/* Begins a roll call, unless one is running. Errors: NOMEM. */
int bucket_access_call_roll(struct gossip_bucket *bucket, const struct bucket_volume *volume,
                            struct bucket_access_roll *roll);

#endif
