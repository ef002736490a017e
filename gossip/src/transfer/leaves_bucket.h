/* Downloads leaves from a volume's own bucket, and proves them against the content id.
 *
 * The bucket is not trusted. Each link of this chain is checked by hashing what lies to its right:
 *
 *   content id ◂── the ROOT's page ids ◂── a PAGE's chunk ids ◂── the object's leaf ids ◂── the leaves
 *
 * The three *lists* of ids are downloaded beside the leaves, so a read takes one round trip. They stay in
 * memory, and further reads nearby take one request. */
#ifndef GOSSIP_SRC_LEAVES_BUCKET_H
#define GOSSIP_SRC_LEAVES_BUCKET_H

#include "gossip/leaves.h"

struct leaves_bucket;

/* The caller owns it, and keeps it until `done` is invoked or the module is destroyed. */
struct leaves_bucket_read {
    struct replica_id volume;
    struct replica_content_id content;
    struct gossip_leaves_range range;
    uint8_t *bytes; /* borrowed; gets the leaves, which must not be used unless the code is 0 */
    /* Codes: ABSENT (the object has no leaf ids), NOTFOUND (an object is gone, or has no leaf ids for this
     * chunk), MISMATCH (the leaves or ids are wrong; the archiver is told), and those of the bucket. It may free
     * the read. */
    void (*done)(struct leaves_bucket_read *read, int code);
};

/* *bucket is NULL until the first call. `done` is never invoked from within it.
 * Errors: NOTFOUND (no single object has the chunk), ABSENT (that object has no leaf ids), UNAVAILABLE (this
 * node cannot read the bucket now), CORRUPT, IO, NOMEM. */
int leaves_bucket_start(struct leaves_bucket **bucket, struct gossip_swarm *swarm,
                        struct leaves_bucket_read *read);

/* Each does nothing if the module is NULL. */

/* Frees the lists that have not been used lately. */
void leaves_bucket_expire(struct leaves_bucket *bucket, uint64_t now_ms);
/* The module bucket must have been destroyed, so that no download ends later. */
void leaves_bucket_destroy(struct leaves_bucket **bucket);

#endif
