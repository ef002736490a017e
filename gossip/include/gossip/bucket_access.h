/* Which voters of a volume can reach its bucket. This follows the status (bucket_status.h) in the answer to
 * GOSSIP_BUCKET_STATUS, unless the archiver is of release 0.7. */
#ifndef GOSSIP_BUCKET_ACCESS_H
#define GOSSIP_BUCKET_ACCESS_H

#include "gossip/configuration.h"
#include "replica/codec.h"

#define GOSSIP_BUCKET_ACCESS_REASON_MAX 319 /* bytes; a longer reason is cut */

/* A voter that is offline, silent or still testing the bucket counts in neither way. */
struct gossip_bucket_access {
    uint64_t ready_n; /* voters that can reach the bucket, with the archiver if it can */

    /* The voters that cannot, without the archiver, whose error is in the status. */
    struct gossip_bucket_failure {
        struct replica_id store;
        char reason[GOSSIP_BUCKET_ACCESS_REASON_MAX + 1]; /* untrusted text */
    } failures[GOSSIP_VOTERS_MAX];
    size_t failures_n;
};

void gossip_bucket_access_code(struct replica_codec *c, struct gossip_bucket_access *access);

#endif
