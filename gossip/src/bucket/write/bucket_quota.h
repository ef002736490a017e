/* The limit on the locations of one content, all of which a lookup reads in one step.
 *
 * Counting them for each new claim would take quadratic time. A voter therefore counts for a random sample of the claims,
 * and remembers the contents that are full. It lets about 1/64 more pass than the limit. */
#ifndef GOSSIP_SRC_BUCKET_QUOTA_H
#define GOSSIP_SRC_BUCKET_QUOTA_H

#include "bucket/bucket.h"
#include "replica/set.h"

#define BUCKET_QUOTA_LOCATIONS_MAX 65536 /* three times those of the largest content */

/* Caller-owned. The caller sets locations_max, zeroes the rest, and finally clears `full`. */
struct bucket_quota {
    size_t locations_max;
    struct replica_set full; /* of content ids */
    uint64_t full_until_ms;  /* By then the collector may have removed duplicates. */
};

/* Whether the location may be added. A verified one always may, because it replaces claims. Errors: TOOBIG (it may not),
 * CORRUPT, IO, NOMEM. */
int bucket_quota_check(struct gossip_bucket *bucket, struct bucket_quota *quota,
                       const struct replica_volume *replica, const struct replica_location *location);

#endif
