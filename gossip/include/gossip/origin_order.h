/* What a GOSSIP_BUCKET_FETCH needs to read from an origin. Such an order has one extent of chunks, whose offset is that in the plain
 * object, and `bucket` is the origin's URL. The shell stores the chunks with replica_contents_origin_write.
 *
 * Results: CHANGED (the listed version is gone), ORIGIN (this object cannot be read, for example because it is archived),
 * DENIED (the origin refuses the credentials), UNAVAILABLE, IO (also: this node has no credentials for the origin). */
#ifndef GOSSIP_ORIGIN_ORDER_H
#define GOSSIP_ORIGIN_ORDER_H

#include "gossip/origin_record.h"
#include "replica/origin.h"

struct gossip_origin_order {
    struct gossip_origin origin;
    struct replica_origin_object object;
};

/* Whether a response with that ETag (quoted or not; NULL: none) and total size has the listed version. Servers may ignore
 * If-Match, so a shell checks this before it stores a byte. */
bool gossip_origin_order_accepts(const struct gossip_origin_order *order, const char *etag, uint64_t size);

#endif
