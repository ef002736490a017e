/* bucket: volumes whose data lives in an object store. This header has the module's local requests;
 * docs/internals/protocol-buckets.md describes the protocol. */
#ifndef GOSSIP_BUCKET_H
#define GOSSIP_BUCKET_H

#include "gossip/bucket_encryption.h"
#include "gossip/bucket_order.h"
#include "replica/codec.h"

/* What a round of garbage collection has done. */
struct gossip_bucket_collected {
    uint64_t retired_objects, deleted_objects, deleted_bytes, repacked_bytes;
    uint64_t waiting_bytes; /* in retired objects that are not deleted yet */
};
/* The archiver's answer is passed on as it is. */
void gossip_bucket_collect_code(struct replica_codec *c, struct gossip_bucket_collected *collected);

struct gossip_bucket_probed {
    uint64_t epoch;           /* 0: the first */
    struct replica_id key_id; /* of the voters' bucket key; zero without `encrypts` */
    bool has_key;             /* At least one voter has a bucket key. */
};

enum gossip_bucket_request_kind {
    /* volume: collects its garbage now → struct gossip_bucket_collected */
    GOSSIP_BUCKET_COLLECT,
    /* address, and the volume unless it is new → struct gossip_bucket_probed, if its voters can use it.
     * REFUSED: it is in use. */
    GOSSIP_BUCKET_PROBE,
    /* volume → gossip/bucket_status.h */
    GOSSIP_BUCKET_STATUS,
    /* volume → nothing, once a recovery point has every commit that had returned before. The timeout limits the archiver's
     * silence, not the work. READONLY: the volume is fenced. Any other failure has the bucket's code and reason. */
    GOSSIP_BUCKET_FLUSH,
    /* This node is about to stop → nothing, once a recovery point has every commit of the volume that this voter has. The
     * last voter also withdraws the sign of life. Without a seat, the answer comes at once. */
    GOSSIP_BUCKET_STOP,
    /* volume, check → a page: gossip/bucket_check.h */
    GOSSIP_BUCKET_CHECK,
    GOSSIP_BUCKET_RECOVER, /* recovery: gossip/bucket_recover.h */
};

/* Of a GOSSIP_PEER_BUCKET request, which has the token, the volume and the timeout. */
struct gossip_bucket_request {
    enum gossip_bucket_request_kind kind;
    const char *address;                           /* s3://BUCKET/PREFIX */
    const struct gossip_bucket_recovery *recovery; /* borrowed for the step */
    const struct gossip_bucket_check *check;
    bool encrypts;
};

#endif
